//! Shared pools: guarantees, borrowing and reclaim.
//!
//! A pool has a limit, and each team below it has a *guarantee*. Other teams may borrow a guarantee while it is idle.
//! That is safe only if the borrowed capacity can be taken back, so a hold is either *preemptible* or *firm*
//! (non-preemptible), and the two kinds pass different tests.
//!
//! # The formula
//!
//! Both tests compare a *load* with the limit, at every enforced quota of the request's path:
//!
//! ```text
//! load(scope) = own use + Σ over children of max(floor(child), load(child))
//! ```
//!
//! The floor makes a team count even while it is idle.
//!
//! | test | applies to | use | floor |
//! |---|---|---|---|
//! | [`View::Current`](crate::pool::View) | every request | all holds | the part of the guarantee that is not lent |
//! | [`View::Firm`](crate::pool::View) | firm requests and bookings | firm holds | the whole guarantee |
//!
//! The second test keeps the promise: if all preemptible holds ended, every team would have its whole guarantee.
//!
//! For example, a pool of 64 GPUs guarantees 32 to vision and 32 to speech, and both lend everything. A firm request
//! of vision for 48 has the firm load max(32, 48) + max(32, 0) = 80, and is denied. As a preemptible request it has the
//! load 48 + 0 = 48, and is granted. `pool_example.golden` runs this example.
//!
//! # Reclaim
//!
//! Now speech asks for its 32 and waits. The load would be 80, so 16 GPUs are missing.
//!
//! 1. Speech stays within its guarantee, so its request may preempt the holds of teams that borrow. A request that only
//!    borrows has two lesser rights: it may preempt holds of a lower priority in its own scope and, as the head of the
//!    queue, the holds that were backfilled ahead of it.
//! 2. The scheduler picks *victims* among the preemptible holds. At each level of the tree it takes the child that
//!    borrows most for its weight, and there the lowest priority and then the newest hold. Once the request fits, it
//!    spares the victims that turn out not to be needed. Here the victim is vision's hold.
//! 3. The victims get a *notice*, which is their grace period. The request becomes a *claimant*: its 32 GPUs count in
//!    the loads from now on, so that no other request takes the capacity as it comes free.
//! 4. The claimant starts as soon as it fits. If vision releases 16 GPUs in time, its notice is withdrawn. Otherwise
//!    its whole hold ends with the notice. A hold that must confirm its release stays, and becomes *overdue*.
//!
//! # The files
//!
//! A request must leave the capacity of bookings (`booked`), of guarantees (`firm`), of claimants (`shared`) and of the
//! `heads` of the queue, and must fit scheduled `cuts`. Otherwise it may `queue` and `reclaim`. `pool::load` keeps the
//! loads up to date, and `apply::scheduler` chooses the next waiter.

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
