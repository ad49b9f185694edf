//! How much work a command is, before it is decided: so that a few which are about much do not keep all others
//! waiting. An estimate; nothing that is decided depends on it.

use crate::command::{
    Action, AdjustQuota, ApplyTemplate, AutomationChange, CancelSchedule, DeleteScope, MoveScope, Plan,
    PlannedScope, TransferQuota, UpdateScope,
};
use crate::decide::conditional::MAX_NEWER_KEYS;
use crate::{Command, Name, Path, Revision, Scope, State};

/// To see whether so many scopes have a limit takes about as long as a small command.
const LOOKED_AT: usize = 16;

/// So many are counted to find out how many have to be looked at, …
const COUNTED: usize = 1_024;

/// … and when there are more, this part of what is done at a time is for them. There may be any number, or a change may
/// be one for which none is looked at.
const SHARE: usize = 4;

/// A scope costs this many times as much where a rule may give it quotas.
const WITH_RULES: usize = 8;

/// How much of the state a command may have to visit.
pub(crate) enum Cost<'a> {
    /// What it names, and the scopes above that.
    Small,
    /// A scope and everything below it.
    Subtree(&'a Path),
    /// The nearest limits below a quota.
    Limits(&'a Path, &'a Name),
    Transfer(&'a TransferQuota),
    Template(&'a ApplyTemplate),
    Plan(&'a Plan),
    Each(&'a [Command]),
    /// The keys of the holds that are newer than a revision.
    KeysSince(Revision),
    /// Every scope and every hold.
    Ledger,
}

impl Command {
    pub(crate) fn cost(&self) -> Cost<'_> {
        if let Some(condition) = self.if_unchanged.as_ref().filter(|condition| condition.key.is_some()) {
            return Cost::KeysSince(condition.revision);
        }
        match &self.action {
            Action::UpdateScope(UpdateScope { schema: None, child_policy: None, .. }) => Cost::Small,
            Action::UpdateScope(UpdateScope { path, .. })
            | Action::MoveScope(MoveScope { from: path, .. })
            | Action::DeleteScope(DeleteScope { path, .. })
            | Action::DeleteIdleScope(path) => Cost::Subtree(path),
            Action::EnableInvoices(enable) => Cost::Subtree(&enable.scope),
            // A new label cap counts the holds below.
            Action::SetQuota(set) if !set.policy.pacing.label_caps.is_empty() => Cost::Ledger,
            // A higher limit fits what lies below already.
            Action::AdjustQuota(adjust) if adjust.delta.is_sign_positive() => Cost::Small,
            Action::SetQuota(set) => Cost::Limits(&set.scope, &set.resource),
            Action::OverrideQuota(replace) => Cost::Limits(&replace.scope, &replace.resource),
            Action::AdjustQuota(AdjustQuota { scope, resource, .. })
            | Action::CancelSchedule(CancelSchedule { scope, resource, .. }) => Cost::Limits(scope, resource),
            Action::Refund(refund) => {
                refund.lines.first().map_or(Cost::Small, |line| Cost::Limits(&line.scope, &line.resource))
            }
            Action::TransferQuota(transfer) => Cost::Transfer(transfer),
            Action::ApplyTemplate(apply) => Cost::Template(apply),
            Action::ApplyPlan(plan) => Cost::Plan(plan),
            Action::Batch(batch) => Cost::Each(batch.commands()),
            Action::Automation(change) => match **change {
                AutomationChange::TestAlert(_) | AutomationChange::ReportFinding { .. } => Cost::Small,
                _ => change.scope().map_or(Cost::Small, Cost::Subtree),
            },
            Action::SetPrice(price) if price.entry.is_some() => Cost::Small,
            Action::SetPrice(_)
            | Action::UpdateResource(_)
            | Action::DeleteResource(_)
            | Action::CloseInvoices(_)
            | Action::CreateBooking(_)
            | Action::Reclaim(_)
            | Action::ExtendBooking(_) => Cost::Ledger,
            Action::Settle(..)
            | Action::ClaimKey(_)
            | Action::Reserve(_)
            | Action::Consume(_)
            | Action::CreateScope(_)
            | Action::RegisterResource(_)
            | Action::DeleteQuota(_)
            | Action::LockQuota(_)
            | Action::UnlockQuota(_)
            | Action::PutTemplate(_)
            | Action::AddCredit(_)
            | Action::AddDiscount(_)
            | Action::VoidCredit(_)
            | Action::AskIncrease(_)
            | Action::ApproveIncrease(_)
            | Action::DenyIncrease(_)
            | Action::WithdrawIncrease(_)
            | Action::AmendCredit(_)
            | Action::DisableInvoices(_)
            | Action::ResetQuota(_)
            | Action::CountDenials(_)
            | Action::CancelBooking(_)
            | Action::CompactEvents(_)
            | Action::UpgradeCluster(_)
            | Action::UpdateClusterSettings(_)
            | Action::RecordOperation(_)
            | Action::Access(_) => Cost::Small,
        }
    }

    /// Whether no more is looked at for it than what it names, and the scopes above that.
    pub fn is_small(&self) -> bool {
        matches!(self.cost(), Cost::Small)
    }

    /// Whether deciding it may take so long that it should be offloaded.
    pub fn may_take_long(&self) -> bool {
        match self.cost() {
            Cost::Small | Cost::Limits(..) | Cost::Transfer(_) | Cost::KeysSince(_) => false,
            Cost::Subtree(_) | Cost::Template(_) | Cost::Plan(_) | Cost::Each(_) | Cost::Ledger => true,
        }
    }
}

impl State {
    /// As how many small commands one counts: at least as one, and at most as `most`. Looks at no more scopes than
    /// there are `looks` left; when there are none, it may be about any number.
    pub fn effort(&self, command: &Command, most: usize, looks: &mut usize) -> usize {
        let scan = 1 + (self.scope_count() + self.holds.len()) / LOOKED_AT;
        let effort = match command.cost() {
            Cost::Small => 1,
            Cost::Subtree(path) => self.size(path, most, looks),
            Cost::Limits(scope, resource) => self.limits(scope, resource, most, looks),
            Cost::Transfer(transfer) => {
                let sides = [&transfer.from, &transfer.to];
                sides.map(|scope| self.limits(scope, &transfer.resource, most, looks)).iter().sum()
            }
            Cost::Template(apply) => self.applied(&apply.scope, &apply.template, most, looks),
            Cost::Plan(plan) => {
                let each = |scope: &PlannedScope| {
                    self.plan_effort(scope, most, looks)
                        + if plan.prune { self.size(&scope.path, most, looks) } else { 0 }
                };
                let prices = plan.prices.iter().map(|price| if price.entry.is_some() { 1 } else { scan });
                plan.size() + sum(plan.scopes.iter(), most, each) + prices.sum::<usize>()
            }
            Cost::Each(commands) => sum(commands.iter(), most, |command| self.effort(command, most, looks)),
            Cost::KeysSince(revision) => {
                let newer = usize::try_from(self.revision().saturating_sub(revision)).unwrap_or(usize::MAX);
                1 + newer.min(MAX_NEWER_KEYS) / LOOKED_AT
            }
            Cost::Ledger => scan,
        };

        let may_assign = !self.automation.rules.is_empty()
            && matches!(
                command.action,
                Action::CreateScope(_) | Action::UpdateScope(_) | Action::ApplyPlan(_)
            );
        if may_assign { effort.saturating_mul(WITH_RULES) } else { effort }.clamp(1, most)
    }

    /// What it takes to see whether a scope of a plan fits what is there.
    fn plan_effort(&self, scope: &PlannedScope, most: usize, looks: &mut usize) -> usize {
        let has_rules = scope.schema.is_some() || scope.child_policy.is_some();
        let rules = if has_rules { self.size(&scope.path, most, looks) } else { 0 };
        let template = scope.template.as_ref();
        let applied = template.map_or(0, |template| self.applied(&scope.path, template, most, looks));
        let names = scope.quotas.iter().map(|quota| &quota.resource);
        rules + applied + sum(names, most, |resource| self.limits(&scope.path, resource, most, looks))
    }

    /// The same of all limits of a template.
    fn applied(&self, path: &Path, template: &Name, most: usize, looks: &mut usize) -> usize {
        let quotas = self.template(template).map_or(&[][..], |template| &template.quotas);
        let names = quotas.iter().map(|(resource, _)| &self.resource(*resource).name);
        sum(names, most, |resource| self.limits(path, resource, most, looks))
    }

    /// How many scopes lie at and below a path.
    fn size(&self, path: &Path, most: usize, looks: &mut usize) -> usize {
        self.count(path, most, looks, |_| true)
    }

    /// What it takes to see whether a limit fits those below it: the first on every way down.
    fn limits(&self, path: &Path, resource: &Name, most: usize, looks: &mut usize) -> usize {
        let resource = self.resource_id(resource);
        let has_none = |scope: &Scope| resource.is_none_or(|resource| scope.quota(resource).is_none());
        match self.count(path, COUNTED, looks, has_none) {
            COUNTED => most / SHARE,
            count => 1 + count / LOOKED_AT,
        }
    }

    /// How many scopes lie at and below a path, without those below one for which `descend` says no.
    fn count(&self, path: &Path, most: usize, looks: &mut usize, descend: impl Fn(&Scope) -> bool) -> usize {
        let Some(scope) = self.scope_at(path) else { return 1 };
        let mut count = 1;
        let mut ways = vec![scope.children.values()];
        while let Some(way) = ways.last_mut() {
            let Some(below) = way.next() else {
                ways.pop();
                continue;
            };
            if *looks == 0 {
                return most;
            }
            *looks -= 1;
            count += 1;
            if count == most {
                break;
            }
            let below = self.scope(*below);
            if descend(below) {
                ways.push(below.children.values());
            }
        }
        count
    }
}

/// Adds up until it is as much as `most`.
fn sum<T>(of: impl Iterator<Item = T>, most: usize, mut effort: impl FnMut(T) -> usize) -> usize {
    let mut sum = 0;
    for one in of {
        sum += effort(one);
        if sum >= most {
            break;
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{AdjustQuota, Batch, CreateScope, DeleteScope, MoveScope};
    use crate::{Request, RequestId, apply};

    fn path(text: &str) -> Path {
        Path::parse(text).expect("a path")
    }

    fn create(text: &str) -> Command {
        let create = CreateScope::new(path(text), None, Default::default(), None, None);
        Action::CreateScope(create.expect("a scope")).into()
    }

    #[test]
    fn what_is_about_a_subtree_counts_as_all_of_it() {
        let mut state = State::default();
        let paths = (0..40).map(|number| format!("acme/ml/user-{number}"));
        for (number, path) in
            (1..).zip(["acme", "acme/ml", "acme/web"].map(String::from).into_iter().chain(paths))
        {
            let (id, command) = (RequestId::made_at(1, number), create(&path));
            let request = Request { id, fingerprint: [0; 16], actor: "".into(), reason: "".into(), command };
            assert!(apply(&mut state, 1, &[request]).outcomes[0].verdict.is_ok(), "{path}");
        }
        let relocate = |from, to| {
            Command::from(Action::MoveScope(MoveScope::new(path(from), path(to), false).expect("a move")))
        };
        let vcpus = Name::parse("vcpus").expect("a name");
        let adjust =
            |by: i64| AdjustQuota::new(path("acme"), vcpus.clone(), by.into(), None).expect("a change");
        let to_and_fro = vec![relocate("acme/ml", "acme/web/ml"), create("acme/ops")];
        for (command, effort) in [
            (create("acme/ops"), 1),
            (relocate("acme/ml/user-7", "acme/web/user-7"), 1),
            (relocate("acme/ml", "acme/web/ml"), 41),
            (relocate("acme/gone", "acme/web/gone"), 1),
            (Action::DeleteScope(DeleteScope { path: path("acme"), recursive: true }).into(), 43),
            // It fits what lies below already.
            (Action::AdjustQuota(adjust(1)).into(), 1),
            (Action::AdjustQuota(adjust(-1)).into(), 1 + 43 / LOOKED_AT),
            (Action::Batch(Batch::new(to_and_fro).expect("a batch")).into(), 42),
        ] {
            assert_eq!(state.effort(&command, 1_000, &mut 1_000), effort, "{command:?}");
            assert_eq!(state.effort(&command, 20, &mut 1_000), effort.min(20), "{command:?}");
        }
        // Who may not look any more expects the most.
        let mut looks = 50;
        let told = [(); 3].map(|()| state.effort(&relocate("acme/ml", "acme/web/ml"), 1_000, &mut looks));
        assert_eq!(told, [41, 1_000, 1_000]);
    }
}
