//! This node's evidence that its leader and its peers are alive. `election` acts on it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

use super::election::SLACK;
use super::types::NodeId;

/// Marks the heartbeats of a leader without a quorum. They renew no lease, so that a follower which also reaches the
/// other nodes can help to elect one of them.
pub(super) const NO_QUORUM: &str = "quorate-no-quorum";

/// Clones share their state.
#[derive(Debug, Clone, Default)]
pub(super) struct Liveness(Arc<Mutex<Evidence>>);

#[derive(Debug)]
pub(super) struct Evidence {
    /// For so long after a leader's message, this node neither campaigns nor grants a pre-vote.
    pub lease: Duration,
    lease_end: Instant,
    /// The last message from a leader with a quorum.
    pub contact: Instant,
    pauses: usize,
    /// Whether this node leads without a quorum.
    pub lacks_quorum: bool,
    /// Why the last call to a peer failed.
    pub failures: BTreeMap<NodeId, String>,
}

impl Default for Evidence {
    fn default() -> Self {
        let (now, failures) = (Instant::now(), BTreeMap::new());
        Self { lease: Duration::ZERO, lease_end: now, contact: now, pauses: 0, lacks_quorum: false, failures }
    }
}

impl Liveness {
    pub(super) fn lock(&self) -> MutexGuard<'_, Evidence> {
        self.0.lock().expect("nothing panics while it holds the evidence")
    }

    pub(super) fn note_leader(&self) {
        let (mut evidence, now) = (self.lock(), Instant::now());
        (evidence.contact, evidence.lease_end) = (now, now + evidence.lease);
    }

    /// An election gets as long again as this node has lacked a leader. That covers the round trips and syncs so far,
    /// however slow they are, and is an exponential backoff when elections fail.
    pub(super) fn note_election(&self) {
        let mut evidence = self.lock();
        let backoff = evidence.contact.elapsed().clamp(evidence.lease, evidence.lease + SLACK);
        evidence.lease_end = Instant::now() + backoff;
    }

    /// Stops the election timer while this node is the slow one: the leader sends no heartbeat before the last is answered.
    pub(super) fn pause(&self) -> Pause {
        self.lock().pauses += 1;
        Pause(self.clone())
    }

    /// `None` while the lease holds.
    pub(super) fn expired_at(&self) -> Option<Instant> {
        let evidence = self.lock();
        Some(evidence.lease_end).filter(|end| evidence.pauses == 0 && *end <= Instant::now())
    }
}

pub(super) struct Pause(Liveness);

impl Drop for Pause {
    fn drop(&mut self) {
        let mut evidence = self.0.lock();
        evidence.pauses -= 1;
        evidence.lease_end = evidence.lease_end.max(Instant::now());
    }
}
