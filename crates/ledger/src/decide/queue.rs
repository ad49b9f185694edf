//! Taking a place in the queue, and leaving it.

use super::admission::shared;
use super::lines::event_lines;
use super::reserve::{self, held_lines};
use super::{Context, Decided};
use crate::command::{Line, Mode, Reservation, Reserve};
use crate::event::{QueueChange, QueueEvent};
use crate::hold::Origin;
use crate::outcome::Blocking;
use crate::pool::{WaitTerms, Waiter};
use crate::tree::Rule;
use crate::{
    Body, Decision, HoldId, HoldLine, LogTime, Rejection, ResourceId, ResourceKind, State, malformed, refusal,
};

pub(crate) fn reserve_or_wait(cx: Context<'_>, reservation: Reservation<'_>) -> Decided {
    let Reservation { terms: reserve, scheduling, wait_ms, .. } = reservation;
    let is_budget = |line: &Line| {
        cx.state
            .resource_id(&line.resource)
            .is_some_and(|id| cx.state.resource(id).kind == ResourceKind::Budget)
    };
    if scheduling.preemptible && reserve.lines().iter().all(is_budget) {
        return Err(malformed("preemptible", "is for capacities, and all lines are of budgets"));
    }
    let Some(wait_ms) = wait_ms else { return reserve::reserve(cx, reservation, None, true) };
    let rejection = match reserve::reserve(cx, reservation, None, true) {
        Ok(decision) => return Ok(decision),
        Err(rejection) => rejection,
    };
    let can_fit = match &rejection {
        Rejection::Denied(blocking) => blocking.iter().all(|blocking| blocking.waiting_can_help),
        rejection => matches!(rejection, Rejection::Locked(_)),
    };
    if !can_fit {
        return Err(rejection);
    }
    // A lock is told before any ceiling.
    let is_possible = |lines: &Vec<HoldLine>| {
        !matches!(rejection, Rejection::Locked(_)) || shared::fits_empty_pool(cx, &cx.state.demand(lines))
    };
    let lines = held_lines(cx.state, reserve)?.filter(is_possible).ok_or(rejection)?;
    let tags = reserve.tags.clone();
    let origin = Origin::of(cx.actor.clone(), tags.as_deref());
    let terms = WaitTerms {
        deadline: cx.now.saturating_add(wait_ms),
        scheduling,
        flags: reserve.flags,
        commit: reserve.commit,
        ttl_ms: reserve.ttl_ms,
        tags,
    };
    Ok(Decision::plain(Body::Queue(Box::new(QueueEvent {
        hold: cx.state.next_hold(),
        origin,
        lines: event_lines(cx.state, &lines),
        change: QueueChange::Queued(terms),
    }))))
}

/// Decides the reservation of a waiter anew.
pub(crate) fn grant(cx: Context<'_>, waiter: &Waiter, explains: bool) -> Decided {
    let WaitTerms { scheduling, flags, commit, ttl_ms, tags, .. } = waiter.terms.clone();
    let lines = event_lines(cx.state, &waiter.lines).into_iter().map(|line| Line {
        scope: line.path,
        resource: line.name,
        amount: line.held.number(),
        minimum: None,
        if_sequence: None,
    });
    let reserve = Reserve::with(lines.collect::<Vec<_>>(), Mode::Strict, commit, ttl_ms, tags)
        .map_err(Rejection::Malformed)?
        .with_flags(flags);
    reserve::reserve(cx, Reservation { scheduling, ..Reservation::of(&reserve) }, Some(waiter), explains)
}

/// A change of a waiter or of a victim.
pub(crate) fn event(state: &State, id: HoldId, change: QueueChange) -> Decision {
    let origin = state.waiter(id).map(Waiter::origin).or_else(|| Some(state.live_hold(id)?.origin()));
    let (origin, lines) = origin.zip(state.lines_named(id)).expect("it waits or is live");
    Decision::plain(Body::Queue(Box::new(QueueEvent {
        hold: id,
        origin,
        lines: event_lines(state, lines),
        change,
    })))
}

pub(super) fn still_waiting(id: HoldId) -> Rejection {
    refusal(
        "HOLD_WAITING",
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
        .lines
        .iter()
        .filter_map(|line| state.tariff().next_change(line.scope, line.resource, now.saturating_add(1)));
    times.chain(prices).filter(|time| *time > now && *time < LogTime::MAX).min()
}

impl State {
    /// The waiters in the way of a change to a resource.
    pub(super) fn waiters_for(&self, resource: ResourceId) -> impl Iterator<Item = String> {
        let waiting = self
            .waiters_from(0)
            .filter(move |waiter| waiter.lines.iter().any(|line| line.resource == resource));
        waiting.map(move |waiter| {
            format!("hold {} waits for {}: release it first", waiter.id, self.resource(resource).name)
        })
    }
}
