//! Whether one alert fires on one quota, and when that changes.

use quorate_base::planted::{Bug, planted};
use smallvec::SmallVec;

use super::gauged::Gauged;
use super::notice::Occasion;
use crate::automation::{
    AlertKind, Condition, ConditionKey, DenialWindow, Monitor, Notice, Placed, Severity,
};
use crate::event::AutomationEvent;
use crate::pool::View;
use crate::tree::{Account, ClockKind, Increase, Standing};
use crate::value::{DAY_MS, span_text, time_text};
use crate::{Amount, LogTime, Quota, State};

/// How far ahead a crossing by accrual is looked for.
const HORIZON_MS: u64 = 3660 * DAY_MS;

/// An alert with a quota that it covers.
pub(crate) struct Gauge<'a> {
    state: &'a State,
    key: ConditionKey,
    monitor: &'a Placed<Monitor>,
    account: &'a Account,
    quota: &'a Quota,
    condition: &'a Condition,
}

impl<'a> Gauge<'a> {
    fn standing(&self, time: LogTime) -> Standing {
        self.state.standing(self.key.scope, self.account, time)
    }

    fn all_gauged(&self, time: LogTime) -> impl Iterator<Item = Gauged<'a>> + use<'a> {
        self.state.gauged(self.key.scope, self.account, self.standing(time), time)
    }

    fn incidents(&self, severity: Severity) -> impl Iterator<Item = &'a Notice> + use<'a> {
        self.condition.incidents.iter().map(|fired| &**fired).filter(move |fired| fired.severity == severity)
    }

