//! When a node that has just started may stand for election: later than the others, if they have lost
//! their leader meanwhile.
//!
//! One that breaks when it leads, over a damaged entry of its log for example, and is started again by
//! whoever watches over it, would otherwise be the first to stand each time: it has heard of no leader yet,
//! and the others wait longest for the one they heard last, which is itself. They would be without a leader
//! for as long as it is started again.

use std::future::pending;
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::sleep;

use crate::context::Context;

/// Lets the node stand when the others have had time to elect one of themselves.
pub(crate) async fn run(delay: Weak<ElectionDelay>) {
    let Some((raft, rest)) = delay.upgrade().map(|delay| (delay.context.raft.clone(), delay.silence()))
    else {
        return;
    };
    sleep(rest).await;
    raft.runtime_config().elect(true);
    drop(raft);
    pending::<()>().await;
}

/// Enables elections on this node after a delay at start.
pub(crate) struct ElectionDelay {
    context: Arc<Context>,
}

impl ElectionDelay {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context }
    }

    /// How long to let others go first.
    fn silence(&self) -> Duration {
        let is_alone = {
            let metrics = self.context.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.voter_ids().eq([self.context.id])
        };
        if is_alone {
            return Duration::ZERO;
        }
        // They stand at the latest so long after the last they heard of a leader; and nodes that start
        // together must not stand together.
        let longest = quorate_engine::raft::election::timeout(&self.context.raft);
        longest * 2 + self.context.rng.jitter(longest)
    }
}
