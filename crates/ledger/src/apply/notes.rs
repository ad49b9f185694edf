//! Notes: the side effects of a granted command that its caller may not expect.
//!
//! They are advice, outside the replicated state: no event has them, and neither has the answer to a retry.

use super::differences;
use crate::automation::Source;
use crate::command::{Action, AddCredit, Reclaim, Settlement};
use crate::decide::pool::{reclaim, renewals};
use crate::decide::quota::{exceptions, pending};
use crate::decide::{Context, credit};
use crate::event::{AutomationEvent, CreditChange, CreditEvent, RuleApplied, Spend};
use crate::hold::BookingId;
use crate::money::{COST, ChargeLine, Credit, CreditKind};
use crate::outcome::{MAX_NOTES, Note, Verdict};
use crate::pool::View;
use crate::tree::{Planned, PolicyField};
use crate::value::{Window, rules, time_text};
use crate::{Body, Cause, Event, Name, Path, Place, Policy, ResourceId, ScopeId, State};

/// Most parts of one request that are checked against scheduled changes and live holds.
const MAX_CHECKED: u32 = 32;

impl State {
    /// The verdict of an event with its notes, once the whole request is folded.
    #[inline]
    pub(crate) fn answer(&mut self, action: &Action, event: &Event) -> Verdict {
        let mut grant = event.verdict()?;
        if !event.details.is_empty()
            || matches!(&event.body, Body::Consumed(_) | Body::Committed { .. } | Body::Refunded { .. })
        {
            grant = grant.with_charging(event.charging(|| self.plain_charge_id(event.revision)));
        }
        if let Body::Consumed(spend) = &event.body {
            self.note_actual(action, event, spend);
        }
        if let Body::Refunded { spend, .. } = &event.body {
            self.note_cost(part_of(action, event), event, spend);
        }
        // The answer of a single command has a field for them.
        if let Body::QuotaSet { scope, .. } = event.body
            && event.part.is_some()
            && !event.details.broken.is_empty()
        {
            let ids: Vec<_> = event.details.broken.iter().map(ToString::to_string).collect();
            self.note_at(event, scope, &format!("no longer has room for these bookings: {}", ids.join(", ")));
        }
        if let Action::Reclaim(command) = action
            && event.part.is_none_or(|part| part.index == 0)
        {
            self.note_reclaim(event, command);
        }
        match &event.body {
            Body::QuotaSet { scope, resource, policy, previous, .. } => {
                if let Some(previous) = previous {
                    self.note_lost(part_of(action, event), event, (*scope, *resource), previous, policy);
                    self.note_new_windows(event, (*scope, *resource), previous);
                }
                self.note_conflicts(event, *scope, *resource);
            }
            Body::QuotaScheduled { scope, resource, item, .. } => {
                let old = self
                    .find_scope(*scope)
                    .and_then(|scope| scope.quota(*resource))
                    .map(|quota| quota.policy.clone());
                if let (Some(old), Planned::Change { policy, fields }) = (old, &item.plan) {
                    let new = old.changed(policy, fields.as_deref());
                    self.note_lost(part_of(action, event), event, (*scope, *resource), &old, &new);
                    if self.is_assigned(*scope, *resource) && !exceptions::keeps_tier(self, fields.as_deref())
                    {
                        let name = &self.resource(*resource).name;
                        self.note_at(
                            event,
                            *scope,
                            &format!("{name} will be set by hand then, and follow no tier"),
                        );
                    }
                }
            }
            // A patch names each label that it takes away.
            Body::ScopeUpdated { .. } if matches!(part_of(action, event), Action::UpdateScope(update) if update.patch.is_some()) =>
            {
                return Ok(grant);
            }
            Body::QuotaDeleted { scope, resource, previous, .. } if previous.timing().period.is_some() => {
                let name = &self.resource(*resource).name;
                self.note_at(
                    event,
                    *scope,
                    &format!("{name} loses the use of its period: a new quota starts at 0"),
                );
            }
            Body::QuotaTransferred { from, to, resource, .. } => {
                [from, to].into_iter().for_each(|side| self.note_conflicts(event, side.scope, *resource));
            }
            Body::ScopeMoved { scope, .. } if !self.deadlines.quotas().is_empty() => {
                for resource in self.catalogue().map(|(id, _)| id).collect::<Vec<_>>() {
                    self.note_conflicts(event, *scope, resource);
                }
            }
            Body::Credit(it) if it.change == CreditChange::Added => self.note_credit(event, it),
            Body::Unchanged { .. } if let Action::AddCredit(add) = part_of(action, event) => {
                self.note_kept_terms(event, add);
            }
            Body::Reserved(it)
                if let Some(run) =
                    event.details.job.as_ref().and_then(|job| job.run).filter(|run| !run.is_declared) =>
            {
                self.note_at(
                    event,
                    it.lines[0].scope,
                    &format!("is under a max-run, so this hold ends at {}", time_text(run.ends_at)),
                );
            }
            Body::BookingCreated { id, windows, .. } => self.note_renewals(event, *id, windows),
            Body::BookingExtended { id, window, previous_end, .. } => {
                self.note_renewals(event, *id, &[Window { start: *previous_end, ..*window }]);
            }
            _ if self.notes.is_empty() => return Ok(grant),
            _ => {}
        }
        let own = self.notes.iter().filter(|(revision, _)| *revision == event.revision);
        Ok(grant.with_notes(own.map(|(_, note)| note.clone()).collect()))
    }

