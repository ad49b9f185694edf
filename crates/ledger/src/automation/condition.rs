//! The state of one alert on one quota: what is firing, and when that changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_base::planted::{Bug, planted};
use smallvec::SmallVec;

use super::notice::Occasion;
use super::{AlertKind, AutomationEvent, Entry, EntryKey, Monitor, Notice, Placed, Severity};
use crate::booking::timeline::Place;
use crate::calendar::{DAY_MS, span_text, time_text};
use crate::event::Touched;
use crate::meter::Standing;
use crate::quota::ClockKind;
use crate::scope::Account;
use crate::sharing::load::View;
use crate::{LogTime, Quota, Rejection, ResourceId, Revision, ScopeId, State};

/// How far ahead a crossing by accrual is looked for.
const HORIZON_MS: u64 = 3660 * DAY_MS;

/// A quota, and the id of an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct ConditionKey {
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub alert: Revision,
}

/// Kept only while something is firing, counted or due. It outlives its alert and its quota until it has resolved.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Condition {
    /// At most one of each severity.
    pub incidents: Vec<Arc<Notice>>,
    /// Of an alert on denials.
    pub denials: Option<DenialWindow>,
    /// When it fires or resolves, if nothing else happens.
    pub due: Option<LogTime>,
}

/// A fixed window that begins with a denial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DenialWindow {
    /// The time of the first.
    pub first: LogTime,
    /// The time of the last.
    pub last: LogTime,
    /// Their number.
    pub count: u64,
}

static QUIET: Condition = Condition { incidents: Vec::new(), denials: None, due: None };

impl Condition {
    pub(super) fn incident(&self, severity: Severity) -> Option<&Notice> {
        self.incidents.iter().find(|incident| incident.severity == severity).map(Arc::as_ref)
    }
}

/// An alert with a quota that it covers.
struct Gauge<'a> {
    state: &'a State,
    key: ConditionKey,
    monitor: &'a Placed<Monitor>,
    account: &'a Account,
    quota: &'a Quota,
    condition: &'a Condition,
}

impl Gauge<'_> {
    fn standing(&self, time: LogTime) -> Standing {
        self.state.standing(self.key.scope, self.account, time)
    }

    /// A grace that the turn of a period cuts short never ends.
    fn grace_end(&self) -> Option<LogTime> {
        self.quota.ends(ClockKind::Grace).filter(|end| !self.quota.has_turned(*end))
    }

    fn holds(&self, severity: Severity, is_firing: bool, time: LogTime) -> bool {
        let Monitor { alert, silenced_until } = &self.monitor.value;
        match alert.kind {
            _ if !is_firing && time < *silenced_until => false,
            AlertKind::Utilization | AlertKind::Budget => alert.threshold(severity).is_some_and(|percent| {
                let slack = alert.hysteresis_percent.filter(|_| is_firing && !planted(Bug::NoHysteresis));
                reaches(&self.standing(time), percent.saturating_sub(slack.unwrap_or_default()))
            }),
            _ if alert.severity != Some(severity) => false,
            AlertKind::Grace => {
                !self.quota.has_turned(time)
                    && self.grace_end().is_some_and(|end| time >= end.saturating_sub(alert.within_ms))
            }
            AlertKind::Denials => {
                self.denials(time).is_some_and(|window| is_firing || window.count >= alert.count.into())
            }
            AlertKind::Forecast | AlertKind::Anomaly => is_firing,
            AlertKind::Overdue => self.overdue() > 0,
            AlertKind::Balance => self.balance().is_some_and(|balance| balance.number() < alert.count.into()),
        }
    }

    /// With its pins, so that holds do not make an alert flap. `None` if the quota never had a credit.
    fn balance(&self) -> Option<crate::Amount> {
        Some(self.account.used.total(self.quota.credit_meter().filter(|meter| meter.is_funded)?.balance))
    }

    fn overdue(&self) -> i128 {
        self.state.load_at((self.key.scope, self.key.resource), View::Overdue)
    }

    fn denials(&self, time: LogTime) -> Option<DenialWindow> {
        self.condition
            .denials
            .filter(|window| time < window.last.saturating_add(self.monitor.value.alert.within_ms))
    }

    /// The next crossing: resolves from the highest severity down, then firings from the lowest up.
    fn flip(&self, time: LogTime) -> Option<Severity> {
        let is_firing = |severity| self.condition.incident(severity).is_some();
        let resolves = Severity::ALL.into_iter().rfind(|it| is_firing(*it) && !self.holds(*it, true, time));
        resolves
            .or_else(|| Severity::ALL.into_iter().find(|it| !is_firing(*it) && self.holds(*it, false, time)))
    }

    fn next_flip(&self, now: LogTime) -> Option<LogTime> {
        if self.flip(now).is_some() {
            return Some(self.condition.due.map_or(now, |due| due.min(now)));
        }
        let Monitor { alert, silenced_until } = &self.monitor.value;
        let turn = self
            .quota
            .period_at(now)
            .map(|period| period.end)
            .filter(|end| *end < LogTime::MAX && *end > now);
        let times = [
            Some(*silenced_until),
            self.grace_end().map(|end| end.saturating_sub(alert.within_ms)),
            self.condition.denials.map(|window| window.last.saturating_add(alert.within_ms)),
            turn,
            self.flip_by_accrual(now, turn),
        ];
        let flips = times.into_iter().flatten().filter(|time| *time > now && self.flip(*time).is_some());
        // Carried overage and rollover can take several periods to resolve it.
        let figures = |time| (self.standing(time).used, self.standing(time).limit);
        let drifts = |end: &LogTime| {
            alert.lowest_threshold().is_some()
                && !self.condition.incidents.is_empty()
                && figures(*end) != figures(now)
        };
        flips.chain(turn.filter(drifts)).min()
    }

    /// Cost accrues without events, and only grows within a period.
    fn flip_by_accrual(&self, now: LogTime, turn: Option<LogTime>) -> Option<LogTime> {
        self.state.burns.get(&(self.key.scope, self.key.resource))?;
        let (mut before, mut after) =
            (now, now.saturating_add(HORIZON_MS).min(turn.map_or(LogTime::MAX, |end| end - 1)));
        self.flip(after)?;
        while after - before > 1 {
            let middle = before.midpoint(after);
            if self.flip(middle).is_some() { after = middle } else { before = middle }
        }
        Some(after)
    }

    fn detail(&self, resolves: bool) -> String {
        let alert = &self.monitor.value.alert;
        match (alert.kind, self.grace_end(), self.condition.denials) {
            (AlertKind::Grace, Some(end), _) if !resolves => {
                format!("the grace over its soft limit ends at {}", time_text(end))
            }
            (AlertKind::Grace, ..) => "no grace is about to end".into(),
            (AlertKind::Denials, _, Some(window)) if !resolves => {
                format!("{} denied within {}", window.count, span_text(alert.within_ms))
            }
            (AlertKind::Denials, ..) => format!("nothing denied for {}", span_text(alert.within_ms)),
            (AlertKind::Balance, ..) => {
                self.balance().map(|balance| format!("its credit balance is {balance}")).unwrap_or_default()
            }
            (AlertKind::Overdue, ..) if resolves => "no preempted hold is overdue".into(),
            (AlertKind::Overdue, ..) => format!(
                "preempted holds still take {} after their notice",
                self.account.used.total(self.overdue())
            ),
            _ => String::new(),
        }
    }

    fn event(&self, severity: Severity, detail: &str, now: LogTime) -> AutomationEvent {
        let (scope, fired) = (self.state.scope(self.key.scope), self.condition.incident(severity));
        let occasion = Occasion {
            monitor: self.monitor,
            scope,
            resource: Some(self.key.resource),
            severity,
            fired,
            detail,
        };
        let notice = self.state.notice(&occasion, now);
        if fired.is_some() {
            AutomationEvent::AlertResolved(notice)
        } else {
            AutomationEvent::AlertFired(notice)
        }
    }
}

