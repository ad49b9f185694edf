//! What becomes of a hold: commit, release, renew, resize, start its cost, expire.
//!
//! Each says what the lines of the hold are afterwards; what follows for the accounts is the same
//! for all of them.

use std::num::NonZeroU64;

use quorate_base::planted::{Bug, planted};
use quorate_base::reason;
use smallvec::SmallVec;

use super::admission::charge::{Admission, Change, Charge, charges, check_locks};
use super::admission::overflow::uncountable;
use super::admission::run_cost::{self, RunCost};
use super::admission::{self, Admitted, Step};
use super::lines::{Found, check_governed, event_line, find_lines};
use super::pool::{job, queue};
use super::reserve::{expiry, quota_of};
use super::{Context, Decided, actual, lease, legacy, overdraft, quota_name, refund, reported, unchanged};
use crate::command::{Commit, HoldAmount, Settlement};
use crate::event::EventDetails;
use crate::event::{EventLine, HoldAfter, QueueChange, Spend, WaitEnd};
use crate::hold::{HoldFlags, RunTime};
use crate::outcome::TooSmall;
use crate::state::Reversal;
use crate::tree::Metering;
use crate::{
    Body, Decision, HoldId, HoldLine, HoldState, PackedHold, Rejection, ResourceKind, State, refusal, rules,
};

/// What becomes of committed budget that a hold gives up.
#[derive(Clone, Copy)]
enum Spent<'a> {
    /// It was consumed, and stays used.
    Stays,
    /// It stays used, and the step takes no tokens.
    Released,
    /// It was never consumed.
    Corrected(Option<&'a Reversal>),
    /// It stays used, and the hold ends.
    Closed,
    /// It stays used, and the hold's time is up.
    Expired,
}

/// What a line of a hold is or is to become, in units.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Part {
    held: i128,
    used: i128,
}

impl Part {
    fn of(line: &HoldLine) -> Self {
        Self { held: line.held.units(), used: line.used.units() }
    }

    /// Less of it: first of what is held, then of what is committed.
    fn less(self, amount: i128) -> Self {
        let held = self.held.min(amount);
        Self { held: self.held - held, used: self.used - (amount - held) }
    }
}

pub(crate) fn settle(cx: Context<'_>, id: HoldId, settlement: &Settlement) -> Decided {
    overdraft::check_settlement(cx.state, id, settlement)?;
    reported::check_settlement(cx.state, id, settlement)?;
    match settlement {
        Settlement::Commit(command) => commit(cx, id, command),
        Settlement::Actual(command) => actual::commit(cx, id, command),
        Settlement::Release(lines) => release(cx, id, lines),
        Settlement::Renew { ttl_ms } => renew(cx, id, *ttl_ms),
        Settlement::Resize(lines) => resize(cx, id, lines),
        Settlement::StartCost => start_cost(cx, id),
        Settlement::Update(change) => job::update(cx, id, *change),
        Settlement::Report(command) => lease::report(cx, id, command),
    }
}

/// The hold of a commit, and what its lines become.
fn committed<'a>(
    cx: Context<'a>,
    id: HoldId,
    command: &Commit,
) -> Result<(&'a PackedHold, Vec<Part>), Rejection> {
    let named = find_lines(cx.state, &command.lines)?;
    let (hold, mut parts) = alive(cx, id)?;
    check_held(hold, &parts)?;
    if named.is_empty() {
        for part in &mut parts {
            *part = Part { held: 0, used: part.used + part.held };
        }
    } else {
        let positions = positions(cx.state, hold, &parts, &named, |_, _| true)?;
        if command.is_final {
            let rest = (0..parts.len()).filter(|position| !positions.contains(position));
            rest.for_each(|position| parts[position].held = 0);
        }
        for (position, named) in positions.into_iter().zip(&named) {
            let Part { held, used } = parts[position];
            let amount = named.amount.units();
            let rest = if command.is_final { 0 } else { (held - amount).max(0) };
            parts[position] = Part { held: rest, used: used + amount };
        }
    }
    Ok((hold, parts))
}