    fn note_reclaim(&mut self, event: &Event, Reclaim { scope, resource: name }: &Reclaim) {
        let Some(place) = self.scope_at(scope).map(|scope| scope.id).zip(self.resource_id(name)) else {
            return;
        };
        let count = event.part.map_or(0, |part| part.of);
        let rest = match self
            .enforced_ceiling(place, event.time)
            .map(|it| self.load_at(place, View::Projected) - it)
        {
            None => "it has no enforced limit of its own".to_owned(),
            Some(..=0) => "the holds without a notice fit its limit".to_owned(),
            Some(_) if count as usize >= reclaim::MAX_VICTIMS => "repeat this for the rest".to_owned(),
            Some(units) if self.has(rules::LAST_RESORT_VICTIMS) => format!(
                "{} stay over its limit: firm holds and unlent guarantees are not reclaimed",
                self.zero(place.1).total(units)
            ),
            Some(units) => format!(
                "{} stay over its limit: firm holds and guarantees are not reclaimed",
                self.zero(place.1).total(units)
            ),
        };
        self.note_at(event, place.0, &format!("{name}, new notices: {count}; {rest}"));
    }

    /// The ledger keeps no dates of past use, so a first period or cap cannot count it.
    fn note_new_windows(&mut self, event: &Event, place: Place, old: &Policy) {
        let account = self.account(place.0, place.1).filter(|it| !it.used.is_zero());
        let Some(quota) = account.and_then(|it| it.quota.as_ref()) else { return };
        let has_new_period = old.timing().period.is_none()
            && quota.policy.timing().period.is_some()
            && quota.period_at(event.time).is_some_and(|it| it.used.is_zero());
        let has_new_cap =
            (quota.policy.pacing().cap_ids().zip(quota.all_caps_at(event.time))).any(|(id, (_, it))| {
                it.window.start == event.time && old.pacing().cap_ids().all(|old| old != id)
            });
        let window = match (has_new_period, has_new_cap) {
            (true, _) => "period",
            (false, true) => "cap",
            (false, false) => return,
        };
        let name = &self.resource(place.1).name;
        self.note_at(
            event,
            place.0,
            &format!("{name} starts its new {window} at 0: earlier use does not count in it"),
        );
    }

    /// A new credit that does less to a statement than its issuer may expect.
    fn note_credit(&mut self, event: &Event, &CreditEvent { scope, resource, ref terms, .. }: &CreditEvent) {
        let is_postpaid =
            self.is_customer(scope) && self.is_cost(resource) && !self.has_zero_limit((scope, resource));
        let text = match terms.kind {
            CreditKind::Allotment => {
                "gets an allotment, which is room and no payment: its use is billed, or paid by a credit above; issue a \
                 sale at the customer too"
            }
            CreditKind::Payment if is_postpaid => {
                "pays with this credit only above its limit; use within the limit is billed, which only --discount lowers"
            }
            _ => return,
        };
        self.note_at(event, scope, text);
    }

