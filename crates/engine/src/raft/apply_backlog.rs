//! Backpressure on a follower that receives entries faster than it applies them.
//!
//! openraft prefetches up to 1,024 committed entries for the state machine, whatever their size. To bound that memory,
//! an append stream pauses after each window of bytes until the commit index of the previous pause is applied. It never
//! waits for an uncommitted entry, whose commit could need the next request.

use openraft::EntryPayload;

use super::types::Entry;

const WINDOW_BYTES: usize = 16 << 20;

/// The window of one append stream.
#[derive(Debug, Default)]
pub(super) struct ApplyBacklog {
    bytes: usize,
    /// The local commit index when the window opened.
    committed: Option<u64>,
}

impl ApplyBacklog {
    /// Counts received entries. Returns the index that must be applied before they are passed on, if any.
    pub(super) fn receive(&mut self, entries: &[Entry], committed: Option<u64>) -> Option<u64> {
        for entry in entries {
            if let EntryPayload::Normal(payload) = &entry.payload {
                self.bytes += payload.0.len();
            }
        }
        if self.bytes < WINDOW_BYTES {
            return None;
        }
        std::mem::replace(self, Self { bytes: 0, committed }).committed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{LeaderId, LogId, Payload};

    #[test]
    fn a_full_window_waits_for_the_commit_index_of_the_previous_one() {
        let log_id = LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index: 1 };
        let half =
            [Entry { log_id, payload: EntryPayload::Normal(Payload(vec![0; WINDOW_BYTES / 2].into())) }];
        let mut backlog = ApplyBacklog::default();
        let awaited = [1, 2, 3, 4, 5, 6].map(|committed| backlog.receive(&half, Some(committed)));
        assert_eq!(awaited, [None, None, None, Some(2), None, Some(4)]);
    }
}