fn commit_and_close(cx: Context<'_>, hold: &PackedHold, mut parts: Vec<Part>) -> Decided {
    for (line, part) in hold.lines.iter().zip(&mut parts) {
        let is_budget = cx.state.resource(line.resource).kind == ResourceKind::Budget;
        *part = Part { held: 0, used: if is_budget { part.used } else { 0 } };
    }
    let admitted = check_growth(cx, hold, &parts, Spent::Closed)?;
    let spent: Vec<Part> = hold
        .lines
        .iter()
        .zip(parts)
        .map(|(line, part)| Part { held: 0, used: (part.used - line.used.units()).max(0) })
        .collect();
    let spend = Spend {
        hold: Some(hold.id),
        origin: hold.origin(),
        lines: hold_after(cx.state, hold, &spent).lines,
        labels: hold.labels(),
        overruns: admitted.overruns,
    };
    let body = Body::Consumed(Box::new(spend));
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

fn commit(cx: Context<'_>, id: HoldId, command: &Commit) -> Decided {
    let (hold, mut parts) = committed(cx, id, command)?;
    if command.close || parts.iter().all(|part| part.held + part.used == 0) {
        return commit_and_close(cx, hold, parts);
    }
    let admitted = check_growth(cx, hold, &parts, Spent::Stays)?;
    if planted(Bug::PartialCommitLosesRest) {
        parts.iter_mut().for_each(|part| part.held = 0);
    }
    let all = hold.lines.iter().map(Part::of).zip(&parts);
    let plain =
        all.clone().all(|(before, after)| *after == Part { held: 0, used: before.used + before.held });
    let after = if plain { None } else { Some(hold_after(cx.state, hold, &parts)) };
    let body = Body::Committed { hold: hold.id, origin: hold.origin(), after, overruns: admitted.overruns };
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

fn release(cx: Context<'_>, id: HoldId, lines: &[HoldAmount]) -> Decided {
    if lines.is_empty() && cx.state.waiter(id).is_some() {
        return Ok(queue::event(cx.state, id, QueueChange::Dequeued(WaitEnd::Cancelled)));
    }
    let named = find_lines(cx.state, lines)?;
    let (hold, mut parts) = alive(cx, id)?;
    if named.is_empty() {
        parts.fill(Part { held: 0, used: 0 });
    } else {
        let positions = positions(cx.state, hold, &parts, &named, |asked, live| asked <= live)?;
        for (position, named) in positions.into_iter().zip(&named) {
            parts[position] = parts[position].less(named.amount.units());
        }
    }
    let admitted = check_growth(cx, hold, &parts, Spent::Released)?;
    let after = Some(hold_after(cx.state, hold, &parts)).filter(|after| !after.lines.is_empty());
    let body = Body::Released { hold: hold.id, origin: hold.origin(), after };
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

/// A hold that is still held, and the accounts of its paths.
pub(super) fn renewable(cx: Context<'_>, id: HoldId) -> Result<(&PackedHold, Vec<Charge<'_>>), Rejection> {
    let (hold, parts) = alive(cx, id)?;
    check_held(hold, &parts)?;
    Ok((hold, charges(cx.state, hold.lines.iter().map(|line| (line.scope, line.resource, Change::of(0, 1))))))
}

pub(crate) fn renew(cx: Context<'_>, id: HoldId, ttl_ms: u64) -> Decided {
    let (hold, charges) = renewable(cx, id)?;
    let asked =
        expiry(cx, charges.iter().filter_map(quota_of), Some(ttl_ms))?.expect("a time to live has an end");
    let notice =
        cx.state.preemptible(id).filter(|terms| !terms.confirm_release).and_then(|terms| terms.notice);
    let ends = [notice.map(|notice| notice.until), cx.state.job_terms(id).run.map(|run| run.ends_at)];
    let ends = ends.into_iter().filter_map(|end| NonZeroU64::new(end?.max(cx.now + 1)));
    renew_until(cx, hold, ends.fold(asked, Ord::min), None)
}

pub(super) fn renew_until(
    cx: Context<'_>,
    hold: &PackedHold,
    expires_at: NonZeroU64,
    new_run: Option<RunTime>,
) -> Decided {
    let (state, old_run) = (cx.state, cx.state.job_terms(hold.id).run);
    let is_later = hold.expires_at.is_none_or(|end| expires_at > end);
    let admit = |run_cost, explains| {
        let step =
            &mut Step { expires_at: Some(expires_at), new_run, run_cost, ..Step::keeping(state, hold) };
        let is_checked = is_later || run_cost != RunCost::Kept;
        admission::admit(
            cx,
            step,
            Admission { hold: Some(hold.id), is_checked, explains, ..Admission::new(cx.now, false) },
        )
    };
    if is_later && run_cost::applies_to(state, hold) {
        run_cost::check_unlocked(state, hold)?;
    }
    let runs_longer = |new: RunTime| old_run.is_none_or(|old| !old.is_declared || old.ends_at < new.ends_at);
    let admitted = if new_run.is_some_and(runs_longer) && state.has(rules::RUN_COST) {
        admit(RunCost::Admitted, true)?
    } else if run_cost::applies_to(state, hold) {
        // A job that cannot pay for the rest of a window runs on for as long as it can pay its TTL.
        admit(RunCost::Held, false).or_else(|_| admit(RunCost::Kept, true))?
    } else {
        admit(RunCost::Kept, true)?
    };
    let body = Body::Renewed { hold: hold.id, origin: hold.origin(), expires_at };
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

/// The work runs already, so no budget and no lock refuses it.
fn start_cost(cx: Context<'_>, id: HoldId) -> Decided {
    let ((hold, _), flags) = (alive(cx, id)?, cx.state.hold_flags(id));
    if !flags.defer_cost {
        return Ok(unchanged("StartCost", 0));
    }
    let new_flags = Some(HoldFlags { defer_cost: false, ..flags });
    let step = &mut Step { new_flags, ..Step::keeping(cx.state, hold) };
    let admitted = admission::admit(cx, step, Admission::unchecked(Metering::taking(cx.now)))?;
    let body = Body::CostStarted { hold: id, origin: hold.origin() };
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

fn resize(cx: Context<'_>, id: HoldId, lines: &[HoldAmount]) -> Decided {
    let named = find_lines(cx.state, lines)?;
    let (hold, mut parts) = alive(cx, id)?;
    let before = parts.clone();
    let (is_held, is_over) = (has_held(&parts), is_over(cx, hold));
    for (position, named) in positions(cx.state, hold, &parts, &named, |_, _| true)?.into_iter().zip(&named) {
        let Part { held, used } = parts[position];
        let more = named.amount.units() - held - used;
        if more > 0 && is_over {
            // It would take the place of what is dead, whatever now stands against taking it.
            return Err(expired(hold));
        }
        parts[position] = match (more > 0, is_held) {
            (false, _) => parts[position].less(-more),
            (true, true) => Part { held: held + more, used },
            (true, false) => Part { held, used: used + more },
        };
    }
    if parts == before {
        return Ok(unchanged("Resize", 0));
    }
    let reversal = correction(cx, hold, &parts);
    let spent =
        if cx.state.has(rules::RESIZE_CORRECTS) { Spent::Corrected(reversal.as_ref()) } else { Spent::Stays };
    let admitted = check_growth(cx, hold, &parts, spent)?;
    let after = hold_after(cx.state, hold, &parts);
    let body = if after.lines.is_empty() {
        // Whoever follows the events knows this one as the end of a hold.
        Body::Released { hold: hold.id, origin: hold.origin(), after: None }
    } else {
        Body::Resized { hold: hold.id, origin: hold.origin(), after, overruns: admitted.overruns }
    };
    Ok(Decision::new(body, admitted.touched).with(EventDetails {
        refunded: refund::refunded(reversal, None),
        ..EventDetails::of_cost(admitted.cost)
    }))
}

/// What is held goes back, since its time is up.
pub(crate) fn expire(cx: Context<'_>, id: HoldId) -> Decided {
    if cx.state.hold_flags(id).lease {
        return lease::forfeit(cx, id);
    }
    expire_to(cx, id, |line| line.used.units())
}

/// At the end of a notice, committed capacity goes back too.
pub(crate) fn evict(cx: Context<'_>, id: HoldId) -> Decided {
    expire_to(cx, id, |_| 0)
}

fn expire_to(cx: Context<'_>, id: HoldId, used: fn(&HoldLine) -> i128) -> Decided {
    let hold = cx.state.live_hold(id).expect("a deadline is that of a live hold");
    let parts: Vec<Part> = hold.lines.iter().map(|line| Part { held: 0, used: used(line) }).collect();
    let admitted = check_growth(cx, hold, &parts, Spent::Expired)?;
    let after = Some(hold_after(cx.state, hold, &parts)).filter(|after| !after.lines.is_empty());
    let body = Body::Expired { hold: id, origin: hold.origin(), after };
    let spent_at =
        Metering::expired(cx.state, cx.now, hold).spent_at.filter(|_| cx.state.has(rules::DATED_EXPIRIES));
    let mut details = EventDetails::of_cost(admitted.cost);
    details.date_itemized_charge(spent_at);
    Ok(Decision::new(body, admitted.touched).with(details))
}

/// A hold of which something is left at this time, and what its lines are. What is held of it is dead when its
/// time is up, though the expiry may be recorded only with a later entry.
pub(super) fn alive<'a>(cx: Context<'a>, id: HoldId) -> Result<(&'a PackedHold, Vec<Part>), Rejection> {
    lease::refuse(cx.state, id)?;
    let hold = cx.state.live_hold(id).ok_or_else(|| closed(cx.state, id))?;
    let mut parts: Vec<Part> = hold.lines.iter().map(Part::of).collect();
    if is_over(cx, hold) {
        parts.iter_mut().for_each(|part| part.held = 0);
        if parts.iter().all(|part| part.used == 0) {
            return Err(expired(hold));
        }
    }
    Ok((hold, parts))
}

/// The rejection for a hold that is not live.
pub(super) fn closed(state: &State, hold: HoldId) -> Rejection {
    if state.waiter(hold).is_some() {
        return queue::still_waiting(hold);
    }
    state.closing(hold).map_or(Rejection::UnknownHold(hold), |closing| Rejection::HoldClosed {
        hold,
        state: closing.state,
        revision: closing.revision,
    })
}

/// Whether its time is up.
fn is_over(cx: Context<'_>, hold: &PackedHold) -> bool {
    let late = if planted(Bug::ExpiredHoldLives) { 500 } else { 0 };
    hold.is_expired(cx.now.saturating_sub(late))
}

pub(super) fn expired(hold: &PackedHold) -> Rejection {
    Rejection::HoldClosed { hold: hold.id, state: HoldState::Expired, revision: hold.revision }
}

fn has_held(parts: &[Part]) -> bool {
    parts.iter().any(|part| part.held > 0)
}

/// Something of a hold must still be held.
fn check_held(hold: &PackedHold, parts: &[Part]) -> Result<(), Rejection> {
    if has_held(parts) {
        return Ok(());
    }
    Err(Rejection::HoldClosed { hold: hold.id, state: HoldState::Committed, revision: hold.revision })
}

/// Where in a hold the named lines are. All that it does not have, or has too little of, are told.
fn positions(
    state: &State,
    hold: &PackedHold,
    parts: &[Part],
    named: &[Found<'_>],
    enough: impl Fn(i128, i128) -> bool,
) -> Result<Vec<usize>, Rejection> {
    let mut positions = Vec::with_capacity(named.len());
    let mut too_small = Vec::new();
    for named in named {
        let position = hold
            .lines
            .iter()
            .position(|line| line.scope == named.scope.id && line.resource == named.resource);
        let live = position.map_or(0, |position| parts[position].held + parts[position].used);
        match position {
            Some(position) if enough(named.amount.units(), live) => positions.push(position),
            _ => too_small.push(TooSmall {
                quota: quota_name(state, named.scope, named.resource),
                asked: named.amount.number(),
                live: named.amount.total(live).number(),
            }),
        }
    }
    if too_small.is_empty() {
        Ok(positions)
    } else {
        Err(Rejection::HoldTooSmall { hold: hold.id, lines: too_small })
    }
}

/// The accounts after the lines of a hold have become these; what grows needs a quota, no lock and
/// room.
fn check_growth(
    cx: Context<'_>,
    hold: &PackedHold,
    parts: &[Part],
    spent: Spent<'_>,
) -> Result<Admitted, Rejection> {
    let reversal = if let Spent::Corrected(reversal) = spent { reversal } else { None };
    let change = |(line, part): (&HoldLine, &Part)| {
        let before = Part::of(line);
        let used = match cx.state.resource(line.resource).kind {
            // Refunds may have taken it back already.
            ResourceKind::Budget if matches!(spent, Spent::Corrected(_)) && part.used < before.used => {
                match reversal.filter(|_| cx.state.has(rules::LOTS)) {
                    Some(reversal) => -reversal.returned[&(line.scope, line.resource)],
                    None => -legacy::corrected(&cx.state.tree, line, before.used - part.used),
                }
            }
            ResourceKind::Budget => (part.used - before.used).max(0),
            ResourceKind::Capacity => part.used - before.used,
        };
        (line.scope, line.resource, Change::of(used, part.held - before.held))
    };
    let changes: Vec<_> = hold.lines.iter().zip(parts).map(change).collect();
    let growing: Vec<_> = changes.iter().copied().filter(|(.., change)| change.growth() > 0).collect();
    let is_checked = !growing.is_empty();
    let takes_room =
        growing.iter().any(|(_, resource, _)| cx.state.resource(*resource).kind == ResourceKind::Capacity);
    if is_checked {
        if takes_room && cx.state.preemptible(hold.id).is_some_and(|terms| terms.notice.is_some()) {
            return Err(refusal(
                reason::HOLD_PREEMPTED,
                format!("hold {} is preempted, and cannot grow", hold.id),
            ));
        }
        let lines = growing.iter().map(|(scope, resource, _)| (cx.state.scope(*scope), *resource));
        check_governed(cx.state, lines)?;
        // Before all are added up: what another line gives back opens no lock above both.
        check_locks(cx.state, &charges(cx.state, growing.into_iter()))?;
    }
    let line_after = |(line, part): (&HoldLine, &Part)| HoldLine {
        held: line.held.clamped(part.held),
        used: line.used.clamped(part.used),
        ..*line
    };
    let is_countable =
        |(line, part): &(&HoldLine, &Part)| line.held.of_units(part.held + part.used).is_some();
    let lines = || hold.lines.iter().zip(parts);
    let after: SmallVec<HoldLine, 2> = lines()
        .filter(|line| !matches!(spent, Spent::Closed) && is_countable(line))
        .map(line_after)
        .filter(|line| !line.is_empty())
        .collect();
    let step = &mut Step {
        before: Some(hold),
        after: &after,
        expires_at: hold.expires_at.filter(|_| has_held(parts)),
        booking: cx.state.booking_of(hold.id),
        reversal,
        run_cost: if takes_room { RunCost::Admitted } else { RunCost::Kept },
        ..Step::new(cx.state, &changes)
    };
    let admission = Admission {
        hold: Some(hold.id),
        is_checked,
        caps_cost: matches!(spent, Spent::Expired) && cx.force,
        metering: match spent {
            Spent::Expired => Metering::expired(cx.state, cx.now, hold),
            Spent::Released => Metering::passive(cx.now).of_hold(cx.state, hold),
            _ => Metering::taking(cx.now).of_hold(cx.state, hold),
        },
        ..Admission::new(cx.now, cx.force)
    };
    let admitted = admission::admit(cx, step, admission)?;
    // After refunds a line can be more than its account.
    match lines().find(|line| !is_countable(line)) {
        Some((line, _)) => Err(uncountable(cx.state, (line.scope, line.resource))),
        None => Ok(admitted),
    }
}

/// The reversal of the committed budget that a resize takes off a hold; `None` without any, or without lots.
fn correction(cx: Context<'_>, hold: &PackedHold, parts: &[Part]) -> Option<Reversal> {
    let lines = hold
        .lines
        .iter()
        .zip(parts)
        .map(|(line, part)| ((line.scope, line.resource), line.used.units() - part.used));
    let mut lines = lines
        .filter(|(place, units)| *units > 0 && cx.state.resource(place.1).kind == ResourceKind::Budget)
        .peekable();
    (cx.state.has(rules::LOTS) && lines.peek().is_some()).then(|| refund::correction(cx, hold, lines))
}

/// A hold with other lines.
fn hold_after(state: &State, hold: &PackedHold, parts: &[Part]) -> HoldAfter {
    let lines: Vec<EventLine> = hold
        .lines
        .iter()
        .zip(parts)
        .filter(|(line, part)| part.held + part.used > 0 && state.find_scope(line.scope).is_some())
        .map(|(line, part)| {
            let amount = |units| line.held.total(units);
            event_line(state, &HoldLine { held: amount(part.held), used: amount(part.used), ..*line })
        })
        .collect();
    let held = lines.iter().any(|line| !line.held.is_zero());
    HoldAfter { lines, expires_at: hold.expires_at.filter(|_| held) }
}