    fn note_kept_terms(&mut self, event: &Event, add: &AddCredit) {
        let Ok((scope, _, Credit { terms, .. })) = credit::named(Context::new(self, event.time), &add.credit)
        else {
            return;
        };
        let starts_alike = add.from.unwrap_or(0).max(event.time) == terms.from.max(event.time);
        if self.has(rules::RECEIPTS)
            && !(starts_alike && (add.priority, add.until) == (terms.priority, terms.until))
        {
            let (name, priority, from) = (&terms.name, terms.priority, time_text(terms.from));
            let text = format!(
                "keeps the terms of \"{name}\": it has priority {priority}, starts at {from} and {}",
                terms.expiry_text()
            );
            self.note_at(event, scope.id, &text);
        }
    }

    /// A refund that did less than its caller may expect.
    fn note_cost(&mut self, action: &Action, event: &Event, spend: &Spend) {
        let Some(scope) =
            spend.lines.first().map(|line| line.scope).filter(|id| self.find_scope(*id).is_some())
        else {
            return;
        };
        let is_free =
            || event.details.reported.is_none() && event.touched.iter().all(|it| !self.is_cost(it.resource));
        let stays_counted = |part: &ChargeLine| {
            let mut caps = part.postings.iter().flat_map(|posting| self.label_caps_at(posting.place));
            caps.any(|cap| cap.selector.is_per_value() && part.labels.get(&cap.selector.key).is_none())
        };
        // A reported cost is a line of its own, beside the quantities of its charge.
        let has_cost_line = |part: &ChargeLine| {
            let lots =
                self.tree.last_resource(COST).into_iter().flat_map(|cost| self.lots_of((part.scope, cost)));
            lots.map(|lot| lot.line).any(|line| {
                self.is_cost(line.resource)
                    && !line.size.is_zero()
                    && (line.revisions.0..=line.revisions.1).contains(&part.revisions.1)
            })
        };
        let text = match action {
            Action::Refund(_) if is_free() && event.details.returned().iter().any(has_cost_line) => {
                "got no money back: a reported cost is refunded with its whole charge, or as cost_usd"
            }
            Action::Refund(refund)
                if refund.charge.is_none() && event.details.returned().iter().any(stays_counted) =>
            {
                "still counts this under a cap on each value, which only a refund with --charge frees"
            }
            _ => return,
        };
        self.note_at(event, scope, text);
    }

    /// Actual use is recorded even at another path, or without a required price.
    fn note_actual(&mut self, action: &Action, event: &Event, spend: &Spend) {
        let Action::Settle(_, Settlement::Actual(actual)) = part_of(action, event) else { return };
        let elsewhere = actual
            .lines
            .iter()
            .find(|named| !named.amount.is_zero() && spend.lines.iter().all(|line| line.path != named.scope));
        for line in &spend.lines {
            if let Some(named) = elsewhere {
                self.note_at(
                    event,
                    line.scope,
                    &format!("has the hold, and was charged instead of {}", named.scope),
                );
            }
            if event.details.reported.is_some()
                || !self.lacks_price(line.scope, line.resource, &spend.labels, event.time)
            {
                continue;
            }
            let mut items = event.details.items.iter();
            let labels = if actual.labels.is_empty() { &spend.labels } else { &actual.labels };
            let text = if items.any(|item| (item.key.scope, item.key.priced) == (line.scope, line.resource)) {
                format!(
                    "was charged for {} at the price of the hold, since {} has none",
                    line.name,
                    if labels.is_empty() { "it now".into() } else { labels.text() }
                )
            } else {
                format!("was not charged for {}, which has no price for these labels", line.name)
            };
            self.note_at(event, line.scope, &text);
        }
    }

    /// Adds the consequences of a request to its answer: the changes by rules, clamps, and ended raises.
    #[inline]
    pub(crate) fn note_consequences(&self, verdict: &mut Verdict, events: &[Event]) {
        let (Ok(grant), [_, _, ..]) = (verdict, events) else { return };
        let mut notes = grant.notes().to_vec();
        for event in events {
            if event.cause == Cause::Time
                && matches!(
                    &event.body,
                    Body::Increase(_) | Body::QuotaSet { .. } | Body::QuotaDeleted { .. }
                )
            {
                let own = self.notes.iter().filter(|(revision, _)| *revision == event.revision);
                notes.extend(own.map(|(_, note)| note.clone()).take(MAX_NOTES.saturating_sub(notes.len())));
            }
            let Body::Automation(automation) = &event.body else { continue };
            let AutomationEvent::RuleApplied(RuleApplied { scope, quotas, .. }) = &**automation else {
                continue;
            };
            let clamped = quotas.iter().filter(|(_, source)| *source == Source::Clamped);
            let texts = clamped.filter_map(|(name, _)| self.clamp_texts(scope, name)).flatten().flatten();
            let clamps = texts.map(|text| Note { scope: Some(scope.clone()), text });
            notes.extend(clamps.take(MAX_NOTES.saturating_sub(notes.len())));
        }
        notes.extend(differences::by_rules(self, events, MAX_NOTES.saturating_sub(notes.len())));
        *grant = grant.clone().with_notes(notes);
    }

