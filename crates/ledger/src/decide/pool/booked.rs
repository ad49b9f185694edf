//! What bookings keep out: holds that reach into them, and limits below them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use quorate_base::reason;

use super::{booking, forecast};
use crate::decide::admission::Step;
use crate::decide::admission::explain::{coming_limits, returns};
use crate::decide::{Context, Decided, quota_name};
use crate::event::{Overrun, OverrunReason, TransferSide};
use crate::hold::{BookingId, PlannedHold};
use crate::outcome::{Blocking, precondition_failed};
use crate::pool::{BookedLine, Jump, Steps, Timeline, jump, overlapping};
use crate::tree::Rule;
use crate::value::{Window, time_text};
use crate::{
    Amount, Body, Decision, Limit, LogTime, Place, Quota, Rejection, ResourceId, Revision, Scope, ScopeId,
    State, rules,
};

/// Most bookings or holds that a conflict names.
pub(crate) const MOST_NAMED: usize = 16;

/// Most bookings that a change of a limit names.
const MOST_BROKEN: usize = 256;

/// How many conflicts a denial looks beyond to tell when there will be room.
const ROUNDS: usize = 16;

/// One account over time.
pub(crate) struct Outlook<'a> {
    place: Place,
    timeline: Cow<'a, Timeline>,
    /// Now.
    taken: i128,
    /// Each from its time until the next.
    limits: Vec<(LogTime, Option<i128>)>,
    pub(crate) zero: Amount,
    /// Whether preemptible holds are left out, since a booking preempts them.
    pub(crate) is_firm: bool,
}

/// A time at which there is no room, in units.
pub(crate) struct Excess {
    pub(crate) at: LogTime,
    pub(crate) limit: i128,
    pub(crate) booked: i128,
    pub(crate) holds: i128,
}

impl<'a> Outlook<'a> {
    /// `None` without a quota.
    pub(crate) fn of(state: &'a State, (scope, resource): Place, now: LogTime) -> Option<Self> {
        Some(Self::with(state, (scope, resource), now, state.scope(scope).quota(resource)?))
    }

    pub(crate) fn with(state: &'a State, place: Place, now: LogTime, quota: &Quota) -> Self {
        Self::under(state, place, now, quota, returns(state, place.0, place.1).map(|(_, back)| back))
    }

    fn under(
        state: &'a State,
        place: Place,
        now: LogTime,
        quota: &Quota,
        returns: impl Iterator<Item = (LogTime, i128)>,
    ) -> Self {
        let zero = state.zero(place.1);
        let (timeline, is_firm) = (state.timeline(place), state.has(rules::BOOKINGS_PREEMPT));
        // A borrower can keep a loan from coming back, so nothing is promised on it.
        let returns = returns.filter(|(_, change)| *change < 0);
        let limits = coming_limits(state, now, quota, zero, returns);
        Self { place, timeline, taken: state.taken_at(place), limits, zero, is_firm }
    }

    fn load(&self) -> &Steps {
        if self.is_firm { &self.timeline.firm } else { &self.timeline.load }
    }

    /// Whether firm holds and bookings leave its guarantee room for so many units more in some windows.
    pub(crate) fn is_guaranteed(&self, state: &State, windows: &[Window], more: i128) -> bool {
        let quota = state.quota_at(self.place).filter(|_| state.has(rules::SCHEDULED_GUARANTEES));
        let scheduled = quota.into_iter().flat_map(|quota| {
            let starts = quota.schedule().iter().map(|item| item.start);
            starts.map(|start| (start, quota.with_changes_until(start).policy.sharing().guaranteed()))
        });
        let guarantees: BTreeMap<_, _> =
            [(0, state.sharing_at(self.place).guaranteed())].into_iter().chain(scheduled).collect();
        let ends = guarantees.keys().copied().skip(1).chain([LogTime::MAX]);
        guarantees.iter().zip(ends).all(|((&start, guarantee), end)| {
            overlapping(windows, start, end).iter().all(|it| {
                let excess =
                    self.timeline.firm.first_above(it.start.max(start), guarantee - self.taken - more);
                excess.is_none_or(|at| at >= it.end.min(end))
            })
        })
    }

    /// The periods between the changes of the limit, beginning now.
    pub(super) fn periods(&self) -> impl Iterator<Item = (Window, Option<i128>)> {
        let ends = self.limits.iter().skip(1).map(|(time, _)| *time).chain([LogTime::MAX]);
        self.limits.iter().zip(ends).map(|(&(start, limit), end)| (Window { start, end }, limit))
    }

