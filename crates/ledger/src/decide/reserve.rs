//! Reserving: at every scope of every line's path, or nothing.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use smallvec::SmallVec;

use super::admission::charge::{Admission, Change, Charge, charges, check_locks};
use super::admission::run_cost::RunCost;
use super::admission::{self, Admitted, LineChange, Step};
use super::lines::{Found, check_governed, event_lines, find_reserved};
use super::pool::{booking, job};
use super::quota::transfer::most;
use super::{Context, Decided, lease, legacy, overdraft, quota_name, reported};
use crate::command::{Line, Mode, Reserve};
use crate::event::EventDetails;
use crate::event::Reserved;
use crate::outcome::Mismatch;
use crate::pool::Waiter;
use crate::value::MAX_AMOUNT;
use crate::{
    Body, Decision, HoldId, HoldLine, LogTime, Place, Quota, Rejection, ResourceId, Scope, ScopeId, State,
    rules,
};

/// One way to grant a reservation.
#[derive(Clone, Copy, Default)]
pub(crate) struct Attempt<'a> {
    /// The position of its lines among the alternatives of the request.
    pub(crate) alternative: u8,
    /// Of a probe: it starts after this delay, by which victims have made its room.
    pub(crate) starts_in: Option<u64>,
    /// Of a probe: its priced victims with the ends of their notices, in the order of their ids.
    pub(crate) victims: &'a [(HoldId, LogTime)],
}

/// A waiter keeps its id. Only with `explains` does a denial look for the time at which it would fit.
pub(crate) fn reserve(
    cx: Context<'_>,
    terms: &Reserve,
    attempt: Attempt<'_>,
    waiter: Option<&Waiter>,
    explains: bool,
) -> Decided {
    let state = cx.state;
    let Reserve { commit, flags, mode, booking, scheduling, .. } = *terms;
    let asked_lines = terms.choices().nth(attempt.alternative.into()).unwrap_or(terms.lines());
    let mut lines = find_reserved(state, asked_lines)?;
    let reported = reported::add_estimate(cx, &mut lines, terms)?;
    let asked = NewHold::of(&lines, commit);
    let step = &mut Step {
        booking: booking.map(|id| booking::open(cx, id, &asked.lines)).transpose()?,
        tags: terms.tags.as_ref(),
        preemptible: scheduling.preemptible,
        priority: scheduling.priority,
        starts_in: attempt.starts_in,
        victims: attempt.victims,
        waiter,
        new_flags: Some(flags),
        run_cost: RunCost::Admitted,
        reports_cost: reported.is_some(),
        optional: &terms.optional,
        after: &asked.lines,
        ..Step::new(state, &asked.changes)
    };
    check_open(state, step)?;
    check_sequences(state, asked_lines, &lines)?;
    let job = job::terms(cx, step, terms, attempt.alternative, waiter)?;
    step.new_run = job.as_ref().and_then(|job| job.run);
    if !commit {
        let window_end =
            step.booking.filter(|_| !flags.lasting).and_then(|it| NonZeroU64::new(it.windows[0].end));
        let by_ttl = expiry(cx, step.charges.iter().filter_map(quota_of), terms.ttl_ms)?;
        let expiry = by_ttl.into_iter().chain(window_end).min();
        // An expiry holds all cost until then, which a short job must not do for the max-run of its quota.
        let accrues = || {
            let is_priced = |(line, _): &(Place, i128)| state.money.is_priced(line.1);
            expiry.is_none()
                && !scheduling.confirm_release
                && state.has(rules::RUN_COST)
                && state.demand(step.after).iter().any(is_priced)
        };
        let run = step.new_run.filter(|run| run.is_declared || !accrues());
        step.expires_at = expiry.into_iter().chain(run.and_then(|run| NonZeroU64::new(run.ends_at))).min();
    }
    let mut is_cut = false;
    if flags.lease {
        let Found { scope, resource, amount, minimum } = lines[0];
        let budget = lease::Budget::of(cx, (scope.id, resource), step.tags)?;
        step.expires_at = step.expires_at.map(|asked| budget.first_end(asked)).transpose()?;
        lines[0].amount = amount.clamped(budget.share(amount.units(), 1)).max(minimum);
        is_cut = lines[0].amount != amount;
    }
    if mode == Mode::Partial {
        is_cut |= cut_to_fit(cx, step, &mut lines, commit);
    }
    let smaller = is_cut.then(|| NewHold::of(&lines, commit));
    if let Some(smaller) = &smaller {
        *step = smaller.in_place_of(state, step);
    }
    let forced = mode == Mode::Force;
    let (Admitted { touched, overruns, cost }, overdraft) = if mode == Mode::Overdraft {
        let (admitted, terms) = overdraft::admit(cx, step, &lines, explains)?;
        (admitted, Some(terms.into()))
    } else {
        (admission::admit(cx, step, Admission { explains, ..Admission::new(cx.now, forced) })?, None)
    };
    let reserved = Reserved {
        hold: waiter.map_or_else(|| state.next_hold(), |waiter| waiter.id),
        lines: event_lines(state, step.after),
        committed: commit,
        forced,
        expires_at: step.expires_at,
        tags: terms.tags.clone(),
        granted: is_cut.then(|| lines.iter().map(|found| found.amount.number()).collect()),
        overruns,
    };
    let queued = waiter.map(|waiter| (waiter.queued_at, waiter.origin().actor));
    Ok(Decision::new(Body::Reserved(reserved), touched).with(EventDetails {
        booking,
        flags,
        // The priority of a non-preemptible hold matters only in the queue.
        scheduling: if scheduling.preemptible || waiter.is_some() { scheduling } else { Default::default() },
        job,
        name: waiter.map_or(terms.name(), |waiter| waiter.terms.name.as_ref()).cloned(),
        overdraft,
        queued,
        reported,
        ..EventDetails::of_cost(cost)
    }))
}