    /// On the limit, and on the guarantee.
    fn clamp_texts(&self, path: &Path, name: &Name) -> Option<[Option<String>; 2]> {
        let (scope, resource) = (self.scope_at(path)?, self.resource_id(name)?);
        let wanted = self.template(self.assignment(scope.id)?.template()?)?.policy(resource)?;
        let wanted = self.keeping_scaled_limit(scope, resource, wanted);
        let (wanted, _) = exceptions::over_template(self, scope, resource, &wanted, None);
        let declared = self.declared_policy(scope, resource)?;
        let guaranteed = declared.sharing().guaranteed();
        let unmet = wanted.sharing().guarantee.filter(|wanted| wanted.units() > guaranteed);
        let limit = scope
            .quota(resource)?
            .policy
            .effective()
            .filter(|_| unmet.is_none() || declared.limit != wanted.limit);
        let reason = "its template's limit does not fit under the one above";
        Some([
            limit.map(|limit| format!("{path} {name} was clamped to {limit}: {reason}")),
            unmet.map(|wanted| {
                let actual = wanted.clamped(guaranteed);
                format!("{path} {name} is guaranteed {actual}: its template's {wanted} does not fit")
            }),
        ])
    }

    fn add_note(&mut self, event: &Event, note: Note) {
        if self.notes.len() < MAX_NOTES && self.notes.iter().all(|(_, other)| *other != note) {
            self.notes.push((event.revision, note));
        }
    }

    /// A later part may have deleted the scope.
    fn note_at(&mut self, event: &Event, scope: ScopeId, text: &str) {
        if let Some(path) = self.find_scope(scope).map(|scope| scope.path.clone()) {
            self.add_note(event, Note { text: format!("{path} {text}"), scope: Some(path) });
        }
    }

    fn note_conflicts(&mut self, event: &Event, scope: ScopeId, resource: ResourceId) {
        if self.notes.len() >= MAX_NOTES {
            return;
        }
        // A later part may have deleted the scope.
        if event.part.is_none_or(|part| part.index < MAX_CHECKED) && self.find_scope(scope).is_some() {
            pending::conflicts(self, scope, resource).into_iter().for_each(|note| self.add_note(event, note));
        }
    }

    fn note_renewals(&mut self, event: &Event, booking: BookingId, windows: &[Window]) {
        if event.part.is_none_or(|part| part.index < MAX_CHECKED) {
            renewals::notes(self, booking, windows).into_iter().for_each(|note| self.add_note(event, note));
        }
    }

    fn note_lost(&mut self, action: &Action, event: &Event, place: Place, old: &Policy, new: &Policy) {
        if self.notes.len() >= MAX_NOTES || !old.has_terms() || old.with_limit(new.limit) == *new {
            return;
        }
        let verb = if matches!(&event.body, Body::QuotaScheduled { .. }) { "will lose" } else { "lost" };
        let text = match action {
            Action::ApplyTemplate(_) => differences::summary(Some(old), Some(new)),
            Action::SetQuota(it) => {
                let patched = it.fields.as_deref().filter(|fields| !PolicyField::are_whole(fields));
                differences::unnamed(old, new, patched).map(|(lost, hint)| format!("{verb} {lost}{hint}"))
            }
            _ => differences::unnamed(old, new, None).map(|(lost, _)| format!("{verb} {lost}")),
        };
        if let Some(text) = text {
            self.note_at(event, place.0, &format!("{} {text}", self.resource(place.1).name));
        }
    }
}

/// A batch has one event for each of its commands.
fn part_of<'a>(action: &'a Action, event: &Event) -> &'a Action {
    match (action, event.part) {
        (Action::Batch(batch), Some(part)) => &batch.commands()[part.index as usize].action,
        _ => action,
    }
}
