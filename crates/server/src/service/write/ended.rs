//! Whether the hold of a replayed answer has ended. The ledger remembers only the first outcome.

use std::time::Duration;

use quorate_ledger::outcome::Note;
use quorate_ledger::{Grant, Granted, HoldId};
use quorate_node::Read;
use tokio::time::Instant;

use super::finish::CommandResult;
use crate::service::{Caller, Service};

/// The longest wait for this replica to catch up.
const MAX_WAIT: Duration = Duration::from_secs(1);

pub(super) fn hold_of(grant: &Grant) -> Option<HoldId> {
    match grant.what {
        Granted::Hold { hold, .. }
        | Granted::Waiting { hold, .. }
        | Granted::Lease { hold, .. }
        | Granted::Alternative { hold, .. } => Some(hold),
        Granted::Version(_) | Granted::Booking(_) | Granted::Increase(..) | Granted::Done => None,
    }
}

fn holds_of(grant: &Grant) -> impl Iterator<Item = HoldId> {
    grant.details().parts.iter().chain([grant]).filter_map(hold_of)
}

impl Service {
    /// Waits until this replica has every acknowledged release. The commands are done in any case, so a timeout gives
    /// a note and no failure.
    pub(super) async fn catch_up_for_replays(&self, mut grants: Vec<&mut Grant>, caller: &Caller) {
        grants.retain(|grant| holds_of(grant).next().is_some());
        let now = Instant::now();
        let until = now + MAX_WAIT.min(caller.deadline.saturating_duration_since(now) / 2);
        if !grants.is_empty() && self.node.reach(Read::Linearizable, until).await.is_err() {
            let note =
                [Note { scope: None, text: "the hold may have ended: this node is behind".to_owned() }];
            for grant in grants {
                *grant = grant.clone().with_notes([grant.notes(), &note].concat());
            }
        }
    }

    #[inline]
    pub(super) fn find_ended_holds(&self, done: &mut CommandResult) {
        if !done.replayed {
            return;
        }
        let state = self.node.state();
        // A replica that is behind lacks live holds too.
        if state.revision() >= done.revision {
            let has_ended =
                |id: &HoldId| state.lines_named(*id).is_none() || state.awaits_sweep(*id, state.time());
            done.ended_holds = holds_of(&done.grant).filter(has_ended).collect();
        }
    }
}
