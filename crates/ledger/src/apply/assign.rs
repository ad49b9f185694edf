//! Gives a scope the quotas of its rule, and makes the scope of a first reserve.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::reason;

use super::Recorder;
use crate::automation::{Assignment, Named, Source};
use crate::command::{Action, CancelSchedule, Consume, CreateScope, DeleteQuota, MAX_LINES, Reserve};
use crate::decide::quota::tier_change::TierChange;
use crate::decide::quota::{automatic, exceptions};
use crate::event::{AutomationEvent, RuleApplied};
use crate::{
    Body, Decision, Labels, Name, Path, Policy, Rejection, ResourceId, Scope, ScopeId, State, decide,
    refusal, rules,
};

impl State {
    /// Rules act after an atomic batch, so a later part of it could take more than they allow.
    pub(crate) fn check_rules_applied(&self, decision: &Decision) -> Result<(), Rejection> {
        if self.automation.rules.is_empty() {
            return Ok(());
        }
        let grown = decision.touched.iter().filter(|touched| touched.used_change > -touched.held_change);
        let booked = if let Body::BookingCreated { lines, .. } = &decision.body { &lines[..] } else { &[] };
        let mut scopes = grown
            .map(|touched| self.scope(touched.scope))
            .chain(booked.iter().flat_map(|line| self.path_up(line.scope)));
        scopes.find(|scope| self.is_rule_pending(scope)).map_or(Ok(()), |Scope { path, .. }| {
            Err(refusal(reason::RULE_PENDING, format!("a rule assigns the quotas of {path} when this batch ends; take from it in a later request")))
        })
    }

    /// The event that keeps rules from assigning a missing quota, unless they leave it alone already.
    pub(crate) fn exemption(&self, scope: &Scope, resource: ResourceId) -> Option<Decision> {
        let mut assignment = self.assignment(scope.id).cloned().unwrap_or_default();
        let template = self.winning_rule(scope).and_then(|rule| self.template(&rule.value.template));
        let is_wanted = template.is_none_or(|template| template.policy(resource).is_some());
        assignment.quotas.retain(|resource, _| !self.globals.deleted_resources.contains(resource));
        let is_new = assignment.quotas.insert(resource, Source::Manual).is_none();
        (is_wanted && is_new).then(|| self.rule_applied(scope.id, assignment))
    }

    /// The event that records who decides a quota, unless that is recorded already.
    pub(crate) fn source_change(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        source: Source,
    ) -> Option<Decision> {
        let mut assignment = self.assignment(scope).cloned().unwrap_or_default();
        assignment.quotas.retain(|resource, _| !self.globals.deleted_resources.contains(resource));
        (assignment.quotas.insert(resource, source) != Some(source))
            .then(|| self.rule_applied(scope, assignment))
    }

    /// As much of a rule's policy as fits at a scope; `None` if a loan is in the way.
    pub(crate) fn assignable(
        &self,
        scope: &Scope,
        resource: ResourceId,
        declared: &Policy,
    ) -> Option<(Policy, Source)> {
        let wanted = self.with_loans(scope, resource, declared).ok()?;
        let (policy, source) = match automatic::clamped(self, scope, resource, &wanted) {
            Some(clamped) => (clamped, Source::Clamped),
            None => (wanted, Source::Rule),
        };
        // A guarantee that no longer fits must not leave the scope without its limit.
        Some(match decide::quota::guarantee::check_raise(self, (scope.id, resource), &policy, false) {
            Ok(()) => (policy, source),
            Err(_) => {
                (policy.with_guarantee(self.sharing_at((scope.id, resource)).guarantee), Source::Clamped)
            }
        })
    }

    fn rule_applied(&self, scope: ScopeId, Assignment { rule, quotas }: Assignment) -> Decision {
        let rule = rule.and_then(|(id, template, version)| {
            Some((Named::of(self, self.automation.rules.get(id)?), template, version))
        });
        let quotas =
            quotas.into_iter().map(|(id, source)| (self.resource(id).name.clone(), source)).collect();
        AutomationEvent::RuleApplied(RuleApplied { scope: self.scope(scope).path.clone(), rule, quotas })
            .into()
    }
}

