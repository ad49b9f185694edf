//! The status of this node, and of the other members as they report it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::wire::encode_member;
use quorate_engine::raft::{Member, NodeId};
use quorate_ledger::State;
use quorate_ledger::value::version;
use quorate_proto::v1;
use tokio::time::timeout;
use tonic::Request;

use super::addresses::{Addresses, explain};
use crate::Error;
use crate::backup::Backups;
use crate::context::{Context, NOT_FORMED};
use crate::disk_space::DiskSpace;
use crate::read::projections::Projections;
use crate::time::LeaderClock;

/// How long another node may take to say how it is.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long it may take when it has to read its whole state for that.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A node this many log entries behind, or fewer, counts as caught up: it has the rest in no time.
const CAUGHT_UP: u64 = 1_000;

/// Reports on the members. One that does not answer has the role `Unreachable`.
pub(crate) struct ClusterStatus {
    context: Arc<Context>,
    clock: Arc<LeaderClock>,
    disk: Arc<DiskSpace>,
    pub(super) addresses: Arc<Addresses>,
    backups: Arc<Backups>,
    projections: Arc<Projections>,
    verifier_key: String,
    pub(crate) security: OnceLock<SecurityReport>,
    pub(crate) channels: OnceLock<ChannelReport>,
}

/// Adds to the status of this node.
pub(crate) type SecurityReport = Box<dyn Fn(&mut v1::NodeStatus) + Send + Sync>;

/// Describes the problems of the channels of alerts.
pub(crate) type ChannelReport = Box<dyn Fn(&State) -> Option<String> + Send + Sync>;

impl ClusterStatus {
    pub(crate) fn new(
        context: Arc<Context>,
        clock: Arc<LeaderClock>,
        disk: Arc<DiskSpace>,
        backups: Arc<Backups>,
        projections: Arc<Projections>,
        verifier_key: String,
    ) -> Self {
        let addresses = Arc::new(Addresses::new(context.clone(), verifier_key.clone()));
        Self {
            context,
            clock,
            disk,
            addresses,
            backups,
            projections,
            verifier_key,
            security: OnceLock::new(),
            channels: OnceLock::new(),
        }
    }

    pub(crate) fn verifier_key(&self) -> &str {
        &self.verifier_key
    }

    /// Every node this one knows of.
    pub(crate) async fn all(&self, digest: bool) -> v1::StatusResponse {
        let mut members: BTreeMap<NodeId, Member> = {
            let metrics = self.context.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.nodes().map(|(id, member)| (*id, member.clone())).collect()
        };
        if members.is_empty() {
            members = self.context.configured_members.iter().cloned().collect();
        }
        members.entry(self.context.id).or_default();
        let nodes = join_all(members.iter().map(|(id, member)| self.of(*id, member, digest))).await;
        v1::StatusResponse { cluster: self.context.cluster.clone(), nodes }
    }

    pub(crate) async fn of(&self, id: NodeId, member: &Member, digest: bool) -> v1::NodeStatus {
        if id == self.context.id {
            return self.own(digest).await;
        }
        let asked = async {
            let mut client = self.context.relay_client(id, member)?;
            let request = Request::new(v1::StatusRequest { digest, local: true });
            let reply =
                client.status(request).await.map_err(|status| Error::unavailable(explain(&status)))?;
            reply.into_inner().nodes.pop().ok_or_else(|| Error::unavailable("it says nothing of itself"))
        };
        let limit = if digest { DIGEST_TIMEOUT } else { STATUS_TIMEOUT };
        let problem = match timeout(limit, asked).await {
            Ok(Ok(status)) => return status,
            Ok(Err(error)) => error.problem,
            Err(_) => format!("no answer within {limit:?}"),
        };
        let problem = format!("{}: {problem}", self.context.peers.address_book().address_of(id, member));
        v1::NodeStatus {
            member: Some(encode_member(id, member)),
            role: v1::Role::Unreachable.into(),
            problem,
            ..Default::default()
        }
    }

    /// How the other voters are, as far as they can be reached.
    pub(crate) async fn of_other_voters(&self) -> Vec<(NodeId, v1::NodeStatus)> {
        let others = self.context.voters().into_iter().filter(|id| *id != self.context.id);
        let others: Vec<_> = others.filter_map(|id| Some((id, self.context.member(id)?))).collect();
        let statuses = join_all(others.iter().map(|(id, member)| self.of(*id, member, false))).await;
        let statuses = others.iter().map(|(id, _)| *id).zip(statuses);
        statuses.filter(|(_, status)| status.role() != v1::Role::Unreachable).collect()
    }

