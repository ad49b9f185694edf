//! Dry runs of many reservations on one state, each as if it were the only one.
//!
//! They are cheaper than previews: nothing is folded, and a denial does not look for the time at which it would fit.

use std::sync::Arc;

use crate::apply::Recorder;
use crate::command::{Action, Reserve};
use crate::decide::reserve::Attempt;
use crate::decide::{self, Context, Decided};
use crate::outcome::Verdict;
use crate::{Cause, Command, LogTime, Rejection, State};

/// The state in which a reservation was decided.
#[derive(Clone, Copy)]
pub struct DryRun<'a> {
    pub state: &'a State,
    pub now: LogTime,
}

/// Takes the verdict on each reservation.
pub type DryRunVisitor<'a> = &'a mut (dyn FnMut(DryRun<'_>, &Reserve, Verdict) + Send);

impl DryRun<'_> {
    /// Decides another reservation, without regard to permissions.
    pub fn check(self, reserve: &Reserve) -> Result<(), Rejection> {
        self.decide(reserve).map(drop)
    }

    /// As [`Self::check`], for a preemptible hold.
    pub fn check_preemptible(self, reserve: &Reserve) -> Result<(), Rejection> {
        let mut preemptible = reserve.clone();
        preemptible.scheduling.preemptible = true;
        self.check(&preemptible)
    }

    fn decide(self, reserve: &Reserve) -> Decided {
        decide::reserve::reserve(Context::new(self.state, self.now), reserve, Attempt::default(), None, false)
    }
}

/// Decides each of some strict reservations. The state is as before afterwards.
pub fn dry_run_each(
    state: &mut State,
    time: LogTime,
    actor: &Arc<str>,
    reservations: &[Reserve],
    visit: DryRunVisitor<'_>,
) {
    let before_all = state.savepoint();
    let now = time.max(state.time());
    Recorder::new(state, now, &mut Vec::new()).begin(None, &mut Vec::clear);
    let asker = state.asker(actor, now).map(|asker| asker.for_dry_run());

    for reserve in reservations {
        // A rule may create the scope, which the next reservation must not see.
        let savepoint = state.savepoint();
        let command = Command::from(Action::Reserve(reserve.clone()));
        let decide = |cx: Context<'_>| DryRun { state: cx.state, now }.decide(reserve);
        let verdict = asker
            .as_ref()
            .map_or(Ok(()), |asker| asker.permit(state, now)?.request(&command))
            .and_then(|()| {
                let (mut decided, events) = (decide(Context::new(state, now)), &mut Vec::new());
                Recorder::new(state, now, events).review(
                    &mut decided,
                    &command.action,
                    asker.as_ref(),
                    decide,
                )?;
                decided
            })
            .map_err(Box::new)
            .and_then(|decision| decision.into_event(state.revision() + 1, now, Cause::Time, None).verdict());
        visit(DryRun { state, now }, reserve, verdict);
        state.roll_back(savepoint);
    }
    state.roll_back(before_all);
}
