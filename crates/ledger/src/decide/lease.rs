//! Leases: holds of one budget that count as spent if they expire.
//!
//! The client spends while its report is in flight, so only a close takes anything off a lease or ends it early. Each
//! lease has a billing that is due at its expiry: the forfeit is then ordered, and caught up, as accruals are.

use std::num::NonZeroU64;
use std::sync::Arc;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::admission::charge::{Admission, Change, charges, check_locks};
use super::admission::{self, LineChange, Step};
use super::lines::{check_governed, event_line};
use super::quota::transfer::most;
use super::reserve::{expiry, quota_of, rooms};
use super::settle::{closed, expired};
use super::{Context, Decided, price, quota_name};
use crate::command::ReportLease;
use crate::event::EventDetails;
use crate::event::{HoldAfter, Spend};
use crate::hold::Tags;
use crate::money::{Basis, BillingLine, COST, CostKey, Costing, Flow};
use crate::outcome::TooSmall;
use crate::tree::Metering;
use crate::value::{MAX_UNITS, rules};
use crate::{
    Amount, Body, Decision, HoldId, HoldLine, Labels, PackedHold, Rejection, ResourceId, ResourceKind,
    ScopeId, State, malformed, refusal,
};

/// A new lease lives this long, or half of its time to live.
const MIN_TTL_MS: u64 = 1_000;

/// The budget of a lease, with its present price.
pub(super) struct Budget<'a> {
    cx: Context<'a>,
    scope: ScopeId,
    resource: ResourceId,
    labels: Labels,
    price: Option<(ResourceId, Decimal)>,
}

impl<'a> Budget<'a> {
    pub(super) fn of(
        cx: Context<'a>,
        (scope, resource): (ScopeId, ResourceId),
        tags: Option<&Arc<Tags>>,
    ) -> Result<Self, Rejection> {
        let (state, labels) = (cx.state, Costing::labels_of(tags));
        let counted = state.resource(resource);
        if counted.kind != ResourceKind::Budget {
            let problem = format!("is {}, a capacity: only budgets are leased", counted.name);
            return Err(malformed("lines[0].resource", problem));
        }
        let price = state.tree.last_resource(COST).and_then(|cost| {
            let price = state.tariff_for(&labels).price(scope, resource, cost, cx.now)?;
            (!price.is_zero()).then_some((cost, price))
        });
        Ok(Self { cx, scope, resource, labels, price })
    }

    /// The lease's own resource, and its cost.
    fn resources(&self) -> impl Iterator<Item = ResourceId> {
        std::iter::once(self.resource).chain(self.price.map(|(cost, _)| cost))
    }

    /// A lease ends with the period, a cap, the invoiced month and the price, so that its use counts where it was admitted.
    fn end(&self, asked: NonZeroU64) -> NonZeroU64 {
        let Context { state, now, .. } = self.cx;
        let quotas = self
            .resources()
            .flat_map(|resource| state.path_up(self.scope).filter_map(move |scope| scope.quota(resource)));
        let boundaries = quotas.flat_map(|quota| {
            let period = quota.period_at(now).map(|period| period.end);
            quota.all_caps_at(now).map(|(_, current)| current.window.end).chain(period)
        });
        let tariff = state.tariff_for(&self.labels);
        let month = state.money.billed_at(&state.tree, self.scope, now).map(|(_, end)| end);
        let ends = boundaries.chain(month).chain(tariff.next_change(
            self.scope,
            self.resource,
            now.saturating_add(1),
        ));
        ends.filter(|end| *end > now).filter_map(NonZeroU64::new).fold(asked, NonZeroU64::min)
    }

    /// The end of a new lease. Too close to a boundary, it would be forfeited before its client could close it.
    pub(super) fn first_end(&self, asked: NonZeroU64) -> Result<NonZeroU64, Rejection> {
        let (end, now) = (self.end(asked), self.cx.now);
        let left_ms = end.get().saturating_sub(now);
        if left_ms >= MIN_TTL_MS.min(asked.get().saturating_sub(now) / 2) {
            return Ok(end);
        }
        let problem = format!("a period, a cap or a price ends in {left_ms} ms: spend singly until then");
        Err(refusal(reason::LEASE_TOO_SHORT, problem))
    }

