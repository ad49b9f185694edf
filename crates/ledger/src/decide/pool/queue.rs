//! Taking a place in the queue, and leaving it.

use std::borrow::Cow;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::reclaim::notice;
use super::{booking, shared};
use crate::command::{Line, Mode, Reserve};
use crate::decide::admission::run_cost;
use crate::decide::lines::{counted, event_line, event_lines, is_counted};
use crate::decide::reserve::{self, Attempt, held_lines};
use crate::decide::{Context, Decided, overdraft};
use crate::event::{QueueChange, QueueEvent};
use crate::hold::Origin;
use crate::money::HOUR;
use crate::outcome::Blocking;
use crate::pool::{WaitTerms, Waiter, rescaled};
use crate::tree::Rule;
use crate::{
    Body, Decision, HoldId, HoldLine, LogTime, Rejection, ResourceId, ResourceKind, State, malformed,
    refusal, rules,
};

pub(crate) fn reserve_or_wait(cx: Context<'_>, reserve: &Reserve) -> Decided {
    let counts = |line: &Line| is_counted(cx.state, &reserve.optional, &line.scope, &line.resource);
    match counted(reserve.lines(), &reserve.optional, counts) {
        Cow::Borrowed(_) => grant_or_queue(cx, reserve),
        Cow::Owned(lines) => grant_or_queue(cx, &reserve.with_lines(&lines)),
    }
}

fn grant_or_queue(cx: Context<'_>, reserve: &Reserve) -> Decided {
    let Reserve { scheduling, wait_ms, .. } = *reserve;
    let is_budget = |line: &Line| {
        cx.state
            .resource_id(&line.resource)
            .is_some_and(|id| cx.state.resource(id).kind == ResourceKind::Budget)
    };
    if scheduling.preemptible && reserve.choices().any(|lines| lines.iter().all(is_budget)) {
        return Err(malformed("preemptible", "is for capacities, and all lines are of budgets"));
    }
    if wait_ms.is_none() && reserve.job.is_none() {
        return reserve::reserve(cx, reserve, Attempt::default(), None, true);
    }
    check_name(cx, reserve)?;
    // A mistake in any alternative is told, even if another fits.
    let choices: Vec<_> = reserve.choices().map(|it| held_lines(cx.state, it)).collect::<Result<_, _>>()?;
    let decide = |(alternative, _)| {
        reserve::reserve(cx, reserve, Attempt { alternative, ..Attempt::default() }, None, true)
    };
    let rejections = match choose(cx.state, (0..).zip(&choices).map(decide)) {
        Ok(decision) => return Ok(decision),
        Err(rejections) => rejections,
    };
    let choices = choices.into_iter().collect::<Option<Vec<_>>>();
    let Some((wait_ms, choices)) = wait_ms.zip(choices) else { return Err(merged(rejections)) };
    let booked = reserve.booking.and_then(|id| cx.state.bookings.get(id));
    let draw = booked.and_then(|booking| booking::draw(cx.state, booking, &choices[0]));
    let deadline = cx.now.saturating_add(wait_ms);
    // A lock, or a booking that is not open, is told before any ceiling.
    let is_possible = |(lines, rejection): (&Vec<HoldLine>, &Rejection)| match rejection {
        _ if reserve.mode == Mode::Overdraft => overdraft::may_wait(cx, rejection, deadline),
        Rejection::Denied(_) => may_lift(rejection),
        _ => is_suspended(rejection) && shared::fits_empty_pool(cx, &cx.state.tree.undrawn(lines, draw)),
    };
    let is_possible = choices.iter().zip(&rejections).any(is_possible);
    // A draw that could never start is told why now, and not when its window opens.
    if let Some(booking) = booked.filter(|_| rejections.iter().any(is_suspended)) {
        draw.ok_or_else(|| {
            refusal(
                reason::BOOKING_EXCEEDED,
                format!("booking {} has too little of these resources at or above these scopes", booking.id),
            )
        })?;
        let mut unbooked = reserve.clone();
        unbooked.booking = None;
        match reserve::reserve(cx, &unbooked, Attempt::default(), None, true) {
            Err(Rejection::Denied(_) | Rejection::Locked(_)) if is_possible => {}
            undrawn => drop(undrawn?),
        }
    }
    if !is_possible {
        return Err(merged(rejections));
    }
    let tags = reserve.tags.clone();
    let origin = Origin::of(cx.actor.clone(), tags.as_deref());
    let terms = WaitTerms {
        deadline,
        scheduling,
        flags: reserve.flags,
        commit: reserve.commit,
        ttl_ms: reserve.ttl_ms,
        tags,
        name: reserve.name().cloned(),
        run_ms: reserve.job.as_ref().and_then(|job| job.run_ms),
        acknowledge_within_ms: reserve.job.as_ref().and_then(|job| job.acknowledge_within_ms),
        draw,
        overdraft: overdraft::queued(reserve),
    };
    Ok(Decision::plain(Body::Queue(Box::new(QueueEvent {
        hold: cx.state.next_hold(),
        origin,
        lines: event_lines(cx.state, &choices[0]),
        alternatives: choices
            .iter()
            .filter(|_| choices.len() > 1)
            .map(|it| event_lines(cx.state, it))
            .collect(),
        change: QueueChange::Queued(terms),
    }))))
}

