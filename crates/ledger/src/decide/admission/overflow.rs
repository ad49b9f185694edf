//! Rejects a command whose consequences would overflow later, when time acts and cannot be refused.
//!
//! The *exposure* of a hold is the most that one event can change a counter for it: its lines, and their cost at the
//! highest scheduled price for a century. It stays an amount, so every accrual, expiry and release can be recorded.
//! Narrow cluster versions check none of this, so a hold or a limit from them may already be over its bound.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use quorate_base::reason;

use super::{Step, run_cost};
use crate::decide::{Context, quota_name};
use crate::hold::RunTime;
use crate::money::{Billing, CostKey, Tariff};
use crate::outcome::precondition_failed;
use crate::tree::Planned;
use crate::value::{CENTURY_HOURS, HOUR_MS, MAX_HOURLY, MAX_UNITS, Width};
use crate::{
    Amount, HoldLine, Limit, LogTime, PackedHold, Place, Policy, Quota, Rejection, ResourceId, ResourceKind,
    Scope, ScopeId, State, Tree,
};

/// Most holds that a rejection names.
const MOST_NAMED: usize = 16;

pub(crate) fn uncountable(state: &State, (scope, resource): Place) -> Rejection {
    Rejection::Uncountable(vec![quota_name(state, state.scope(scope), resource)])
}

fn paid_until(state: &State, run: Option<RunTime>, expires_at: Option<NonZeroU64>) -> Option<LogTime> {
    run_cost::run_end(state, run, expires_at).or(expires_at.map(NonZeroU64::get))
}

/// The units and the hourly units of a hold, by line and by cost.
pub(crate) struct Exposure(BTreeMap<CostKey, (i128, i128)>);

impl Exposure {
    pub(crate) fn of_hold(state: &State, tariff: Tariff<'_>, hold: &PackedHold, now: LogTime) -> Self {
        Self::of(tariff, &hold.lines, paid_until(state, state.job_terms(hold.id).run, hold.expires_at), now)
            .at_least(tariff.tree, tariff.money.billing(hold.id))
    }

    /// An estimate at a price by label can exceed the plain price, to which it falls back when that price ends.
    fn at_least(mut self, tree: &Tree, billing: Option<&Billing>) -> Self {
        let lines = billing.into_iter().flat_map(|billing| &billing.lines);
        for line in lines.filter(|line| {
            tree.resource(line.key.priced).kind == ResourceKind::Budget && line.hourly.is_zero()
        }) {
            let (units, _) = self.0.entry(line.key).or_default();
            *units = line.held.units().max(*units);
        }
        self
    }

    fn of(tariff: Tariff<'_>, lines: &[HoldLine], paid_until: Option<LogTime>, now: LogTime) -> Self {
        let mut exposure = BTreeMap::new();
        for line @ &HoldLine { scope, resource, .. } in lines {
            let accrues = tariff.tree.resource(resource).kind == ResourceKind::Capacity;
            let amount = if accrues { line.live() } else { line.held };
            // Committed capacity outlives the time to live.
            let end = paid_until.filter(|_| amount == line.held);
            let hours = end.map_or(CENTURY_HOURS, |end| (end.saturating_sub(now) / HOUR_MS).into()) + 2;
            let next_change = |time: &LogTime| {
                let next = tariff.next_change(scope, resource, time.checked_add(1)?);
                next.filter(|next| end.is_none_or(|end| *next <= end))
            };
            let mut peaks = BTreeMap::new();
            for time in std::iter::successors(Some(now), next_change) {
                for flow in tariff.flows(scope, resource, amount, time) {
                    let peak = peaks.entry((flow.priced, flow.budget)).or_default();
                    *peak = flow.units.max(*peak);
                }
            }
            let costs = peaks.into_iter().map(|(key, peak)| match accrues {
                true => (key, peak.saturating_mul(hours), peak),
                false => (key, peak, 0),
            });
            for ((priced, budget), units, hourly) in costs.chain([((resource, resource), amount.units(), 0)])
            {
                let sums = exposure.entry(CostKey { scope, priced, budget }).or_default();
                let (all_units, all_hourly) = *sums;
                *sums = (units.saturating_add(all_units), hourly + all_hourly);
            }
        }
        Self(exposure)
    }

    /// Where it passes a bound, if the units of each resource were multiplied by its `factor`.
    pub(crate) fn excess_times(&self, factor: impl Fn(ResourceId) -> i128) -> Option<Place> {
        let mut sums: BTreeMap<ResourceId, i128> = BTreeMap::new();
        self.0.iter().find_map(|(key, (units, hourly))| {
            let (sum, factor) = (sums.entry(key.budget).or_default(), factor(key.budget));
            *sum = sum.saturating_add(units.saturating_mul(factor));
            (*sum > MAX_UNITS || hourly.saturating_mul(factor) > MAX_HOURLY)
                .then_some((key.scope, key.budget))
        })
    }

    fn excess(&self) -> Option<Place> {
        self.excess_times(|_| 1)
    }
}

/// The units by which a command raises the exposure at and below each account.
#[derive(Default)]
struct Growth(BTreeMap<Place, i128>);

impl Growth {
    fn add(&mut self, tariff: Tariff<'_>, before: Option<&Exposure>, after: &Exposure) {
        // The lines themselves are charged at once, and checked there.
        for (key, (units, _)) in after.0.iter().filter(|(key, _)| key.priced != key.budget) {
            let more = units - before.and_then(|before| before.0.get(key)).map_or(0, |(units, _)| *units);
            for scope in tariff.path_up(key.scope) {
                let sum = self.0.entry((scope, key.budget)).or_default();
                *sum = sum.saturating_add(more);
            }
        }
    }

