//! Implements the server traits as commit 57ea054 has them. This file never changes.

use futures_util::stream::Empty;
use quorate::proto::v1::*;
use tonic::Request;
use tonic::Response;
use tonic::Status;
use tonic::Streaming;

pub struct Fake;

macro_rules! implement {
    ($service:path { $(type $stream:ident = $item:ty;)? $(fn $method:ident($request:ty) -> $response:ty;)* }) => {
        #[tonic::async_trait]
        impl $service for Fake {
            $(type $stream = Empty<Result<$item, Status>>;)?
            $(async fn $method(&self, _: Request<$request>) -> Result<Response<$response>, Status> {
                Err(Status::unavailable("a fake"))
            })*
        }
    };
}

implement!(cluster_server::Cluster {
    fn initialize(InitializeRequest) -> InitializeResponse;
    fn status(StatusRequest) -> StatusResponse;
    fn add_node(AddNodeRequest) -> ClusterChangeResponse;
    fn promote_node(PromoteNodeRequest) -> ClusterChangeResponse;
    fn remove_node(RemoveNodeRequest) -> ClusterChangeResponse;
    fn transfer_leadership(TransferLeadershipRequest) -> ClusterChangeResponse;
    fn take_snapshot(TakeSnapshotRequest) -> TakeSnapshotResponse;
});

implement!(events_server::Events {
    type WatchStream = WatchResponse;
    fn list_events(ListEventsRequest) -> ListEventsResponse;
    fn watch(WatchRequest) -> Self::WatchStream;
    fn get_checkpoint(GetCheckpointRequest) -> GetCheckpointResponse;
    fn get_proof(GetProofRequest) -> GetProofResponse;
    fn export_events(ExportEventsRequest) -> ExportEventsResponse;
    fn compact_events(CompactEventsRequest) -> CompactEventsResponse;
});

implement!(ledger_server::Ledger {
    type SubmitStream = BatchResult;
    fn reserve(ReserveRequest) -> ReserveResponse;
    fn check(ReserveRequest) -> ReserveResponse;
    fn commit(CommitRequest) -> CommitResponse;
    fn release(ReleaseRequest) -> ReleaseResponse;
    fn renew(RenewRequest) -> RenewResponse;
    fn resize(ResizeRequest) -> ResizeResponse;
    fn batch(BatchRequest) -> BatchResponse;
    fn submit(Streaming<BatchCommand>) -> Self::SubmitStream;
});

implement!(query_server::Query {
    fn get_quota(GetQuotaRequest) -> GetQuotaResponse;
    fn list_quotas(ListQuotasRequest) -> ListQuotasResponse;
    fn get_hold(GetHoldRequest) -> GetHoldResponse;
    fn list_holds(ListHoldsRequest) -> ListHoldsResponse;
    fn get_usage(GetUsageRequest) -> GetUsageResponse;
    fn get_usage_series(GetUsageSeriesRequest) -> GetUsageSeriesResponse;
    fn get_history(GetHistoryRequest) -> GetHistoryResponse;
    fn list_holders(ListHoldersRequest) -> ListHoldersResponse;
    fn get_denials(GetDenialsRequest) -> GetDenialsResponse;
    fn get_consumer_view(GetConsumerViewRequest) -> GetConsumerViewResponse;
    fn list_projections(ListProjectionsRequest) -> ListProjectionsResponse;
    fn rebuild_projection(RebuildProjectionRequest) -> RebuildProjectionResponse;
});

implement!(quotas_server::Quotas {
    fn create_scope(CreateScopeRequest) -> ScopeChangeResponse;
    fn update_scope(UpdateScopeRequest) -> ScopeChangeResponse;
    fn move_scope(MoveScopeRequest) -> ScopeChangeResponse;
    fn delete_scope(DeleteScopeRequest) -> ScopeChangeResponse;
    fn get_scope(GetScopeRequest) -> GetScopeResponse;
    fn list_scopes(ListScopesRequest) -> ListScopesResponse;
    fn register_resource(RegisterResourceRequest) -> RegisterResourceResponse;
    fn list_resources(ListResourcesRequest) -> ListResourcesResponse;
    fn set_quota(SetQuotaRequest) -> QuotaChangeResponse;
    fn adjust_quota(AdjustQuotaRequest) -> QuotaChangeResponse;
    fn delete_quota(DeleteQuotaRequest) -> QuotaChangeResponse;
    fn lock_quota(LockQuotaRequest) -> QuotaChangeResponse;
    fn unlock_quota(UnlockQuotaRequest) -> QuotaChangeResponse;
    fn override_quota(OverrideQuotaRequest) -> QuotaChangeResponse;
    fn cancel_schedule(CancelScheduleRequest) -> QuotaChangeResponse;
    fn transfer_quota(TransferQuotaRequest) -> QuotaChangeResponse;
    fn put_template(PutTemplateRequest) -> TemplateChangeResponse;
    fn get_template(GetTemplateRequest) -> GetTemplateResponse;
    fn list_templates(ListTemplatesRequest) -> ListTemplatesResponse;
    fn apply_template(ApplyTemplateRequest) -> ApplyTemplateResponse;
    fn get_drift(GetDriftRequest) -> GetDriftResponse;
    fn apply_plan(ApplyPlanRequest) -> ApplyPlanResponse;
    fn export_plan(ExportPlanRequest) -> ExportPlanResponse;
});