/// Before any limit, so that a full quota does not hide that the hold exists.
fn check_name(cx: Context<'_>, reserve: &Reserve) -> Result<(), Rejection> {
    let scope = &reserve.lines()[0].scope;
    if let Some(name) = reserve.name()
        && let Ok(id) = cx.state.hold_with_name(scope, name, cx.now)
    {
        return Err(refusal(
            reason::HOLD_NAME_TAKEN,
            format!("hold {id} at {scope} has the name \"{name}\" until it ends"),
        ));
    }
    Ok(())
}

/// The first alternative that fits, unless a later one borrows in fewer lines; or the rejection of each.
fn choose(state: &State, decided: impl Iterator<Item = Decided>) -> Result<Decision, Vec<Rejection>> {
    let (mut granted, mut rejections) = (Vec::new(), Vec::new());
    decided.for_each(|it| it.map_or_else(|it| rejections.push(it), |it| granted.push(it)));
    // The numbers of its capacities that no guarantee covers, and of all of them.
    let count = |decision: &Decision| {
        let Body::Reserved(reserved) = &decision.body else { return (0, 0) };
        let lines = reserved.lines.iter().filter(|it| {
            state.resource(it.resource).kind == ResourceKind::Capacity
                || !state.has(rules::PREFERRED_ALTERNATIVES)
        });
        let borrowed = lines.clone().filter(|line| {
            let units = line.held.units() + line.used.units();
            !state.places_up((line.scope, line.resource)).any(|it| units <= state.pool.cover(&state.tree, it))
        });
        (borrowed.count(), lines.count())
    };
    let chosen = granted.into_iter().reduce(|chosen, later| {
        let [(borrowed, lines), (later_borrowed, later_lines)] = [&chosen, &later].map(count);
        // A fallback that only leaves out a borrowed line has no guarantee in its place.
        let is_as_large = later_lines >= lines || !state.has(rules::PREFERRED_ALTERNATIVES);
        if later_borrowed < borrowed && is_as_large { later } else { chosen }
    });
    chosen.ok_or(rejections)
}

/// Whether a waiter stays in the queue after a rejection that is no denial.
pub(crate) fn is_suspended(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::Locked(_)) || booking::is_taken(rejection)
}

fn may_lift(rejection: &Rejection) -> bool {
    match rejection {
        Rejection::Denied(blocking) => blocking.iter().all(|blocking| blocking.waiting_can_help),
        rejection => matches!(rejection, Rejection::Locked(_)),
    }
}

/// One rejection for all alternatives: of those that waiting can help, if there are any.
fn merged(mut rejections: Vec<Rejection>) -> Rejection {
    if rejections.iter().any(may_lift) {
        rejections.retain(may_lift);
    }
    let merged = rejections.into_iter().reduce(|all, next| match (all, next) {
        (Rejection::Denied(mut all), Rejection::Denied(mut next)) => {
            next.retain(|blocking| !all.contains(blocking));
            all.append(&mut next);
            Rejection::Denied(all)
        }
        (_, denial @ Rejection::Denied(_)) => denial,
        (first, _) => first,
    });
    merged.expect("a request has lines")
}

