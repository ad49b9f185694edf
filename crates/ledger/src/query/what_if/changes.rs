//! Recorded changes of configuration, carried into the fork.
//!
//! They follow the events rather than the commands: a recorded plan must not fail as a whole because one of its limits
//! does not fit below a hypothetical one.

use super::Replay;
use super::overlay::{putting, resolved};
use crate::automation::Source;
use crate::command::{
    Action, ApproveIncrease, AutomationChange, CancelSchedule, CreateScope, DeleteQuota, DeleteScope,
    MoveScope, Plan, SetPrice, UpdateResource,
};
use crate::event::{AutomationEvent, RuleApplied, Touched};
use crate::money::PriceStep;
use crate::tree::{IncreaseId, Planned};
use crate::{Body, Command, Event, Granted, Labels, Name, Path, Policy, as_said};

impl Replay {
    /// `event` is one of those of `command`, which took effect.
    pub(super) fn replay_change(&mut self, command: &Command, event: &Event) {
        if self.change(command, event).is_none() {
            self.report.diverged += 1;
        }
    }

    /// `None`, here and below, if the fork refuses it.
    fn change(&mut self, command: &Command, event: &Event) -> Option<()> {
        match &event.body {
            // As a patch, so that the fork's template keeps the other fields.
            Body::QuotaSet { .. }
                if event.details.exceptions.is_some() && self.pin_of(event.touched.first()?).is_none() =>
            {
                let Action::ApplyPlan(plan) = &command.action else {
                    return self.force(&unconditional(command));
                };
                let Touched { path, name, .. } = event.touched.first()?;
                let own = plan
                    .exceptions
                    .iter()
                    .find(|it| it.quota.scope == *path && it.quota.resource == *name)?;
                self.act(Action::ApplyPlan(Box::new(Plan {
                    exceptions: vec![own.clone()],
                    ..Plan::default()
                })))
            }
            Body::QuotaSet { policy, .. } => self.set_quota(event.touched.first()?, Some(policy)),
            Body::QuotaDeleted { .. } => self.set_quota(event.touched.first()?, None),
            Body::QuotaScheduled { item, .. }
                if matches!(item.plan, Planned::Change { .. })
                    && self.pin_of(event.touched.first()?).is_some() =>
            {
                self.report.overridden += 1;
                self.ids.insert(item.id, None);
                Some(())
            }
            Body::QuotaScheduled { .. } | Body::QuotaTransferred { until: Some(_), .. } => {
                let done = self.force(&unconditional(command));
                let fork = &self.fork.state;
                self.ids.insert(
                    self.actual.schedule_id(event.revision),
                    done.map(|()| fork.schedule_id(fork.revision())),
                );
                done
            }
            Body::QuotaTransferred { .. } => {
                let is_pinned = event.touched.iter().any(|side| self.pin_of(side).is_some());
                self.report.overridden += u64::from(is_pinned);
                event.touched.iter().for_each(|side| self.overlay.invalidate(&side.path));
                self.force(&unconditional(command))
            }
            Body::ScheduleCancelled { scope, resource, id, .. }
            | Body::TransferReturned { asked: Some(scope), resource, id, .. } => {
                let Some(id) = self.id_in_fork(*id) else { return Some(()) };
                let scope = self.actual.find_scope(*scope)?.path.clone();
                let resource = self.actual.resource(*resource).name.clone();
                self.act(Action::CancelSchedule(CancelSchedule { scope, resource, id, if_version: None }))
            }
            Body::QuotaLocked { .. } | Body::QuotaUnlocked { .. } | Body::QuotaReset { .. } => {
                self.force(&unconditional(command))
            }
            Body::PriceSet { step, names, .. } => self.set_price(names, None, *step),
            Body::PriceListed(listed) => self.set_price(&listed.names, Some(&listed.labels), listed.step),
            _ if matches!(command.action, Action::Reclaim(_)) => {
                self.fork.decide(command.clone()).ok().map(drop)
            }
            Body::Credit(it) => self.fork.force_credit(command, it.terms.kind).then_some(()),
            Body::Invoice(_) => self.force(command),
            Body::Increase(it) => self.change_increase(command, it.increase.id),
            Body::DenialsCounted { counts } => {
                self.report.counted_denials = counts
                    .iter()
                    .fold(self.report.counted_denials, |sum, (_, count)| sum.saturating_add(*count));
                Some(())
            }
            Body::Automation(automation) => self.change_rule(automation),
            body => self.change_tree(body).and_then(|()| self.change_catalogue(command, body)),
        }
    }

