//! The handles that all parts of a node share, and lookups on them. It has no mutable state of its own, and knows
//! none of the parts.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_base::clock::Clock;
use quorate_base::read_pool::ReadPool;
use quorate_base::rng::Rng;
use quorate_engine::raft::peers::{MAX_MESSAGE_BYTES, PeerChannel, Purpose};
use quorate_engine::raft::stall::Stall;
use quorate_engine::raft::{Faults, Member, NodeId, Peers, Raft};
use quorate_engine::replica::{Progress, Replica, StateGuard};
use quorate_ledger::{LogTime, Revision};
use quorate_proto::peer::v1::relay_client::RelayClient;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::error::answer;
use super::{Error, ErrorKind};

type Client = RelayClient<PeerChannel>;

pub(super) const NOT_FORMED: &str =
    "this node belongs to no cluster yet; when all members run, form it with: quorate cluster init";

pub(super) struct Context {
    pub id: NodeId,
    pub cluster: String,
    /// The members that form the cluster. Afterwards the Raft membership counts, but see `membership::addresses`.
    pub configured_members: Vec<(NodeId, Member)>,
    pub raft: Raft,
    pub replica: Arc<Replica>,
    pub progress: watch::Receiver<Progress>,
    pub role_changes: watch::Receiver<()>,
    pub peers: Arc<Peers>,
    pub faults: Faults,
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<dyn Rng>,
    pub archive: Option<Arc<crate::archive::ArchiveReader>>,
    pub read_pool: ReadPool,
    /// No events are removed, and the event tree is not pruned, while this has a clone.
    pub tree_pins: Arc<()>,
    /// Has a clone while a backup reads the store, whose deleted records no compaction can then free.
    pub view_pins: Arc<()>,
}

impl Context {
    /// Reads the local state. Nothing may be awaited while the guard lives.
    pub(super) fn state(&self) -> StateGuard<'_> {
        self.replica.read()
    }

    /// Events up to this revision were let go of; 0 for none.
    pub(super) fn compacted_at(&self) -> Revision {
        self.replica.compacted_at()
    }

    /// Of the last applied entry, without the state's lock.
    pub(super) fn log_time(&self) -> LogTime {
        self.progress.borrow().time
    }

    pub(super) fn applied_index(&self) -> u64 {
        self.progress.borrow().index.unwrap_or(0)
    }

    /// Waits until this node has applied enough, or says how far it has come.
    pub(super) async fn wait_for(
        &self,
        enough: impl FnMut(&Progress) -> bool,
        deadline: Instant,
        problem: impl FnOnce(Progress) -> String,
    ) -> Result<(), Error> {
        let mut progress = self.progress.clone();
        // What it comes to lives no longer than this line: the next one looks at the same.
        let reached = timeout_at(deadline, progress.wait_for(enough)).await.map(|reached| reached.is_ok());
        match reached {
            Ok(true) => Ok(()),
            Ok(false) => Err(Error::new(ErrorKind::Fault, "this node is stopping")),
            Err(_) => Err(Error::unavailable(problem(*self.progress.borrow()))),
        }
    }

    /// Waits until everything is applied that is in the log now. `false` when it is not in time.
    pub(super) async fn apply_the_log(&self, deadline: Instant) -> bool {
        let last = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.last_log_index
        };
        let mut progress = self.progress.clone();
        matches!(timeout_at(deadline, progress.wait_for(|progress| progress.index >= last)).await, Ok(Ok(_)))
    }

    /// Reports a fault of this node, and what to say to whoever asked.
    pub(super) fn broken(&self, action: &str, error: &dyn std::fmt::Display) -> Error {
        self.faults.report(format!("{action}: {error}"));
        Error::new(ErrorKind::Fault, format!("this node is broken and stops: {action}: {error}"))
    }

    /// The own clock, right or wrong.
    pub(super) fn clock_ms(&self) -> LogTime {
        self.clock.now_ms()
    }

    /// The term in which this node leads.
    pub(super) fn leading_term(&self) -> Option<u64> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.state.is_leader().then_some(metrics.vote.leader_id.term)
    }

    /// Whether this node leads and has committed an entry of its term. Until then, openraft refuses a membership
    /// change and logs an error.
    pub(super) fn can_change_membership(&self) -> bool {
        let committed = self.raft.metrics().borrow_watched().cluster_committed;
        committed.is_some_and(|committed| Some(committed.leader_id.term) == self.leading_term())
    }

    /// A stall that the other voters do not share.
    pub(super) fn local_stall(&self) -> Option<Stall> {
        self.peers.stalls().current().filter(|stall| stall.is_local)
    }

    /// The leader this node knows of.
    pub(super) fn leader(&self) -> Option<(NodeId, Member)> {
        // The server metrics, which wake the retries, are published before the others.
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader?;
        let member = metrics.membership_config.get_node(&leader)?.clone();
        Some((leader, member))
    }

    /// The leader, which must not be this node.
    fn other_leader(&self) -> Result<(NodeId, Member), Error> {
        match self.leader() {
            Some((leader, member)) if leader != self.id => Ok((leader, member)),
            _ => Err(self.no_leader()),
        }
    }

    /// Why there is nobody to decide anything, and what to do about it.
    pub(super) fn no_leader(&self) -> Error {
        let formed = {
            let metrics = self.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.nodes().next().is_some()
        };
        Error::unavailable(if formed {
            "there is no leader at the moment; one is elected as soon as a majority of nodes is up and \
             connected; see: quorate cluster status"
        } else {
            NOT_FORMED
        })
    }

    pub(super) fn member(&self, id: NodeId) -> Option<Member> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.get_node(&id).cloned()
    }

    pub(super) fn known(&self, id: NodeId) -> Result<Member, Error> {
        self.member(id)
            .ok_or_else(|| Error::refused(format!("node {id} is not a member; see `cluster status`")))
    }

    pub(super) fn voters(&self) -> BTreeSet<NodeId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.voter_ids().collect()
    }

    pub(super) fn relay_client(&self, id: NodeId, member: &Member) -> Result<Client, Error> {
        self.relay_client_on(Purpose::Relay, id, member)
    }

    pub(super) fn relay_client_on(
        &self,
        purpose: Purpose,
        id: NodeId,
        member: &Member,
    ) -> Result<Client, Error> {
        let channel = self.peers.channel(id, member, purpose).map_err(|status| answer(&status))?;
        Ok(RelayClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// A client of the leader, which is another node.
    pub(super) fn leader_client(&self) -> Result<Client, Error> {
        let (leader, member) = self.other_leader()?;
        self.relay_client(leader, &member)
    }
}
