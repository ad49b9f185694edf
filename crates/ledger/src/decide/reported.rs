//! Reported cost: under a markup it becomes a direct line of `cost_usd`, and the other lines have no price.

use std::sync::Arc;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::Context;
use super::admission::overflow::uncountable;
use super::lines::Found;
use crate::command::Settlement;
use crate::hold::Tags;
use crate::money::{COST, Costing, Credit, CreditKind, Phase, Reported};
use crate::{HoldId, LogTime, Rejection, ResourceKind, State, malformed, refusal, rules};

/// Adds the line of a cost, if a markup applies. That of a `hold` outlives its end, and a move of the scope.
#[inline]
pub(super) fn add_line(
    Context { state, now, .. }: Context<'_>,
    lines: &mut Vec<Found<'_>>,
    cost: Option<&Decimal>,
    tags: Option<&Arc<Tags>>,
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
    let has_list_price = |line: &Found<'_>| {
        let labels = Costing::labels_of(tags);
        state.tariff_for(&labels).price(line.scope.id, line.resource, resource, time).is_some()
    };
    if state.has(rules::PACKS_BEFORE_MARKUPS)
        && lines.iter().any(|line| draws_pack(state, line, now))
        && lines.iter().all(has_list_price)
        && held().is_none()
    {
        return Ok(None);
    }
    let (reported, zero) = (Reported { base, markup }, state.zero(resource));
    let amount = reported.units(zero.scale()).and_then(|units| zero.of_units(units));
    let amount = amount.ok_or_else(|| uncountable(state, place))?;
    if !amount.is_zero() {
        lines.push(Found { resource, amount, minimum: amount, ..lines[0] });
    }
    Ok(Some(Box::new(reported)))
}

/// A pack pays units at their list price. Beside a reported cost, `evolve` draws none.
fn draws_pack(state: &State, line: &Found<'_>, now: LogTime) -> bool {
    let is_pack =
        |it: &Credit| it.terms.kind == CreditKind::Payment && it.phase != Phase::Pending && it.unspent() > 0;
    !state.is_cost(line.resource)
        && state.money.wallets().len() > 0
        && state.places_up((line.scope.id, line.resource)).any(|place| {
            state.open_credits(place).any(is_pack)
                && state.position(place, now).overage() + line.amount.units() > 0
        })
}

/// The quantities of a hold with a reported cost have no price, so settling them apart from it would make them free.
#[inline]
pub(super) fn check_settlement(state: &State, id: HoldId, settlement: &Settlement) -> Result<(), Rejection> {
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
