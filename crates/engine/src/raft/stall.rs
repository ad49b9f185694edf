//! Detects that the log's syncs or `apply` make no progress on this node. The node compares that with its peers.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{Log, Peers, Raft, election};
use crate::replica::Progress;

const POLL: Duration = Duration::from_millis(250);

/// A stall is overdue after so long, or after so many election timeouts if that is longer.
const PATIENCE: Duration = Duration::from_secs(5);
const ELECTION_TIMEOUTS: u32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Disk,
    Apply,
}

/// Pending work of which nothing has completed for a while.
#[derive(Debug, Clone, Copy)]
pub struct Stall {
    pub cause: Cause,
    pub patience: Duration,
    /// When the oldest pending work began, which is before `since` if it has queued.
    pub submitted: Instant,
    pub since: Instant,
    /// The last log entry that got through.
    pub index: u64,
    /// Whether other nodes have shown that the work is not slow everywhere.
    pub is_local: bool,
}

impl Stall {
    pub fn is_overdue(&self) -> bool {
        self.since.elapsed() >= self.patience
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let symptom = match self.cause {
            Cause::Disk => "its disk has completed no sync",
            Cause::Apply => "it has applied no committed log entry",
        };
        let verdict = if self.is_local { ", while other nodes go on, so it is out of service" } else { "" };
        write!(f, "stalled: {symptom} for {} s{verdict}", self.since.elapsed().as_secs())
    }
}

/// The current stall of a node.
#[derive(Debug, Default)]
pub struct Stalls(Mutex<Option<Stall>>);

impl Stalls {
    fn lock(&self) -> MutexGuard<'_, Option<Stall>> {
        self.0.lock().expect("nothing panics while it holds the stall")
    }

    pub fn current(&self) -> Option<Stall> {
        *self.lock()
    }

    /// Does nothing if that stall has ended meanwhile.
    pub fn mark_local(&self, stall: &Stall) {
        self.lock().iter_mut().for_each(|current| current.is_local |= current.since == stall.since);
    }

    fn note(&self, found: Option<Stall>) {
        let mut current = self.lock();
        if current.map(|stall| stall.since) != found.map(|stall| stall.since) {
            if current.is_some_and(|stall| stall.is_overdue()) {
                tracing::info!("the stall is over");
            }
            *current = found;
        }
    }
}

/// Runs until the engine ends. It takes no lock of the state, which a stalled `apply` holds.
pub(super) async fn run(raft: Raft, log: Log, peers: Arc<Peers>, progress: watch::Receiver<Progress>) {
    let patience = PATIENCE.max(election::timeout(&raft) * ELECTION_TIMEOUTS);
    // The applied index, and since when it has been behind the commit index.
    let mut behind: Option<(Option<u64>, Instant)> = None;
    let mut logged = None;
    while raft.metrics().borrow_watched().running_state.is_ok() {
        let applied = progress.borrow().index;
        behind = (log.committed_index() > applied)
            .then(|| behind.filter(|(index, _)| *index == applied).unwrap_or((applied, Instant::now())));
        let of_disk =
            log.pending_sync().map(|(index, submitted, since)| (Cause::Disk, index, submitted, since));
        let of_apply = behind.map(|(index, since)| (Cause::Apply, index.unwrap_or(0), since, since));
        let oldest = of_disk.into_iter().chain(of_apply).min_by_key(|(.., since)| *since);
        let stall = |(cause, index, submitted, since)| Stall {
            cause,
            patience,
            submitted,
            since,
            index,
            is_local: false,
        };
        peers.stalls().note(oldest.map(stall));
        if let Some(stall) = peers.stalls().current().filter(Stall::is_overdue)
            && logged.replace(stall.since) != Some(stall.since)
        {
            tracing::warn!("this node is {stall}");
        }
        sleep(POLL).await;
    }
}
