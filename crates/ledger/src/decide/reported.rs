//! Reported cost: if a call pays it, it becomes a direct line of `cost_usd`, and the other lines have no price.

use std::sync::Arc;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::admission::Step;
use super::admission::overflow::uncountable;
use super::lines::Found;
use super::price::command_to_price;
use super::{Context, legacy};
use crate::command::{Mode, Reserve, Settlement};
use crate::hold::{Pricing, Tags};
use crate::money::{COST, Costing, Credit, CreditKind, Phase, Reported};
use crate::outcome::precondition_failed;
use crate::{
    HoldId, Labels, LogTime, Name, Place, Rejection, ResourceKind, State, malformed, refusal, rules,
};

/// Adds the line of a reservation's cost, with its minimum, unless the call pays list prices.
#[inline]
pub(super) fn add_estimate(
    cx @ Context { state, .. }: Context<'_>,
    lines: &mut Vec<Found<'_>>,
    reserve: &Reserve,
) -> Result<Option<Box<Reported>>, Rejection> {
    let Some(cost) = reserve.cost.as_deref() else { return Ok(None) };
    let is_capacity = |line: &Found<'_>| state.resource(line.resource).kind == ResourceKind::Capacity;
    if reserve.mode != Mode::Overdraft && lines.iter().any(is_capacity) {
        return Err(malformed("cost", "is for budgets, and a line is of a capacity"));
    }
    let position = lines.len();
    let reported = add_line(cx, lines, Some(cost), reserve.tags.as_ref(), &reserve.optional, None, cx.now)?;
    if let (Some(reported), Some(minimum), Some(line)) =
        (&reported, &reserve.minimum_cost, lines.get_mut(position))
        && let Some(units) = (Reported { base: **minimum, ..**reported }).units(line.amount.scale())
    {
        line.minimum = line.amount.clamped(units);
    }
    Ok(reported)
}

/// What the call of a step is charged for.
pub(super) fn pricing(
    cx @ Context { state, .. }: Context<'_>,
    step: &Step<'_>,
    lines: &[Found<'_>],
) -> Pricing {
    if step.reports_cost {
        return Pricing::ReportedCost;
    }
    let (labels, cost) = (step.labels(), state.tree.last_resource(COST));
    let has_price = |line: &Found<'_>| {
        cost.is_some_and(|cost| {
            line.resource == cost
                || state.tariff_for(&labels).price(line.scope.id, line.resource, cost, cx.now).is_some()
        })
    };
    let mut deciding = lines.iter().filter(|line| decides_pricing(state, line, step.optional));
    if deciding.any(has_price) { Pricing::ListPrices } else { Pricing::Unpriced }
}

/// A price on an optional line, such as one of `api_calls`, must not make the tokens of a call free.
fn decides_pricing(state: &State, line: &Found<'_>, optional: &[Name]) -> bool {
    let resource = state.resource(line.resource);
    resource.kind == ResourceKind::Budget && !optional.contains(&resource.name)
}

/// Adds the line of a cost, unless the call pays list prices. `hold` is the hold whose actual use the call commits.
#[inline]
pub(super) fn add_line(
    cx @ Context { state, .. }: Context<'_>,
    lines: &mut Vec<Found<'_>>,
    cost: Option<&Decimal>,
    tags: Option<&Arc<Tags>>,
    optional: &[Name],
    hold: Option<HoldId>,
    time: LogTime,
) -> Result<Option<Box<Reported>>, Rejection> {
    let Some(&base) = cost else { return Ok(None) };
    let Some(resource) = state.tree.last_resource(COST) else { return Ok(None) };
    let place = (lines[0].scope.id, resource);
    let labels = Costing::labels_of(tags);
    let call = Call { lines, optional, labels: &labels, place, hold, time };
    let markup = if state.has(rules::REPORTED_COST_BY_DEFAULT) {
        call.markup(cx)?
    } else {
        legacy::markup_of_call(cx, call)
    };
    let Some(markup) = markup else { return Ok(None) };
    let (reported, zero) = (Reported { base, markup }, state.zero(resource));
    let amount = reported.units(zero.scale()).and_then(|units| zero.of_units(units));
    let amount = amount.ok_or_else(|| uncountable(state, place))?;
    if !amount.is_zero() {
        lines.push(Found { resource, amount, minimum: amount, ..lines[0] });
    }
    Ok(Some(Box::new(reported)))
}

/// A request that reports its cost.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) lines: &'a [Found<'a>],
    optional: &'a [Name],
    pub(super) labels: &'a Labels,
    /// The account of `cost_usd` that it charges.
    pub(super) place: Place,
    pub(super) hold: Option<HoldId>,
    pub(super) time: LogTime,
}

impl Call<'_> {
    /// The markup with which it pays its reported cost, or `None` if it pays list prices.
    fn markup(self, Context { state, now, .. }: Context<'_>) -> Result<Option<Decimal>, Rejection> {
        let Self { lines, optional, labels, place, hold, time } = self;
        let markup = state.money.markup_at(&state.tree, place, time);
        // A hold keeps its markup through its expiry, and through a move of its scope.
        if let Some(&held) = hold.and_then(|id| state.money.markups().get(&id)) {
            return Ok(Some(markup.unwrap_or(held)));
        }
        let has_pack = lines.iter().any(|line| draws_pack(state, line, now));
        if markup.is_some() && !has_pack {
            return Ok(markup);
        }
        let has_price = |line: &Found<'_>| {
            state.tariff_for(labels).price(place.0, line.resource, place.1, time).is_some()
        };
        let lacks_price = |line: &&Found<'_>| match markup {
            Some(_) => !has_price(line),
            // A pack of units without a price pays for the whole call.
            None if has_pack => state.lacks_price(place.0, line.resource, labels, time),
            None => {
                !has_price(line)
                    && state.requirement_on_path((place.0, line.resource), place.1, time) != Some(false)
            }
        };
        let deciding = || lines.iter().filter(|line| decides_pricing(state, line, optional));
        let used = deciding().filter(|line| !line.amount.is_zero());
        let unpriced: Vec<Place> = used.filter(lacks_price).map(|line| (place.0, line.resource)).collect();
        if unpriced.is_empty() && (has_pack || deciding().any(has_price)) {
            return Ok(None);
        }
        // Actual use is never refused. It pays its reported cost, and leaves the pack as it is.
        if has_pack && hold.is_none() {
            let violation = |&place: &Place| {
                let (name, path) = (&state.resource(place.1).name, &state.scope(place.0).path);
                let command = command_to_price(state, place, labels, Some(path));
                format!(
                    "this call draws a pack of units, so it pays list prices, and {name} has none at {path}; set one: \
                     {command}"
                )
            };
            return Err(precondition_failed(
                reason::PRICE_REQUIRED,
                unpriced.iter().map(violation).collect(),
            ));
        }
        Ok(Some(markup.unwrap_or(Decimal::ZERO)))
    }
}

/// A pack pays units at their list price. Beside a reported cost, `evolve` draws none.
pub(super) fn draws_pack(state: &State, line: &Found<'_>, now: LogTime) -> bool {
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
