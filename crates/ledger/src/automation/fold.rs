//! How events change the state of rules, autoscaling and alerts.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::scan::Purpose;
use super::{Alert, Assignment, AutomationEvent, Entry, EntryKey, Monitor, Named, Placed, Scaler, Source};
use crate::decision::FlatEvent;
use crate::sharing::QueueChange;
use crate::{Body, Cause, Path, Policy, ResourceId, ScopeId, State};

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
                self.remove_entry(EntryKey::Rule(
                    self.automation.rules.named(scope, name).expect("a deleted rule existed").id,
                ));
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
        self.remove_entry(EntryKey::Alert(monitor.id));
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
    pub(crate) fn note_for_automation(&mut self, event: &FlatEvent<'_>) {
        if self.automation.is_active()
            || matches!(event.body, Body::QuotaSet { policy, .. } if policy.autoscale().is_some())
        {
            self.note_body(event);
            self.note_accounts(event);
        }
    }

    fn note_accounts(&mut self, event: &FlatEvent<'_>) {
        let is_watched = !self.automation.alerts.is_empty() || !self.automation.conditions.is_empty();
        for touched in event.touched {
            let quota = (touched.scope, touched.resource);
            if let Some(&scaler) = self.scaler(quota) {
                self.assess(quota, scaler);
            }
            if is_watched && !self.is_quiet(touched) {
                self.observe(quota);
            }
        }
        // A hold that begins to accrue touches no budget yet.
        if is_watched && let Some(cost) = event.cost {
            let billing = cost.billing.iter().filter(|billing| !billing.prepaid);
            let budgets = billing
                .flat_map(|billing| &billing.lines)
                .flat_map(|line| self.path_up(line.key.scope).map(|above| (above.id, line.key.budget)));
            budgets.collect::<BTreeSet<_>>().into_iter().for_each(|budget| self.observe(budget));
        }
    }

    fn note_body(&mut self, event: &FlatEvent<'_>) {
        let by_hand = !matches!(event.cause, Cause::Time);
        match event.body {
            Body::QuotaSet { scope, resource, policy, previous, scheduled, .. } => {
                let by_hand = by_hand || scheduled.is_some();
                if by_hand {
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
            Body::Queue(queue) if queue.change == QueueChange::Overdue => {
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
            self.automation
                .scalers
                .range((scope, first)..=(scope, last))
                .map(|((_, resource), _)| EntryKey::Scaler(scope, *resource)),
        );
        keys.into_iter().for_each(|key| self.remove_entry(key));
        self.conditions_at(scope, first, last)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|key| self.reschedule(key));
    }
}
