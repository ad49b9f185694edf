//! How events change the state of rules, autoscaling and alerts.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::automation::{
    Alert, Assignment, Direction, Entry, EntryKey, Monitor, Named, Placed, Purpose, Scaler, Scan, Source,
    advance,
};
use crate::decide::automation::scaler::LONGEST_LULL_MS;
use crate::event::{AutomationEvent, LimitScaled, QueueChange, RuleApplied, ScanAdvanced};
use crate::state::{Row, RowKey};
use crate::tree::{Autoscale, Exceptions};
use crate::value::{DAY_MS, HOUR_MS};
use crate::{Body, Cause, Event, Path, Place, Policy, ResourceId, ScopeId, State};

impl State {
    /// Folds one of their own events.
    pub(crate) fn fold_automation(&mut self, event: &AutomationEvent) {
        match event {
            AutomationEvent::RulePut(Named { scope, name }, rule) => {
                let scope = self.scanned(scope, Purpose::Rules);
                let id = self.automation.rules.named(scope, name).map_or(self.revision, |present| present.id);
                self.put_entry(Entry::Rule(Placed { id, scope, name: name.clone(), value: rule.clone() }));
            }
            AutomationEvent::RuleDeleted(Named { scope, name }) => {
                let scope = self.scanned(scope, Purpose::Rules);
                self.erase(RowKey::Automation(EntryKey::Rule(
                    self.automation.rules.named(scope, name).expect("a deleted rule existed").id,
                )));
            }
            AutomationEvent::RuleApplied(applied) => self.fold_rule_applied(applied),
            AutomationEvent::ScanAdvanced(step) => self.fold_scan(step),
            AutomationEvent::LimitScaled(scaled) => self.fold_scaled(scaled),
            AutomationEvent::AlertPut(named, alert) => self.put_alert(named, alert),
            AutomationEvent::AlertDeleted(named) => drop(self.take_alert(named)),
            AutomationEvent::AlertSilenced { alert, until } => {
                let mut monitor = self.take_alert(alert).expect("a silenced alert exists");
                monitor.value.silenced_until = *until;
                self.put_entry(Entry::Alert(monitor));
            }
            AutomationEvent::AlertFired(notice) => {
                if notice.resource.is_some() {
                    self.change_condition(notice.key, |condition| {
                        condition.incidents.push(Arc::new(notice.clone()));
                    });
                    self.reschedule(notice.key);
                }
                self.enqueue(notice, false);
            }
            AutomationEvent::AlertResolved(notice) => {
                self.change_condition(notice.key, |condition| {
                    condition.incidents.retain(|fired| fired.incident != notice.incident);
                });
                self.reschedule(notice.key);
                self.enqueue(notice, true);
            }
            AutomationEvent::AlertChecked(key) => self.reschedule(*key),
            AutomationEvent::ChannelAdvanced { channel, through } => self.advance_channel(channel, *through),
        }
    }

    fn scanned(&mut self, path: &Path, purpose: Purpose) -> ScopeId {
        let scope = self.id_of(path);
        self.begin_scan(scope, purpose);
        scope
    }

    fn take_alert(&mut self, named: &Named) -> Option<Placed<Monitor>> {
        let scope = self.scanned(&named.scope, Purpose::Alerts);
        let monitor = self.automation.alerts.named(scope, &named.name)?.clone();
        self.erase(RowKey::Automation(EntryKey::Alert(monitor.id)));
        Some(monitor)
    }

    fn put_alert(&mut self, named: &Named, alert: &Alert) {
        let before = self.take_alert(named);
        let silenced_until = before.as_ref().map_or(0, |before| before.value.silenced_until);
        // Under another id the incidents of the old kind resolve.
        let id = before
            .filter(|before| before.value.alert.kind == alert.kind)
            .map_or(self.revision, |before| before.id);
        let value = Monitor { alert: alert.clone(), silenced_until };
        self.put_entry(Entry::Alert(Placed {
            id,
            scope: self.id_of(&named.scope),
            name: named.name.clone(),
            value,
        }));
    }

    /// Takes note of any event, once its accounts are counted.
    #[inline]
    pub(crate) fn note_for_automation(&mut self, event: &Event) {
        if self.automation.is_active()
            || matches!(&event.body, Body::QuotaSet { policy, .. } if policy.autoscale().is_some())
        {
            self.note_body(event);
            self.retry_clamps(&event.body);
            self.note_accounts(event);
        }
    }

    fn note_accounts(&mut self, event: &Event) {
        let is_watched = !self.automation.alerts.is_empty() || self.automation.has_conditions();
        for touched in &event.touched {
            let quota = (touched.scope, touched.resource);
            if let Some(&scaler) = self.scaler(quota) {
                self.assess(quota, scaler);
            }
            if is_watched && !self.is_quiet(touched) {
                self.observe(quota);
            }
        }
        // A hold that begins to accrue touches no budget yet.
        if is_watched && let Some(cost) = event.details.cost.as_ref() {
            let billing = cost.billing.iter().filter(|billing| !billing.prepaid);
            let budgets = billing
                .flat_map(|billing| &billing.lines)
                .flat_map(|line| self.path_up(line.key.scope).map(|above| (above.id, line.key.budget)));
            budgets.collect::<BTreeSet<_>>().into_iter().for_each(|budget| self.observe(budget));
        }
    }

