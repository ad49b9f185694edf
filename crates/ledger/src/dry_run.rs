//! Dry runs of many reservations on one state, each as if it were the only one.
//!
//! They are cheaper than previews: nothing is folded, and a denial does not look for the time at which it would fit.

use std::sync::Arc;

use super::LogTime;
use super::apply::advance;
use super::automation::auto_create;
use super::command::{Command, Reserve};
use super::decide::reserve::reserve_unexplained;
use super::decide::{Context, Decided, Decision};
use super::event::{Cause, Event};
use super::outcome::Verdict;
use super::rejection::Rejection;
use super::state::State;

/// The state in which a reservation was decided.
#[derive(Clone, Copy)]
pub struct DryRun<'a> {
    pub state: &'a State,
    pub now: LogTime,
    actor: &'a Arc<str>,
}

/// Takes the verdict on each reservation.
pub type DryRunVisitor<'a> = &'a mut (dyn FnMut(DryRun<'_>, &Reserve, Verdict) + Send);

impl DryRun<'_> {
    /// Decides another reservation, without regard to permissions.
    pub fn check(self, reserve: &Reserve) -> Result<(), Rejection> {
        self.decide(reserve, false).map(drop)
    }

    /// As [`Self::check`], for a preemptible hold.
    pub fn check_preemptible(self, reserve: &Reserve) -> Result<(), Rejection> {
        self.decide(reserve, true).map(drop)
    }

    fn decide(self, reserve: &Reserve, preemptible: bool) -> Decided {
        let Self { state, now, actor } = self;
        reserve_unexplained(
            Context { state, now, actor, places_later: false, force: false },
            reserve,
            preemptible,
        )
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
    let changed = state.changed.mark();
    state.undo = Some(Vec::new());
    let now = time.max(state.time());
    advance(state, now);
    let asker = state.asker(actor, now).map(|asker| asker.for_dry_run());
    let swept = state.undo.take();
    for reserve in reservations {
        // A rule may create the scope, which the next reservation must not see.
        state.undo = Some(Vec::new());
        let command = Command::Reserve(reserve.clone());
        let permitted = asker.as_ref().map_or(Ok(()), |asker| asker.permit(state, now)?.request(&command));
        let decided = permitted.and_then(|()| {
            let first = DryRun { state, now, actor }.decide(reserve, false);
            if let Err(Rejection::UnknownScopes(missing)) = &first
                && auto_create(state, now, &command, missing, &mut Vec::new())?
            {
                return DryRun { state, now, actor }.decide(reserve, false);
            }
            first
        });
        let decided = decided.and_then(|decision| {
            asker
                .iter()
                .try_for_each(|asker| asker.permit(state, now)?.decision(&decision.body))
                .map(|()| decision)
        });
        let revision = state.revision() + 1;
        let verdict = decided.map_err(Box::new).and_then(|Decision { body, touched }| {
            Event { revision, time: now, cause: Cause::Time, part: None, body, touched }.verdict()
        });
        visit(DryRun { state, now, actor }, reserve, verdict);
        state.roll_back();
    }
    state.undo = swept;
    state.roll_back();
    state.changed.truncate(changed);
}
