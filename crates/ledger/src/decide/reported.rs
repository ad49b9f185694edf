//! Reported cost: under a markup it becomes a direct line of `cost_usd`, and the other lines have no price.

use quorate_base::reason;
use rust_decimal::Decimal;

use super::admission::overflow::uncountable;
use super::lines::Found;
use crate::command::Settlement;
use crate::money::{COST, Reported};
use crate::{HoldId, LogTime, Rejection, ResourceKind, State, malformed, refusal};

/// Adds the line of a cost, if a markup applies. That of a `hold` outlives its end, and a move of the scope.
#[inline]
pub(super) fn add_line(
    state: &State,
    lines: &mut Vec<Found<'_>>,
    cost: Option<&Decimal>,
    hold: Option<HoldId>,
    time: LogTime,
) -> Result<Option<Box<Reported>>, Rejection> {
    let Some(&base) = cost else { return Ok(None) };
    if lines.iter().any(|line| state.resource(line.resource).kind == ResourceKind::Capacity) {
        return Err(malformed("cost", "is for budgets, and a line is of a capacity"));
    }
    let Some(resource) = state.tree.last_resource(COST) else { return Ok(None) };
    let place = (lines[0].scope.id, resource);
    let held = || state.money.markups().get(&hold?).copied();
    let Some(markup) = state.money.markup_at(&state.tree, place, time).or_else(held) else { return Ok(None) };
    let (reported, zero) = (Reported { base, markup }, state.zero(resource));
    let amount = reported.units(zero.scale()).and_then(|units| zero.of_units(units));
    let amount = amount.ok_or_else(|| uncountable(state, place))?;
    if !amount.is_zero() {
        lines.push(Found { resource, amount, minimum: amount, ..lines[0] });
    }
    Ok(Some(Box::new(reported)))
}

/// The quantities of a hold with a reported cost have no price, so settling them apart from it would make them free.
#[inline]
pub(super) fn check_settlement(
    state: &State,
    id: HoldId,
    settlement: Settlement<'_>,
) -> Result<(), Rejection> {
    if !state.money.markups().contains_key(&id)
        || settlement.lines().is_empty()
        || matches!(settlement, Settlement::Actual(actual) if actual.cost.is_some())
    {
        return Ok(());
    }
    let problem = format!(
        "hold {id} has a reported cost: commit it with --actual and --cost, or commit or release all of it"
    );
    Err(refusal(reason::COST_REQUIRED, problem))
}
