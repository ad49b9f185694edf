//! Requests of several parts: batches, templates, plans and extensions of bookings. All parts are carried out,
//! each seeing what those before it did, or none is.

mod exceptions;
mod extension;
pub(crate) mod prune;
mod supplement;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_base::planted::{Bug, planted};

use super::{Asked, Cost, Recorder};
use crate::command::{
    AccessChange, Action, ApplyTemplate, AutomationChange, CancelSchedule, CreateScope, MAX_BATCH, NewLimit,
    NewPolicy, Plan, PlannedScope, SetQuota, UpdateResource, UpdateScope,
};
use crate::decide::permit::Permit;
use crate::decide::quota::guarantee::Baseline;
use crate::decide::quota::place::check_tree;
use crate::decide::quota::policy::resolve;
use crate::decide::{self, Context};
use crate::event::{AutomationEvent, Part};
use crate::outcome::{MAX_NOTES, Note};
use crate::tree::{ChildPolicy, PolicyField, Transfer};
use crate::value::Setting;
use crate::{
    Amount, Body, Cause, Command, Decision, Event, Limit, LogTime, Malformed, Name, Path, Policy, Quota,
    Rejection, Resource, ResourceId, Scope, ScopeId, State, malformed, rules,
};

/// Most accounts that the parts of one request may touch together, and scopes that they may move along with others: 64
/// for each. All of it is in memory until it is done, on each node, and a few commands can touch very much: a scope that
/// moves to and fro touches all above both places, for each resource that is used.
const MOST_TOUCHED: usize = 64 * MAX_BATCH;

/// For a command that scans the whole ledger, so many scopes and holds count as one touched account.
const VISITS_PER_TOUCH: usize = 64;

/// The number of commands that scan the whole ledger for which one request has room.
pub(crate) fn most_scans(state: &State) -> usize {
    (MOST_TOUCHED / (1 + (state.scope_count() + state.holds.len()) / VISITS_PER_TOUCH)).clamp(1, MAX_BATCH)
}

/// The result of a request that has parts.
pub(crate) enum Carried {
    Parts(Vec<Event>),
    Unchanged { version: u64 },
}

impl Recorder<'_> {
    /// Folds at most `most` parts, or none. Only a dry run on a copy of the state may have more than a batch.
    pub(crate) fn parts(&mut self, asked: &Asked<'_>, most: usize) -> Result<Carried, Rejection> {
        let (savepoint, &Command { ref action, force, .. }) =
            (self.state.savepoint(), &asked.request.command);
        let mut parts = Parts {
            actor: &self.state.plain_actor(&asked.request.actor),
            state: self.state,
            now: self.now,
            signed: &asked.request.actor,
            cause: &asked.cause(),
            is_document: matches!(action, Action::ApplyTemplate(_) | Action::ApplyPlan(_)),
            has_reshaped: false,
            force,
            places: Vec::new(),
            guarantees: Baseline::default(),
            oversubscribed: BTreeSet::new(),
            events: Vec::new(),
            touched: 0,
            most,
        };
        let mut version = 0;
        let done = match action {
            Action::Batch(batch) => parts.batch(batch.commands()),
            Action::ExtendBooking(command) => parts.extension(command),
            Action::Reclaim(command) => decide::pool::reclaim::after_cut(parts.context(), command)
                .map(|notices| notices.into_iter().for_each(|notice| parts.fold(notice))),
            Action::ApplyTemplate(command) => parts.template(command, &[]).map(|present| version = present),
            Action::ApplyPlan(plan) => parts.document(plan),
            _ => unreachable!("the others have no parts"),
        };
        let done = done.and_then(|()| parts.check_places());
        let done = if planted(Bug::BatchNotAtomic) && !parts.events.is_empty() { Ok(()) } else { done };
        let mut events = parts.events;
        if let Err(rejection) = done {
            self.state.roll_back(savepoint);
            return Err(rejection);
        }
        self.state.release(savepoint);
        let of = u32::try_from(events.len()).expect("a request has fewer than 2^32 parts");
        (0..).zip(&mut events).for_each(|(index, event)| event.part = Some(Part { index, of }));
        Ok(if events.is_empty() { Carried::Unchanged { version } } else { Carried::Parts(events) })
    }
}

