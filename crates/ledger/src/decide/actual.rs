//! Committing the actual use of a held call. The call has happened, so no limit, rate or lock refuses it.

use std::sync::Arc;

use quorate_base::reason;

use super::admission::charge::{Admission, Change};
use super::admission::overflow::uncountable;
use super::admission::{self, Step};
use super::lines::{Found, counted, find_lines_of_kind, is_counted};
use super::settle::closed;
use super::spend::{basis, changes, spend};
use super::{Context, Decided, lease, reported};
use crate::access::Identity;
use crate::command::{CommitActual, HoldAmount};
use crate::event::EventDetails;
use crate::hold::Tags;
use crate::money::COST;
use crate::{
    Body, Decision, HoldId, HoldLine, HoldState, Labels, PackedHold, Rejection, ResourceKind, State, refusal,
};

pub(crate) fn commit(cx: Context<'_>, id: HoldId, command: &CommitActual) -> Decided {
    let state = cx.state;
    lease::refuse(state, id)?;
    let live = state.live_hold(id);
    // Once a hold is committed, it waits only for its meterer.
    let is_repeat = || {
        live.map(PackedHold::state).or(state.closing(id).map(|it| it.state)) == Some(HoldState::Committed)
            && state
                .rights_of(&Identity::of(cx.signed).1, cx.now)
                .is_ok_and(|it| state.ranks_below_meterer(&it, id))
    };
    let call = match (state.holds.unsettled.get(id).filter(|_| !is_repeat()), live) {
        (Some(expired), _) => expired.clone(),
        (None, Some(hold)) if hold.state() == HoldState::Held => hold.into(),
        (None, Some(hold)) => {
            return Err(Rejection::HoldClosed { hold: id, state: hold.state(), revision: hold.revision });
        }
        (None, None) => return Err(closed(state, id)),
    };
    // After the hold, so that a repeat with a vacated path learns that the call was charged.
    let mut lines = charged_lines(state, id, command)?;
    if let Some(line) = lines.iter().find(|line| !call.scopes.contains(&line.scope.id)) {
        let problem = format!(
            "hold {id} has no line at {}: actual use is charged to the scopes that were held",
            line.scope.path
        );
        return Err(refusal(reason::SCOPE_NOT_HELD, problem));
    }
    let held = call.tags.as_deref().cloned().unwrap_or_default();
    let tags = Arc::new(Tags { labels: held.labels.overlaid(&command.labels), ..held });
    let reported = reported::add_line(
        cx,
        &mut lines,
        command.cost.as_deref(),
        Some(&tags),
        &command.optional,
        Some(id),
        cx.now,
    )?;
    if let Some(hold) = live.filter(|_| state.holds.unsettled.get(id).is_some()) {
        deduct_foreign_commits(cx, hold, &mut lines, reported.is_none().then_some(&tags.labels));
    }
    lines.retain(|line| !line.amount.is_zero());

    let give_back = |line: &HoldLine| {
        let is_capacity = state.resource(line.resource).kind == ResourceKind::Capacity;
        (
            line.scope,
            line.resource,
            Change::of(if is_capacity { -line.used.units() } else { 0 }, -line.held.units()),
        )
    };
    let all: Vec<_> =
        live.into_iter().flat_map(|hold| &hold.lines).map(give_back).chain(changes(&lines)).collect();
    let step = &mut Step {
        before: live,
        booking: state.booking_of(id),
        tags: Some(&tags),
        is_actual: true,
        reports_cost: reported.is_some(),
        fallback_labels: Some(&held.labels).filter(|labels| **labels != tags.labels),
        ..Step::new(state, &all)
    };
    let hold = live.map(|_| id);
    let admission = Admission { hold, ..Admission::new(cx.now, true) };
    let admitted = admission::admit(Context { force: true, ..cx }, step, admission)?;
    let mut spend = spend(Context { actor: &call.actor, ..cx }, &lines, Some(&tags), admitted.overruns);
    spend.hold = hold;
    let body = Body::Consumed(spend);
    Ok(Decision::new(body, admitted.touched).with(EventDetails {
        actual_of: Some(id),
        reported,
        basis: basis(command.is_estimate),
        ..EventDetails::of_cost(admitted.cost)
    }))
}

/// The meterer reports a whole call, so the part that others committed at the same price is not charged again.
fn deduct_foreign_commits(
    cx: Context<'_>,
    hold: &PackedHold,
    lines: &mut [Found<'_>],
    labels: Option<&Labels>,
) {
    let (state, principal) = (cx.state, Identity::of(cx.signed).1.principal);
    let payers =
        state.money.receipts().get(&hold.id).filter(|_| state.money.meterers().contains_key(&hold.id));
    if payers.is_none_or(|it| it.payers.iter().any(|payer| **payer == *principal)) {
        return;
    }
    for line in lines {
        let price = |labels: &Labels| {
            state.tariff_for(labels).price(
                line.scope.id,
                line.resource,
                state.tree.last_resource(COST)?,
                cx.now,
            )
        };
        let committed =
            hold.lines.iter().find(|it| (it.scope, it.resource) == (line.scope.id, line.resource));
        if let Some(committed) =
            committed.filter(|_| labels.is_none_or(|it| price(it) == price(&hold.labels())))
        {
            line.amount = line.amount.saturating_sub(committed.used);
        }
    }
}

/// A hold with one scope is charged there whichever path a line names, since the scope may have moved during the call.
fn charged_lines<'a>(
    state: &'a State,
    id: HoldId,
    command: &CommitActual,
) -> Result<Vec<Found<'a>>, Rejection> {
    let (sole, optional) = (state.sole_scope_of(id), &command.optional);
    let counts = |line: &HoldAmount| is_counted(state, optional, sole.unwrap_or(&line.scope), &line.resource);
    let asked = counted(&command.lines, optional, counts);
    let Some(path) = sole.filter(|path| asked.iter().any(|line| line.scope != **path)) else {
        return find_lines_of_kind(state, &asked, ResourceKind::Budget);
    };
    let moved: Vec<_> = asked.iter().map(|line| HoldAmount { scope: path.clone(), ..line.clone() }).collect();
    let mut lines: Vec<Found<'_>> = Vec::new();
    for line in find_lines_of_kind(state, &moved, ResourceKind::Budget)? {
        match lines.iter_mut().find(|other| other.resource == line.resource) {
            Some(other) => {
                let sum = line.amount.of_units(line.amount.units() + other.amount.units());
                other.amount = sum.ok_or_else(|| uncountable(state, (line.scope.id, line.resource)))?;
            }
            None => lines.push(line),
        }
    }
    Ok(lines)
}
