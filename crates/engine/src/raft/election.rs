//! The election timer, and the diagnosis of a lost quorum.
//!
//! openraft has one timeout for three things: detecting a dead leader, finishing an election, and the age of the
//! acknowledgements under which a leader accepts writes. Only the first should be short. So openraft's timeouts get
//! [`SLACK`] on top, and this timer applies the configured ones. No read relies on either, so only liveness does.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use openraft::{AsyncRuntime as _, Instant as _, RaftMetrics};
use rand::RngExt as _;
use tokio::time::{Instant, sleep_until};

use super::runtime::Runtime;
use super::{Log, NodeId, Peers, Raft, Settings, TypeConfig};

pub(super) const SLACK_MS: u64 = 2_500;

/// The time for slow round trips and syncs.
pub(super) const SLACK: Duration = Duration::from_millis(SLACK_MS);

/// Node ids begin at 1.
const NOBODY: NodeId = 0;

/// `raft.election_timeout_max_ms`, as it was configured.
pub fn timeout(raft: &Raft) -> Duration {
    Duration::from_millis(raft.config().election_timeout_max).saturating_sub(SLACK)
}

/// Runs until the engine ends.
pub(super) async fn run(raft: Raft, log: Log, peers: Arc<Peers>, settings: Settings) {
    let delays = settings.election_timeout_min_ms..settings.election_timeout_max_ms;
    let random_delay = || Duration::from_millis(Runtime::thread_rng().random_range(delays.clone()));
    let (mut delay, mut campaigned) = (random_delay(), Instant::now());
    let mut quorum =
        Quorum { patience: timeout(&raft) + SLACK, term: (0, campaigned), commit: (None, campaigned) };
    let metrics = raft.metrics();
    while metrics.borrow_watched().running_state.is_ok() {
        let problem = quorum.check(&metrics.borrow_watched(), &log);
        peers.report_quorum(problem);
        let mut wake = Instant::now() + Duration::from_millis(settings.heartbeat_ms);
        if let Some(expired) = log.liveness.expired_at()
            && raft.runtime_config().is_elect_enabled()
            && !raft.is_leader()
        {
            let due = expired.max(campaigned) + delay;
            if due > Instant::now() {
                wake = wake.min(due);
            } else if campaign(&raft, &log).await.is_ok() {
                (delay, campaigned) = (random_delay(), Instant::now());
            } else {
                return;
            }
        }
        sleep_until(wake).await;
    }
}

async fn campaign(raft: &Raft, log: &Log) -> Result<(), Fatal<TypeConfig>> {
    if let Some(vote) = log.vote().filter(|vote| vote.committed) {
        // openraft starts no pre-vote within its own, longer lease. A transfer to nobody only ends that lease.
        drop(raft.handle_transfer_leader(TransferLeaderRequest::new(vote, NOBODY, None)).await?);
    }
    raft.trigger().elect(true).await
}

struct Quorum {
    patience: Duration,
    /// The last term in which this node led, and since when.
    term: (u64, Instant),
    /// The commit index, and since when it has been behind the log.
    commit: (Option<u64>, Instant),
}

impl Quorum {
    /// Renews the lease of a leader that has a quorum, or describes why this node has none.
    fn check(&mut self, metrics: &RaftMetrics<TypeConfig>, log: &Log) -> Option<String> {
        let (now, leads, membership) =
            (Instant::now(), metrics.state.is_leader(), &metrics.membership_config);
        let committed = metrics.local_committed.map(|id| id.index);
        if !leads || committed != self.commit.0 || committed == metrics.last_log_index {
            self.commit = (committed, now);
        }
        if leads && self.term.0 != metrics.current_term {
            self.term = (metrics.current_term, now);
        }
        let others = || membership.voter_ids().filter(|id| *id != metrics.id);
        let silence = metrics.last_quorum_acked.map_or(now - self.term.1, |acked| acked.elapsed());
        let lacks_quorum = leads && silence > self.patience && others().next().is_some();
        if leads && !lacks_quorum {
            log.liveness.note_leader();
        }
        let mut evidence = log.liveness.lock();
        evidence.lacks_quorum = lacks_quorum;
        if membership.get_node(&metrics.id).is_none() {
            evidence.contact = now;
        }
        let (symptom, time) = match (leads, lacks_quorum) {
            (true, true) => ("no majority has answered this leader", silence),
            (true, false) => ("no majority has stored the next log entry", now - self.commit.1),
            (false, _) => ("this node has had no leader", now - evidence.contact),
        };
        if time <= self.patience {
            return None;
        }
        let cause = |id| {
            let lags = metrics
                .replication
                .as_ref()
                .and_then(|all| all.get(&id))
                .is_some_and(|has| has.map(|has| has.index) <= committed);
            let slow = (lags && !lacks_quorum).then_some("it answers, so its disk or its link is slow");
            Some(format!("node {id}: {}", evidence.failures.get(&id).map(String::as_str).or(slow)?))
        };
        let disk = log.slow_sync().map(|time| format!("a sync of this node's disk takes {time:.1?} or more"));
        let causes: Vec<_> = others().filter_map(cause).chain(disk).collect();
        let causes = if causes.is_empty() { String::new() } else { format!(" ({})", causes.join(", ")) };
        Some(format!("no quorum: {symptom} for {} s{causes}", time.as_secs()))
    }
}
