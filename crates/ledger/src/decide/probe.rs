//! A hypothetical request of one line, put to the real admission.

use std::num::NonZeroU64;
use std::sync::Arc;

use super::Context;
use super::admission::charge::{Admission, Change};
use super::admission::{self, Step};
use super::pool::job;
use super::quota::transfer::most;
use super::reserve::{check_open, expiry, quota_of, rooms};
use crate::hold::Tags;
use crate::money::COST;
use crate::value::{MAX_AMOUNT, MAX_UNITS};
use crate::{Amount, HoldLine, LogTime, Path, Quota, Rejection, ResourceId, ResourceKind, ScopeId, State};

/// The search for an upper bound grows by this factor, so it meets a denial before a cost is uncountable.
const GROWTH: i128 = 256;

/// A spend of a budget, or a hold of a capacity with the default time to live and run time.
#[derive(Clone, Copy)]
pub struct Probe<'a> {
    pub state: &'a State,
    pub now: LogTime,
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub tags: &'a Arc<Tags>,
    pub preemptible: bool,
}

impl Probe<'_> {
    /// The answer to a request for an amount.
    pub fn check(self, amount: Amount) -> Result<(), Rejection> {
        self.admit(amount.units(), true)
    }

    /// The most that no lock and no visible quota refuses; `None` without a bound.
    pub fn most(self, is_visible: impl Fn(&Path) -> bool) -> Option<Amount> {
        let (state, zero) = (self.state, self.state.zero(self.resource));
        let fits = |units| match self.admit(units, false) {
            Err(Rejection::Denied(all)) => !all.iter().any(|blocking| is_visible(&blocking.quota.scope)),
            Err(Rejection::Locked(_)) => false,
            // The point at which a total is uncountable would tell the use of others.
            _ => true,
        };
        let rooms = rooms(Context::new(state, self.now), self.scope, self.resource);
        let room = rooms.filter(|it| is_visible(&state.scope(it.0).path)).map(|it| it.1.max(0)).min();
        let bound =
            room.unwrap_or_else(|| Amount::new(MAX_AMOUNT, zero.scale()).map_or(MAX_UNITS, Amount::units));
        let mut high = 1;
        while high < bound && fits(high) {
            high *= GROWTH;
        }
        let units = if bound == 0 { 0 } else { most(high.min(bound), 1, fits) };
        (room.is_some() || units < bound).then(|| zero.total(units))
    }

    /// The least max-run of the quotas on the path.
    pub fn max_run_ms(self) -> Option<u64> {
        self.state.path_up(self.scope).filter_map(|scope| scope.quota(self.resource)?.max_run_ms()).min()
    }

    /// The budgets that pay for the resource.
    pub fn budgets(self) -> Vec<ResourceId> {
        let Self { state, now, scope, resource, .. } = self;
        let flows =
            state.tariff_for(&self.tags.labels).flows(scope, resource, state.zero(resource).clamped(1), now);
        flows.into_iter().map(|flow| flow.budget).chain(self.unknown_cost()).collect()
    }

    /// The budget that pays a required price, if the labels select none. A request then costs it the least unit or more.
    pub fn unknown_cost(self) -> Option<ResourceId> {
        let Self { state, now, scope, resource, tags, .. } = self;
        let cost = state
            .tree
            .last_resource(COST)
            .filter(|_| state.lacks_price(scope, resource, &tags.labels, now))?;
        state.path_up(scope).any(|above| above.quota(cost).is_some_and(Quota::governs)).then_some(cost)
    }

    fn admit(self, units: i128, explains: bool) -> Result<(), Rejection> {
        let Self { state, now, scope, resource, tags, preemptible } = self;
        let (cx, zero) = (Context::new(state, now), state.zero(resource));
        let line = [HoldLine { scope, resource, held: zero.clamped(units), used: zero }];
        let is_spend = state.resource(resource).kind == ResourceKind::Budget;
        let change = if is_spend { Change::of(line[0].held.units(), 0) } else { Change::held(line[0].held) };
        let cost = self.unknown_cost().map(|cost| (scope, cost, Change::of(1, 0)));
        let changes: Vec<_> = [(scope, resource, change)].into_iter().chain(cost).collect();
        let step = &mut Step {
            tags: Some(tags),
            preemptible,
            reports_cost: state.lacks_price(scope, resource, &tags.labels, now),
            ..Step::new(state, &changes)
        };
        check_open(state, step)?;
        if !is_spend {
            step.after = &line;
            step.new_run =
                job::checked_run(cx, &step.charges, None)?.map(|ms| job::run_time(cx, &line, ms, false));
            let by_ttl = expiry(cx, step.charges.iter().filter_map(quota_of), None)?;
            step.expires_at =
                by_ttl.into_iter().chain(step.new_run.and_then(|run| NonZeroU64::new(run.ends_at))).min();
        }
        admission::admit(cx, step, Admission { explains, ..Admission::new(now, false) }).map(drop)
    }
}
