//! Divides the use, the cost and the credit payments of one event by scope and article.

use std::collections::BTreeMap;

use quorate_codec::Corrupt;
use quorate_codec::event::stored::Touched;
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, ResourceId, Revision, ScopeId};
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::budgets::Budgets;
use super::event::CostEvent;
use super::placements::Lineage;
use super::{Article, Figures, Labels, WHAT, ancestors, parent};

/// The share of a payment has so many decimals, or those of its cost.
const SHARE_DECIMALS: u32 = 9;

/// By the path of a scope, and by article.
pub(super) type Lines<'a> = BTreeMap<(&'a str, Article), Figures>;

/// The charge that a part of a refund takes back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Refunded<'a> {
    pub revision: Revision,
    pub date: LogTime,
    pub pricing_labels: &'a Labels,
}

pub(super) fn amount(text: &str) -> Result<Decimal, Corrupt> {
    if text.is_empty() { "0" } else { text }
        .parse()
        .map_err(|error: rust_decimal::Error| Corrupt::new(WHAT, error))
}

/// Free use counts like use without a price.
pub(super) fn priced(resource: u32, unit_price: &str) -> Result<Article, Corrupt> {
    let price = Some(amount(unit_price)?.normalize()).filter(|price| !price.is_zero());
    Ok(Article::Resource(ResourceId(resource), price))
}

struct Account<'a> {
    scope: u32,
    resource: u32,
    path: &'a str,
    used_change: Decimal,
}

/// The accounts of budgets that an event touched.
pub(super) struct Accounts<'a> {
    all: Vec<Account<'a>>,
    budgets: &'a Budgets,
}

impl<'a> Accounts<'a> {
    pub(super) fn of(touched: &[Touched<'a>], budgets: &'a Budgets) -> Result<Self, Corrupt> {
        let mut all = Vec::with_capacity(touched.len());
        for &Touched { scope, resource, path, used_change, .. } in touched {
            if budgets.contains(resource) {
                let path = str::from_utf8(path).map_err(|error| Corrupt::new(WHAT, error))?;
                all.push(Account { scope, resource, path, used_change });
            }
        }
        Ok(Self { all, budgets })
    }

    pub(super) fn id_of(&self, path: &str) -> Option<ScopeId> {
        self.all.iter().find(|account| account.path == path).map(|account| ScopeId(account.scope))
    }

    /// `None` if the event did not touch the ancestors, as when a new credit pays debt.
    pub(super) fn lineage(&self, path: &str) -> Option<Lineage> {
        ancestors(path).map(|path| self.id_of(path)).collect()
    }

    fn path_of(&self, scope: u32) -> Option<&'a str> {
        self.all.iter().find(|account| account.scope == scope).map(|account| account.path)
    }

