//! The rules of shared pools and bookings. A request must leave the room of bookings (`booked`), of guarantees (`firm`),
//! of claimants (`shared`) and of `heads`, and fit scheduled `cuts`. Otherwise it may `queue`, and `reclaim` room.

pub(super) mod booked;
pub(crate) mod booking;
pub(crate) mod cuts;
pub(crate) mod firm;
pub(crate) mod forecast;
pub(crate) mod heads;
pub(super) mod job;
pub(crate) mod queue;
pub(crate) mod reclaim;
pub(crate) mod renewals;
pub(crate) mod shared;

use super::admission::Step;
use super::admission::charge::Admission;
use super::{Context, legacy};
use crate::event::Overrun;
use crate::rules;

/// The places at which a step would take room that is kept for others.
#[inline]
pub(super) fn intrusions(cx: Context<'_>, step: &Step<'_>, admission: Admission) -> Vec<Overrun> {
    if !cx.state.has(rules::FAIR_SHARING) {
        return legacy::intrusions(cx, step, admission);
    }
    let mut found = if step.is_firm(cx.state) { booked::of_step(cx, step) } else { Vec::new() };
    if admission.metering.takes_tokens && (step.preemptible || step.is_pooled(cx.state)) {
        // One warning about bookings is enough.
        found.extend(shared::intrusions(Context { force: admission.force && found.is_empty(), ..cx }, step));
    }
    if found.is_empty() && admission.metering.takes_tokens {
        found = cuts::of_step(cx, step);
    }
    found
}