    fn note_body(&mut self, event: &Event) {
        let by_hand = !matches!(&event.cause, Cause::Time);
        match &event.body {
            Body::QuotaSet { scope, resource, policy, previous, scheduled, .. } => {
                let by_hand = by_hand || scheduled.is_some();
                if by_hand && event.details.exceptions.is_none() {
                    self.set_source(*scope, *resource, Source::Manual);
                }
                let moved = previous.as_ref().is_some_and(|previous| previous.limit != policy.limit);
                if previous.as_ref().and_then(Policy::autoscale) != policy.autoscale() || by_hand && moved {
                    self.assess((*scope, *resource), Scaler::default());
                }
            }
            Body::QuotaDeleted { scope, resource, .. } if by_hand => {
                self.set_source(*scope, *resource, Source::Manual);
            }
            Body::QuotaTransferred { from, to, resource, until: None, .. } => {
                self.set_source(from.scope, *resource, Source::Manual);
                self.set_source(to.scope, *resource, Source::Manual);
            }
            Body::TemplateApplied { scope, template, quotas, .. } => {
                let is_the_rules = self.assignment(*scope).and_then(Assignment::template) == Some(template);
                // Version 0 marks what a plan says beside the template.
                for (resource, version) in quotas {
                    self.set_source(
                        *scope,
                        *resource,
                        if is_the_rules && *version > 0 { Source::Rule } else { Source::Manual },
                    );
                }
            }
            Body::TemplatePut { template } => {
                let using = self.rules_from(0).filter(|rule| rule.value.template == template.name);
                using
                    .map(|rule| rule.scope)
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .for_each(|scope| self.begin_scan(scope, Purpose::Rules));
            }
            Body::ScopeMoved { scope, from, to, .. } => {
                let mut above = [from, to]
                    .into_iter()
                    .filter_map(|path| self.scope_at(&path.parent()?))
                    .flat_map(|parent| self.path_up(parent.id));
                let is_governed = above.any(|above| {
                    self.is_scanning(above.id)
                        || self.rules_at(above.id).next().is_some()
                        || self.automation.alerts.at(above.id).next().is_some()
                });
                drop(above);
                if is_governed {
                    self.begin_scan(*scope, Purpose::Rules);
                }
            }
            Body::ScopeDeleted { scope, below, .. } => {
                below.iter().chain([scope]).for_each(|gone| self.forget_scope(*gone));
            }
            Body::Rejected { rejection, .. } if !self.automation.alerts.is_empty() => {
                self.note_rejection(rejection);
            }
            Body::Queue(queue) if matches!(queue.change, QueueChange::Overdue | QueueChange::Withdrawn) => {
                let quotas = queue
                    .lines
                    .iter()
                    .flat_map(|line| self.path_up(line.scope).map(|above| (above.id, line.resource)));
                quotas.collect::<BTreeSet<_>>().into_iter().for_each(|quota| self.observe(quota));
            }
            Body::DenialsCounted { counts } => {
                for (touched, (_, count)) in event.touched.iter().zip(counts) {
                    self.note_denials((touched.scope, touched.resource), *count);
                }
            }
            _ => {}
        }
    }