    /// The path of a scope, if a budget is `cost_usd`.
    fn path_if_cost(&self, scope: u32, budget: u32) -> Option<&'a str> {
        self.path_of(scope).filter(|_| self.budgets.is_cost(budget))
    }

    /// The lines of a spend or a refund, dated like its event. The use of a scope itself is its change, less that of its
    /// children. Charges and line items only move parts of that to other articles, so the lines add up to the counters.
    pub(super) fn spent(&self, event: &CostEvent, reported_cost: &str) -> Result<Lines<'a>, Corrupt> {
        let mut own = BTreeMap::<(&str, u32), Sum>::new();
        for account in self.all.iter().filter(|account| !account.used_change.is_zero()) {
            let change = Sum::from(account.used_change);
            *own.entry((account.path, account.resource)).or_default() += change;
            if let Some(parent) = parent(account.path) {
                *own.entry((parent, account.resource)).or_default() -= change;
            }
        }
        let mut lines = Lines::new();
        for ((path, resource), change) in own.into_iter().filter(|(_, change)| !change.is_zero()) {
            if self.budgets.is_cost(resource) {
                lines.entry((path, Article::Direct)).or_default().cost = change;
            } else {
                lines.entry((path, Article::Resource(ResourceId(resource), None))).or_default().quantity =
                    change;
            }
        }
        self.itemize(event, &mut lines)?;
        self.count_calls(event, &mut lines);
        // A call that reports its cost has lines of one scope.
        if let Some(&(path, _)) = lines.keys().find(|(_, article)| *article == Article::AllCalls) {
            lines.entry((path, Article::Direct)).or_default().reported_cost = amount(reported_cost)?.into();
        }
        Ok(lines)
    }

    fn itemize(&self, event: &CostEvent, lines: &mut Lines<'a>) -> Result<(), Corrupt> {
        let unpriced = |resource| Article::Resource(ResourceId(resource), None);
        for charge in &event.cost.charges {
            if let Some(path) = self.path_if_cost(charge.scope_id, charge.budget_id) {
                let cost = Sum::from(amount(&charge.amount)?);
                lines.entry((path, Article::Direct)).or_default().cost -= cost;
                lines.entry((path, unpriced(charge.priced_id))).or_default().cost += cost;
            }
        }
        for item in &event.itemization.items {
            if let Some(path) = self.path_if_cost(item.scope_id, item.budget_id) {
                let (cost, mut quantity) = (amount(&item.cost)?.into(), Sum::from(amount(&item.quantity)?));
                let rest = lines.entry((path, unpriced(item.priced_id))).or_default();
                rest.cost -= cost;
                // No counter has the unit-hours of a capacity.
                if self.budgets.contains(item.priced_id) {
                    // An accrual derives the item's quantity from its cost, which is rounded apart from the counter.
                    if quantity > Sum::ZERO && (quantity > rest.quantity || event.accrues(item.priced_id)) {
                        quantity = rest.quantity;
                    }
                    rest.quantity -= quantity;
                }
                *lines.entry((path, priced(item.priced_id, &item.unit_price)?)).or_default() +=
                    Figures { cost, quantity, ..Figures::default() };
            }
        }
        Ok(())
    }

    /// What a capacity accrues is no call.
    fn count_calls(&self, event: &CostEvent, lines: &mut Lines<'a>) {
        let (one, mut callers) = (Sum::from(Decimal::ONE), Vec::new());
        for ((path, article), figures) in lines.iter_mut() {
            let is_call = match *article {
                Article::Resource(ResourceId(resource), _) => {
                    figures.quantity > Sum::ZERO
                        && self.budgets.contains(resource)
                        && !event.accrues(resource)
                }
                _ => figures.cost > Sum::ZERO,
            };
            if is_call {
                figures.calls = one;
                callers.push(*path);
            }
        }
        for path in callers {
            lines.entry((path, Article::AllCalls)).or_default().calls = one;
        }
    }

    /// Moves the parts of a refund to the charges that they take back, and adds the payments of credits.
    pub(super) fn settle(
        &self,
        event: &'a CostEvent,
        spent: Lines<'a>,
    ) -> Result<BTreeMap<Option<Refunded<'a>>, Lines<'a>>, Corrupt> {
        let mut all = BTreeMap::from([(None, spent)]);
        let mut payments = BTreeMap::<_, Decimal>::new();
        for payment in &event.itemization.payments {
            if let Some(quota) = self.path_if_cost(payment.scope_id, payment.resource_id) {
                payments.insert((None, quota), amount(&payment.amount)?);
            }
        }
        let refund = event.itemization.refund.as_ref();
        for part in refund.iter().flat_map(|refund| &refund.lines) {
            let Some(path) = self.path_of(part.scope_id) else { continue };
            let charge = Some(Refunded {
                revision: part.revision,
                date: part.spent_at_ms,
                pricing_labels: &part.labels,
            });
            let priced = priced(part.resource_id, &part.unit_price)?;
            let stated = if part.quantity.is_empty() { Article::Direct } else { priced };
            let is_named = refund.is_some_and(|refund| refund.charge_id > 0) && !part.unit_price.is_empty();
            let (cost, quantity) = (amount(&part.cost)?.into(), amount(&part.quantity)?.into());
            let figures = Figures { cost, quantity, ..Figures::default() };
            *all.entry(None).or_default().entry((path, stated)).or_default() += figures;
            *all.entry(charge)
                .or_default()
                .entry((path, if is_named { priced } else { stated }))
                .or_default() += -figures;
            for posting in part.postings.iter().filter(|posting| posting.of_cost) {
                let Some(quota) = self.path_of(posting.scope_id) else { continue };
                for refill in posting.payments.iter().filter(|payment| payment.payer() == v1::Payer::Credit) {
                    let refill = amount(&refill.amount)?;
                    for (origin, change) in [(None, refill), (charge, -refill)] {
                        let sum = payments.entry((origin, quota)).or_default();
                        *sum = sum.saturating_add(change);
                    }
                }
            }
        }
        for ((charge, quota), payment) in payments {
            // A refunded scope may have left the quota whose credit paid.
            let is_below = |path: &str| charge.is_some() || ancestors(path).any(|above| above == quota);
            spread(all.entry(charge).or_default(), quota, is_below, payment);
        }
        Ok(all)
    }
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
