//! The status of this node, and of the other members as they report it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::stall::Stall;
use quorate_engine::raft::types::LogId;
use quorate_engine::raft::wire::encode_member;
use quorate_engine::raft::{Member, NodeId};
use quorate_ledger::State;
use quorate_ledger::value::version;
use quorate_proto::v1;
use tokio::time::timeout;
use tonic::Request;

use super::addresses::{Addresses, explain};
use super::bounds::Bounds;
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
    bounds: Bounds,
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
            bounds: Bounds::default(),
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
            voter: self.context.voters().contains(&id),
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
        let stall = self.context.peers.stalls().current().filter(Stall::is_overdue);
        let mut status = v1::NodeStatus { stalled: stall.is_some(), ..Default::default() };
        let mut problems = Vec::from_iter(stall.map(|stall| stall.to_string()));
        // Before the state, so that the revision is never older than the applied index.
        let of_raft = self.add_raft(&mut status);
        // A stalled `apply` holds the lock of the state.
        if status.stalled {
            let (progress, epochs) = (*self.context.progress.borrow(), self.context.replica.epochs().get());
            (status.revision, status.log_time_ms) = (progress.revision, progress.time);
            (status.epoch, status.epoch_id) = (epochs.begun.len() as u64, epochs.id_at(u64::MAX));
            status.cluster_version = self.context.replica.shared_version().get();
        } else {
            problems = self.add_state(&mut status, digest).await;
        }
        let of_storage = self.add_storage(&mut status);
        let own = of_raft.into_iter().chain(problems).chain(self.addresses.problem()).chain(of_storage);
        status.problem = own.collect::<Vec<_>>().join("; ");
        status.version = env!("CARGO_PKG_VERSION").to_owned();
        status.commit = quorate_base::build_info::commit().unwrap_or_default().to_owned();
        status.max_cluster_version = version::NEWEST;
        status.clock_ms = self.context.clock_ms();
        status.verifier_key.clone_from(&self.verifier_key);
        status.link_problems = self.addresses.link_problems();
        if let Some(report) = self.security.get().filter(|_| !status.stalled) {
            report(&mut status);
        }
        status
    }

    /// Each of these three returns its problems.
    async fn add_state(&self, status: &mut v1::NodeStatus, digest: bool) -> Vec<String> {
        {
            let state = self.context.state();
            (status.revision, status.log_time_ms) = (state.revision(), state.time());
            (status.epoch, status.epoch_id) = (state.epoch_count(), state.epoch().id);
            status.cluster_version = state.version();
            status.no_backup = !self.backups.is_scheduled && state.has_auth();
        }
        let mut problems = Vec::new();
        if digest {
            match self.context.replica.digest(status.revision).await {
                Ok(digested) => {
                    (status.revision, status.log_time_ms) = (digested.revision, digested.time);
                    status.digest = digested.digest.to_string();
                }
                Err(error) => {
                    problems.push(format!("its state cannot be read, it stops: {error}"));
                    self.context.faults.report(format!("read the state: {error}"));
                }
            }
        }
        let report = self.clock.report().await;
        status.clock_refused = report.is_some_and(|report| report.is_clock_refused);
        status.log_time_ahead_ms = report.map_or(0, |report| report.ahead_ms);
        status.bounds = self.bounds.status(&self.context).await;
        let state = self.context.state();
        status.idempotency =
            Some(super::idempotency::status(&state, self.context.clock_ms(), &status.bounds));
        problems.extend(report.and_then(|report| report.problem(&state)));
        problems.extend(self.channels.get().and_then(|report| report(&state)));
        problems
    }

    fn add_raft(&self, status: &mut v1::NodeStatus) -> Vec<String> {
        let (id, of_quorum) = (self.context.id, self.context.peers.quorum_problem());
        let index = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index);
        let last_log = self.context.raft.data_metrics().borrow_watched().last_log;
        let metrics = self.context.raft.metrics();
        let metrics = metrics.borrow_watched();
        let configured = self.context.configured_members.iter().find(|(other, _)| *other == id);
        let member = metrics.membership_config.get_node(&id).or(configured.map(|(_, member)| member));
        status.member = Some(encode_member(id, &member.cloned().unwrap_or_default()));
        status.role = role(metrics.state).into();
        status.voter = metrics.membership_config.voter_ids().any(|voter| voter == id);
        (status.term, status.leader_id) = (metrics.current_term, metrics.current_leader.unwrap_or(0));
        status.last_log_index = metrics.last_log_index.unwrap_or(0);
        status.last_log_term = last_log.map_or(0, |last| last.leader_id.term);
        status.applied_index = index(metrics.last_applied);
        (status.snapshot_index, status.purged_index) = (index(metrics.snapshot), index(metrics.purged));
        status.quorum_lost = of_quorum.is_some();
        let fault = metrics.running_state.as_ref().err().map(ToString::to_string);
        let unformed = metrics.membership_config.nodes().next().is_none().then(|| {
            let joining = "this node belongs to no cluster yet; add it to one with: quorate cluster add";
            if configured.is_some() { NOT_FORMED } else { joining }.to_owned()
        });
        [fault, unformed, of_quorum].into_iter().flatten().collect()
    }

    fn add_storage(&self, status: &mut v1::NodeStatus) -> Vec<String> {
        let (disk, backups) = (self.disk.seen(), self.backups.schedule());
        (status.disk_free_bytes, status.disk_nearly_full) = (disk.free_bytes, disk.is_nearly_full);
        (status.disk_full_in_ms, status.disk_warning) = (disk.full_in_ms, disk.warning.unwrap_or_default());
        status.last_backup_ms = backups.last_ms;
        let mut problems = vec![disk.problem, backups.problem, backups.shortened, backups.foreign];
        if let Some(archive) = self.context.archive.as_ref().map(|archive| archive.status()) {
            (status.archived_revision, status.archive_failing) =
                (Some(archive.archived), archive.problem.is_some());
            problems.extend([archive.problem.clone(), archive.foreign.clone()]);
        }
        problems.into_iter().flatten().chain(self.projections.problem()).collect()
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
        if node.stalled {
            return Err(Error::refused(format!("node {id} makes no progress ({})", node.problem)));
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