#[inline]
fn reaches(standing: &Standing, percent: u32) -> bool {
    let taken = standing.used.units() + standing.held.units() + standing.accruing.units();
    standing.limit.is_some_and(|limit| taken > 0 && taken * 100 >= limit.units() * i128::from(percent))
}

impl State {
    /// What has fired and not resolved, by incident id, from this one on.
    pub fn incidents_from(&self, id: Revision) -> impl Iterator<Item = &Notice> {
        self.automation.incidents.range(id..).map(|(_, notice)| &**notice)
    }

    /// The state of an alert on a quota.
    pub fn condition(&self, key: ConditionKey) -> &Condition {
        self.automation.conditions.get(&key).unwrap_or(&QUIET)
    }

    fn gauge(&self, key: ConditionKey) -> Option<Gauge<'_>> {
        let (monitor, account) = (self.alert(key.alert)?, self.account(key.scope, key.resource)?);
        let covers = monitor.value.alert.covers(self.resource(key.resource))
            && self.is_within(key.scope, monitor.scope);
        let quota = account.quota.as_ref().filter(|_| covers)?;
        Some(Gauge { state: self, key, monitor, account, quota, condition: self.condition(key) })
    }

    pub(super) fn alerts_over(&self, scope: ScopeId) -> impl Iterator<Item = &Placed<Monitor>> {
        self.path_up(scope).flat_map(|above| self.automation.alerts.at(above.id))
    }

    /// The conditions of a scope on the resources from `first` to `last`.
    pub(super) fn conditions_at(
        &self,
        scope: ScopeId,
        first: ResourceId,
        last: ResourceId,
    ) -> impl Iterator<Item = ConditionKey> {
        let key = |resource, alert| ConditionKey { scope, resource, alert };
        self.automation.conditions.range(key(first, 0)..=key(last, Revision::MAX)).map(|(key, _)| *key)
    }

    /// The fast path: a quota under the lowest threshold of all alerts needs no look at any of them.
    #[inline]
    pub(super) fn is_quiet(&self, touched: &Touched) -> bool {
        let Touched { scope, resource, .. } = *touched;
        if !self.automation.conditions.is_empty()
            && self.conditions_at(scope, resource, resource).next().is_some()
        {
            return false;
        }
        self.account(scope, resource).filter(|account| account.quota.is_some()).is_none_or(|account| {
            let standing = self.standing(scope, account, self.time);
            touched.clocks.grace.is_none()
                && (!self.pool.is_active() || self.load_at((scope, resource), View::Overdue) == 0)
                && !self.wallets.contains_key(&(scope, resource))
                && standing.period.is_none_or(|period| period.rolled_over.is_zero())
                && (self.burns.is_empty() || !self.burns.contains_key(&(scope, resource)))
                && self.automation.lowest_threshold.is_none_or(|percent| !reaches(&standing, percent))
        })
    }

    /// Notes when each alert on a quota is due.
    pub(super) fn observe(&mut self, (scope, resource): Place) {
        let watching =
            self.alerts_over(scope).map(|monitor| ConditionKey { scope, resource, alert: monitor.id });
        let mut keys: SmallVec<[_; 8]> =
            watching.chain(self.conditions_at(scope, resource, resource)).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.into_iter().for_each(|key| self.reschedule(key));
    }

    pub(super) fn reschedule(&mut self, key: ConditionKey) {
        let condition = self.condition(key);
        let (due, denials) = match self.gauge(key) {
            Some(gauge) => (gauge.next_flip(self.time), gauge.denials(self.time)),
            None => (condition.incidents.first().map(|_| self.time), None),
        };
        if (due, denials) != (condition.due, condition.denials) {
            self.change_condition(key, |condition| (condition.due, condition.denials) = (due, denials));
        }
    }

    pub(super) fn change_condition(&mut self, key: ConditionKey, change: impl FnOnce(&mut Condition)) {
        let mut condition = self.condition(key).clone();
        change(&mut condition);
        if condition == QUIET {
            self.remove_entry(EntryKey::Condition(key));
        } else {
            self.put_entry(Entry::Condition(key, condition));
        }
    }

    pub(super) fn note_rejection(&mut self, rejection: &Rejection) {
        match rejection {
            Rejection::PartFailed { rejection, .. } => self.note_rejection(rejection),
            Rejection::Denied(blocking) => {
                let quotas = blocking.iter().map(|blocking| &blocking.quota);
                let quotas = quotas.filter_map(|quota| {
                    Some((self.scope_at(&quota.scope)?.id, self.resource_id(&quota.resource)?))
                });
                quotas.collect::<BTreeSet<_>>().into_iter().for_each(|quota| self.note_denials(quota, 1));
            }
            _ => {}
        }
    }

    pub(super) fn note_denials(&mut self, (scope, resource): Place, count: u64) {
        let counting =
            self.alerts_over(scope).filter(|monitor| monitor.value.alert.kind == AlertKind::Denials);
        let counting = counting.map(|monitor| {
            (ConditionKey { scope, resource, alert: monitor.id }, monitor.value.alert.within_ms)
        });
        let now = self.time;
        for (key, within_ms) in counting.filter(|(key, _)| self.gauge(*key).is_some()).collect::<Vec<_>>() {
            self.change_condition(key, |condition| {
                let open = condition.denials.filter(|window| now < window.first.saturating_add(within_ms));
                let (first, before) = open.map_or((now, 0), |window| (window.first, window.count));
                condition.denials =
                    Some(DenialWindow { first, last: now, count: before.saturating_add(count) });
            });
            self.reschedule(key);
        }
    }

    /// The event of a condition that is due.
    pub(super) fn crossing(&self, key: ConditionKey, now: LogTime) -> AutomationEvent {
        let event = match self.gauge(key) {
            Some(gauge) => gauge.flip(now).map(|severity| {
                gauge.event(severity, &gauge.detail(gauge.condition.incident(severity).is_some()), now)
            }),
            // With the old path and figures: the quota may be another tenant's by now.
            None => self.condition(key).incidents.last().map(|fired| {
                let resource = fired.resource.as_ref().map_or("", |name| name.as_str());
                let message = format!("{} {resource}: the alert no longer watches this quota", fired.scope);
                AutomationEvent::AlertResolved(Notice { message, ..Notice::clone(fired) })
            }),
        };
        event.unwrap_or(AutomationEvent::AlertChecked(key))
    }

    /// The event of a finding, unless it is known already. An empty `detail` ends one.
    pub(super) fn finding(&self, key: ConditionKey, detail: &str, now: LogTime) -> Option<AutomationEvent> {
        let gauge = self.gauge(key)?;
        let Monitor { alert, silenced_until } = &gauge.monitor.value;
        let severity = alert.severity.filter(|_| alert.kind.is_reported())?;
        let detail = match (gauge.condition.incident(severity), detail) {
            (Some(_), "") if alert.kind == AlertKind::Forecast => "it is no longer forecast to run out",
            (Some(_), "") => "its usage has no recent anomaly",
            (None, detail) if !detail.is_empty() && now >= *silenced_until => detail,
            _ => return None,
        };
        Some(gauge.event(severity, detail, now))
    }
}