    /// At most room ÷ (2 × leases), so that little is stranded in idle leases when the budget runs out.
    pub(super) fn share(&self, wanted: i128, new_leases: usize) -> i128 {
        let state = self.cx.state;
        let leases = state.holds.lease_count((self.scope, self.resource)) + new_leases;
        let share = |resource| {
            let by_label = state
                .path_up(self.scope)
                .filter_map(|it| state.label_cap_room((it.id, resource), &self.labels, self.cx.now));
            let room = rooms(self.cx, self.scope, resource).map(|(_, room)| room).chain(by_label).min();
            room.map_or(i128::MAX, |room| room.max(0) / (2 * leases.max(1) as i128))
        };
        let units = wanted.min(share(self.resource));
        self.price.map_or(units, |(cost, price)| {
            let affordable = share(cost);
            most(units, 1, |units| state.tariff().cost_of(self.resource, units, price, cost) <= affordable)
        })
    }

    /// The checks of a new reservation, but for room: a lease that needs no top-up must still meet a lock.
    fn check_open(&self, tags: Option<&Arc<Tags>>) -> Result<(), Rejection> {
        let state = self.cx.state;
        let changes: Vec<LineChange> =
            self.resources().map(|resource| (self.scope, resource, Change::of(0, 1))).collect();
        check_governed(state, std::iter::once((state.scope(self.scope), self.resource)))?;
        check_locks(state, &charges(state, changes.iter().copied()))?;
        price::check_priced(self.cx, &Step { tags, changes: &changes[..1], ..Step::default() }, None)
    }

    fn expiry(&self, ttl_ms: u64) -> Result<Option<NonZeroU64>, Rejection> {
        let path = charges(self.cx.state, [(self.scope, self.resource, Change::of(0, 1))].into_iter());
        Ok(expiry(self.cx, path.iter().filter_map(quota_of), Some(ttl_ms))?.map(|asked| self.end(asked)))
    }
}

