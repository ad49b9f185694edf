//! The permissions and decisions of commands on rules, alerts and channels.

pub(crate) mod condition;
mod gauged;
pub(super) mod idle;
mod notice;
pub(crate) mod scaler;

use quorate_base::reason;

use self::notice::Occasion;
use super::permit::{Allowed, Permit};
use super::{Context, Decided, unchanged};
use crate::access::Permission;
use crate::automation::{Alert, AssignmentRule, ConditionKey, Monitor, Named, Placed, Severity};
use crate::command::AutomationChange;
use crate::event::AutomationEvent;
use crate::{Rejection, ScopeId, State, malformed, refusal};

/// At one scope. They bound the work for a new scope, and for a quota that is touched.
const MAX_RULES: usize = 1024;
const MAX_ALERTS: usize = 32;

impl Named {
    /// As it is called now.
    pub fn of<T>(state: &State, placed: &Placed<T>) -> Self {
        Self { scope: state.scope(placed.scope).path.clone(), name: placed.name.clone() }
    }

    fn scope_id(&self, state: &State) -> Result<ScopeId, Rejection> {
        Ok(state.scope_at(&self.scope).ok_or_else(|| Rejection::UnknownScopes(vec![self.scope.clone()]))?.id)
    }

    fn alert<'a>(&self, state: &'a State) -> Result<&'a Placed<Monitor>, Rejection> {
        state
            .automation
            .alerts
            .named(self.scope_id(state)?, &self.name)
            .ok_or_else(|| self.unknown(reason::UNKNOWN_ALERT, "alert"))
    }

    fn unknown(&self, reason: &str, what: &str) -> Rejection {
        refusal(
            reason,
            format!("there is no {what} {} at {}; see: quorate {what} list", self.name, self.scope),
        )
    }
}

impl AutomationChange {
    pub(crate) fn permit(&self, may: Permit<'_>) -> Allowed {
        let at = |permission| may.at(permission, self.scope().into_iter());
        match self {
            Self::PutRule(_, rule) if rule.auto_create > 0 => {
                at(Permission::Quotas).and_then(|()| at(Permission::Scopes))
            }
            Self::PutRule(..) | Self::DeleteRule(_) => at(Permission::Quotas),
            Self::PutAlert(..) | Self::DeleteAlert(_) | Self::SilenceAlert { .. } | Self::TestAlert(_) => {
                at(Permission::Alerts)
            }
            Self::AdvanceChannel { .. } | Self::ReportFinding { .. } => may.top(Permission::Cluster),
        }
    }
}

pub(crate) fn decide(cx: Context<'_>, change: &AutomationChange) -> Decided {
    let state = cx.state;
    let event = match change {
        AutomationChange::PutRule(named, rule) => put_rule(cx, named, rule)?,
        AutomationChange::DeleteRule(named) => {
            state
                .automation
                .rules
                .named(named.scope_id(state)?, &named.name)
                .ok_or_else(|| named.unknown(reason::UNKNOWN_RULE, "rule"))?;
            Some(AutomationEvent::RuleDeleted(named.clone()))
        }
        AutomationChange::PutAlert(named, alert) => put_alert(state, named, alert)?,
        AutomationChange::DeleteAlert(named) => {
            named.alert(state).map(|_| Some(AutomationEvent::AlertDeleted(named.clone())))?
        }
        AutomationChange::SilenceAlert { alert, for_ms } => {
            let is_silenced = alert.alert(state)?.value.silenced_until > cx.now;
            let until = if *for_ms == 0 { 0 } else { cx.now.saturating_add(*for_ms) };
            (is_silenced || until > 0).then(|| AutomationEvent::AlertSilenced { alert: alert.clone(), until })
        }
        AutomationChange::TestAlert(named) => Some(test_alert(cx, named)?),
        AutomationChange::AdvanceChannel { channel, through } => {
            let last = state.undelivered(channel).take_while(|waiting| waiting.revision <= *through).last();
            last.map(|last| AutomationEvent::ChannelAdvanced {
                channel: channel.clone(),
                through: last.revision,
            })
        }
        AutomationChange::ReportFinding { alert, quota, detail } => {
            let alert = alert.alert(state)?.id;
            let quota = state.scope_at(&quota.scope).zip(state.resource_id(&quota.resource));
            quota.and_then(|(scope, resource)| {
                state.finding(ConditionKey { scope: scope.id, resource, alert }, detail, cx.now)
            })
        }
    };
    Ok(event.map_or_else(|| unchanged(change.name(), 0), Into::into))
}

fn put_rule(
    cx: Context<'_>,
    named: &Named,
    rule: &AssignmentRule,
) -> Result<Option<AutomationEvent>, Rejection> {
    let scope = named.scope_id(cx.state)?;
    cx.state.template(&rule.template).ok_or_else(|| Rejection::UnknownTemplate(rule.template.clone()))?;
    match cx.state.automation.rules.named(scope, &named.name) {
        // Outside a plan, putting it again retries what was clamped or blocked.
        Some(present) if present.value == *rule && cx.places_later => Ok(None),
        None if cx.state.rules_at(scope).count() >= MAX_RULES => Err(refusal(
            reason::TOO_MANY_RULES,
            format!("{} has {MAX_RULES} rules, which is the most at one scope", named.scope),
        )),
        _ => Ok(Some(AutomationEvent::RulePut(named.clone(), rule.clone()))),
    }
}

fn put_alert(state: &State, named: &Named, alert: &Alert) -> Result<Option<AutomationEvent>, Rejection> {
    let scope = named.scope_id(state)?;
    if let Some(name) = &alert.resource {
        let resource =
            state.resource_id(name).ok_or_else(|| Rejection::UnknownResources(vec![name.clone()]))?;
        if !alert.covers(state.resource(resource)) {
            let problem = format!("is {name}, which is no budget; watch its utilization");
            return Err(malformed("alert.resource", problem));
        }
    }
    match state.automation.alerts.named(scope, &named.name) {
        Some(present) if present.value.alert == *alert => Ok(None),
        None if state.automation.alerts.at(scope).count() >= MAX_ALERTS => Err(refusal(
            reason::TOO_MANY_ALERTS,
            format!("{} has {MAX_ALERTS} alerts, which is the most at one scope", named.scope),
        )),
        _ => Ok(Some(AutomationEvent::AlertPut(named.clone(), alert.clone()))),
    }
}

fn test_alert(cx: Context<'_>, named: &Named) -> Result<AutomationEvent, Rejection> {
    let monitor = named.alert(cx.state)?;
    let occasion = Occasion {
        monitor,
        scope: cx.state.scope(monitor.scope),
        resource: None,
        gauged: None,
        severity: Severity::Info,
        fired: None,
        detail: &format!("this is a test of the alert {}", named.name),
    };
    Ok(AutomationEvent::AlertFired(cx.state.notice(&occasion, cx.now)))
}