    /// The limit or cap that an incident is about, or else the fullest that has reached the threshold and has no
    /// incident yet. Each gets its own, so that a spent cap on one model does not hide a spent month.
    fn gauged(&self, severity: Severity, fired: Option<&Notice>, time: LogTime) -> Option<Gauged<'a>> {
        let percent = self.monitor.value.alert.threshold(severity)?;
        match fired {
            Some(fired) => self.all_gauged(time).find(|gauged| gauged.is(fired.cap.as_ref())),
            None => self
                .all_gauged(time)
                .filter(|gauged| gauged.reaches(percent))
                .filter(|gauged| !self.incidents(severity).any(|fired| gauged.is(fired.cap.as_ref())))
                .reduce(|fullest, next| if next.compare(&fullest).is_gt() { next } else { fullest }),
        }
    }

    /// The ends of the running windows of the gauged caps.
    fn cap_ends(&self, now: LogTime) -> impl Iterator<Item = LogTime> {
        self.all_gauged(now).filter_map(|gauged| gauged.cap_end)
    }

    /// A grace that the turn of a period cuts short never ends.
    fn grace_end(&self) -> Option<LogTime> {
        self.quota.ends(ClockKind::Grace).filter(|end| !self.quota.has_turned(*end))
    }

    /// Whether the incident `fired` goes on, or else whether a new one begins.
    fn holds(&self, severity: Severity, fired: Option<&Notice>, time: LogTime) -> bool {
        let is_firing = fired.is_some();
        let Monitor { alert, silenced_until } = &self.monitor.value;
        match alert.kind {
            _ if !is_firing && time < *silenced_until => false,
            AlertKind::Utilization | AlertKind::Budget => alert.threshold(severity).is_some_and(|percent| {
                let slack = alert.hysteresis_percent.filter(|_| is_firing && !planted(Bug::NoHysteresis));
                let percent = percent.saturating_sub(slack.unwrap_or_default());
                self.gauged(severity, fired, time).is_some_and(|gauged| gauged.reaches(percent))
            }),
            _ if alert.severity != Some(severity) => false,
            _ if !is_firing && self.condition.incident(severity).is_some() => false,
            AlertKind::Grace => {
                !self.quota.has_turned(time)
                    && self.grace_end().is_some_and(|end| time >= end.saturating_sub(alert.within_ms))
            }
            AlertKind::Denials => {
                self.denials(time).is_some_and(|window| is_firing || window.count >= alert.count.into())
            }
            AlertKind::Forecast | AlertKind::Anomaly => is_firing,
            AlertKind::Overdue => self.overdue() > 0,
            AlertKind::Increase => self.quota.open_increase().is_some_and(|open| {
                !is_firing || self.notified_increase().is_some_and(|notified| notified.id == open.id)
            }),
            AlertKind::Balance => self.balance().is_some_and(|balance| balance.number() < alert.count.into()),
        }
    }

    /// With its pins, so that holds do not make an alert flap. `None` if the quota never had a credit.
    fn balance(&self) -> Option<Amount> {
        Some(self.account.used.total(self.quota.credit_meter().filter(|meter| meter.is_funded)?.balance))
    }

    /// The last request before the incident. One batch can close it and open another, which is an incident of its own.
    fn notified_increase(&self) -> Option<&Increase> {
        let next = self.state.first_hold_after(self.condition.incidents.first()?.incident);
        self.quota.kept_increases().filter(|it| it.id < next).max_by_key(|it| it.id)
    }

    fn overdue(&self) -> i128 {
        self.state.load_at((self.key.scope, self.key.resource), View::Overdue)
    }

    pub(crate) fn denials(&self, time: LogTime) -> Option<DenialWindow> {
        self.condition
            .denials
            .filter(|window| time < window.last.saturating_add(self.monitor.value.alert.within_ms))
    }

    /// The next crossing: resolves from the highest severity down, then firings from the lowest up. A resolve comes with
    /// its incident.
    fn flip(&self, time: LogTime) -> Option<(Severity, Option<&'a Notice>)> {
        let mut firing = Severity::ALL.into_iter().rev().flat_map(|severity| self.incidents(severity));
        if let Some(fired) = firing.find(|fired| !self.holds(fired.severity, Some(fired), time)) {
            return Some((fired.severity, Some(fired)));
        }
        Severity::ALL
            .into_iter()
            .find(|severity| self.holds(*severity, None, time))
            .map(|severity| (severity, None))
    }

    pub(crate) fn next_flip(&self, now: LogTime) -> Option<LogTime> {
        if self.flip(now).is_some() {
            return Some(self.condition.due.map_or(now, |due| due.min(now)));
        }
        let Monitor { alert, silenced_until } = &self.monitor.value;
        let turn = self
            .quota
            .period_at(now)
            .map(|period| period.end)
            .filter(|end| *end < LogTime::MAX && *end > now);
        let cap_ends: SmallVec<_, 4> = self.cap_ends(now).collect();
        let times = [
            Some(*silenced_until),
            self.grace_end().map(|end| end.saturating_sub(alert.within_ms)),
            self.condition.denials.map(|window| window.last.saturating_add(alert.within_ms)),
            turn,
            self.flip_by_accrual(now, cap_ends.iter().copied().chain(turn).min()),
        ];
        let flips = times
            .into_iter()
            .flatten()
            .chain(cap_ends)
            .filter(|time| *time > now && self.flip(*time).is_some());
        // Carried overage and rollover can take several periods to resolve it.
        let figures = |time| (self.standing(time).used, self.standing(time).limit);
        let drifts = |end: &LogTime| {
            alert.lowest_threshold().is_some()
                && !self.condition.incidents.is_empty()
                && figures(*end) != figures(now)
        };
        flips.chain(turn.filter(drifts)).min()
    }

    /// Cost accrues without events, and only grows until a period or a cap turns.
    fn flip_by_accrual(&self, now: LogTime, turn: Option<LogTime>) -> Option<LogTime> {
        self.state.money.burns().get(&(self.key.scope, self.key.resource))?;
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
            (AlertKind::Increase, ..) => {
                let increase = if resolves { self.notified_increase() } else { self.quota.open_increase() };
                increase.map_or_else(|| "the request is closed".into(), Increase::text)
            }
            (AlertKind::Overdue, ..) if resolves => "no preempted hold is overdue".into(),
            (AlertKind::Overdue, ..) => format!(
                "preempted holds still take {} after their notice",
                self.account.used.total(self.overdue())
            ),
            _ => String::new(),
        }
    }

    fn event(
        &self,
        severity: Severity,
        fired: Option<&Notice>,
        detail: &str,
        now: LogTime,
    ) -> AutomationEvent {
        let scope = self.state.scope(self.key.scope);
        let gauged = self.gauged(severity, fired, now).unwrap_or_else(|| Gauged::taken(self.standing(now)));
        let occasion = Occasion {
            monitor: self.monitor,
            scope,
            resource: Some(self.key.resource),
            gauged: Some(gauged),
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

impl State {
    pub(crate) fn gauge(&self, key: ConditionKey) -> Option<Gauge<'_>> {
        let (monitor, account) = (self.alert(key.alert)?, self.account(key.scope, key.resource)?);
        let covers = monitor.value.alert.covers(self.resource(key.resource))
            && self.is_within(key.scope, monitor.scope);
        let quota = account.quota.as_ref().filter(|_| covers)?;
        Some(Gauge { state: self, key, monitor, account, quota, condition: self.condition(key) })
    }

    /// The event of a condition that is due.
    pub(crate) fn crossing(&self, key: ConditionKey, now: LogTime) -> AutomationEvent {
        let event = match self.gauge(key) {
            Some(gauge) => gauge
                .flip(now)
                .map(|(severity, fired)| gauge.event(severity, fired, &gauge.detail(fired.is_some()), now)),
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
        let fired = gauge.condition.incident(severity);
        let detail = match (fired, detail) {
            (Some(_), "") if alert.kind == AlertKind::Forecast => "it is no longer forecast to run out",
            (Some(_), "") => "its usage has no recent anomaly",
            (None, detail) if !detail.is_empty() && now >= *silenced_until => detail,
            _ => return None,
        };
        Some(gauge.event(severity, fired, detail, now))
    }
}