    fn change_increase(&mut self, command: &Command, recorded: IncreaseId) -> Option<()> {
        if let Action::AskIncrease(_) = command.action {
            let answer = self.fork.decide(command.clone()).map(|grant| grant.what);
            let id = if let Ok(Granted::Increase(id, _)) = answer { Some(id) } else { None };
            self.ids.insert(recorded, id);
            return id.map(drop);
        }
        let Some(id) = self.id_in_fork(recorded) else { return Some(()) };
        let action = match &command.action {
            Action::ApproveIncrease(it) => {
                Action::ApproveIncrease(ApproveIncrease { id, ..(**it).clone() }.into())
            }
            Action::CancelSchedule(it) => {
                return self.act(Action::CancelSchedule(CancelSchedule {
                    id,
                    if_version: None,
                    ..it.clone()
                }));
            }
            _ => Action::WithdrawIncrease(id),
        };
        self.fork.decide(action.into()).ok().map(drop)
    }

    fn set_price(
        &mut self,
        (resource, scope, budget): &(Name, Option<Path>, Name),
        entry: Option<&Labels>,
        step: PriceStep,
    ) -> Option<()> {
        let state = &self.fork.state;
        let (resource, budget) =
            (state.resource(state.resource_id(resource)?), state.resource(state.resource_id(budget)?));
        let price = SetPrice::of_unit_price(resource, scope.clone(), budget, entry, step.amount);
        self.act(Action::SetPrice(Box::new(SetPrice {
            effective_at: Some(step.from.max(self.fork.now)),
            ..price
        })))
    }

    fn change_tree(&mut self, body: &Body) -> Option<()> {
        let path = match body {
            Body::ScopeCreated { path, kind, labels, rules, .. }
                if self.fork.state.scope_at(path).is_none() =>
            {
                self.act(Action::CreateScope(CreateScope {
                    path: path.clone(),
                    kind: Some(kind.clone()),
                    labels: labels.clone(),
                    schema: rules.as_ref().map(|rules| rules.schema.clone()),
                    child_policy: rules.as_ref().map(|rules| rules.child_policy),
                }))?;
                path
            }
            // A rule of the plan may have made the scope earlier.
            Body::ScopeCreated { path, labels, rules, .. }
            | Body::ScopeUpdated { path, labels, rules, .. } => {
                let scope = self.fork.state.scope_at(path)?.id;
                self.fork.fold(Body::ScopeUpdated {
                    scope,
                    path: path.clone(),
                    labels: labels.clone(),
                    rules: rules.clone(),
                });
                path
            }
            Body::TemplateApplied { path, template, quotas, .. } => {
                let state = &self.fork.state;
                let (scope, version) = (state.scope_at(path)?.id, state.template(template)?.version);
                let in_fork = |resource| state.resource_id(&self.actual.resource(resource).name);
                let quotas =
                    quotas.iter().filter_map(|(id, version)| Some((in_fork(*id)?, *version))).collect();
                self.fork.fold(Body::TemplateApplied {
                    scope,
                    path: path.clone(),
                    template: template.clone(),
                    version,
                    quotas,
                });
                path
            }
            Body::ScopeMoved { from, to, .. } => {
                self.overlay.invalidate_all();
                return self.act(Action::MoveScope(MoveScope {
                    from: from.clone(),
                    to: to.clone(),
                    force: true,
                }));
            }
            Body::ScopeDeleted { path, .. } => {
                return self.act(Action::DeleteScope(DeleteScope { path: path.clone(), recursive: true }));
            }
            _ => return Some(()),
        };
        self.overlay.invalidate(path);
        Some(())
    }

