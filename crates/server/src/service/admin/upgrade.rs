//! The cluster version: where a new cluster starts, and raising it.

use quorate_codec::access::encode_hash;
use quorate_ledger::command::{Action, UpgradeCluster};
use quorate_ledger::query::{UpgradeChange, changes_of_upgrade};
use quorate_ledger::value::version::{NEWEST, OLDEST, OLDEST_SERVED, Version};
use quorate_ledger::{Malformed, Outcome, RequestId, Revision};
use quorate_node::{Error, ErrorKind, Times};
use quorate_proto::v1;
use tokio::time::Instant;

use crate::service::write::prepare::identified;
use crate::service::{BeforeAuth, Caller, Command as _, DEFAULT_TIMEOUT, Failure, Service};

/// How often an upgrade is proposed while the floor of request ids moves under it. After the first, it seldom moves.
const ROUNDS: u8 = 3;

impl Service {
    pub(in crate::service) async fn initialize(
        &self,
        caller: &Caller,
        request: v1::InitializeRequest,
    ) -> Result<v1::InitializeResponse, Failure> {
        // Detached, since a caller that hangs up would leave the cluster at the oldest version.
        let deadline = caller.deadline.max(Instant::now() + DEFAULT_TIMEOUT);
        let (service, caller) = (self.clone(), Caller { deadline, ..caller.clone() });
        let forming = tokio::spawn(async move { Box::pin(service.form(&caller, request)).await });
        forming
            .await
            .map_err(|error| Error::new(ErrorKind::Unavailable, format!("form the cluster: {error}")))?
    }

    async fn form(
        &self,
        caller: &Caller,
        request: v1::InitializeRequest,
    ) -> Result<v1::InitializeResponse, Failure> {
        let wanted = supported("cluster_version", request.cluster_version)?;
        let mut nodes = self.node.status(false).await.nodes;
        // Forming refuses these, and says why.
        nodes.retain(|node| node.role() != v1::Role::Unreachable);
        check_members(&nodes, wanted.unwrap_or(OLDEST_SERVED))?;
        let _forming = self.node.formation().begin().await;
        let members = self.node.initialize().await?;
        // Asked again: a member may have started in between.
        let nodes = self.node.status(false).await.nodes;
        let version =
            wanted.unwrap_or_else(|| nodes.iter().filter_map(max_version).fold(NEWEST, Version::min));
        let raised = async {
            let times = self.leader_times(caller).await?;
            check_members(&nodes, version)?;
            self.raise(caller, UpgradeCluster::to(version)?.of_new_ledger(), times, 0).await
        };
        raised.await.map_err(|failure| {
                let problem = format!(
                    "the cluster is formed, but may still be at version {OLDEST} ({}); run: quorate cluster upgrade",
                    failure.detail(usize::MAX).message
                );
                Error::new(ErrorKind::Unavailable, problem)
            })?;
        if let BeforeAuth::FirstToken(hash) = self.gate.before_auth {
            let init = v1::InitAuthRequest { token_hash: encode_hash(&hash), ..Default::default() };
            Box::pin(init.execute(self, &self.without_doubt(caller)?)).await.map_err(|failure| {
                let cause = failure.detail(usize::MAX).message;
                Error::new(
                    ErrorKind::Unavailable,
                    format!(
                        "the cluster is formed, but may have no API key ({cause}); run: quorate auth init"
                    ),
                )
            })?;
        }
        Ok(v1::InitializeResponse { members, cluster_version: version })
    }

    pub(in crate::service) async fn list_upgrade_changes(
        &self,
        caller: &Caller,
        request: v1::ListUpgradeChangesRequest,
    ) -> Result<v1::ListUpgradeChangesResponse, Failure> {
        let version = supported("version", request.version)?.unwrap_or(NEWEST);
        let state = self.view(caller, request.read).await?;
        let (previous_version, revision) = (state.version(), state.revision());
        check_not_lowered(previous_version, version)?;
        let encode =
            |change: UpgradeChange| v1::UpgradeChange { subject: change.subject.into(), text: change.text };
        let changes = changes_of_upgrade(&state, version).into_iter().map(encode).collect();
        Ok(v1::ListUpgradeChangesResponse { previous_version, version, changes, revision })
    }