/// Each line of a new hold or a spend needs a quota, and no lock.
#[inline]
pub(super) fn check_open(state: &State, step: &Step<'_>) -> Result<(), Rejection> {
    // Of a single line the charges are its path.
    if step.changes.len() > 1 || !step.charges.iter().filter_map(Charge::quota).any(Quota::governs) {
        // A booked line was governed when it was promised.
        let promised = step
            .booking
            .filter(|_| state.has(rules::BOOKINGS_STAY_GOVERNED))
            .map_or(&[][..], |booking| &booking.lines);
        let unbooked = step.changes.iter().filter(|(scope, resource, _)| {
            !promised.iter().any(|line| line.resource == *resource && state.is_within(*scope, line.scope))
        });
        // Like a price, a reported cost needs no quota.
        let asked = unbooked.filter(|(_, resource, _)| !step.reports_cost || !state.is_cost(*resource));
        let asked = asked.filter(|(_, resource, _)| !step.optional.contains(&state.resource(*resource).name));
        check_governed(state, asked.map(|(scope, resource, _)| (state.scope(*scope), *resource)))?;
    }
    check_locks(state, &step.charges)
}

/// Cuts each line, in order, to the most that is admitted after those before it, and says whether any was cut. Once a
/// line's minimum does not fit, the later lines ask for theirs: the denial then names only real obstacles.
fn cut_to_fit(cx: Context<'_>, step: &Step<'_>, lines: &mut [Found<'_>], commit: bool) -> bool {
    let state = cx.state;
    if !state.has(rules::UNIFORM_PARTIALS)
        && !step.flags(state).any()
        && !step.is_pooled(state)
        && state.is_plain()
    {
        let lines = lines.iter_mut().map(|it| ((it.scope.id, it.resource), &mut it.amount, it.minimum));
        return legacy::cut_by_limits(&state.tree, lines, |scope, resource| rooms(cx, scope, resource));
    }
    let fits = |lines: &[Found<'_>]| {
        let admission = Admission { explains: false, ..Admission::new(cx.now, false) };
        admission::admit(cx, &mut NewHold::of(lines, commit).in_place_of(state, step), admission).is_ok()
    };
    if fits(lines) {
        return false;
    }
    // Cost and bookings have no closed form for their room. That of limits bounds the search, except for a draw.
    let is_bounded = state.has(rules::UNIFORM_PARTIALS) && step.booking.is_none();
    for position in 0..lines.len() {
        let found @ Found { scope, resource, amount, minimum } = lines[position];
        let rooms = rooms(cx, scope.id, resource).map(|(_, room)| room).filter(|_| is_bounded);
        let spare = (rooms.fold(amount.units(), i128::min) - minimum.units()).max(0);
        let with = |more: i128| Found { amount: minimum.clamped(minimum.units() + more), ..found };
        let more = most(spare, 1, |more| fits(&[&lines[..position], &[with(more)]].concat()));
        lines[position] = with(more);
    }
    true
}

/// The lines of a waiter; `None` if those of one quota add up to more than a request may name.
pub(super) fn held_lines(state: &State, asked: &[Line]) -> Result<Option<Vec<HoldLine>>, Rejection> {
    let lines = NewHold::of(&find_reserved(state, asked)?, false).lines;
    let mut places = BTreeSet::new();
    let fit = lines
        .iter()
        .all(|line| line.held.number() <= MAX_AMOUNT && places.insert((line.scope, line.resource)));
    Ok(fit.then(|| lines.into_vec()))
}

/// The lines of a reservation as its hold would have them, and as changes.
#[derive(Default)]
pub(super) struct NewHold {
    lines: SmallVec<HoldLine, 1>,
    changes: SmallVec<LineChange, 1>,
}

impl NewHold {
    /// Merges the lines of one account. A sum that cannot be counted is refused with the charges.
    #[inline(always)]
    pub(super) fn of(lines: &[Found<'_>], commit: bool) -> Self {
        let mut hold = Self::default();
        for found in lines {
            let zero = found.amount.clamped(0);
            let (held, used) = if commit { (zero, found.amount) } else { (found.amount, zero) };
            let is_same = |line: &&mut HoldLine| {
                line.scope == found.scope.id
                    && line.resource == found.resource
                    && line.live().checked_add(found.amount).is_some()
            };
            match hold.lines.iter_mut().find(is_same) {
                Some(line) => {
                    (line.held, line.used) = (line.held.plus(held), line.used.plus(used));
                }
                None => {
                    hold.lines.push(HoldLine { scope: found.scope.id, resource: found.resource, held, used });
                }
            }
        }
        for it in &hold.lines {
            hold.changes.push((it.scope, it.resource, Change::of(it.used.units(), it.held.units())));
        }
        hold
    }

    pub(super) fn in_place_of<'a>(&'a self, state: &'a State, step: &Step<'a>) -> Step<'a> {
        let charges = charges(state, self.changes.iter().copied());
        Step { changes: &self.changes, charges, after: &self.lines, ..*step }
    }
}

