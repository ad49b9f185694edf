//! A scope has the limit of its rule, unless its quota was set or deleted by hand. Version 16 clamps it to those above.
//! From version 17 on, a change of tier can end a limit that was set by hand.

use std::collections::{BTreeMap, BTreeSet};

use quorate::client::v1::event::Body;
use quorate::client::v1::{AssignmentRule, Event, Policy, QuotaSource};

use super::{Scope, Tree, limit};
use crate::check::{Verdict, is_by_time};

#[derive(Default)]
pub(super) struct Rules {
    /// Their names differ, and so do the priorities of those that can match one scope.
    by_name: BTreeMap<String, AssignmentRule>,
    templates: BTreeMap<String, Option<Policy>>,
    by_hand: BTreeSet<u32>,
    /// The template that each scope was last assigned.
    tiers: BTreeMap<u32, String>,
    version: u32,
}

impl Rules {
    pub(super) fn follow(&mut self, tree: &Tree, event: &Event) -> Verdict {
        match &event.body {
            Some(Body::ClusterUpgraded(upgraded)) => self.version = upgraded.version,
            Some(Body::RulePut(rule)) => {
                drop(self.by_name.insert(rule.name.clone(), AssignmentRule::clone(rule)));
            }
            Some(Body::RuleDeleted(rule)) => drop(self.by_name.remove(&rule.name)),
            Some(Body::TemplatePut(put)) => {
                self.templates
                    .insert(put.name.clone(), put.quotas.first().and_then(|quota| quota.policy.clone()));
            }
            Some(Body::ScopeCreated(created)) if is_by_time(event) => self.check_cap(tree, &created.path)?,
            Some(Body::QuotaSet(set)) if is_by_time(event) => {
                let is_scaled = set.previous.as_ref().is_some_and(|policy| policy.autoscale.is_some());
                if let Some(scope) = tree.0.get(&set.scope_id).filter(|_| !is_scaled)
                    && (self.by_hand.contains(&set.scope_id) && !self.tier_ends_limit(set.scope_id, scope)
                        || self.winner(scope).is_none())
                {
                    return Err(format!("{scope:?} was set by hand or has no rule, and is changed"));
                }
            }
            Some(Body::QuotaSet(set)) => {
                self.by_hand.insert(set.scope_id);
            }
            Some(Body::QuotaDeleted(deleted)) if !is_by_time(event) => {
                self.by_hand.insert(deleted.scope_id);
            }
            Some(Body::RuleApplied(applied)) => {
                if let Some((&id, _)) = tree.0.iter().find(|(_, scope)| scope.path == applied.scope) {
                    let former = self.tiers.insert(id, applied.template.clone());
                    let is_new_tier = self.version >= 17 && former.is_some_and(|it| it != applied.template);
                    if is_new_tier && applied.quotas.iter().any(|it| it.source() != QuotaSource::Manual) {
                        self.by_hand.remove(&id);
                    }
                }
            }
            Some(Body::TemplateApplied(applied)) => {
                let rule = tree.0.get(&applied.scope_id).and_then(|scope| self.winner(scope));
                if rule.is_some_and(|rule| rule.template == applied.template) {
                    self.by_hand.remove(&applied.scope_id);
                } else {
                    self.by_hand.insert(applied.scope_id);
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn check_settled(&self, tree: &Tree) -> Verdict {
        for (id, scope) in &tree.0 {
            let Some(rule) = self.winner(scope).filter(|_| !self.by_hand.contains(id)) else { continue };
            let ceiling = if self.version < 17 { tree.ceiling(scope) } else { u64::MAX };
            let wanted = limit(self.templates[&rule.template].as_ref()).map(|limit| limit.min(ceiling));
            if scope.limit != wanted {
                return Err(format!("{scope:?} lacks the limit of its rule {}, {wanted:?}", rule.name));
            }
        }
        Ok(())
    }

    /// A downgrade ends a limit above the new tier, and an upgrade ends a raise that it reaches.
    fn tier_ends_limit(&self, id: u32, scope: &Scope) -> bool {
        let limit_of = |name: &String| limit(self.templates.get(name)?.as_ref());
        let (old, new) = (
            self.tiers.get(&id).and_then(limit_of),
            self.winner(scope).and_then(|it| limit_of(&it.template)),
        );
        let (Some(old), Some(new), Some(manual)) = (old, new, scope.limit) else { return false };
        self.version >= 17 && if manual > new { new < old } else { manual > old }
    }

    fn winner(&self, scope: &Scope) -> Option<&AssignmentRule> {
        let has = |(key, value): (&str, &str)| scope.labels.get(key).is_some_and(|label| label == value);
        let above = self.by_name.values().filter(|rule| scope.is_below(&rule.scope));
        above.filter(|rule| rule.selector.split_once('=').is_none_or(has)).max_by_key(|rule| rule.priority)
    }

    fn check_cap(&self, tree: &Tree, path: &str) -> Verdict {
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        let children = tree.0.values().filter(|scope| scope.is_below(parent)).count();
        if self.by_name.values().any(|rule| rule.scope == parent && children < rule.auto_create as usize) {
            return Ok(());
        }
        Err(format!("no rule lets {path} be made beside {children} others"))
    }
}