pub(crate) fn report(cx: Context<'_>, id: HoldId, command: &ReportLease) -> Decided {
    let state = cx.state;
    let hold = state.live_hold(id).ok_or_else(|| closed(state, id))?;
    if !state.hold_flags(id).lease {
        return Err(refusal(reason::NOT_A_LEASE, format!("hold {id} is no lease: commit it")));
    }
    if hold.is_expired(cx.now) {
        return Err(expired(hold));
    }
    let line = hold.lines[0];
    let amount = |field, number| {
        Amount::new(number, state.resource(line.resource).decimals).map_err(|error| malformed(field, error))
    };
    let (used, top_up) = (amount("used", command.used)?.max(line.used), amount("top_up", command.top_up)?);
    if used > line.live() {
        let quota = quota_name(state, state.scope(line.scope), line.resource);
        let lines = vec![TooSmall { quota, asked: used.number(), live: line.live().number() }];
        return Err(Rejection::HoldTooSmall { hold: id, lines });
    }
    let (spent, left) = (used.units() - line.used.units(), line.live().units() - used.units());
    let finish = || close(cx, hold, spent, Admission::unchecked(Metering::taking(cx.now)));
    if command.close || left == 0 && top_up.is_zero() {
        return finish();
    }

    let (_, tags) = hold.unpack_texts();
    let budget = Budget::of(cx, (line.scope, line.resource), tags.as_ref())?;
    budget.check_open(tags.as_ref())?;
    let expires_at = command.ttl_ms.map(|ttl| budget.expiry(ttl)).transpose()?.flatten().max(hold.expires_at);
    let attempt = |more: i128, explains: bool| {
        let after = HoldLine { held: line.held.clamped(left + more), used, ..line };
        let changes = [(line.scope, line.resource, Change::of(spent, more - spent))];
        let step =
            &mut Step { before: Some(hold), after: &[after], expires_at, ..Step::new(state, &changes) };
        let admission = Admission { hold: Some(id), explains, ..Admission::new(cx.now, false) };
        admission::admit(cx, step, admission).map(|admitted| (after, admitted))
    };
    // A boundary that was set after the grant cannot end the lease, but nothing more may be carried across it.
    let outlasts = expires_at.is_some_and(|end| budget.end(end) < end);
    let countable = top_up.units().min(MAX_UNITS - line.live().units());
    let wanted = if outlasts { 0 } else { budget.share(countable, 0) };
    let attempted = attempt(wanted, false)
        .or_else(|_| attempt(most(wanted, 1, |more| attempt(more, false).is_ok()), true));
    let (after, admitted) = attempted?;
    if after.held.is_zero() {
        return finish();
    }
    let after = HoldAfter { lines: vec![event_line(state, &after)], expires_at };
    let body = Body::LeaseReported { hold: id, origin: hold.origin(), after, overruns: admitted.overruns };
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

/// The client may have spent all that it had not reported.
pub(super) fn forfeit(cx: Context<'_>, id: HoldId) -> Decided {
    let hold = cx.state.live_hold(id).expect("a deadline is that of a live hold");
    let admission =
        Admission { caps_cost: cx.force, ..Admission::unchecked(Metering::expired(cx.state, cx.now, hold)) };
    let closed = close(cx, hold, hold.lines[0].held.units(), admission)?;
    let basis = if cx.state.has(rules::RECEIPTS) { Basis::Forfeited } else { Basis::Measured };
    Ok(closed.edited(|details| {
        details.basis = basis;
        details.date_itemized_charge(admission.metering.spent_at);
    }))
}

fn close(cx: Context<'_>, hold: &PackedHold, spent: i128, admission: Admission) -> Decided {
    let line = hold.lines[0];
    let changes = [(line.scope, line.resource, Change::of(spent, -line.held.units()))];
    let step = &mut Step { before: Some(hold), ..Step::new(cx.state, &changes) };
    let admitted = admission::admit(cx, step, admission)?;
    let spent = HoldLine { held: line.held.clamped(0), used: line.held.clamped(spent), ..line };
    let spend = Spend {
        hold: Some(hold.id),
        origin: hold.origin(),
        lines: (!spent.is_empty()).then(|| event_line(cx.state, &spent)).into_iter().collect(),
        labels: hold.labels(),
        overruns: admitted.overruns,
    };
    let body = Body::Consumed(Box::new(spend));
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

/// The cost of a spend, at the price at which the lease was last admitted. After a move that price is no longer on the
/// lease's path, and follows from the estimate.
pub(super) fn flows(state: &State, lease: &PackedHold, labels: &Labels, spent: Amount) -> Vec<Flow> {
    let (line, Some(billing)) = (lease.lines[0], state.billing(lease.id)) else { return Vec::new() };
    let flow = |billed @ &BillingLine { key: CostKey { priced, budget, .. }, held: estimate, .. }| {
        let cost = |amount: Amount, price| state.tariff().cost_of(priced, amount.units(), price, budget);
        let listed = state.tariff_for(labels).price(line.scope, priced, budget, billing.since);
        let price = listed
            .filter(|price| cost(line.held, *price) == estimate.units())
            .or_else(|| billed.implied_price(line.held))?;
        Some(Flow { priced, budget, units: cost(spent, price).min(estimate.units()), price })
    };
    billing.lines.iter().filter_map(flow).filter(|flow| flow.units > 0).collect()
}

/// Other commands could take from a lease what its client is spending.
pub(super) fn refuse(state: &State, id: HoldId) -> Result<(), Rejection> {
    if !state.hold_flags(id).lease {
        return Ok(());
    }
    let problem = format!("hold {id} is a lease, which takes only reports; see: quorate lease --help");
    Err(refusal(reason::HOLD_IS_LEASE, problem))
}
