//! A booking keeps others out as a hold does, so it is bound by the `max_ttl` and the budgets that its maker cannot
//! change or force.

use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use quorate_base::reason;

use super::{Allowed, Permit};
use crate::access::Permission;
use crate::decide::quota_name;
use crate::event::EventLine;
use crate::money::{Flow, HOUR};
use crate::pool::{BookedLine, Booking, overlapping};
use crate::tree::Planned;
use crate::value::{Setting, Window};
use crate::{Amount, LogTime, Place, Quota, Rejection, ResourceId, Scope, ScopeId, State, refusal};

impl<'a> Permit<'a> {
    pub(super) fn new_booking(self, lines: &[EventLine], windows: &[Window]) -> Allowed {
        lines
            .iter()
            .take(1)
            .try_for_each(|line| self.check_hold_limit(&line.path, windows.len() * lines.len()))?;
        let asked_ms = windows.iter().map(|window| window.end - window.start).max().unwrap_or(0);
        self.check_bounds(lines, windows, asked_ms)
    }

    /// As for a renewal, `max_ttl` bounds the time that is left.
    pub(super) fn extension(self, lines: &[EventLine], window: Window, previous_end: LogTime) -> Allowed {
        self.check_bounds(
            lines,
            &[Window { start: previous_end, ..window }],
            window.end - window.start.max(self.now),
        )
    }

    fn check_bounds(self, lines: &[EventLine], windows: &[Window], asked_ms: u64) -> Allowed {
        let state = self.state;
        let lines: Vec<_> = lines
            .iter()
            .map(|line| BookedLine { scope: line.scope, resource: line.resource, amount: line.held })
            .collect();
        let mut budgets = BTreeMap::new();
        for line in &lines {
            for (scope, quota) in self.binding(line.scope, line.resource) {
                if let Some(maximum_ms) = quota.policy.terms().max_ttl_ms.filter(|most| asked_ms > *most) {
                    return Err(Rejection::TtlTooLong {
                        quota: quota_name(state, scope, line.resource),
                        maximum_ms,
                        asked_ms,
                    });
                }
            }
            for budget in
                flows(state, *line, windows, self.now).map(|(_, flow)| flow.budget).collect::<BTreeSet<_>>()
            {
                let enforced = self.binding(line.scope, budget).filter(|(_, quota)| quota.is_enforced());
                budgets.extend(enforced.map(|(scope, quota)| ((scope.id, budget), quota)));
            }
        }
        budgets
            .into_iter()
            .try_for_each(|(place, quota)| self.check_budget(place, quota, &lines, windows))?;
        let mut binding = lines.iter().flat_map(|line| self.binding(line.scope, line.resource));
        // Without a `max_ttl`, the principal could as well hold the amount until then.
        if binding.any(|(_, quota)| quota.policy.terms().max_ttl_ms.is_some()) {
            self.check_horizon(windows)?;
        }
        Ok(())
    }

    /// Until its window, a booking keeps out every hold without a time to live.
    fn check_horizon(self, windows: &[Window]) -> Allowed {
        let horizon = self.state.settings().get(Setting::BookingHorizon);
        if horizon == 0
            || !self.rights.is_confined()
            || windows.iter().all(|window| window.end.saturating_sub(self.now) <= horizon)
        {
            return Ok(());
        }
        Err(refusal(
            reason::BOOKING_TOO_FAR,
            format!(
                "a booking must end within {} h; an administrator can raise that: quorate cluster settings --booking-horizon DURATION",
                i128::from(horizon) / HOUR
            ),
        ))
    }