    /// An account whose total would pass the share of its scope.
    fn excess(&self, state: &State) -> Option<Place> {
        let is_over = |&(&(scope, budget), &units): &(&Place, &i128)| {
            !state.admits_growth(state.scope(scope), budget, units)
        };
        self.0.iter().rfind(is_over).map(|(place, _)| *place)
    }
}

/// Checks the hold that a step leaves, with its billing. One that is over its bound already may still shrink.
#[inline]
pub(super) fn check_step(
    cx: Context<'_>,
    step: &Step<'_>,
    billing: Option<&Billing>,
    grows: bool,
) -> Result<(), Rejection> {
    let tariff = cx.state.tariff();
    // Fast path: figures of 64 bits are far from the bound, unless a price is scheduled.
    let is_small = |amount: Amount| u64::try_from(amount.units()).is_ok();
    let is_steady =
        |line: &HoldLine| tariff.next_change(line.scope, line.resource, cx.now.saturating_add(1)).is_none();
    let is_cheap =
        |billing: &Billing| billing.lines.iter().all(|line| is_small(line.held) && is_small(line.hourly));
    // A price by label hides the plain one from the billing.
    let is_plainly_cheap = |line: &HoldLine| {
        !cx.state.money.has_price_lists()
            || tariff
                .flows(line.scope, line.resource, line.held, cx.now)
                .iter()
                .all(|flow| u64::try_from(flow.units).is_ok())
    };
    let is_tame = |line: &HoldLine| {
        !cx.state.money.is_priced(line.resource) || is_steady(line) && is_plainly_cheap(line)
    };
    // A deferred cost is in no billing, and its start must be countable.
    let is_deferred = step.flags(cx.state).defer_cost;
    if cx.state.width() == Width::Narrow
        || billing.is_none_or(is_cheap)
            && !is_deferred
            && step.after.iter().all(|line| is_small(line.live()) && is_tame(line))
    {
        return Ok(());
    }
    let before = step.before.map(|hold| Exposure::of_hold(cx.state, tariff, hold, cx.now));
    let end = paid_until(cx.state, step.run(cx.state), step.expires_at);
    let after = Exposure::of(tariff, step.after, end, cx.now).at_least(&cx.state.tree, billing);
    let mut growth = Growth::default();
    if grows {
        growth.add(tariff, before.as_ref(), &after);
    }
    let may_stay_over = || !grows && before.is_some_and(|before| before.excess().is_some());
    let excess = after.excess().filter(|_| !may_stay_over()).or_else(|| growth.excess(cx.state));
    excess.map_or(Ok(()), |place| Err(uncountable(cx.state, place)))
}

/// Checks the live holds with an affected line under the prices that a command would give them.
pub(crate) fn check_repricing(
    cx: Context<'_>,
    tariff: Tariff<'_>,
    within: Option<ScopeId>,
    is_affected: impl Fn(ResourceId) -> bool,
) -> Result<(), Rejection> {
    let state = cx.state;
    if state.width() == Width::Narrow {
        return Ok(());
    }
    let violation = |subject: String, budget| {
        let budget = &state.resource(budget).name;
        format!(
            "{subject} would cost more {budget} than can be counted exactly: release it, or lower the price"
        )
    };
    let (mut violations, mut growth) = (Vec::new(), Growth::default());
    for hold in state.holds_with(within, is_affected, |_| true) {
        let [before, after] =
            [state.tariff(), tariff].map(|tariff| Exposure::of_hold(state, tariff, hold, cx.now));
        match after.excess() {
            None => growth.add(tariff, Some(&before), &after),
            Some((_, budget)) if before.excess().is_none() && violations.len() < MOST_NAMED => {
                violations.push(violation(format!("hold {}", hold.id), budget));
            }
            Some(_) => {}
        }
    }
    if let Some((scope, budget)) = growth.excess(state) {
        violations.push(violation(format!("all that is held at {}", state.scope(scope).path), budget));
    }
    if violations.is_empty() { Ok(()) } else { Err(precondition_failed(reason::COST_OVERFLOW, violations)) }
}

/// The greatest limit × overcommit that a quota can reach under a policy, by overrides, returning loans and
/// autoscaling, if its units were multiplied by `factor`; 0 without overcommit.
pub(crate) fn peak_limit(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    policy: &Policy,
    factor: i128,
) -> i128 {
    let Some(ratio) = policy.terms().overcommit else { return 0 };
    let units = |limit| if let Limit::Amount(amount) = limit { amount.units() } else { 0 };
    let lent = state.loans(scope.id, resource).filter(|loan| loan.from == scope.id);
    let lasting = units(policy.limit) + lent.map(|loan| loan.amount.units()).sum::<i128>();
    let overrides = scope.quota(resource).into_iter().flat_map(Quota::schedule).map(|item| match item.plan {
        Planned::Override { limit, .. } => units(limit),
        Planned::Change { .. } => 0,
    });
    let peak =
        overrides.chain(policy.autoscale().map(|autoscale| autoscale.max.units())).fold(lasting, i128::max);
    peak.saturating_mul(factor).saturating_mul(ratio.mantissa()) / 10i128.pow(ratio.scale())
}

/// An effective limit must be an amount. One that is over that bound already may stay as it is.
pub(crate) fn check_policy(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    new: &Policy,
) -> Result<(), Rejection> {
    let peak = |policy: &Policy| peak_limit(state, scope, resource, policy, 1);
    let figures = |policy: &Policy| (peak(policy), policy.limit, policy.terms().overcommit);
    let stays = || scope.quota(resource).is_some_and(|quota| figures(&quota.policy) == figures(new));
    if state.width() == Width::Wide && peak(new) > MAX_UNITS && !stays() {
        return Err(uncountable(state, (scope.id, resource)));
    }
    Ok(())
}