    /// This node alone.
    pub(crate) async fn own(&self, digest: bool) -> v1::NodeStatus {
        let (mut revision, mut time, cluster_version, epoch, epoch_id) = {
            let state = self.context.state();
            (state.revision(), state.time(), state.version(), state.epoch_count(), state.epoch().id)
        };
        let mut told = String::new();
        let mut unreadable = None;
        if digest {
            match self.context.replica.digest(revision).await {
                Ok(digested) => {
                    (revision, time) = (digested.revision, digested.time);
                    told = digested.digest.to_string();
                }
                Err(error) => {
                    unreadable = Some(format!("its state cannot be read, it stops: {error}"));
                    self.context.faults.report(format!("read the state: {error}"));
                }
            }
        }
        let id = self.context.id;
        let last_log = self.context.raft.data_metrics().borrow_watched().last_log;
        let report = self.clock.report().await;
        let of_time = report.and_then(|report| report.problem(&self.context.state()));
        let of_channels = self.channels.get().and_then(|report| report(&self.context.state()));
        let idempotency = Some(super::idempotency::status(&self.context.state(), self.context.clock_ms()));
        let (unsettled, link_problems) = (self.addresses.problem(), self.addresses.link_problems());
        let of_quorum = self.context.peers.quorum_problem();
        let no_backup = !self.backups.is_scheduled && self.context.state().has_auth();
        let metrics = self.context.raft.metrics();
        let metrics = metrics.borrow_watched();
        let fault = metrics.running_state.as_ref().err().map(ToString::to_string);
        let unformed = metrics.membership_config.nodes().next().is_none().then(|| {
            let is_founder = self.context.configured_members.iter().any(|(other, _)| *other == id);
            let joining = "this node belongs to no cluster yet; add it to one with: quorate cluster add";
            if is_founder { NOT_FORMED } else { joining }.to_owned()
        });
        let room = self.disk.seen();
        let backups = self.backups.schedule();
        let (archived_revision, of_archive) = self.context.archive.as_ref().map_or((None, None), |archive| {
            let status = archive.status();
            (Some(status.archived), status.problem.clone())
        });
        let member = metrics.membership_config.get_node(&id).or_else(|| {
            self.context.configured_members.iter().find(|(other, _)| *other == id).map(|(_, member)| member)
        });
        let index =
            |log_id: &Option<quorate_engine::raft::types::LogId>| log_id.map_or(0, |log_id| log_id.index);
        let mut status = v1::NodeStatus {
            member: Some(encode_member(id, &member.cloned().unwrap_or_default())),
            role: role(metrics.state).into(),
            term: metrics.current_term,
            leader_id: metrics.current_leader.unwrap_or(0),
            last_log_index: metrics.last_log_index.unwrap_or(0),
            last_log_term: last_log.map_or(0, |last| last.leader_id.term),
            applied_index: index(&metrics.last_applied),
            snapshot_index: index(&metrics.snapshot),
            purged_index: index(&metrics.purged),
            revision,
            log_time_ms: time,
            digest: told,
            voter: metrics.membership_config.voter_ids().any(|voter| voter == id),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: quorate_base::build_info::commit().unwrap_or_default().to_owned(),
            problem: [
                fault,
                unformed,
                of_quorum.clone(),
                unreadable,
                unsettled,
                room.problem,
                of_time,
                backups.problem,
                of_archive.clone(),
                of_channels,
                self.projections.problem(),
            ]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join("; "),
            clock_ms: self.context.clock_ms(),
            clock_refused: report.is_some_and(|report| report.is_clock_refused),
            log_time_ahead_ms: report.map_or(0, |report| report.ahead_ms),
            verifier_key: self.verifier_key.clone(),
            link_problems,
            idempotency,
            disk_free_bytes: room.free_bytes,
            disk_nearly_full: room.is_nearly_full,
            cluster_version,
            max_cluster_version: version::NEWEST,
            epoch,
            epoch_id,
            last_backup_ms: backups.last_ms,
            archived_revision,
            quorum_lost: of_quorum.is_some(),
            no_backup,
            archive_failing: of_archive.is_some(),
            disk_full_in_ms: room.full_in_ms,
            ..Default::default()
        };
        self.security.get().inspect(|report| report(&mut status));
        status
    }

    /// A vote raises the majority at once: given to a node that cannot confirm anything, it can
    /// take the majority away for good.
    pub(super) async fn check_caught_up(&self, id: NodeId) -> Result<(), Error> {
        let member = self.context.known(id)?;
        let node = self.of(id, &member, false).await;
        if node.role() == v1::Role::Unreachable {
            let problem = node.problem;
            return Err(Error::refused(format!("node {id} does not answer ({problem}); start it first")));
        }
        let behind = self.context.applied_index().saturating_sub(node.last_log_index);
        if behind > CAUGHT_UP {
            return Err(Error::refused(format!("node {id} is {behind} log entries behind; try again later")));
        }
        Ok(())
    }
}

fn role(state: ServerState) -> v1::Role {
    match state {
        ServerState::Leader => v1::Role::Leader,
        ServerState::Follower => v1::Role::Follower,
        ServerState::Candidate => v1::Role::Candidate,
        ServerState::Learner | ServerState::Shutdown => v1::Role::Learner,
    }
}