    pub(in crate::service) async fn upgrade_cluster(
        &self,
        caller: &Caller,
        request: v1::UpgradeClusterRequest,
    ) -> Result<v1::UpgradeClusterResponse, Failure> {
        let version = supported("version", request.version)?.unwrap_or(NEWEST);
        if request.unused_request_ids.is_some() {
            return Err(Malformed::new("unused_request_ids", "is for events; leave it out").into());
        }
        if request.new_ledger {
            return Err(Malformed::new("new_ledger", "is for events; leave it out").into());
        }
        // This also makes the list of members current.
        let mut times = self.leader_times(caller).await?;
        let (previous_version, revision) = {
            let state = self.node.state();
            (state.version(), state.revision())
        };
        check_not_lowered(previous_version, version)?;
        if version > previous_version {
            check_members(&self.node.status(false).await.nodes, version)?;
        }
        let mut response =
            v1::UpgradeClusterResponse { previous_version, version, revision, reopened_from_ms: 0 };
        for round in 0..ROUNDS {
            let command = UpgradeCluster::to(version)?;
            let command = match self.unused_ids(times.day, caller.deadline).await? {
                Some(unused) => command.reopening(unused)?,
                None if self.node.state().version() < version => command,
                None => break,
            };
            response.revision = self.raise(caller, command, times, round).await?;
            times = self.leader_times(caller).await?;
            if let Some(unused) = command.unused()
                && self.node.state().above_request_floor_ms() < unused.to_ms
            {
                response.reopened_from_ms = unused.from_ms;
            }
        }
        Ok(response)
    }

    async fn raise(
        &self,
        caller: &Caller,
        command: UpgradeCluster,
        times: Times,
        round: u8,
    ) -> Result<Revision, Failure> {
        // The node makes the id, and by log time: an entry that is refused for the age of its id would leave the
        // cluster at its version, with a command in the log that the older release cannot read.
        let id = RequestId::made_at(times.log, u128::from(round) << 32 | u128::from(command.version()));
        let request = identified(caller, id, Action::UpgradeCluster(command).into());
        let Outcome { revision, replayed, verdict } = self.node.decide(request, caller.deadline).await?;
        verdict.map(|_| revision).map_err(|rejection| Failure::rejected(rejection, revision, replayed))
    }
}

/// The version in a request; `None` for the default.
fn supported(field: &str, version: u32) -> Result<Option<Version>, Malformed> {
    match version {
        0 => Ok(None),
        OLDEST_SERVED..=NEWEST => Ok(Some(version)),
        _ => {
            Err(Malformed::new(field, format!("is {version}; this node serves {OLDEST_SERVED} to {NEWEST}")))
        }
    }
}

fn check_not_lowered(present: Version, wanted: Version) -> Result<(), Error> {
    if wanted >= present {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::Refused,
        format!("the cluster is at version {present}, and a version is never lowered"),
    ))
}

/// `None` for a node that does not answer.
fn max_version(node: &v1::NodeStatus) -> Option<Version> {
    (node.role() != v1::Role::Unreachable).then_some(node.max_cluster_version)
}

fn check_members(nodes: &[v1::NodeStatus], version: Version) -> Result<(), Error> {
    let obstacle = |node: &v1::NodeStatus| {
        let id = node.member.as_ref().map_or(0, |member| member.node_id);
        match max_version(node) {
            None => Some(format!("node {id} does not answer ({}): start it, or remove it", node.problem)),
            Some(max) if max < version => {
                Some(format!("node {id} supports up to {max}: install a newer release"))
            }
            Some(_) => None,
        }
    };
    let obstacles: Vec<_> = nodes.iter().filter_map(obstacle).collect();
    if obstacles.is_empty() {
        return Ok(());
    }
    let problem =
        format!("cluster version {version} needs every member to support it; {}", obstacles.join("; "));
    Err(Error::new(ErrorKind::Refused, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_names_every_member_that_is_old_or_silent() {
        let node = |node_id, role: v1::Role, max_cluster_version| v1::NodeStatus {
            member: Some(v1::Member { node_id, ..Default::default() }),
            role: role.into(),
            max_cluster_version,
            ..Default::default()
        };
        let nodes = [
            node(1, v1::Role::Leader, 17),
            node(2, v1::Role::Learner, 16),
            node(3, v1::Role::Unreachable, 0),
        ];
        assert_eq!(check_members(&nodes[..1], 17), Ok(()));
        assert_eq!(check_members(&nodes[..2], 16), Ok(()));
        let problem = check_members(&nodes, 17).expect_err("two are in the way").problem;
        assert!(
            problem.contains("node 2 supports up to 16") && problem.contains("node 3 does not"),
            "{problem}"
        );
        assert!(!problem.contains("node 1"), "{problem}");
    }
}