/// Decides the reservation of a waiter anew.
pub(crate) fn grant(cx: Context<'_>, waiter: &Waiter, explains: bool) -> Decided {
    choose(cx.state, waiter.variants().map(|variant| decide(cx, &variant, None, &[], explains)))
        .map_err(merged)
}

/// Decides the lines of a waiter as if victims had made their room after a delay.
pub(crate) fn probe(cx: Context<'_>, waiter: &Waiter, delay_ms: u64) -> Decided {
    probe_with(cx, waiter, delay_ms, &[])
}

/// The same with further victims. All its victims return the cost that they hold for the time after their notice.
pub(crate) fn probe_with(cx: Context<'_>, waiter: &Waiter, delay_ms: u64, further: &[HoldId]) -> Decided {
    let state = cx.state;
    let ids = state.victims_of(waiter.id).chain(further.iter().copied());
    let priced = ids.filter(|id| state.has(rules::RUN_COST) && state.billing(*id).is_some());
    let ends = priced.filter_map(|id| {
        let hold = state.live_hold(id)?;
        let of_notice = notice::end(state, &hold.lines, hold.created_at, cx.now);
        Some((id, state.notice_end(id).unwrap_or(of_notice)))
    });
    let mut victims: Vec<_> = ends.collect();
    victims.sort_unstable();
    decide(cx, waiter, Some(delay_ms), &victims, false)
}

/// Whether nothing but other holds, heads and bookings keeps the lines of a waiter out.
pub(crate) fn lacks_only_room(cx: Context<'_>, waiter: &Waiter) -> bool {
    let demand = waiter.demand(&cx.state.tree);
    !demand.is_empty()
        && shared::fits_empty_pool(cx, &demand)
        && match probe(cx, waiter, 0) {
            Err(Rejection::Denied(blocking)) => blocking.iter().all(|it| lacks_room(cx.state, it)),
            probed => probed.is_ok(),
        }
}

fn decide(
    cx: Context<'_>,
    waiter: &Waiter,
    starts_in: Option<u64>,
    victims: &[(HoldId, LogTime)],
    explains: bool,
) -> Decided {
    let WaitTerms { scheduling, flags, commit, ttl_ms, tags, draw, overdraft, .. } = waiter.terms.clone();
    if let Some(id) = waiter.booking()
        && booking::draw(cx.state, cx.state.booking(id)?, &waiter.lines) != draw
    {
        return Err(refusal(
            reason::HAS_BOOKINGS,
            format!("a scope of its lines has moved into or out of booking {id}"),
        ));
    }
    let lines = event_lines(cx.state, &waiter.lines).into_iter().map(|line| Line {
        minimum: overdraft.as_ref().and_then(|terms| terms.minimums.get(&line.name).copied()),
        scope: line.path,
        resource: line.name,
        amount: line.held.number(),
        if_sequence: None,
    });
    let mode = if overdraft.is_some() { Mode::Overdraft } else { Mode::Strict };
    let mut reserve = Reserve::with(lines.collect::<Vec<_>>(), mode, commit, ttl_ms, tags)
        .map_err(Rejection::Malformed)?
        .with_flags(flags);
    (reserve.scheduling, reserve.booking) = (scheduling, waiter.booking());
    if let Some(terms) = overdraft {
        (reserve.cost, reserve.minimum_cost) = (terms.cost.map(Box::new), terms.minimum_cost.map(Box::new));
        reserve.optional.clone_from(&terms.optional);
    }
    reserve::reserve(cx, &reserve, Attempt { alternative: 0, starts_in, victims }, Some(waiter), explains)
}

/// A change of a waiter or of a victim.
pub(crate) fn event(state: &State, id: HoldId, change: QueueChange) -> Decision {
    event_with(state, id, state.lines_named(id).unwrap_or_default(), change)
}

/// The same with the lines of an alternative.
pub(crate) fn event_with(state: &State, hold: HoldId, lines: &[HoldLine], change: QueueChange) -> Decision {
    let origin = state.waiter(hold).map(Waiter::origin).or_else(|| Some(state.live_hold(hold)?.origin()));
    let lines = lines.iter().filter(|line| state.find_scope(line.scope).is_some());
    let (origin, lines) =
        (origin.expect("it waits or is live"), lines.map(|it| event_line(state, it)).collect());
    Decision::plain(Body::Queue(Box::new(QueueEvent {
        hold,
        origin,
        lines,
        alternatives: Vec::new(),
        change,
    })))
}