    /// The parts of a window that have a limit.
    fn limited(&self, window: Window) -> impl Iterator<Item = (Window, i128)> {
        self.periods().filter_map(move |(Window { start, end }, limit)| {
            let part = Window { start: start.max(window.start), end: end.min(window.end) };
            (part.start < part.end).then_some((part, limit?))
        })
    }

    /// The first time of a window without room for so many units more. `if_booked`: among those with a booking.
    pub(crate) fn first_excess(&self, window: Window, more: i128, if_booked: bool) -> Option<Excess> {
        let (booked, load) = (&self.timeline.booked, self.load());
        self.limited(window).find_map(|(Window { start: mut from, end }, limit)| {
            loop {
                let at = load.first_above(from, limit - self.taken - more).filter(|at| *at < end)?;
                let booked_then = booked.at(at);
                if booked_then > 0 || !if_booked {
                    let holds = self.taken + load.at(at) - booked_then;
                    return Some(Excess { at, limit, booked: booked_then, holds });
                }
                from = booked.first_above(at, 0)?;
            }
        })
    }

    /// The first time of some windows without room for the jumps at and below its place.
    pub(crate) fn first_excess_with(
        &self,
        state: &State,
        windows: &[Window],
        jumps: &[Jump],
    ) -> Option<Excess> {
        let mut changes = BTreeMap::<LogTime, i128>::new();
        for jump in jumps.iter().filter(|it| state.is_below(it.place, self.place)) {
            *changes.entry(jump.time).or_default() += jump.units;
        }
        levels(&changes).find_map(|(Window { start, end }, more)| {
            let part = |it: &Window| Window { start: start.max(it.start), end: end.min(it.end) };
            overlapping(windows, start, end).iter().find_map(|it| self.first_excess(part(it), more, false))
        })
    }

    /// The next time at which an excess may be over.
    pub(crate) fn end_of(&self, excess: &Excess, more: i128, if_booked: bool) -> Option<LogTime> {
        let room = self.load().first_within(excess.at, excess.limit - self.taken - more);
        let unbooked = self.timeline.booked.first_within(excess.at, 0).filter(|_| if_booked);
        let other_limit = self.limits.iter().map(|(time, _)| *time).find(|time| *time > excess.at);
        [room, unbooked, other_limit].into_iter().flatten().min()
    }

    /// Some of the bookings that are open at a time.
    pub(crate) fn bookings(&self, state: &State, time: LogTime) -> Vec<BookingId> {
        let open = state.bookings.bookings_at(self.place.0, self.place.1).filter(|booking| {
            booking.windows.iter().any(|window| (window.start..window.end).contains(&time))
        });
        open.take(MOST_NAMED).map(|booking| booking.id).collect()
    }

    /// The units of the borrowers that are in the way of bookings, and the end of a notice that they get now, which lasts
    /// at least `new_notice_ms`.
    fn borrowers(&self, Context { state, now, .. }: Context<'_>, new_notice_ms: u64) -> (i128, LogTime) {
        let ((scope, _), lent) = (self.place, self.timeline.load.at(now) - self.load().at(now));
        let pool = state.tree.coming_pool_of(self.place).unwrap_or(self.place);
        let notice_ms = booking::notice(state, pool).max(state.pool.longest_notice(&state.tree, pool));
        let end = now.saturating_add(notice_ms.max(new_notice_ms));
        let Some(excess) = self.first_excess(Window { start: now, end }, lent, true) else { return (0, end) };
        let evicted = forecast::evicted_by(state, state.root_of(scope), excess.at)
            .filter(|(line, _)| state.is_below(*line, self.place));
        ((lent - evicted.map(|(_, units)| units).sum::<i128>()).max(0), end)
    }

    fn intrusion(&self, cx: Context<'_>, window: Window, more: i128) -> Option<Overrun> {
        let Excess { limit, booked, holds, .. } = self.first_excess(window, more, true)?;
        let (scope, resource) = self.place;
        let used = cx.state.account(scope, resource).map_or(0, |account| account.used.units()).min(holds);
        let mut start = (window.start == cx.now).then_some(cx.now);
        let mut fits_at = None;
        for _ in 0..ROUNDS {
            let Some(from) = start else { break };
            let later = Window { start: from, end: window.end.saturating_add(from - window.start) };
            let Some(excess) = self.first_excess(later, more, true) else {
                fits_at = start;
                break;
            };
            start = self.end_of(&excess, more, true);
        }
        let number = |units| cx.state.width().total(self.zero, units).number();
        let blocking = Blocking {
            quota: quota_name(cx.state, cx.state.scope(scope), resource),
            rule: Rule::Booked,
            limit: number(limit - booked),
            used: number(used),
            held: number(holds - used),
            requested: number(more),
            shortfall: number(booked + holds + more - limit),
            waiting_can_help: true,
            fits_at,
        };
        Some(Overrun { scope, resource, blocking, reason: OverrunReason::Forced })
    }
}

