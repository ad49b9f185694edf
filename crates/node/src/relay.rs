//! What nodes ask of each other on behalf of clients. A relayed call is answered by the node it
//! reaches or refused; it is never relayed again, so two nodes that take each other for the leader
//! cannot send a command in circles.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::long_work::aside_if;
use quorate_base::panics::{Isolated, isolate};
use quorate_proto::peer::v1 as peer;
use quorate_proto::peer::v1::relay_server;
use quorate_proto::v1;
use tonic::{Request, Response, Status};

use super::deadline::deadline;
use super::read::read_index::ReadPoint;
use super::write::forward;
use super::write::forward::Replies;
use super::{Error, Node};

/// How long a relayed call may take when it does not say.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// So many requests are read in a moment.
const FEW_REQUESTS: usize = 256;

/// Answers the other nodes.
pub struct RelayService(pub Arc<Node>);

#[tonic::async_trait]
impl relay_server::Relay for RelayService {
    async fn forward(&self, request: Request<peer::ForwardRequest>) -> Result<Response<Replies>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        let groups = request.into_inner().groups;
        let count: usize = groups.iter().map(|group| group.requests.len()).sum();
        let groups = aside_if(count > FEW_REQUESTS, || forward::decode(groups, deadline))
            .map_err(|corrupt| Status::invalid_argument(corrupt.to_string()))?;
        Ok(Response::new(forward::decide(Arc::clone(&self.0.writes), groups).await))
    }

    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexReply>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        self.0.formation.pass_barrier(deadline).await?;
        let ReadPoint { index, time, .. } = self.0.reads.read_index_relayed(deadline).await?;
        Ok(Response::new(peer::ReadIndexReply { index, time_ms: time.log, ahead_ms: time.log - time.day }))
    }

    async fn pass(&self, request: Request<peer::PassRequest>) -> Result<Response<peer::PassReply>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        self.0.reads.pass_as_leader(request.into_inner().time_ms, deadline).await?;
        Ok(Response::new(peer::PassReply {}))
    }

    async fn clock(&self, _: Request<peer::ClockRequest>) -> Result<Response<peer::ClockReply>, Status> {
        Ok(Response::new(peer::ClockReply { clock_ms: self.0.context.clock_ms() }))
    }

    async fn tree_head(
        &self,
        request: Request<peer::TreeHeadRequest>,
    ) -> Result<Response<peer::TreeHeadReply>, Status> {
        let head = isolate("the tree check", || self.0.tree.tree_head(request.into_inner().size));
        let (size, root) = head.map_err(Error::panicked)??;
        Ok(Response::new(peer::TreeHeadReply { size, root: root.0.to_vec() }))
    }

    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        let status = pin!(self.0.own_status(request.into_inner().digest));
        let status = Isolated::new("Status", status).await.map_err(Error::panicked)?;
        Ok(Response::new(v1::StatusResponse { cluster: self.0.cluster().to_owned(), nodes: vec![status] }))
    }

    async fn add_node(
        &self,
        request: Request<v1::AddNodeRequest>,
    ) -> Result<Response<v1::ClusterChangeResponse>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        self.0.membership.changes.add_node_as_leader(request.into_inner(), deadline).await?;
        Ok(Response::new(v1::ClusterChangeResponse {}))
    }

    async fn promote_node(
        &self,
        request: Request<v1::PromoteNodeRequest>,
    ) -> Result<Response<v1::ClusterChangeResponse>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        self.0.membership.changes.promote_node_as_leader(request.into_inner(), deadline).await?;
        Ok(Response::new(v1::ClusterChangeResponse {}))
    }

    async fn remove_node(
        &self,
        request: Request<v1::RemoveNodeRequest>,
    ) -> Result<Response<v1::ClusterChangeResponse>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        self.0.membership.changes.remove_node_as_leader(request.into_inner(), deadline).await?;
        Ok(Response::new(v1::ClusterChangeResponse {}))
    }

    async fn identify(
        &self,
        request: Request<peer::IdentifyRequest>,
    ) -> Result<Response<peer::IdentifyReply>, Status> {
        self.0.membership.addresses.identify(request.into_inner()).map(Response::new)
    }

    async fn greet(
        &self,
        request: Request<peer::GreetRequest>,
    ) -> Result<Response<peer::GreetReply>, Status> {
        self.0.membership.addresses.answer(request.into_inner()).await.map(Response::new)
    }

    async fn relocate(
        &self,
        request: Request<peer::RelocateRequest>,
    ) -> Result<Response<peer::RelocateReply>, Status> {
        Ok(Response::new(self.0.membership.addresses.relocate(request.into_inner())?))
    }

    async fn transfer_leadership(
        &self,
        request: Request<v1::TransferLeadershipRequest>,
    ) -> Result<Response<v1::ClusterChangeResponse>, Status> {
        let deadline = deadline(&request, DEFAULT_TIMEOUT);
        self.0.membership.leadership.transfer_as_leader(request.into_inner(), deadline).await?;
        Ok(Response::new(v1::ClusterChangeResponse {}))
    }
}
