//! Divides the cost and the credit payments of one event by scope, resource and unit price.

use std::collections::BTreeMap;

use quorate_codec::Corrupt;
use quorate_codec::event::stored::Touched;
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::event::CostEvent;
use super::{Figures, Labels, WHAT, parent};

/// The share of a payment has so many decimals, or those of its cost.
const SHARE_DECIMALS: u32 = 9;

/// The object of a cost or a payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Article {
    /// `cost_usd` itself.
    Direct,
    /// A resource, with its unit price if the event has one.
    Priced(u32, Option<Decimal>),
    Debt,
}

type Lines<'a> = BTreeMap<(&'a str, Article), Figures>;

fn amount(text: &str) -> Result<Decimal, Corrupt> {
    if text.is_empty() { "0" } else { text }
        .parse()
        .map_err(|error: rust_decimal::Error| Corrupt::new(WHAT, error))
}

/// An account of `cost_usd` that an event touched.
pub(super) struct Account<'a> {
    scope_id: u32,
    resource_id: u32,
    scope: &'a str,
    pub used_change: Decimal,
}

impl<'a> Account<'a> {
    pub(super) fn of(touched: &Touched<'a>) -> Result<Self, Corrupt> {
        let scope = str::from_utf8(touched.path).map_err(|error| Corrupt::new(WHAT, error))?;
        Ok(Self {
            scope_id: touched.scope,
            resource_id: touched.resource,
            scope,
            used_change: touched.used_change,
        })
    }
}

/// The date and the pricing labels of refunded charges; `None` for the rest of an event.
type Origin<'a> = Option<(u64, &'a Labels)>;

/// Other events than spends change counters too, but can only pay debt.
pub(super) fn of<'a>(
    event: &'a CostEvent,
    accounts: &[Account<'a>],
    is_spend: bool,
) -> Result<BTreeMap<Origin<'a>, Lines<'a>>, Corrupt> {
    let mut all = BTreeMap::from([(None, if is_spend { own_costs(event, accounts)? } else { Lines::new() })]);
    let mut payments = BTreeMap::<_, Decimal>::new();
    let account = |scope| accounts.iter().find(|touched| touched.scope_id == scope);
    for payment in &event.itemization.payments {
        if let Some(quota) = account(payment.scope_id).filter(|it| it.resource_id == payment.resource_id) {
            payments.insert((None, quota.scope), amount(&payment.amount)?);
        }
    }
    let refund = event.itemization.refund.as_ref();
    for part in refund.iter().flat_map(|refund| &refund.lines).filter(|part| !part.cost.is_empty()) {
        let (Some(own), origin) = (account(part.scope_id), Some((part.spent_at_ms, &part.labels))) else {
            continue;
        };
        let priced = Article::Priced(part.resource_id, Some(amount(&part.unit_price)?.normalize()));
        let stated = if part.quantity.is_empty() { Article::Direct } else { priced };
        let is_named = refund.is_some_and(|refund| refund.charge_id > 0) && !part.unit_price.is_empty();
        let figures = Figures {
            cost: amount(&part.cost)?.into(),
            quantity: amount(&part.quantity)?.into(),
            ..Figures::default()
        };
        *all.entry(None).or_default().entry((own.scope, stated)).or_default() += figures;
        *all.entry(origin)
            .or_default()
            .entry((own.scope, if is_named { priced } else { stated }))
            .or_default() += -figures;
        for (posting, quota) in
            part.postings.iter().filter(|it| it.of_cost).filter_map(|it| Some((it, account(it.scope_id)?)))
        {
            for refill in posting.payments.iter().filter(|it| it.payer() == v1::Payer::Credit) {
                for (origin, change) in [(None, amount(&refill.amount)?), (origin, -amount(&refill.amount)?)]
                {
                    let sum = payments.entry((origin, quota.scope)).or_default();
                    *sum = sum.saturating_add(change);
                }
            }
        }
    }
    for ((origin, quota), payment) in payments {
        // A refunded scope may have left the quota whose credit paid.
        let is_below = |scope: &str| {
            origin.is_some()
                || scope.strip_prefix(quota).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        spread(all.entry(origin).or_default(), quota, is_below, payment);
    }
    all.values_mut().for_each(|lines| lines.retain(|_, figures| !figures.is_zero()));
    Ok(all)
}

/// The spend of each scope itself is its change, less that of its children. Charges and line items only move parts of it
/// to other articles, so the lines always add up to the counters.
fn own_costs<'a>(event: &CostEvent, accounts: &[Account<'a>]) -> Result<Lines<'a>, Corrupt> {
    let mut lines = Lines::new();
    let mut shift = |from: Option<_>, to, cost: Decimal, quantity: Decimal| {
        if let Some(from) = from {
            lines.entry(from).or_default().cost += -cost;
        }
        let figures = lines.entry(to).or_default();
        figures.cost += cost;
        figures.quantity += quantity;
    };
    for touched in accounts {
        let (scope, place) = (touched.scope, (touched.scope_id, touched.resource_id));
        let (direct, priced) = ((scope, Article::Direct), |id, price| (scope, Article::Priced(id, price)));
        if !touched.used_change.is_zero() {
            let above = parent(scope).map(|parent| (parent, Article::Direct));
            shift(above, direct, touched.used_change, Decimal::ZERO);
        }
        let charges = event.cost.charges.iter();
        for charge in charges.filter(|charge| (charge.scope_id, charge.budget_id) == place) {
            shift(Some(direct), priced(charge.priced_id, None), amount(&charge.amount)?, Decimal::ZERO);
        }
        let items = event.itemization.items.iter();
        for item in items.filter(|item| (item.scope_id, item.budget_id) == place) {
            let to = priced(item.priced_id, Some(amount(&item.unit_price)?.normalize()));
            shift(Some(priced(item.priced_id, None)), to, amount(&item.cost)?, amount(&item.quantity)?);
        }
    }
    Ok(lines)
}

/// Spreads a payment over the costs below its quota, or a refill over the refunds, in proportion. The rest paid debt.
fn spread<'a>(lines: &mut Lines<'a>, quota: &'a str, is_below: impl Fn(&str) -> bool, payment: Decimal) {
    let sign = if payment.is_sign_negative() { Decimal::NEGATIVE_ONE } else { Decimal::ONE };
    let costs: Vec<_> = lines
        .iter()
        .filter(|((scope, _), figures)| !figures.cost.is_zero() && is_below(scope))
        .map(|((_, article), figures)| (*article, figures.cost.approximate() * sign))
        .filter(|(_, cost)| *cost > Decimal::ZERO)
        .collect();
    let mut total = costs.iter().map(|(_, cost)| *cost).fold(Decimal::ZERO, Decimal::saturating_add);
    let mut left = payment.abs();
    let mut pay =
        |article, amount: Decimal| lines.entry((quota, article)).or_default().credits_paid += amount;
    pay(Article::Debt, payment);
    for (article, cost) in costs {
        let fair = (left * (cost / total.max(cost))).round_dp(SHARE_DECIMALS.max(cost.scale()));
        total = (total - cost).max(Decimal::ZERO);
        // Rounding must leave no more than the other costs can take.
        let share = fair.max(left - total).min(cost).min(left);
        left -= share;
        pay(article, share * sign);
        pay(Article::Debt, -share * sign);
    }
}