    /// The quotas on a path that the principal can neither change nor force.
    fn binding(self, scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = (&'a Scope, &'a Quota)> {
        let binds = move |path: &str| {
            !self.rights.may_change(Permission::Quotas, path) && !self.rights.at(path).has(Permission::Force)
        };
        self.state.path_up(scope).filter_map(move |above| {
            Some((above, above.quota(resource).filter(|_| binds(above.path.as_str()))?))
        })
    }

    /// In each period that the new windows reach, a budget must cover all bookings below it.
    fn check_budget(
        self,
        (scope, budget): Place,
        quota: &Quota,
        lines: &[BookedLine],
        windows: &[Window],
    ) -> Allowed {
        let Self { state, now, .. } = self;
        let period = |time: LogTime| {
            quota.period_at(time).map_or((now, LogTime::MAX), |period| (period.start.max(now), period.end))
        };
        let (Some(first), Some(last)) = (windows.first(), windows.last()) else { return Ok(()) };
        let (from, until) = (period(first.start).0, period(last.end - 1).1);
        let timelines = state.bookings.timelines_at(scope);
        let ids: BTreeSet<_> = timelines.flat_map(|timeline| timeline.lines.keys()).collect();
        let others = ids.into_iter().flat_map(|id| undrawn(state, &state.bookings[id]));
        let all = others
            .chain(lines.iter().map(|line| (*line, windows)))
            .filter(|(line, _)| state.is_within(line.scope, scope));
        let all = all.flat_map(|(line, windows)| flows(state, line, overlapping(windows, from, until), now));
        let cost = Integral::of(all.filter(|(_, flow)| flow.budget == budget));
        // Cost and limit are constant between two edges, so one whole period stands for the rest.
        let changes = quota.schedule().iter().flat_map(|item| match item.plan {
            Planned::Override { end, .. } => [item.start, end],
            Planned::Change { .. } => [item.start; 2],
        });
        let changes = changes.chain(quota.raise().and_then(|raise| raise.until));
        let edges = cost.0.keys().copied().chain(changes).filter(|edge| (from..until).contains(edge));
        let next = |(_, end): (LogTime, LogTime)| (end < until).then(|| period(end));
        let periods: BTreeSet<_> =
            edges.map(period).flat_map(|first| [Some(first), next(first)]).flatten().collect();
        let standing = state.account(scope, budget).map(|account| state.standing(scope, account, now));
        let taken = standing
            .map_or(0, |it| it.taken().units() - it.period.map_or(0, |period| period.rolled_over.units()));
        let is_over = |(start, end): (LogTime, LogTime)| {
            let Some(window) = overlapping(windows, start, end).last() else { return false };
            let taken = taken - state.money.raise_until((scope, budget), quota, now, window.end.min(end));
            // A later period may get no rollover, and find the credits spent.
            let room = limit_at(quota, window.end.min(end) - 1)
                .map(|limit| limit.units() - if start == now { taken } else { 0 });
            quota.lock.is_some()
                || room
                    .is_some_and(|room| cost.until(end) - cost.until(start) > I256::new(room.max(0)) * HOUR)
        };
        if !periods.into_iter().any(is_over) {
            return Ok(());
        }
        let (path, name) = (&state.scope(scope).path, &state.resource(budget).name);
        Err(refusal(
            reason::BOOKING_OVER_BUDGET,
            format!("the {name} of {path} would not cover the bookings there; book less, or cancel another"),
        ))
    }
}

/// The lines of a booking with their windows. A hold that ends with the window holds its cost already.
fn undrawn<'a>(
    state: &State,
    booking: &'a Booking,
) -> impl Iterator<Item = (BookedLine, &'a [Window])> + use<'a> {
    let (open, later) = booking.windows.split_at(1);
    let holds = booking.holds.iter().filter_map(|id| state.live_hold(*id));
    let prepaid = holds.filter(|hold| {
        !state.hold_flags(hold.id).defer_cost && hold.expires_at.is_some_and(|end| end.get() >= open[0].end)
    });
    booking.lines.iter().zip(state.drawn_by(booking, prepaid.flat_map(|hold| &hold.lines))).flat_map(
        move |(line, drawn)| {
            [(BookedLine { amount: line.amount.saturating_sub(drawn), ..*line }, open), (*line, later)]
        },
    )
}

/// The effective limit at a time, as far as it is scheduled.
fn limit_at(quota: &Quota, time: LogTime) -> Option<Amount> {
    let (mut lasting, mut overridden) = (quota.policy.clone(), None);
    for item in quota.schedule().iter().filter(|item| item.start <= time) {
        match &item.plan {
            Planned::Change { policy, fields } => lasting = lasting.changed(policy, fields.as_deref()),
            Planned::Override { limit, end, .. } if time < *end => overridden = Some(*limit),
            Planned::Override { .. } => {}
        }
    }
    let raise =
        quota.raise_under(&lasting).filter(|_| overridden.is_none()).and_then(|_| quota.raise_at(time));
    lasting.effective_of(overridden.unwrap_or(lasting.limit)).max(raise)
}

/// The hourly cost of a line from now on, for each span with one price.
fn flows(
    state: &State,
    line: BookedLine,
    windows: &[Window],
    now: LogTime,
) -> impl Iterator<Item = (Window, Flow)> {
    let BookedLine { scope, resource, amount } = line;
    let spans = windows.iter().flat_map(move |window| {
        let span = move |start: LogTime| {
            (start < window.end).then(|| Window {
                start,
                end: state
                    .tariff()
                    .next_change(scope, resource, start + 1)
                    .map_or(window.end, |next| next.min(window.end)),
            })
        };
        std::iter::successors(span(window.start.max(now)), move |last| span(last.end))
    });
    spans.flat_map(move |span| {
        state.tariff().flows(scope, resource, amount, span.start).into_iter().map(move |flow| (span, flow))
    })
}

/// At each edge, the cost so far in units × milliseconds, and the hourly units from then on.
struct Integral(BTreeMap<LogTime, (I256, I256)>);

impl Integral {
    fn of(flows: impl Iterator<Item = (Window, Flow)>) -> Self {
        let mut jumps: BTreeMap<LogTime, I256> = BTreeMap::new();
        for (span, flow) in flows {
            *jumps.entry(span.start).or_default() += flow.units;
            *jumps.entry(span.end).or_default() -= flow.units;
        }
        let (mut integral, mut hourly) = (Self(BTreeMap::new()), I256::ZERO);
        for (time, jump) in jumps {
            hourly += jump;
            integral.0.insert(time, (integral.until(time), hourly));
        }
        integral
    }

    fn until(&self, time: LogTime) -> I256 {
        self.0
            .range(..=time)
            .next_back()
            .map_or(I256::ZERO, |(edge, (sum, hourly))| sum + hourly * i128::from(time - edge))
    }
}
