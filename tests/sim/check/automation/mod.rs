//! S10: what rules, autoscaling and alerts do in the garden is called for, and nothing that rules and alerts owe is
//! left for a later request or log entry. It reads only events, and uses no code of the ledger.
//!
//! It knows what the garden uses and no more: one resource, whole numbers, and only leaves that move.

mod alerts;
mod rules;
mod scaling;

use std::collections::BTreeMap;

use quorate::client::v1::event::Body;
use quorate::client::v1::limit::Limit;
use quorate::client::v1::{Event, Policy};

use self::alerts::Alerts;
use self::rules::Rules;
use self::scaling::Scaling;
use super::{Verdict, is_by_time};
use crate::garden;

pub fn check(events: &[Event]) -> Verdict {
    let mut model = Model::default();
    events.iter().enumerate().try_for_each(|(at, event)| {
        model
            .step(event, events.get(at + 1))
            .map_err(|problem| format!("violates S10: revision {}: {problem}", event.revision))
    })
}

/// Whether a rule, autoscaling or an alert made it in the garden. Anywhere else nothing acts by itself.
pub fn is_automatic(event: &Event) -> bool {
    match &event.body {
        _ if !is_by_time(event) => false,
        Some(Body::ScopeCreated(created)) => garden::contains(&created.path),
        Some(Body::QuotaSet(_)) => event.touched.iter().any(|touched| garden::contains(&touched.scope)),
        Some(Body::RuleApplied(applied)) => garden::contains(&applied.scope),
        Some(Body::ScanAdvanced(scan)) => garden::contains(&scan.scope),
        Some(Body::LimitScaled(scaled)) => garden::contains(&scaled.scope),
        Some(Body::AlertFired(notice) | Body::AlertResolved(notice)) => garden::contains(&notice.scope),
        Some(Body::AlertChecked(_)) => true,
        _ => false,
    }
}

#[derive(Default)]
struct Model {
    tree: Tree,
    rules: Rules,
    scaling: Scaling,
    alerts: Alerts,
}

impl Model {
    fn step(&mut self, event: &Event, next: Option<&Event>) -> Verdict {
        let next = next.filter(|next| next.raft_index == event.raft_index);
        // Each sees the tree as it was before the event.
        self.rules.follow(&self.tree, event)?;
        self.scaling.follow(&self.tree, event, next)?;
        self.alerts.follow(&self.tree, event)?;
        self.tree.follow(event);
        if next.is_none_or(|next| !is_by_time(next) && next.request_id != event.request_id) {
            self.rules.check_settled(&self.tree)?;
            self.alerts.check_settled(&self.tree, event.log_time_ms)?;
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Scope {
    path: String,
    labels: BTreeMap<String, String>,
    limit: Option<u64>,
    taken: u64,
}

impl Scope {
    fn is_below(&self, path: &str) -> bool {
        self.path.strip_prefix(path).is_some_and(|rest| rest.starts_with('/'))
    }

    fn reaches(&self, percent: u32) -> bool {
        self.limit.is_some_and(|limit| self.taken * 100 >= limit * u64::from(percent))
    }
}

/// The scopes of the garden, by id.
#[derive(Default)]
struct Tree(BTreeMap<u32, Scope>);

impl Tree {
    fn follow(&mut self, event: &Event) {
        match &event.body {
            Some(Body::ScopeCreated(it)) if garden::contains(&it.path) => {
                self.0.insert(
                    it.scope_id,
                    Scope { path: it.path.clone(), labels: it.labels.clone(), ..Scope::default() },
                );
            }
            Some(Body::ScopeUpdated(it)) => {
                self.change(it.scope_id, |scope| scope.labels.clone_from(&it.labels));
            }
            Some(Body::ScopeMoved(it)) => self.change(it.scope_id, |scope| scope.path.clone_from(&it.to)),
            Some(Body::ScopeDeleted(it)) => drop(self.0.remove(&it.scope_id)),
            Some(Body::QuotaSet(it)) => {
                self.change(it.scope_id, |scope| scope.limit = limit(it.policy.as_ref()));
            }
            Some(Body::QuotaDeleted(it)) => self.change(it.scope_id, |scope| scope.limit = None),
            _ => {}
        }
        for touched in &event.touched {
            self.change(touched.scope_id, |scope| {
                scope.taken = number(&touched.used) + number(&touched.held);
            });
        }
    }

    fn change(&mut self, id: u32, change: impl FnOnce(&mut Scope)) {
        if let Some(scope) = self.0.get_mut(&id) {
            change(scope);
        }
    }

    /// The lowest limit above a scope.
    fn ceiling(&self, scope: &Scope) -> u64 {
        let above = self.0.values().filter(|above| scope.is_below(&above.path));
        above.filter_map(|above| above.limit).min().unwrap_or(u64::MAX)
    }
}

fn limit(policy: Option<&Policy>) -> Option<u64> {
    let Limit::Amount(amount) = policy?.limit.as_ref()?.limit.as_ref()? else { return None };
    Some(number(amount))
}

fn number(text: &str) -> u64 {
    text.parse().expect("the garden has whole numbers")
}

#[cfg(test)]
mod tests;
