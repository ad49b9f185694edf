//! The nodes and who they are to each other. These calls have no request_id.

use quorate_proto::v1::*;
use tokio::time::Instant;
use tonic::Code;

use super::call;
use crate::retry::Repeat;
use crate::{Client, ClientError, version};

impl Client {
    /// Forms the cluster from the members in the configuration of the node asked.
    pub async fn initialize(&self) -> Result<InitializeResponse, ClientError> {
        self.initialize_at(0).await
    }

    /// As [`Client::initialize`], at a cluster version; 0 is the newest that all members support.
    pub async fn initialize_at(&self, cluster_version: u32) -> Result<InitializeResponse, ClientError> {
        // A second node that is told so while the first is at it would answer that it is done.
        call!(self, Repeat::Once, cluster.initialize, InitializeRequest { cluster_version })
    }

    /// Raises the cluster version, for good; 0 is the newest that the node asked supports.
    pub async fn upgrade_cluster(&self, version: u32) -> Result<UpgradeClusterResponse, ClientError> {
        call!(
            self,
            Repeat::Change,
            cluster.upgrade_cluster,
            UpgradeClusterRequest { version, ..Default::default() }
        )
    }

    /// What a node knows of itself, the others (unless `local`) and the log.
    pub async fn status(&self, digest: bool, local: bool) -> Result<StatusResponse, ClientError> {
        let client = if local { &self.without_discovery() } else { self };
        call!(client, Repeat::Read, cluster.status, StatusRequest { digest, local })
    }

    /// The time as the leader has it, and the cluster version. Costs a linearizable read.
    pub async fn get_time(&self, _: GetTimeRequest) -> Result<GetTimeResponse, ClientError> {
        self.get_time_by(self.deadline()).await
    }

    /// Remembers the version, so that the first command need not ask for it.
    pub(crate) async fn get_time_by(&self, deadline: Instant) -> Result<GetTimeResponse, ClientError> {
        let send = |channel, request| async move { super::cluster(channel).get_time(request).await };
        match self.call_with(Repeat::Read, deadline, &GetTimeRequest {}, send, None).await {
            Err(ClientError::Rejected { status, .. }) if status.code() == Code::Unimplemented => {
                Err(version::upgrade_required(version::COMMANDS, 0))
            }
            answer => answer.inspect(|time| self.inner.version.note(time.cluster_version)),
        }
    }

    /// Adds a node that receives the log and does not vote.
    pub async fn add_node(&self, member: Member) -> Result<ClusterChangeResponse, ClientError> {
        let message = AddNodeRequest { member: Some(member) };
        call!(self, Repeat::Change, cluster.add_node, message)
    }

    /// Gives a caught-up node a vote.
    pub async fn promote_node(&self, node_id: u64) -> Result<ClusterChangeResponse, ClientError> {
        call!(self, Repeat::Change, cluster.promote_node, PromoteNodeRequest { node_id })
    }

    /// Takes a node out of the cluster for good.
    pub async fn remove_node(&self, node_id: u64) -> Result<ClusterChangeResponse, ClientError> {
        call!(self, Repeat::Change, cluster.remove_node, RemoveNodeRequest { node_id })
    }

    /// Gives a member new addresses. It must already run there with its data, and nowhere else.
    pub async fn move_node(&self, message: MoveNodeRequest) -> Result<MoveNodeResponse, ClientError> {
        call!(self, Repeat::Change, cluster.move_node, message)
    }

    /// Makes a node the leader.
    pub async fn transfer_leadership(&self, node_id: u64) -> Result<ClusterChangeResponse, ClientError> {
        call!(self, Repeat::Change, cluster.transfer_leadership, TransferLeadershipRequest { node_id })
    }

    /// Makes the node at [`Client::endpoint`] (after the call) take a snapshot and purge its log
    /// behind it.
    pub async fn take_snapshot(&self) -> Result<TakeSnapshotResponse, ClientError> {
        call!(self, Repeat::Once, cluster.take_snapshot, TakeSnapshotRequest {})
    }
}