impl State {
    /// The first time at which bookings leave an account no room for so many units more, and some of those bookings.
    pub fn bookings_in_the_way(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        units: i128,
        now: LogTime,
    ) -> Option<(LogTime, Vec<BookingId>)> {
        self.bookings.timeline((scope, resource))?;
        let mut outlook = Outlook::of(self, (scope, resource), now)?;
        let later = Window { start: now, end: LogTime::MAX };
        // An opening booking also keeps out borrowers.
        outlook.is_firm &= outlook.first_excess(later, units, true).is_some();
        let excess = outlook.first_excess(later, units, true)?;
        Some((excess.at, outlook.bookings(self, excess.at)))
    }
}

/// The accounts at which a step would take the room of bookings.
#[inline]
pub(crate) fn of_step(cx: Context<'_>, step: &Step<'_>) -> Vec<Overrun> {
    if cx.state.bookings.is_empty() || step.accrues_until.is_some() {
        return Vec::new();
    }
    let arrivals = step.charges.iter().map(|it| jump((it.scope.id, it.resource), 0, it.change.growth()));
    intrusions(cx, if step.moved.is_some() { arrivals.collect() } else { jumps_of(cx.state, step) })
}

/// By how much a step changes what is taken over time, where something is booked.
pub(crate) fn jumps_of(state: &State, step: &Step<'_>) -> Vec<Jump> {
    let weight = |hold: PlannedHold<'_>| {
        let mut jumps = state.relief(&hold, step.booking);
        for line in hold.lines.iter() {
            jumps.extend(state.booked_places(line.place()).map(|place| jump(place, 0, line.live().units())));
        }
        jumps
    };
    let mut jumps = weight(step.planned(state));
    for overdraft in step.overdraft_jumps(state, 0) {
        jumps.extend(state.places_up(overdraft.place).map(|place| Jump { place, ..overdraft }));
    }
    let before = step.before.map(|hold| weight(state.planned(hold))).unwrap_or_default();
    jumps.extend(before.into_iter().map(|it| Jump { units: -it.units, ..it }));
    jumps
}

/// Where taking more over time would take the room of bookings.
pub(crate) fn intrusions(cx: Context<'_>, jumps: Vec<Jump>) -> Vec<Overrun> {
    let mut by_place: BTreeMap<Place, BTreeMap<LogTime, i128>> = BTreeMap::new();
    for Jump { place, time, units } in jumps.into_iter().filter(|it| cx.state.bookings.is_booked(it.place)) {
        *by_place.entry(place).or_default().entry(time.max(cx.now)).or_default() += units;
    }
    let intrusion = |(place, jumps): (Place, BTreeMap<LogTime, i128>)| {
        let outlook = Outlook::of(cx.state, place, cx.now)?;
        levels(&jumps).filter(|(_, more)| *more > 0).find_map(|(it, more)| outlook.intrusion(cx, it, more))
    };
    by_place.into_iter().filter_map(intrusion).collect()
}

/// The periods between some changes, each with their sum so far.
fn levels(changes: &BTreeMap<LogTime, i128>) -> impl Iterator<Item = (Window, i128)> {
    let ends = changes.keys().copied().skip(1).chain([LogTime::MAX]);
    changes.iter().zip(ends).scan(0, |sum, ((&start, units), end)| {
        *sum += units;
        Some((Window { start, end }, *sum))
    })
}

/// A quota after a decision, and what becomes of its loans.
pub(crate) struct Changed {
    pub(crate) place: Place,
    pub(crate) quota: Quota,
    pub(crate) returned: Option<Revision>,
}

/// The quota whose limit a decision may lower, if its place is guarded.
pub(crate) fn changed(state: &State, body: &Body, is_guarded: impl Fn(Place) -> bool) -> Option<Changed> {
    let of = |scope: ScopeId, resource: ResourceId, change: &dyn Fn(&mut Quota)| {
        if !is_guarded((scope, resource)) {
            return None;
        }
        let mut quota = state.scope(scope).quota(resource).cloned().unwrap_or_else(Quota::inheriting);
        change(&mut quota);
        Some(Changed { place: (scope, resource), quota, returned: None })
    };
    let of_side = |side: &TransferSide, resource| {
        of(side.scope, resource, &|quota| quota.policy.limit = Limit::Amount(side.limit))
    };
    match body {
        Body::QuotaSet { scope, resource, policy, .. } => {
            of(*scope, *resource, &|quota| drop(quota.replace_policy(policy.clone(), state.time())))
        }
        Body::Increase(it) => of(it.scope, it.resource, &|quota| quota.record_increase(it.increase.clone())),
        Body::QuotaScheduled { scope, resource, item, .. } => {
            of(*scope, *resource, &|quota| quota.live_mut().schedule.push(item.clone()))
        }
        Body::ScheduleCancelled { scope, resource, id, .. } => {
            of(*scope, *resource, &|quota| quota.live_mut().schedule.retain(|item| item.id != *id))
        }
        Body::QuotaTransferred { from, resource, .. } => of_side(from, *resource),
        Body::TransferReturned { id, to, resource, .. } => {
            Some(Changed { returned: Some(*id), ..of_side(to.as_ref()?, *resource)? })
        }
        _ => None,
    }
}

