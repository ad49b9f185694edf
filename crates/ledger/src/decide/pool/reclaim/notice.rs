//! When a notice ends: after the grace period of its victim, and no earlier than the victim's minimum run time.

use crate::{HoldId, HoldLine, LogTime, Place, State};

/// The longest minimum run time among the pools of a hold's resources.
///
/// A pool within another pool's guarantees is ignored. A team could otherwise register a resource of its own, and
/// protect its borrowed GPUs by the minimum run time of that resource.
pub(crate) fn min_run_ms(state: &State, lines: &[HoldLine]) -> u64 {
    let pools = || lines.iter().filter_map(|line| state.tree.pool_of(line.place()));
    let is_inner = |pool: &Place| {
        pools().any(|outer| outer.0 != pool.0 && state.is_within(pool.0, outer.0) && state.is_shared(outer))
    };
    let set = pools().filter_map(|pool| Some((pool, state.sharing_at(pool).min_run_ms?)));
    set.filter(|(pool, _)| !is_inner(pool)).map(|(_, ms)| ms).max().unwrap_or(0)
}

/// Whether a live hold would outlast an ordinary notice that is given at `time`.
pub(super) fn is_protected(state: &State, id: HoldId, time: LogTime) -> bool {
    state.live_hold(id).is_some_and(|hold| {
        let min_run_ms = min_run_ms(state, &hold.lines);
        min_run_ms > 0
            && hold.created_at.saturating_add(min_run_ms)
                > time.saturating_add(state.tree.notice_of(&hold.lines))
    })
}

/// The end of a notice that is given at `time`.
pub(crate) fn end(state: &State, lines: &[HoldLine], granted_at: LogTime, time: LogTime) -> LogTime {
    let ordinary = time.saturating_add(state.tree.notice_of(lines));
    ordinary.max(granted_at.saturating_add(min_run_ms(state, lines)))
}

impl State {
    /// Of a victim under a minimum run time: the time from which only its ordinary notice remains.
    pub fn notice_start(&self, id: HoldId) -> Option<LogTime> {
        let (notice, hold) = (self.preemptible(id)?.notice?, self.live_hold(id)?);
        (min_run_ms(self, &hold.lines) > 0)
            .then(|| notice.until.saturating_sub(self.tree.notice_of(&hold.lines)))
    }
}