/// The parts of one request, as far as they have been carried out.
struct Parts<'a> {
    state: &'a mut State,
    now: LogTime,
    signed: &'a Arc<str>,
    actor: &'a Arc<str>,
    cause: &'a Cause,
    /// A plan or a template: how limits nest is looked at when all is done, so that the order of
    /// the parts is of no matter.
    is_document: bool,
    /// A part has made, moved or relabelled a scope.
    has_reshaped: bool,
    /// Of a template: the limits below and bookings give way.
    force: bool,
    places: Vec<Place>,
    guarantees: Baseline,
    oversubscribed: BTreeSet<(ScopeId, ResourceId)>,
    events: Vec<Event>,
    /// How many accounts they touched, and scopes they moved along with others.
    touched: usize,
    /// Most events.
    most: usize,
}

/// What has to be looked at when all is done.
enum Place {
    /// With its new limit against the old one, if both are amounts.
    Quota(ScopeId, ResourceId, Option<Ordering>),
    Tree(ScopeId, ChildPolicy),
}

type Done = Result<(), Rejection>;

impl Parts<'_> {
    fn context(&self) -> Context<'_> {
        let Self { now, actor, signed, force, .. } = *self;
        Context { state: self.state, now, actor, signed, places_later: self.is_document && !force, force }
    }

    fn act(&mut self, action: Action) -> Done {
        self.run(&action.into())
    }

    fn run(&mut self, command: &Command) -> Done {
        // The parts before may have changed the grants. Only a change of a document needs a permission, but its
        // grants are checked before the key in them is looked for.
        let is_checked_first = !self.is_document || matches!(command.action, Action::Access(_));
        if is_checked_first {
            self.permit(|may| may.command(command))?;
        }
        let decision = decide::command(self.context(), command)?;
        // A document has no part for what is so already; a batch has one for every command.
        if self.is_document && matches!(decision.body, Body::Unchanged { .. }) {
            return Ok(());
        }
        if !is_checked_first {
            self.permit(|may| may.command(command))?;
        }
        self.permit(|may| may.decision(&decision))?;
        // The patch follows the whole request, so it would undo later commands of a batch.
        if matches!(&decision.body, Body::Increase(it) if it.increase.approved_guarantee().is_some()) {
            return Err(malformed("id", "asks for a guarantee, which is approved outside an atomic batch"));
        }
        self.check_guarantees(&decision.body)?;
        if self.has_reshaped {
            self.state.check_rules_applied(&decision)?;
        }
        let reshaped = decision.body.reshaped();
        self.has_reshaped |= reshaped.is_some();
        self.check_room()?;
        self.touched += decision.touched.len();
        if let Body::Automation(event) = &decision.body
            && matches!(&**event, AutomationEvent::RulePut(_, rule) if rule.auto_create > 0)
        {
            let most = usize::try_from(self.state.settings().get(Setting::ScopeLimit)).unwrap_or(usize::MAX);
            self.touched += self.state.scope_count().min(most) / VISITS_PER_TOUCH;
        }
        if let Body::ScopeMoved { scope, .. } = &decision.body {
            // The accounts that go along may be renumbered.
            let renumbered = |scope: &Scope| {
                if self.state.has(rules::NUMBER_FLOORS) { scope.accounts().len() } else { 0 }
            };
            self.touched += self.state.subtree(*scope).map(|scope| 1 + renumbered(scope)).sum::<usize>() - 1;
        }
        if matches!(command.cost(), Cost::Ledger) && self.most == MAX_BATCH {
            self.touched += (self.state.scope_count() + self.state.holds.len()) / VISITS_PER_TOUCH;
        }
        self.check_touched()?;
        self.fold(decision);
        // Rules add their events to the same entry. A plan that goes in parts has many entries.
        self.touched +=
            reshaped.filter(|_| self.most == MAX_BATCH).map_or(0, |scope| self.state.assignment_cost(scope));
        Ok(())
    }

    fn check_guarantees(&mut self, body: &Body) -> Done {
        if !self.context().places_later {
            return self.permit(|may| may.undercut(body));
        }
        let mut baseline = std::mem::take(&mut self.guarantees);
        baseline.note(self.context(), body);
        self.guarantees = baseline;
        Ok(())
    }

    fn permit(&mut self, check: impl FnOnce(Permit<'_>) -> Done) -> Done {
        let asker = self.state.has_auth().then(|| self.state.asker(self.signed, self.now)).flatten();
        asker.map_or(Ok(()), |asker| check(asker.permit(self.state, self.now)?))
    }

    fn document(&mut self, plan: &Plan) -> Done {
        if plan.prune {
            prune::deletions(self.context(), plan)?.iter().try_for_each(|deletion| self.run(deletion))?;
        }
        self.plan(plan)?;
        for (named, rule) in plan.rules.iter().cloned() {
            self.act(Action::Automation(Box::new(AutomationChange::PutRule(named, rule))))?;
        }
        self.supplement(plan)?;
        self.exceptions(&plan.exceptions)?;
        let mut grants = plan.grants.iter().cloned().map(AccessChange::Grant);
        grants.try_for_each(|grant| self.act(Action::Access(Box::new(grant))))
    }

    /// A dry run of a large plan is never logged, so it is strict at every version.
    fn is_bound_strict(&self) -> bool {
        self.most > MAX_BATCH || self.state.has(rules::STRICT_PART_BOUND)
    }

    fn check_touched(&self) -> Done {
        if self.touched <= MOST_TOUCHED.max(self.most) {
            return Ok(());
        }
        let (field, whole) = if self.is_document { ("plan", "it") } else { ("commands", "the batch") };
        let problem = format!(
            "up to this one would change more than {MOST_TOUCHED} counters and paths, which is the most at once: split {whole}"
        );
        Err(malformed(field, problem))
    }

    /// Refuses one event more than the most.
    fn check_room(&self) -> Done {
        if self.events.len() != self.most {
            return Ok(());
        }
        let problem =
            format!("leads to more than {} changes, which is the most at once: split it", self.most);
        Err(malformed("plan", problem))
    }

    fn fold(&mut self, decision: Decision) {
        match &decision.body {
            Body::QuotaSet { scope, resource, policy, previous, .. } => {
                let previous = previous.as_ref().filter(|old| old.period_length() == policy.period_length());
                let limits = policy.effective().zip(previous.and_then(Policy::effective));
                let trend = limits
                    .filter(|_| self.state.has(rules::CHILD_LIMITS_YIELD))
                    .map(|(new, old)| new.cmp(&old));
                self.places.push(Place::Quota(*scope, *resource, trend));
            }
            Body::TransferReturned { from, to, resource, .. } => {
                self.places
                    .extend(from.iter().chain(to).map(|side| Place::Quota(side.scope, *resource, None)));
            }
            Body::ScopeUpdated { scope, rules: Some(rules), .. }
                if rules.child_policy != self.state.rules(*scope).child_policy =>
            {
                self.places.push(Place::Tree(*scope, rules.child_policy));
            }
            _ => {}
        }
        // That it is a part is known before it is folded; its place is filled in at the end.
        let part = Some(Part { index: 0, of: 0 });
        let mut recorder = Recorder::new(self.state, self.now, &mut self.events);
        recorder.record_as(self.cause.clone(), part, decision);
    }

    fn check_places(&mut self) -> Done {
        if !self.is_document || self.force {
            return Ok(());
        }
        std::mem::take(&mut self.places).iter().try_for_each(|place| match place {
            Place::Quota(scope, resource, trend) => self.check_nesting(*scope, *resource, *trend),
            Place::Tree(root, rules) => check_tree(self.state, *root, *rules),
        })?;
        self.check_baseline()
    }

    fn batch(&mut self, batch: &[Command]) -> Done {
        for (index, command) in (0..).zip(batch) {
            self.run(command).map_err(|rejection| Rejection::PartFailed {
                index,
                command: Arc::from(command.action.verb()),
                rejection: Box::new(rejection),
            })?;
        }
        Ok(())
    }

    /// Returns the version of the template. Of `except` something else is said.
    fn template(&mut self, command: &ApplyTemplate, except: &[ResourceId]) -> Result<u64, Rejection> {
        let ApplyTemplate { scope, template, if_template_version } = command;
        let id = self.scope_at(scope)?;
        let present = self
            .state
            .template(template)
            .ok_or_else(|| Rejection::UnknownTemplate(template.clone()))?
            .clone();
        if let Some(expected) = if_template_version.filter(|expected| *expected != present.version) {
            let (template, actual) = (template.clone(), present.version);
            return Err(Rejection::TemplateVersionMismatch { template, expected, actual });
        }
        for (resource, policy) in present.quotas.iter().filter(|(resource, _)| !except.contains(resource)) {
            self.set(id, *resource, policy)?;
        }
        let decision = decide::template::applied(self.state.scope(id), &present, except);
        let Body::TemplateApplied { template, version, quotas, .. } = &decision.body else {
            unreachable!("a template that was applied is said to be");
        };
        let known = self.state.scope(id).template.as_deref().is_some_and(|applied| {
            applied.template == *template && applied.version == *version && applied.quotas == *quotas
        });
        let has_exceptions =
            quotas.iter().any(|(resource, _)| self.state.exceptions_at((id, *resource)).is_some());
        if !known || has_exceptions || self.state.automation.overrides_rule(id, template) {
            self.permit(|may| may.quota(scope))?;
            if self.is_bound_strict() {
                self.check_room()?;
            }
            self.fold(decision);
        }
        Ok(present.version)
    }

    fn scope_at(&self, path: &Path) -> Result<ScopeId, Rejection> {
        let scope = self.state.scope_at(path).ok_or_else(|| Rejection::UnknownScopes(vec![path.clone()]))?;
        Ok(scope.id)
    }

    /// Sets a quota, unless it is so already. Its loans stay on top of the limit.
    fn set(&mut self, scope: ScopeId, resource: ResourceId, policy: &Policy) -> Done {
        self.note_ignored_limit(scope, resource, policy);
        // Not by recursion: a chain of loans can be longer than the stack is deep.
        let mut pending = vec![(scope, policy.clone())];
        while let Some((scope, policy)) = pending.pop() {
            self.set_or_recall(scope, resource, &policy, &mut pending)?;
        }
        Ok(())
    }

    fn note_ignored_limit(&mut self, scope: ScopeId, resource: ResourceId, declared: &Policy) {
        let scope = self.state.scope(scope);
        let kept = self.state.keeping_scaled_limit(scope, resource, declared).limit;
        if let (Limit::Amount(ignored), Limit::Amount(kept)) = (declared.limit, kept)
            && ignored != kept
        {
            let text = format!(
                "autoscales, so its limit is {kept} and the declared {ignored} is ignored; change its bounds, or use \
                 quota set"
            );
            self.note(scope.id, resource, &text);
        }
    }

    fn note_raises(&mut self, scope: ScopeId) {
        let accounts = self.state.scope(scope).accounts().iter();
        let raises = accounts.flat_map(|account| {
            let approved = account.quota.iter().flat_map(Quota::approved_increases);
            approved.filter_map(|it| Some((account.resource, it.target.text(it.approved?))))
        });
        for (resource, raise) in raises.collect::<Vec<_>>() {
            self.note(scope, resource, &format!("has a raise to {raise}, beside its policy"));
        }
    }

    fn note(&mut self, scope: ScopeId, resource: ResourceId, text: &str) {
        if self.state.notes.len() < MAX_NOTES {
            let scope = self.state.scope(scope);
            let text = format!("{} {} {text}", scope.path, self.state.resource(resource).name);
            let note = Note { scope: Some(scope.path.clone()), text };
            // The quota may get no event, but the request has a first one.
            let first = self.events.first().map_or(self.state.revision() + 1, |event| event.revision);
            self.state.notes.push((first, note));
        }
    }

    /// If a loan is in the way, ends it and leaves both of its sides `pending`.
    fn set_or_recall(
        &mut self,
        scope: ScopeId,
        resource: ResourceId,
        policy: &Policy,
        pending: &mut Vec<(ScopeId, Policy)>,
    ) -> Done {
        let found = self.state.scope(scope);
        let policy = &*self.state.keeping_scaled_limit(found, resource, policy);
        // Said by hand it stays, also where a rule is about to change it.
        let is_contested = self.state.is_assigned(scope, resource) && self.state.is_rule_pending(found);
        if !is_contested
            && self.state.declared_policy(found, resource).is_some_and(|declared| *declared == *policy)
        {
            return Ok(());
        }
        let now = match self.state.with_loans(found, resource, policy) {
            Ok(now) => now,
            Err(loan) => {
                pending.extend([(scope, policy.clone()), self.recall(scope, &loan)?]);
                return Ok(());
            }
        };
        let command = SetQuota {
            scope: found.path.clone(),
            resource: self.state.resource(resource).name.clone(),
            policy: as_said(&now),
            // A document declares its label caps too.
            fields: found
                .quota(resource)
                .filter(|it| !it.policy.pacing().label_caps.is_empty())
                .map(|_| PolicyField::each()),
            effective_at: None,
            if_version: None,
        };
        self.act(Action::SetQuota(Box::new(command)))
    }

    /// Ends a loan that the new policy of one side cannot carry. Returns the other side with its lasting policy.
    fn recall(&mut self, side: ScopeId, loan: &Transfer) -> Result<(ScopeId, Policy), Rejection> {
        let other = if loan.from == side { loan.to } else { loan.from };
        let declared = self.state.declared_policy(self.state.scope(other), loan.resource);
        let declared = declared.expect("a loan keeps the quotas of its sides").into_owned();
        self.act(Action::CancelSchedule(CancelSchedule {
            scope: self.state.scope(side).path.clone(),
            resource: self.state.resource(loan.resource).name.clone(),
            id: loan.id,
            if_version: None,
        }))?;
        Ok((other, declared))
    }

    fn plan(&mut self, plan: &Plan) -> Done {
        for resource in &plan.resources {
            self.planned_resource(resource)?;
        }
        for (position, template) in plan.templates.iter().enumerate() {
            self.act(Action::PutTemplate(template.clone()))
                .map_err(|rejection| within(rejection, &format!("plan.templates[{position}].")))?;
        }
        let mut order: Vec<usize> = (0..plan.scopes.len()).collect();
        order.sort_by_key(|position| plan.scopes[*position].path.segments().count());
        for position in &order {
            self.planned_scope(&plan.scopes[*position])?;
        }
        // Lenders last: a loan may have to end, and its borrower's new limit decides whether it can.
        order.sort_by_cached_key(|position| self.state.lends_under_plans(&plan.scopes[*position].path));
        for position in order {
            let PlannedScope { path, template, quotas, .. } = &plan.scopes[position];
            let scope = self.scope_at(path)?;
            let mut own = Vec::with_capacity(quotas.len());
            for (at, quota) in quotas.iter().enumerate() {
                let resource = self.resource_id(&quota.resource)?;
                let prefix = format!("plan.scopes[{position}].quotas[{at}].");
                let policy = resolve(self.state, resource, &quota.policy)
                    .map_err(|error| within(Rejection::Malformed(error), &prefix))?;
                self.set(scope, resource, &policy)?;
                own.push(resource);
            }
            // A template is applied once in each of its versions: what was changed by hand since
            // stays changed.
            if let Some(template) = template.as_ref().filter(|template| !self.has(path, template)) {
                let command = ApplyTemplate {
                    scope: path.clone(),
                    template: template.clone(),
                    if_template_version: None,
                };
                self.template(&command, &own)?;
            }
            self.note_raises(scope);
        }
        Ok(())
    }

    /// A plan names the least decimals that it needs, so it still applies after they were raised.
    fn planned_resource(&mut self, planned: &Resource) -> Done {
        let present = self.state.resource_id(&planned.name).map(|id| self.state.resource(id));
        let can_rise = self.state.has(rules::RAISED_DECIMALS);
        match present.filter(|present| present.unit == planned.unit && present.kind == planned.kind) {
            Some(present) if present.decimals == planned.decimals => Ok(()),
            Some(present) if can_rise && present.decimals > planned.decimals => Ok(()),
            Some(_) if can_rise => {
                let update = UpdateResource::new(planned.name.clone(), planned.decimals.into());
                self.act(Action::UpdateResource(update.map_err(Rejection::Malformed)?))
            }
            _ => self.act(Action::RegisterResource(planned.clone())),
        }
    }

    /// Whether the present version of a template was applied to a scope.
    fn has(&self, path: &Path, template: &Name) -> bool {
        let applied = self.state.scope_at(path).and_then(|scope| scope.template.as_deref());
        let present = self.state.template(template);
        applied.zip(present).is_some_and(|(applied, present)| {
            applied.template == *template && applied.version == present.version
        })
    }

    fn planned_scope(&mut self, planned: &PlannedScope) -> Done {
        let PlannedScope { path, kind, labels, schema, child_policy, .. } = planned;
        let Some(scope) = self.state.scope_at(path) else {
            return self.act(Action::CreateScope(CreateScope {
                path: path.clone(),
                kind: kind.clone(),
                labels: labels.clone().unwrap_or_default(),
                schema: schema.clone(),
                child_policy: *child_policy,
            }));
        };
        if let Some(kind) = kind.as_ref().filter(|kind| **kind != scope.kind) {
            let problem = format!("is of kind {}, not {kind}; a scope keeps its kind", scope.kind);
            return Err(Rejection::SchemaConflict { path: path.clone(), problem });
        }
        if labels.is_none() && schema.is_none() && child_policy.is_none() {
            return Ok(());
        }
        let update = UpdateScope {
            path: path.clone(),
            labels: labels.clone(),
            patch: None,
            schema: schema.clone(),
            child_policy: *child_policy,
        };
        self.act(Action::UpdateScope(update))
    }
}