pub(crate) fn still_waiting(id: HoldId) -> Rejection {
    refusal(
        reason::HOLD_WAITING,
        format!(
            "hold {id} is still waiting, and can only be released whole; see: quorate queue explain {id}"
        ),
    )
}

/// Whether the end of other holds would lift an obstacle.
pub(crate) fn lacks_room(state: &State, blocking: &Blocking) -> bool {
    let is_capacity = state
        .resource_id(&blocking.quota.resource)
        .is_some_and(|id| state.resource(id).kind == ResourceKind::Capacity);
    is_capacity
        && match blocking.rule {
            Rule::Rate => false,
            Rule::Booked => blocking.requested <= blocking.limit,
            _ => blocking.waiting_can_help,
        }
}

/// A rate refills, a period turns and a price starts without an event.
pub(crate) fn retry_at(cx: Context<'_>, waiter: &Waiter, blocking: &[Blocking]) -> Option<LogTime> {
    let Context { state, now, .. } = cx;
    let turn = |blocking: &Blocking| {
        let quota =
            state.scope_at(&blocking.quota.scope)?.quota(state.resource_id(&blocking.quota.resource)?)?;
        Some(quota.period_at(now)?.end)
    };
    let times = blocking.iter().filter_map(|blocking| blocking.fits_at.or_else(|| turn(blocking)));
    let prices = waiter
        .choices()
        .iter()
        .flatten()
        .filter_map(|line| state.tariff().next_change(line.scope, line.resource, now.saturating_add(1)));
    let shorter = blocking.iter().filter_map(|blocking| affordable_at(cx, waiter, blocking));
    times.chain(prices).chain(shorter).filter(|time| *time > now && *time < LogTime::MAX).min()
}

/// Once a run would outlast the window of a budget, its cost within that window falls with time.
fn affordable_at(cx: Context<'_>, waiter: &Waiter, blocking: &Blocking) -> Option<LogTime> {
    let (state, run_ms) = (cx.state, waiter.terms.run_ms.filter(|_| cx.state.has(rules::RUN_COST))?);
    let place = (state.scope_at(&blocking.quota.scope)?.id, state.resource_id(&blocking.quota.resource)?);
    let labels = waiter.terms.tags.as_ref().map(|tags| tags.labels.clone()).unwrap_or_default();
    let mut allowances = run_cost::allowances(cx, place, &labels);
    let end =
        allowances.find(|it| it.rule == blocking.rule && it.limit.number() == blocking.limit)?.window.end;
    let units = |it: Decimal| rescaled(it.mantissa(), it.scale(), state.resource(place.1).decimals.into());
    let (shortfall, room) =
        (units(blocking.shortfall), units(blocking.requested) - units(blocking.shortfall));
    let times = waiter.choices().iter().filter_map(|lines| {
        let accruing = lines.iter().filter(|line| {
            state.resource(line.resource).kind == ResourceKind::Capacity
                && state.is_within(line.scope, place.0)
        });
        let flows =
            accruing.flat_map(|line| state.tariff().flows(line.scope, line.resource, line.held, cx.now));
        let hourly =
            flows.filter(|flow| flow.budget == place.1).map(|flow| flow.units).fold(0, i128::saturating_add);
        let delay_ms = u64::try_from(shortfall.saturating_mul(HOUR).checked_div(hourly)?).ok()?;
        // The cost of its TTL is held in any case.
        let [default_ttl, _] = state.tree.default_spans(lines.iter().map(HoldLine::place));
        let of_ttl = hourly.saturating_mul(waiter.terms.ttl_ms.or(default_ttl)?.into()) / HOUR;
        end.saturating_sub(run_ms).max(cx.now).checked_add(delay_ms.max(1)).filter(|_| of_ttl < room)
    });
    times.min().filter(|_| end < LogTime::MAX)
}

impl State {
    /// The waiters in the way of a change to a resource.
    pub(crate) fn waiters_for(&self, resource: ResourceId) -> impl Iterator<Item = String> {
        let waiting = self
            .waiters_from(0)
            .filter(move |waiter| waiter.choices().iter().flatten().any(|line| line.resource == resource));
        waiting.map(move |waiter| {
            format!("hold {} waits for {}: release it first", waiter.id, self.resource(resource).name)
        })
    }
}
