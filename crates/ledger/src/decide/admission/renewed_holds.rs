//! The times of a denial as its caller is told them. It is a read, and changes no decision.
//!
//! A recorded denial assumes that every hold expires. But a running job renews its hold, so that time may never come.

use super::charge::{Change, Charge};
use super::explain::{DEADLINES, fits_at};
use crate::decide::Context;
use crate::outcome::Blocking;
use crate::tree::Rule;
use crate::{Amount, HoldId, LogTime, Place, Rejection, ResourceKind, State};

impl State {
    /// Replaces or removes each time of a denial that the renewal of a hold would move.
    pub fn assume_renewals(&self, rejection: &mut Rejection, now: LogTime) {
        match rejection {
            Rejection::PartFailed { rejection, .. } => self.assume_renewals(rejection, now),
            Rejection::Denied(all) => {
                let cx = Context::new(self, now.max(self.time()));
                for blocking in all.iter_mut().filter(|blocking| blocking.may_await_expiry()) {
                    blocking.fits_at = fits_despite_renewals(cx, blocking);
                }
            }
            _ => {}
        }
    }
}

fn fits_despite_renewals(cx: Context<'_>, blocking: &Blocking) -> Option<LogTime> {
    let (state, recorded) = (cx.state, blocking.fits_at?);
    let scope = state.scope_at(&blocking.quota.scope)?;
    let resource = state.resource_id(&blocking.quota.resource)?;
    let place = (scope.id, resource);
    let deadlines = state.holds.deadlines().take(DEADLINES);
    if blocking.rule == Rule::Booked {
        let mut due = deadlines.filter(|(expiry, _)| *expiry == recorded);
        let is_movable =
            due.any(|(_, id)| latest_end(state, id) != Some(recorded) && held(state, id, place) > 0);
        return (!is_movable).then_some(recorded);
    }
    let ends: Vec<_> = deadlines
        .filter_map(|(_, id)| Some((latest_end(state, id)?.max(cx.now), held(state, id, place))))
        .collect();
    // A request that only begins to accrue needs the least unit.
    let asked = Amount::new(blocking.requested, state.resource(resource).decimals).ok()?.units().max(1);
    let time = fits_at(cx, &Charge::new(scope, resource, Change::default(), 0), asked, &ends)?;
    // Most holds of a budget are estimates that are settled soon, so the next period would be far too late.
    let is_useful = time <= recorded || state.resource(resource).kind == ResourceKind::Capacity;
    is_useful.then_some(time.max(recorded))
}

/// The time past which no renewal keeps a hold, and at which it gives back what it holds.
fn latest_end(state: &State, id: HoldId) -> Option<LogTime> {
    if state.hold_flags(id).lease {
        return None;
    }
    let notice = state.preemptible(id).filter(|terms| !terms.confirm_release).and_then(|terms| terms.notice);
    let run = state.job_terms(id).run;
    notice.map(|notice| notice.until).into_iter().chain(run.map(|run| run.ends_at)).min()
}

/// The uncommitted units of a hold at and below a place.
fn held(state: &State, id: HoldId, place: Place) -> i128 {
    let hold = state.live_hold(id).expect("a deadline is that of a live hold");
    hold.lines.iter().filter(|line| state.is_below(line.place(), place)).map(|line| line.held.units()).sum()
}