/// Refuses a decision that lowers a limit below what is booked; a forced one names the bookings instead.
pub(crate) fn guard(cx: Context<'_>, decision: Decision) -> Decided {
    let state = cx.state;
    let Some(Changed { place, quota, returned }) =
        changed(state, &decision.body, |place| state.bookings.is_booked(place))
    else {
        return Ok(decision);
    };
    let loans =
        returns(state, place.0, place.1).filter(|(id, _)| Some(*id) != returned).map(|(_, back)| back);
    let mut after = Outlook::under(state, place, cx.now, &quota, loans);
    // Only where it is lowered: what was broken before is not this change's doing.
    let before = Outlook::of(state, place, cx.now).map_or_else(Vec::new, |outlook| outlook.limits);
    let at = |limits: &[(LogTime, Option<i128>)], time| {
        limits.iter().rfind(|(from, _)| *from <= time).and_then(|(_, limit)| *limit)
    };
    let times: BTreeSet<LogTime> = before.iter().chain(&after.limits).map(|(time, _)| *time).collect();
    let lowered =
        |time| (time, at(&after.limits, time).filter(|new| at(&before, time).is_none_or(|old| *new < old)));
    after.limits = times.into_iter().map(lowered).collect();
    let new_notice_ms = quota.policy.sharing().notice_ms.filter(|_| state.has(rules::NOTICE_OF_CUT));
    let (borrowed, vacated) = after.borrowers(cx, new_notice_ms.unwrap_or(0));
    let first_excess = |window: &Window| {
        let soon = after.first_excess(Window { end: window.end.min(vacated), ..*window }, borrowed, true);
        soon.map(|it| Excess { holds: it.holds + borrowed, ..it })
            .or_else(|| after.first_excess(*window, 0, true))
    };
    if first_excess(&Window { start: cx.now, end: LogTime::MAX }).is_none() {
        return Ok(decision);
    }
    let broken = state
        .bookings
        .bookings_at(place.0, place.1)
        .filter_map(|booking| Some((booking.id, booking.windows.iter().find_map(first_excess)?)));
    if cx.force {
        let broken = broken.take(MOST_BROKEN).map(|(id, _)| id).collect();
        return Ok(decision.edited(|details| details.broken = broken));
    }
    let (scope, name) = (&state.scope(place.0).path, &state.resource(place.1).name);
    let violation = |(id, excess): (BookingId, Excess)| {
        let [limit, booked, holds] =
            [excess.limit, excess.booked, excess.holds].map(|units| state.width().total(after.zero, units));
        format!(
            "booking {id} would break at {}: {scope} {name} would have a limit of {limit}, with {booked} booked and \
                 {holds} in holds; cancel it, or force the change",
            time_text(excess.at)
        )
    };
    Err(precondition_failed(reason::BELOW_BOOKED, broken.take(MOST_NAMED).map(violation).collect()))
}

/// Refuses to delete the only quota that governs a booked line.
pub(crate) fn check_stays_governed(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
) -> Result<(), Rejection> {
    if !state.has(rules::BOOKINGS_STAY_GOVERNED) || !state.bookings.is_booked((scope.id, resource)) {
        return Ok(());
    }
    let relies = |line: &BookedLine| {
        let governing =
            state.path_up(line.scope).filter(|above| above.quota(resource).is_some_and(Quota::governs));
        line.resource == resource && governing.map(|above| above.id).eq([scope.id])
    };
    let relying =
        state.bookings.bookings_at(scope.id, resource).filter(|booking| booking.lines.iter().any(relies));
    let violations: Vec<_> = relying
        .take(MOST_NAMED)
        .map(|booking| format!("booking {} has no other quota: cancel it first", booking.id))
        .collect();
    if violations.is_empty() { Ok(()) } else { Err(precondition_failed(reason::HAS_BOOKINGS, violations)) }
}