    fn forget_scope(&mut self, scope: ScopeId) {
        let (first, last) = (ResourceId(0), ResourceId(u32::MAX));
        let mut keys = vec![EntryKey::Assignment(scope), EntryKey::Scan(scope)];
        keys.extend(self.rules_at(scope).map(|rule| EntryKey::Rule(rule.id)));
        keys.extend(self.automation.alerts.at(scope).map(|alert| EntryKey::Alert(alert.id)));
        keys.extend(
            self.automation.scalers_at(scope).map(|((_, resource), _)| EntryKey::Scaler(scope, *resource)),
        );
        keys.into_iter().for_each(|key| self.erase(RowKey::Automation(key)));
        self.automation
            .conditions_at(scope, first, last)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|key| self.reschedule(key));
    }

    fn fold_rule_applied(&mut self, applied: &RuleApplied) {
        let scope = self.id_of(&applied.scope);
        let by_hand = self.scope(scope).template.as_deref();
        // A template that was applied to give quotas back says nothing once the rule has moved on.
        if by_hand.is_some_and(|by_hand| {
            by_hand.quotas.iter().all(|(resource, _)| self.is_assigned(scope, *resource))
        }) {
            self.mark(RowKey::Scope(scope));
            self.tree.scope_mut(scope).template = None;
        }
        let rule = applied.rule.as_ref().map(|(rule, template, version)| {
            let placed = self.automation.rules.named(self.id_of(&rule.scope), &rule.name);
            (placed.expect("a rule that is applied exists").id, template.clone(), *version)
        });
        let quotas = applied
            .quotas
            .iter()
            .map(|(name, source)| (self.resource_id(name).expect("it is registered"), *source));
        self.put_entry(Entry::Assignment(scope, Assignment { rule, quotas: quotas.collect() }));
    }

    /// Either source ends the exceptions of the quota.
    fn set_source(&mut self, scope: ScopeId, resource: ResourceId, source: Source) {
        if self.exceptions_at((scope, resource)).is_some() {
            self.change_account(scope, resource, |account| {
                account.quota.iter_mut().for_each(|quota| quota.set_exceptions(Exceptions::none()));
            });
        }
        let differs =
            |assignment: &&Assignment| assignment.quotas.get(&resource).is_some_and(|was| *was != source);
        let Some(mut assignment) = self.assignment(scope).filter(differs).cloned() else { return };
        if let Some(template) = self.winning_rule(self.scope(scope)).map(|rule| &rule.value.template) {
            let (path, name) = (&self.scope(scope).path, &self.resource(resource).name);
            let text =
                format!("{path} {name} is set by hand now, and no longer follows the template {template}");
            // Applying that template sets the quota first.
            self.notes.retain(|(_, note)| note.text != text);
            if source == Source::Manual {
                self.note(scope, text);
            }
        }
        assignment.quotas.insert(resource, source);
        self.put_entry(Entry::Assignment(scope, assignment));
    }

    pub(super) fn begin_scan(&mut self, root: ScopeId, purpose: Purpose) {
        let assigns =
            purpose == Purpose::Rules || self.automation.scans().get(&root).is_some_and(|scan| scan.assigns);
        self.put_entry(Entry::Scan(root, Scan { turn: self.revision, assigns, ..Scan::default() }));
    }

    fn fold_scan(&mut self, step: &ScanAdvanced) {
        let root = self.id_of(&step.scope);
        let mut scan = self.automation.scans()[&root].clone();
        for _ in 0..step.visited {
            let scope = advance(&self.tree, root, &mut scan.cursor).expect("it was visited");
            let quotas: Vec<_> =
                scope.accounts().iter().map(|account| (scope.id, account.resource)).collect();
            quotas.into_iter().for_each(|quota| self.observe(quota));
        }
        if step.done {
            return self.erase(RowKey::Automation(EntryKey::Scan(root)));
        }
        let next = match advance(&self.tree, root, &mut scan.cursor.clone()) {
            Some(_) => Scan {
                changed: scan.changed || step.changed,
                hindered: scan.hindered || step.hindered,
                ..scan
            },
            None => Scan { pass: scan.pass + 1, assigns: true, ..Scan::default() },
        };
        self.put_entry(Entry::Scan(root, Scan { turn: self.revision, ..next }));
    }

    /// Stores a controller with the pressure of this moment, or removes it if the quota is not autoscaled.
    fn assess(&mut self, quota: Place, mut scaler: Scaler) {
        let Some(reading) = self.reading(quota, &scaler, self.time) else {
            return self.erase(RowKey::Automation(EntryKey::Scaler(quota.0, quota.1)));
        };
        let direction = reading.direction();
        if direction != scaler.pressure.map(|(direction, _)| direction) {
            (scaler.pressure, scaler.backoff_ms) = (direction.map(|direction| (direction, self.time)), 0);
        }
        let Autoscale { for_ms, cooldown_ms, .. } = *reading.autoscale;
        let rested =
            scaler.decided_at.map_or(0, |time| time.saturating_add(cooldown_ms.max(scaler.backoff_ms)));
        scaler.due = scaler.pressure.map(|(direction, since)| {
            let window =
                if direction == Direction::Down { for_ms.max(scaler.stabilization_ms) } else { for_ms };
            since.saturating_add(window).max(rested)
        });
        if self.scaler(quota) != Some(&scaler) {
            self.put_entry(Entry::Scaler(quota.0, quota.1, scaler));
        }
    }

    fn fold_scaled(&mut self, scaled: &LimitScaled) {
        let quota = (
            self.id_of(&scaled.quota.scope),
            self.resource_id(&scaled.quota.resource).expect("it is registered"),
        );
        let before = *self.scaler(quota).expect("it autoscales");
        let shadow_limit = scaled.shadow.then_some(scaled.limit);
        let mut scaler = Scaler { decided_at: Some(self.time), backoff_ms: 0, shadow_limit, ..before };
        if scaled.limit == scaled.previous {
            let longest = if matches!(before.pressure, Some((Direction::Up, _))) { HOUR_MS } else { DAY_MS };
            let waited = self.time.saturating_sub(before.decided_at.unwrap_or_default().max(scaled.since));
            scaler.backoff_ms = waited.saturating_mul(2).min(longest);
        } else if scaled.limit < scaled.previous {
            scaler.lull_since = Some(scaled.since);
        } else if let Some(start) = scaler.lull_since.take() {
            let lull = scaled.since.saturating_sub(start);
            scaler.stabilization_ms = if lull <= LONGEST_LULL_MS { 2 * lull } else { 0 };
        }
        self.assess(quota, scaler);
    }

    pub(super) fn put_entry(&mut self, entry: Entry) {
        self.write(Row::Automation(entry.into()));
    }
}
