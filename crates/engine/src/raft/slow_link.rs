//! Heartbeats, and the warning about a link that is too slow for them.
//!
//! A heartbeat times out after `heartbeat_ms`, because openraft sends no other while one is in flight. Linearizable
//! reads wait for a quorum of heartbeats, so over a longer round trip they stall although every node is up.

use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::network::RPCOption;
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::types::NodeId;

/// How much longer its answer is awaited, only to tell a slow node from one that is down.
const PATIENCE: Duration = Duration::from_secs(1);

/// For so long all answers must be late before the warning. Those after a pause come late too, but all at once.
const SUSTAINED: Duration = Duration::from_secs(2);

/// The least time between two warnings about one node.
const REPEAT: Duration = Duration::from_secs(60);

/// The heartbeats to one node.
#[derive(Debug, Clone, Default)]
pub(super) struct Heartbeats(Arc<Mutex<Lateness>>);

#[derive(Debug, Default)]
struct Lateness {
    /// The first late answer since one came in time, or none came.
    since: Option<Instant>,
    latest: Option<Instant>,
    warned: Option<Instant>,
}

impl Heartbeats {
    /// Waits for the whole interval, not the three quarters that openraft recommends.
    pub(super) async fn send<T: 'static>(
        &self,
        target: NodeId,
        option: &RPCOption,
        call: impl Future<Output = Result<T, Status>> + Send + 'static,
    ) -> Result<T, Status> {
        let (sent, interval) = (Instant::now(), option.hard_ttl());
        let mut call = Box::pin(call);
        if let Ok(answer) = timeout(interval, &mut call).await {
            self.lock().since = None;
            return answer;
        }
        let this = self.clone();
        tokio::spawn(async move {
            if !matches!(timeout(PATIENCE, call).await, Ok(Ok(_))) {
                this.lock().since = None;
            } else if this.lock().note_late(Instant::now()) {
                warn(target, sent.elapsed(), interval);
            }
        });
        Err(Status::deadline_exceeded(format!("no answer within raft.heartbeat_ms ({interval:?})")))
    }

    fn lock(&self) -> MutexGuard<'_, Lateness> {
        self.0.lock().expect("nothing panics while it holds the lateness")
    }
}

impl Lateness {
    /// Notes a late answer. Returns whether to warn.
    fn note_late(&mut self, now: Instant) -> bool {
        // A late answer of a term long past says nothing about the link now.
        if self.latest.replace(now).is_some_and(|latest| now - latest >= REPEAT) {
            self.since = None;
        }
        let is_sustained = now - *self.since.get_or_insert(now) >= SUSTAINED;
        let is_due = is_sustained && self.warned.is_none_or(|warned| now - warned >= REPEAT);
        if is_due {
            self.warned = Some(now);
        }
        is_due
    }
}

fn warn(node: NodeId, round_trip: Duration, interval: Duration) {
    tracing::warn!(
        "node {node} answers heartbeats after {} ms, and raft.heartbeat_ms is {}: linearizable reads stall unless a \
         quorum answers within it; raise raft.heartbeat_ms above the round trip on all nodes, and the election \
         timeouts with it",
        round_trip.as_millis(),
        interval.as_millis(),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sustained_lateness_is_warned_of_and_once_a_minute() {
        let (mut lateness, begin) = (Lateness::default(), Instant::now());
        let warned = (0..100).filter(|second| lateness.note_late(begin + Duration::from_secs(*second)));
        assert_eq!(warned.collect::<Vec<_>>(), [2, 62]);
        assert!(!lateness.note_late(begin + 10 * REPEAT), "one late answer after a long gap");
    }
}