impl Recorder<'_> {
    /// Brings one scope in line with its rule, and says whether a quota changed. Idempotent.
    pub(super) fn assign(&mut self, scope: ScopeId) -> bool {
        let before = self.state.assignment(scope).cloned().unwrap_or_default();
        let mut after =
            Assignment { rule: self.state.wanted_rule(self.state.scope(scope)), ..Assignment::default() };
        let revision = self.state.revision();
        let known = before
            .quotas
            .iter()
            .filter(|(resource, _)| !self.state.globals.deleted_resources.contains(resource));
        let known: BTreeMap<_, _> = known.map(|(resource, source)| (*resource, *source)).collect();
        match after.template().and_then(|name| self.state.template(name)).cloned() {
            // Taking the quotas away would lift the scope's limits.
            None => after.quotas = known,
            Some(template) => {
                let former = before
                    .template()
                    .filter(|name| **name != template.name && self.state.has(rules::TIERS_END_RAISES))
                    .and_then(|name| self.state.template(name))
                    .cloned();
                for (resource, policy) in &template.quotas {
                    let change = former
                        .as_ref()
                        .and_then(|it| it.policy(*resource))
                        .map(|old| TierChange { old, new: policy });
                    let is_manual = !before.owns(*resource)
                        && (known.contains_key(resource)
                            || self.state.scope(scope).quota(*resource).is_some());
                    let stays_manual = is_manual
                        && !change.is_some_and(|it| it.ends_manual_limit(self.state, scope, *resource));
                    let source = if stays_manual {
                        Source::Manual
                    } else {
                        self.set(scope, *resource, policy, change)
                    };
                    after.quotas.insert(*resource, source);
                    if let Some(change) = change.filter(|_| !stays_manual) {
                        self.end_overrides(scope, *resource, change);
                    }
                }
                for resource in
                    known.into_keys().filter(|id| before.owns(*id) && template.policy(*id).is_none())
                {
                    if !self.delete(scope, resource) {
                        after.quotas.insert(resource, Source::Blocked);
                    }
                }
            }
        }
        let changed = self.state.revision() > revision;
        if changed || after != before {
            self.record(self.state.rule_applied(scope, after));
        }
        changed
    }

    fn set(
        &mut self,
        id: ScopeId,
        resource: ResourceId,
        declared: &Policy,
        change: Option<TierChange<'_>>,
    ) -> Source {
        let (state, scope) = (&*self.state, self.state.scope(id));
        let declared = state.keeping_scaled_limit(scope, resource, declared);
        let (declared, exceptions) = exceptions::over_template(state, scope, resource, &declared, change);
        let Some((policy, source)) = state.assignable(scope, resource, &declared) else {
            return Source::Blocked;
        };
        if exceptions.is_some() || scope.quota(resource).is_none_or(|quota| quota.policy != policy) {
            let Ok(decision) = automatic::assign(self.context(), scope, resource, policy) else {
                return Source::Blocked;
            };
            self.record(decision.edited(|details| details.exceptions = exceptions));
        }
        source
    }

    fn end_overrides(&mut self, id: ScopeId, resource: ResourceId, change: TierChange<'_>) {
        let scope = self.state.scope(id);
        let (path, name) = (scope.path.clone(), self.state.resource(resource).name.clone());
        for id in change.ended_overrides(scope, resource) {
            let command =
                CancelSchedule { scope: path.clone(), resource: name.clone(), id, if_version: None };
            // An override that cannot end stays, and the command's notes name it.
            if let Ok(decision) = decide::command(self.context(), &Action::CancelSchedule(command).into()) {
                self.record(decision);
            }
        }
    }

    /// Whether the quota is gone. A lock or a schedule was put there by hand, and keeps it. So does debt, which a
    /// relabel must not cancel.
    fn delete(&mut self, id: ScopeId, resource: ResourceId) -> bool {
        let scope = self.state.scope(id);
        let Some(quota) = scope.quota(resource) else { return true };
        if quota.lock.is_some() || !quota.schedule().is_empty() || quota.has_debt(self.context().now) {
            return false;
        }
        let resource = self.state.resource(resource).name.clone();
        let command = DeleteQuota { scope: scope.path.clone(), resource, if_version: None };
        decide::command(self.context(), &Action::DeleteQuota(command).into())
            .map(|decision| self.record(decision))
            .is_ok()
    }

    fn creation(&self, path: &Path) -> Option<Decision> {
        let command = CreateScope::new(path.clone(), None, Labels::default(), None, None).ok()?;
        decide::tree::create(self.context(), &command).ok()
    }

    /// Makes the missing scopes of a batch of spends and refunds, unless one spend could not name as many.
    pub(crate) fn auto_create_for_batch(&mut self, action: &Action) -> Result<bool, Rejection> {
        let Action::Batch(batch) = action else { return Ok(false) };
        if !self.state.has(rules::BATCH_AUTO_CREATE) || self.state.automation.rules.is_empty() {
            return Ok(false);
        }
        let (mut missing, mut resources) = (BTreeSet::new(), BTreeSet::new());
        for command in batch.commands() {
            let Consume { lines, optional, .. } = match &command.action {
                Action::Consume(consume) => consume,
                Action::Refund(_) => continue,
                _ => return Ok(false),
            };
            for line in lines.iter().filter(|line| self.state.scope_at(&line.scope).is_none()) {
                missing.insert(&line.scope);
                resources.extend(Some(&line.resource).filter(|name| !optional.contains(name)));
            }
        }
        Ok((1..=MAX_LINES).contains(&missing.len()) && self.create_all(missing, resources)?)
    }

    /// Makes the `missing` scopes of a reserve or a spend with their quotas, all or none, and says whether it did.
    #[cold]
    pub(crate) fn auto_create(&mut self, action: &Action, missing: &[Path]) -> Result<bool, Rejection> {
        let (mut resources, optional): (BTreeSet<&Name>, _) = match action {
            _ if self.state.automation.rules.is_empty() => return Ok(false),
            Action::Reserve(it) => {
                (it.choices().flatten().map(|line| &line.resource).collect(), &it.optional)
            }
            Action::Consume(it) => (it.lines.iter().map(|line| &line.resource).collect(), &it.optional),
            _ => return Ok(false),
        };
        resources.retain(|name| !optional.contains(name));
        if let Action::Reserve(Reserve { booking: Some(id), wait_ms, .. }) = action {
            let has_rule = |path| self.state.auto_create_cap(path).is_some();
            if !self.state.has(rules::BOOKED_AUTO_CREATE) || !missing.iter().all(has_rule) {
                return Ok(false);
            }
            match wait_ms {
                Some(_) => self.state.booking(*id)?,
                None => decide::pool::booking::opened(self.context(), *id)?,
            };
        }
        self.create_all(missing.iter().collect(), resources)
    }

    fn create_all(
        &mut self,
        missing: BTreeSet<&Path>,
        resources: BTreeSet<&Name>,
    ) -> Result<bool, Rejection> {
        let state = &*self.state;
        let cap_on = |path: &&Path| state.auto_create_cap(path).filter(|_| state.scope_at(path).is_none());
        let Some(caps) = missing.iter().map(cap_on).collect::<Option<Vec<_>>>() else {
            return Ok(false);
        };
        let unknown: Vec<Name> =
            resources.into_iter().filter(|name| self.state.resource_id(name).is_none()).cloned().collect();
        if !unknown.is_empty() {
            return Err(Rejection::UnknownResources(unknown));
        }
        // A parent sorts before its children.
        let mut new = BTreeMap::new();
        for (path, (_, cap)) in missing.into_iter().zip(caps) {
            new.extend(
                path.parent().filter(|parent| state.scope_at(parent).is_none()).map(|parent| (parent, cap)),
            );
            new.insert(path.clone(), cap);
        }
        let parents: Vec<_> = new.keys().filter_map(Path::parent).collect();
        for (parent, cap) in parents.iter().zip(new.values()) {
            let more = parents.iter().filter(|other| *other == parent).count();
            if !crate::state::auto_create_fill(state.scope_at(parent), *cap).fits(more) {
                let violation = format!(
                    "{parent} makes children by itself only up to {cap}; create the scope, or raise auto_create of its rule"
                );
                return Err(refusal(reason::AUTO_CREATE_LIMIT, violation));
            }
        }
        for path in new.keys() {
            self.record(self.creation(path).expect("it was decided just now"));
            self.assign(self.state.id_of(path));
        }
        Ok(true)
    }
}