    fn change_catalogue(&mut self, command: &Command, body: &Body) -> Option<()> {
        let action = match body {
            Body::ResourceRegistered { resource, .. } => Action::RegisterResource(resource.clone()),
            Body::ResourceUpdated(raised) => {
                Action::UpdateResource(UpdateResource::new(raised.name.clone(), raised.decimals.into()).ok()?)
            }
            Body::ResourceDeleted { .. }
            | Body::ClusterUpgraded { .. }
            | Body::ClusterSettingsUpdated { .. } => command.action.clone(),
            Body::TemplatePut { template } if self.overlay.has_template(&template.name) => {
                // The next events of this request may need it.
                self.overlay.impose_templates(&self.actual, &mut self.fork);
                let differs = self.fork.state.template(&template.name)?.quotas != template.quotas;
                self.report.overridden += u64::from(differs);
                return Some(());
            }
            Body::TemplatePut { template } => Action::PutTemplate(putting(&self.actual, template)),
            // Access, compaction and the like decide no request for quota.
            _ => return Some(()),
        };
        self.overlay.invalidate_all();
        self.act(action)
    }

    /// Repeats the absent quotas of a recorded plan.
    fn exempt(&mut self, applied: &RuleApplied) -> Option<()> {
        for (name, _) in applied.quotas.iter().filter(|(_, source)| *source == Source::Manual) {
            let state = &self.fork.state;
            if let Some(decision) = state.exemption(state.scope_at(&applied.scope)?, state.resource_id(name)?)
            {
                self.fork.fold(decision.body);
            }
        }
        Some(())
    }

    fn change_rule(&mut self, event: &AutomationEvent) -> Option<()> {
        let (named, rule) = match event {
            AutomationEvent::RulePut(named, rule) => (named, Some(rule)),
            AutomationEvent::RuleDeleted(named) => (named, None),
            AutomationEvent::RuleApplied(applied) => return self.exempt(applied),
            _ => return Some(()),
        };
        match (self.overlay.rule(named), rule) {
            (Some(planned), _) if Some(planned) != rule => self.report.overridden += 1,
            // As an event, since putting the same rule again retries what was clamped.
            (_, Some(rule)) => {
                self.fork.state.scope_at(&named.scope).zip(self.fork.state.template(&rule.template))?;
                self.fork.fold(Body::Automation(Box::new(event.clone())));
            }
            (_, None) => {
                self.act(Action::Automation(Box::new(AutomationChange::DeleteRule(named.clone()))))?;
            }
        }
        Some(())
    }

    fn set_quota(&mut self, quota: &Touched, policy: Option<&Policy>) -> Option<()> {
        match (self.pin_of(quota), policy) {
            (Some(pinned), _) => {
                self.report.overridden += u64::from(Some(&pinned) != policy);
                self.overlay.invalidate(&quota.path);
            }
            (None, Some(policy)) => {
                let scope = self.fork.state.scope_at(&quota.path)?.id;
                let (resource, policy) = resolved(&self.fork.state, &quota.name, &as_said(policy))?;
                self.fork.set(scope, resource, policy);
            }
            (None, None) => {
                let (scope, resource) = (quota.path.clone(), quota.name.clone());
                self.act(Action::DeleteQuota(DeleteQuota { scope, resource, if_version: None }))?;
            }
        }
        Some(())
    }

    fn pin_of(&self, quota: &Touched) -> Option<Policy> {
        let resource = self.fork.state.resource_id(&quota.name)?;
        self.overlay.pins(&self.actual, &self.fork.state, &quota.path).remove(&resource)
    }

    fn act(&mut self, action: Action) -> Option<()> {
        self.force(&action.into())
    }

    fn force(&mut self, command: &Command) -> Option<()> {
        self.fork.force(command).then_some(())
    }
}

/// The command without its preconditions: they were met, and the fork numbers versions differently.
fn unconditional(command: &Command) -> Command {
    let mut command = command.clone();
    match &mut command.action {
        Action::SetQuota(command) => command.if_version = None,
        Action::OverrideQuota(command) => command.if_version = None,
        Action::LockQuota(command) => command.if_version = None,
        Action::UnlockQuota(command) => command.if_version = None,
        Action::ResetQuota(command) => command.if_version = None,
        Action::TransferQuota(command) => (command.if_from_version, command.if_to_version) = (None, None),
        _ => {}
    }
    command
}
