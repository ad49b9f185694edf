//! How new the answer of a read must be, and the state that is.
//!
//! What a node may answer without asking anybody it knows by itself: how far it has come (`AtLeast`),
//! and since when its state shows everything there was (`Stale`). That is counted by the monotonic
//! clock of this node alone, so that no clock that is set wrong makes an answer older than it says.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_base::planted::{Bug, planted};
use quorate_engine::replica::StateGuard;
use quorate_ledger::{LogTime, Revision, State};
use tokio::time::Instant;

/// How new an answer must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Read {
    /// At least everything that was acknowledged anywhere before the call.
    Linearizable,
    /// At least this revision.
    AtLeast(Revision),
    /// At least everything that was acknowledged anywhere so long before the call.
    Stale(Duration),
    /// Exactly as it was after this revision.
    AtRevision(Revision),
    /// Exactly as it was at this log time, after all that was decided up to it.
    AtTime(LogTime),
}

/// A state that is as new as was asked for. Nothing may be awaited while it lives.
pub enum View<'a> {
    /// Of now.
    Live(StateGuard<'a>),
    /// Of the past.
    Past(Arc<State>),
}

impl Deref for View<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        match self {
            Self::Live(state) => state,
            Self::Past(state) => state,
        }
    }
}

/// Since when the state of this node is known to show everything that was acknowledged anywhere.
#[derive(Debug, Default)]
pub(super) struct Freshness(Mutex<Option<Instant>>);

impl Freshness {
    /// The state shows everything that was acknowledged before this moment.
    pub(super) fn note(&self, moment: Instant) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *known = (*known).max(Some(moment));
    }

    pub(super) fn known(&self) -> Option<Instant> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the state shows everything that was acknowledged so long before a moment.
    pub(super) fn reaches(&self, moment: Instant, max_lag: Duration) -> bool {
        self.known().is_some_and(|known| {
            moment.saturating_duration_since(known) <= max_lag || planted(Bug::StaleBoundIgnored)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_answer_is_as_old_as_the_last_moment_of_which_everything_is_known() {
        let freshness = Freshness::default();
        let moment = Instant::now();
        let ms = Duration::from_millis;
        assert!(!freshness.reaches(moment, ms(1_000_000)));
        freshness.note(moment + ms(20));
        // An earlier question may be answered later.
        freshness.note(moment + ms(10));
        assert!(freshness.reaches(moment + ms(50), ms(30)));
        assert!(!freshness.reaches(moment + ms(50), ms(29)));
        // It was asked after the call.
        assert!(freshness.reaches(moment, ms(0)));
    }
}