/// The units that each enforced quota on a path has left under its ceiling, caps and rate.
pub(super) fn rooms(
    cx: Context<'_>,
    scope: ScopeId,
    resource: ResourceId,
) -> impl Iterator<Item = (ScopeId, i128)> {
    cx.state.path_up(scope).filter_map(move |scope| {
        let account = scope.account(resource)?;
        let quota = account.quota.as_ref().filter(|quota| quota.is_enforced())?;
        let taken = cx.state.standing(scope.id, account, cx.now).taken();
        let room = quota.ceiling_in(cx.state, cx.now).map(|ceiling| ceiling.amount.units() - taken.units());
        let tokens = quota.tokens_at(cx.now).map(|tokens| tokens.available().units());
        let caps = cx.state.cap_rooms(scope.id, account, cx.now).map(|(.., room)| room);
        Some((scope.id, room.into_iter().chain(tokens).chain(caps).min()?))
    })
}

fn check_sequences(state: &State, asked: &[Line], lines: &[Found<'_>]) -> Result<(), Rejection> {
    let mismatches: Vec<_> = lines
        .iter()
        .zip(asked)
        .filter_map(|(found, line)| {
            let expected = line.if_sequence?;
            let actual = found.scope.account(found.resource).map_or(0, |account| account.sequence);
            (expected != actual).then(|| Mismatch {
                quota: quota_name(state, found.scope, found.resource),
                expected,
                actual,
            })
        })
        .collect();
    if mismatches.is_empty() { Ok(()) } else { Err(Rejection::SequenceMismatch(mismatches)) }
}

/// A quota with where it is.
pub(super) type Placed<'a> = (&'a Scope, ResourceId, &'a Quota);

pub(super) fn quota_of<'a>(charge: &Charge<'a>) -> Option<Placed<'a>> {
    charge.quota().map(|quota| (charge.scope, charge.resource, quota))
}

/// When a hold under these quotas (from the root down) dies: after what was asked for, if none of
/// them forbids that, or after the least of their defaults.
pub(super) fn expiry<'a>(
    cx: Context<'_>,
    quotas: impl Iterator<Item = Placed<'a>>,
    asked: Option<u64>,
) -> Result<Option<NonZeroU64>, Rejection> {
    let mut default: Option<u64> = None;
    let mut maximum: Option<(u64, &Scope, ResourceId)> = None;
    for (scope, resource, quota) in quotas.filter(|(.., quota)| quota.policy.has_terms()) {
        let terms = quota.policy.terms();
        let own = terms.default_ttl_ms.or(terms.max_ttl_ms);
        default = default.into_iter().chain(own).min();
        if let Some(most) = terms.max_ttl_ms
            && maximum.is_none_or(|(least, ..)| most < least)
        {
            maximum = Some((most, scope, resource));
        }
    }
    match (asked, maximum) {
        (Some(asked_ms), Some((maximum_ms, scope, resource))) if asked_ms > maximum_ms => {
            let quota = quota_name(cx.state, scope, resource);
            Err(Rejection::TtlTooLong { quota, maximum_ms, asked_ms })
        }
        _ => Ok(asked.or(default).and_then(|ttl| NonZeroU64::new(cx.now.saturating_add(ttl)))),
    }
}
