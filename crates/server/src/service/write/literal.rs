//! Notes on values that look like a pattern or a list, where the ledger compares them literally.

use quorate_document::literal::{check_label, check_path};
use quorate_ledger::automation::AssignmentRule;
use quorate_ledger::command::{Action, AutomationChange, NewPolicy, Plan, SetPrice};
use quorate_ledger::outcome::Note;
use quorate_ledger::{Command, Labels, Outcome, Path};

/// Most notes of one command.
const MAX_NOTES: usize = 8;

/// Each with the position of its command.
#[derive(Default)]
pub(super) struct LiteralNotes(Vec<(usize, Vec<String>)>);

impl LiteralNotes {
    pub(super) fn of<'a>(commands: impl IntoIterator<Item = &'a Command>) -> Self {
        let of_each = commands.into_iter().map(|command| {
            let mut search = Search::default();
            search.command(command);
            search.0
        });
        Self(of_each.enumerate().filter(|(_, texts)| !texts.is_empty()).collect())
    }

    pub(super) fn add_to<E>(self, decided: &mut [Result<Outcome, E>]) {
        for (position, texts) in self.0 {
            if let Ok(Outcome { replayed: false, verdict: Ok(grant), .. }) = &mut decided[position] {
                let own = texts.into_iter().map(|text| Note { scope: None, text });
                *grant = grant.clone().with_notes(grant.notes().iter().cloned().chain(own).collect());
            }
        }
    }
}

#[derive(Default)]
struct Search(Vec<String>);

impl Search {
    fn command(&mut self, command: &Command) {
        match &command.action {
            Action::CreateScope(command) => self.path(&command.path),
            Action::MoveScope(command) => self.path(&command.to),
            Action::SetQuota(command) => self.policy(&command.policy),
            Action::SetPrice(price) => self.price(price),
            Action::PutTemplate(template) => template.quotas.iter().for_each(|it| self.policy(&it.policy)),
            Action::Automation(change) if let AutomationChange::PutRule(_, rule) = &**change => {
                self.rule(rule);
            }
            Action::ApplyPlan(plan) => self.plan(plan),
            Action::Batch(batch) => batch.commands().iter().for_each(|part| self.command(part)),
            _ => {}
        }
    }

    fn plan(&mut self, plan: &Plan) {
        plan.templates.iter().flat_map(|it| &it.quotas).for_each(|it| self.policy(&it.policy));
        for scope in &plan.scopes {
            self.path(&scope.path);
            scope.quotas.iter().for_each(|it| self.policy(&it.policy));
        }
        plan.exceptions.iter().for_each(|it| self.policy(&it.policy));
        plan.rules.iter().for_each(|(_, rule)| self.rule(rule));
        plan.prices.iter().for_each(|price| self.price(price));
    }

    fn path(&mut self, path: &Path) {
        self.add(check_path(path.as_str()), "an assignment rule can match many scopes");
    }

    fn price(&mut self, price: &SetPrice) {
        // Removing such a price is the remedy.
        for (key, value) in price.entry.iter().filter(|_| price.amount.is_some()).flat_map(Labels::iter) {
            self.add(check_label(key, value), "a price without the label applies to all other values");
        }
    }

    fn policy(&mut self, policy: &NewPolicy) {
        for cap in policy.pacing.label_caps.iter().filter(|cap| !cap.selector.is_per_value()) {
            if let Some((key, value)) = cap.selector.to_string().split_once('=') {
                self.add(check_label(key, value), "give each value a cap");
            }
        }
    }

    fn rule(&mut self, rule: &AssignmentRule) {
        // Commas are the selector's own syntax.
        for part in rule.selector.as_str().split(',') {
            let (head, value) = part.split_once(['=', '(']).unwrap_or(("", part));
            let key = head.split([' ', '!']).find(|word| !word.is_empty()).unwrap_or("…");
            let value = value.trim_matches(['=', ')', ' ']);
            self.add(check_label(key, value), "a selector takes KEY in (A,B), or KEY for any value");
        }
    }

    fn add(&mut self, checked: Result<(), String>, remedy: &str) {
        let text = checked.err().map(|problem| format!("{problem}; {remedy}"));
        let is_new = |text: &String| self.0.len() < MAX_NOTES && !self.0.contains(text);
        let text = text.filter(is_new);
        self.0.extend(text);
    }
}
