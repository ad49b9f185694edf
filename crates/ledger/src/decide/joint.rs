//! Limits, rates, cost and bookings in one step: all admit a change, or it is not made.

use std::num::NonZeroU64;
use std::sync::Arc;

use super::charge::{Admission, Admitted, Change};
use super::{Context, Rejection, State, bill, booked, booking, charge, firm, overflow, shared};
use crate::booking::Booking;
use crate::hold::{HoldFlags, HoldLine, PackedHold, Tags};
use crate::itemization::ItemizedCost;
use crate::labels::Labels;
use crate::lots::Reversal;
use crate::resource::ResourceId;
use crate::scope::ScopeId;
use crate::sharing::Waiter;

/// What changes at the scope of a line, and so at all its ancestors.
pub(super) type LineChange = (ScopeId, ResourceId, Change);

/// What a command does to a hold, or spends without one.
pub(super) struct Step<'a> {
    /// Without their cost.
    pub(super) changes: Vec<LineChange>,
    pub(super) before: Option<&'a PackedHold>,
    /// The lines of the hold afterwards.
    pub(super) after: &'a [HoldLine],
    pub(super) expires_at: Option<NonZeroU64>,
    /// What the hold draws on.
    pub(super) booking: Option<&'a Booking>,
    /// `None` keeps those of `before`.
    pub(super) tags: Option<&'a Arc<Tags>>,
    pub(super) reversal: Option<&'a Reversal>,
    /// Whether it records use that has happened, which neither a lock nor a missing price refuses.
    pub(super) is_actual: bool,
    /// They price a spend for which the labels of `tags` lack a required price.
    pub(super) fallback_labels: Option<&'a Labels>,
    /// Of a new hold.
    pub(super) preemptible: bool,
    pub(super) waiter: Option<&'a Waiter>,
    /// `None` keeps those of `before`.
    pub(super) new_flags: Option<HoldFlags>,
}

impl Step<'_> {
    pub(super) fn new(changes: Vec<LineChange>) -> Self {
        Self {
            changes,
            before: None,
            after: &[],
            expires_at: None,
            booking: None,
            tags: None,
            reversal: None,
            is_actual: false,
            fallback_labels: None,
            preemptible: false,
            waiter: None,
            new_flags: None,
        }
    }

    pub(super) fn labels(&self) -> Labels {
        self.tags.map(|tags| tags.labels.clone()).or_else(|| Some(self.before?.labels())).unwrap_or_default()
    }

    pub(super) fn flags(&self, state: &State) -> HoldFlags {
        self.new_flags.or_else(|| Some(state.hold_flags(self.before?.id))).unwrap_or_default()
    }

    /// As [`State::planned_end`], of the hold afterwards.
    pub(super) fn planned_end(&self, state: &State) -> Option<NonZeroU64> {
        self.expires_at.filter(|_| !self.flags(state).lasting)
    }
}

impl State {
    #[inline]
    #[doc(hidden)]
    pub fn has_prices_or_bookings(&self) -> bool {
        // Every lease has a billing, priced or not.
        !self.prices.is_empty() || self.billings.len() > self.pool.all_leases || !self.timelines.is_empty()
    }
}

/// The accounts after a step, and its cost. The locks of its own lines have been checked.
#[inline]
pub(super) fn admit(
    cx: Context<'_>,
    mut step: Step<'_>,
    admission: Admission,
) -> Result<(Admitted, Option<ItemizedCost>), Rejection> {
    let state = cx.state;
    let is_pooled = step.after.iter().any(|line| state.is_pooled((line.scope, line.resource)));
    let may_cost = state.has_prices_or_bookings() || step.reversal.is_some() || step.flags(state).lease;
    if !may_cost && !is_pooled {
        let admitted = charge::admit(cx, &charge::charges(state, step.changes.iter().copied()), admission)?;
        return overflow::check_step(cx, &step, None, admission.is_checked).map(|()| (admitted, None));
    }
    if let Some(booking) = step.booking.filter(|_| admission.is_checked && !cx.force) {
        booking::check_left(cx, booking, &step)?;
    }
    let is_refusable = admission.is_checked && !step.is_actual;
    let bill = if may_cost { bill::of(cx, &step, admission)? } else { None };
    if is_refusable && !state.price_lists.is_empty() {
        super::price::check_priced(cx, &step, bill.as_ref().map(|bill| &bill.costing.0))?;
    }
    let mut intrusions = booked::intrusions(cx, booked::jumps_of(state, &step));
    if is_pooled && admission.metering.takes_tokens {
        if intrusions.is_empty() && !state.timelines.is_empty() {
            intrusions = firm::unlent(cx, firm::jumps_of(cx, &step), step.before, false);
        }
        intrusions.extend(shared::intrusions(cx, &step));
    }
    let (mut billed, cost) = bill.map_or((Vec::new(), None), |bill| (bill.changes, Some(bill.costing)));
    if is_refusable && step.flags(state).defer_cost {
        billed.extend(bill::deferred(cx, &step));
    }
    if is_refusable && !billed.is_empty() {
        charge::check_locks(state, &charge::charges(state, billed.iter().copied()))?;
    }
    step.changes.extend(billed);
    let mut charges = charge::charges(state, step.changes.iter().copied());
    if let Some(reversal) = step.reversal {
        charge::add_offsets(state, &mut charges, reversal);
    }
    let admitted = charge::admit(cx, &charges, Admission { is_drawn: step.booking.is_some(), ..admission });
    let admitted = booked::join(admitted, intrusions, admission.force)?;
    overflow::check_step(
        cx,
        &step,
        cost.as_ref().and_then(|(cost, _)| cost.billing.as_ref()),
        admission.is_checked,
    )?;
    Ok((admitted, cost))
}