/// A policy as a client would say it.
pub fn as_said(policy: &Policy) -> NewPolicy {
    let terms = policy.terms();
    NewPolicy {
        limit: match policy.limit {
            Limit::Amount(amount) => NewLimit::Amount(amount.number()),
            Limit::Unlimited => NewLimit::Unlimited,
            Limit::Inherit => NewLimit::Inherit,
        },
        soft: terms.soft.map(Amount::number),
        grace_ms: terms.grace_ms,
        burst: terms.burst.map(Amount::number),
        max_burst_ms: terms.max_burst_ms,
        overcommit: terms.overcommit,
        enforcement: terms.enforcement,
        on_reduce: terms.on_reduce,
        default_ttl_ms: terms.default_ttl_ms,
        max_ttl_ms: terms.max_ttl_ms,
        allow_transfer: terms.allow_transfer,
        timing: policy.timing().map(Amount::number),
        pacing: policy.pacing().map(Amount::number),
    }
}

/// A problem of a part of a document, with where in the document it is.
fn within(rejection: Rejection, prefix: &str) -> Rejection {
    match rejection {
        Rejection::Malformed(Malformed { field, problem }) => {
            Rejection::Malformed(Malformed { field: format!("{prefix}{field}"), problem })
        }
        rejection => rejection,
    }
}
