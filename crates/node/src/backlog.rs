//! How much waits in a node, for metrics.

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::NodeId;

use super::Node;

pub struct Backlog {
    /// Of the write queue.
    pub commands: usize,
    pub bytes: usize,
    /// That wait for a read index.
    pub reads: usize,
    /// Of a leader: the log entries that each peer has not acknowledged.
    pub replication: Vec<(NodeId, u64)>,
}

impl Node {
    pub fn backlog(&self) -> Backlog {
        let (commands, bytes) = self.writes.queued();
        let metrics = self.context.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        let peers = metrics.replication.iter().flatten().filter(|(peer, _)| **peer != self.id());
        let replication = peers
            .map(|(peer, matched)| (*peer, last.saturating_sub(matched.map_or(0, |matched| matched.index))))
            .collect();
        Backlog { commands, bytes, reads: self.reads.queued(), replication }
    }
}
