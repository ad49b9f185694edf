//! Adapters of the consensus engine: the log and the state machine on the stores, the network,
//! and the peer service. No rules live here.
//!
//! The state is flushed lazily, so a crash can lose applied entries from it. This is safe because:
//!
//! - an entry is durable in the logs of a quorum before it is applied;
//! - the log is purged only up to a snapshot, and a snapshot is flushed, so the lost entries can be replayed;
//! - after a restart, a node serves reads only once it has applied up to a read index again.

mod acknowledged;
pub mod address_book;
mod apply_backlog;
pub mod bootstrap;
pub mod election;
pub mod fault;
pub mod fence;
pub mod identity;
mod lineage;
mod liveness;
pub mod log_store;
pub mod network;
mod pace;
pub mod peers;
mod purge;
pub mod runtime;
pub mod service;
pub mod snapshot;
pub mod stall;
pub mod state_machine;
pub mod types;
pub mod wire;

use std::sync::Arc;

pub use fault::Faults;
pub use log_store::Log;
use openraft::async_runtime::WatchReceiver as _;
pub use peers::Peers;
use quorate_base::planted::{Bug, planted};
pub use state_machine::StateMachine;
use tokio::sync::watch;
pub use types::{Member, NodeId, Payload, Reply, TypeConfig};

/// The consensus engine of this node.
pub type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// How the consensus engine is to behave.
#[derive(Debug, Clone)]
pub struct Settings {
    /// How often a leader shows that it lives, in milliseconds.
    pub heartbeat_ms: u64,
    /// The shortest silence after which a follower stands for election, in milliseconds.
    pub election_timeout_min_ms: u64,
    /// The longest such silence.
    pub election_timeout_max_ms: u64,
    /// A snapshot is taken after this many log entries.
    pub snapshot_after_entries: u64,
    /// … or after this many bytes of them, of which half are kept behind it.
    pub snapshot_after_bytes: u64,
    /// How many entries are kept behind a snapshot, unless they have more bytes than that.
    pub keep_entries: u64,
}

/// Most entries in one append; bytes are capped separately by the log reader.
const MAX_ENTRIES_PER_APPEND: u64 = 1024;

/// How long a receiver may take nothing of a snapshot, about, before it is sent anew: after the last part it installs
/// all. One that stops answering is noticed by the keepalive of its connection long before.
const SNAPSHOT_TIMEOUT_MS: u64 = 600_000;

/// Starts the consensus engine on recovered stores.
pub async fn start(
    id: NodeId,
    cluster: &str,
    settings: &Settings,
    peers: Arc<Peers>,
    faults: Faults,
    log: Log,
    state_machine: StateMachine,
) -> Result<Raft, StartError> {
    // A snapshot flushes the state. Nodes that take theirs at different entries leave a quorum undisturbed.
    let snapshot_after = settings.snapshot_after_entries - settings.snapshot_after_entries / 37 * (id % 5);
    let config = openraft::Config {
        cluster_name: cluster.to_owned(),
        heartbeat_interval: settings.heartbeat_ms,
        election_timeout_min: settings.election_timeout_min_ms.saturating_add(election::SLACK_MS),
        election_timeout_max: settings.election_timeout_max_ms.saturating_add(election::SLACK_MS),
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: MAX_ENTRIES_PER_APPEND,
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(snapshot_after),
        // See `purge`.
        max_in_snapshot_log_to_keep: u64::MAX,
        backoff: Some("20ms 40ms 80ms ...400ms".to_owned()),
        enable_pre_vote: Some(true),
        // The node says when it may stand: others go first.
        enable_elect: planted(Bug::StandsAtOnce),
        // A restarted leader would otherwise campaign at once, ahead of the election delay.
        enable_leader_restore: Some(false),
        ..Default::default()
    };
    let config = config.validate().map_err(|error| StartError::Settings(error.to_string()))?;
    let applied = state_machine.0.position().last_applied.map(|applied| applied.index);
    log.check_follows(applied).map_err(StartError::Fatal)?;
    let progress = state_machine.0.progress();
    let snapshots = purge::Snapshots::default();
    let (tell, kept_from) = watch::channel(0);
    let network =
        network::Factory::new(Arc::clone(&peers), faults.clone(), &log, snapshots.clone(), kept_from);
    let raft: Raft = openraft::Raft::new(id, Arc::new(config), network, log.clone(), state_machine)
        .await
        .map_err(|fatal| StartError::Fatal(fatal.to_string()))?;
    log.liveness.lock().lease = election::timeout(&raft);
    // These end with the engine.
    tokio::spawn(stall::run(raft.clone(), log.clone(), Arc::clone(&peers), progress));
    tokio::spawn(election::run(raft.clone(), log.clone(), peers, settings.clone()));
    tokio::spawn(purge::run(raft.clone(), log, settings.into(), snapshots, tell, faults));
    Ok(raft)
}

/// Signals each change of the vote, the role, the leader or the membership, and closes when the engine ends. The server
/// metrics themselves also change with each append that a follower receives.
pub fn role_changes(raft: &Raft) -> watch::Receiver<()> {
    let (changes, receiver) = watch::channel(());
    let mut metrics = raft.server_metrics();
    let mut known = metrics.borrow_watched().clone();
    tokio::spawn(async move {
        while metrics.changed().await.is_ok() {
            let now = metrics.borrow_watched();
            known.last_leader_contact = now.last_leader_contact;
            if known != *now {
                known = now.clone();
                changes.send_replace(());
            }
        }
    });
    receiver
}

/// Why the consensus engine does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings contradict each other.
    #[error("the raft settings are not possible: {0}")]
    Settings(String),
    /// The stores cannot be used.
    #[error("start from the stored log and state: {0}")]
    Fatal(String),
}
