//! Uses all of `quorate::client` as commit 57ea054 has it. What is here never changes.

pub mod servers;

use std::time::Duration;

use quorate::client::*;

pub fn connect(endpoint: &str) -> Result<Client, ClientError> {
    let options = ClientOptions {
        actor: Some("scheduler".to_owned()),
        reason: None,
        timeout: Duration::from_secs(10),
        try_timeout: Duration::from_secs(3),
        seed: None,
    };
    let channel = channel_settings(endpoint)?.connect_lazy();
    Client::from_channels(vec![(endpoint.to_owned(), channel)], options)?;
    Client::new(&[endpoint.to_owned()], ClientOptions::default())
}

pub async fn holds(client: &Client) -> Result<(), ClientError> {
    let id = new_request_id;
    let line =
        v1::Line { scope: "acme".into(), resource: "vcpus".into(), amount: "1".into(), ..Default::default() };
    let reserve = v1::ReserveRequest { lines: vec![line], ..Default::default() };
    let _: v1::ReserveResponse = client.check(reserve.clone()).await?;
    let hold_id = client.reserve(id(), reserve).await?.hold_id;
    let _: v1::RenewResponse = client.preview_renew(hold_id, 1).await?;
    let _: v1::RenewResponse = client.renew(id(), hold_id, 1).await?;
    let _: v1::ResizeResponse = client.preview_resize(hold_id, vec![v1::HoldAmount::default()]).await?;
    let _: v1::ResizeResponse = client.resize(id(), hold_id, vec![v1::HoldAmount::default()]).await?;
    let _: v1::CommitResponse = client.commit(id(), v1::CommitRequest::default()).await?;
    let _: v1::ReleaseResponse = client.release(id(), v1::ReleaseRequest::default()).await?;
    Ok(())
}

pub async fn batches(client: &Client) -> Result<Option<v1::BatchResult>, ClientError> {
    let base = new_request_id();
    let command = v1::batch_command::Command::SetQuota(Box::default());
    let mut commands = vec![v1::BatchCommand { tag: request_time_ms(base), command: Some(command) }];
    number_commands(base, 0, &mut commands);
    let _: Option<&mut String> = request_id_of(&mut commands[0]);
    let _: v1::BatchResponse =
        client.batch(numbered_request_id(base, 1), v1::BatchRequest::default()).await?;
    let _: v1::BatchResponse = client.batch_encoded(base, Vec::new().into()).await?;
    let mut submission: Submission = client.submit(futures_util::stream::iter(commands)).await?;
    submission.next().await
}

pub async fn policies(client: &Client) -> Result<(), ClientError> {
    let id = new_request_id;
    let _: v1::ScopeChangeResponse = client.create_scope(id(), v1::CreateScopeRequest::default()).await?;
    let _: v1::ScopeChangeResponse = client.update_scope(id(), v1::UpdateScopeRequest::default()).await?;
    let _: v1::ScopeChangeResponse = client.move_scope(id(), v1::MoveScopeRequest::default()).await?;
    let _: v1::ScopeChangeResponse = client.delete_scope(id(), v1::DeleteScopeRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.set_quota(id(), v1::SetQuotaRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.adjust_quota(id(), v1::AdjustQuotaRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.delete_quota(id(), v1::DeleteQuotaRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.lock_quota(id(), v1::LockQuotaRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.unlock_quota(id(), v1::UnlockQuotaRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.override_quota(id(), v1::OverrideQuotaRequest::default()).await?;
    let _: v1::QuotaChangeResponse =
        client.cancel_schedule(id(), v1::CancelScheduleRequest::default()).await?;
    let _: v1::QuotaChangeResponse = client.transfer_quota(id(), v1::TransferQuotaRequest::default()).await?;
    let _: v1::TemplateChangeResponse = client.put_template(id(), v1::PutTemplateRequest::default()).await?;
    let _: v1::RegisterResourceResponse =
        client.register_resource(id(), v1::RegisterResourceRequest::default()).await?;
    let _: v1::ApplyTemplateResponse =
        client.apply_template(id(), v1::ApplyTemplateRequest::default()).await?;
    let _: v1::ApplyPlanResponse = client.apply_plan(id(), v1::ApplyPlanRequest::default()).await?;
    let _: v1::CompactEventsResponse =
        client.compact_events(id(), v1::CompactEventsRequest::default()).await?;
    Ok(())
}

pub async fn reads(client: &Client) -> Result<(), ClientError> {
    let reads = [
        Read::Linearizable,
        Read::AtLeast(1),
        Read::Stale(Duration::ZERO),
        Read::AtRevision(1),
        Read::AtTime(1),
    ];
    let client = client.reading(reads[usize::from(reads[0].is_past())]);
    let _: v1::GetScopeResponse = client.get_scope("acme").await?;
    let _: v1::ListResourcesResponse = client.list_resources(10, "").await?;
    let _: v1::GetTemplateResponse = client.get_template("free").await?;
    let _: v1::ListTemplatesResponse = client.list_templates(10, "").await?;
    let _: v1::GetDriftResponse = client.get_drift("acme", 10, "").await?;
    let _: v1::ExportPlanResponse = client.export_plan("acme", Some(1)).await?;
    let _: v1::GetQuotaResponse = client.get_quota("acme", "vcpus").await?;
    let _: v1::ListQuotasResponse = client.list_quotas("acme", 10, "").await?;
    let _: v1::GetHoldResponse = client.get_hold(1).await?;
    let _: v1::ListScopesResponse = client.list_scopes(v1::ListScopesRequest::default()).await?;
    let _: v1::ListHoldsResponse = client.list_holds(v1::ListHoldsRequest::default()).await?;
    let _: v1::GetUsageResponse = client.get_usage(v1::GetUsageRequest::default()).await?;
    let _: v1::GetUsageSeriesResponse = client.get_usage_series(v1::GetUsageSeriesRequest::default()).await?;
    let _: v1::GetHistoryResponse = client.get_history(v1::GetHistoryRequest::default()).await?;
    let _: v1::ListHoldersResponse = client.list_holders(v1::ListHoldersRequest::default()).await?;
    let _: v1::GetDenialsResponse = client.get_denials(v1::GetDenialsRequest::default()).await?;
    let _: v1::GetConsumerViewResponse =
        client.get_consumer_view(v1::GetConsumerViewRequest::default()).await?;
    let _: v1::ListProjectionsResponse = client.list_projections().await?;
    let _: v1::RebuildProjectionResponse = client.rebuild_projection("usage").await?;
    Ok(())
}

pub async fn events(client: &Client) -> Result<Option<u64>, ClientError> {
    let _: v1::GetCheckpointResponse = client.checkpoint().await?;
    let _: v1::GetProofResponse = client.proof(v1::GetProofRequest::default()).await?;
    let _: v1::ExportEventsResponse = client.export_events(1, 0).await?;
    let _: v1::ListEventsResponse = client.list_events(1, 10).await?;
    let _: v1::ListEventsResponse = client.find_events(v1::ListEventsRequest::default()).await?;
    let mut watcher: Watcher = client.watch(v1::WatchRequest::default());
    let _: v1::WatchResponse = watcher.next().await?;
    Ok(watcher.revision())
}

pub async fn cluster(client: &Client) -> Result<&str, ClientError> {
    let _: v1::InitializeResponse = client.initialize().await?;
    let _: v1::StatusResponse = client.status(true, false).await?;
    let _: v1::ClusterChangeResponse = client.add_node(v1::Member::default()).await?;
    let _: v1::ClusterChangeResponse = client.promote_node(4).await?;
    let _: v1::ClusterChangeResponse = client.transfer_leadership(4).await?;
    let _: v1::ClusterChangeResponse = client.remove_node(1).await?;
    let _: v1::TakeSnapshotResponse = client.take_snapshot().await?;
    Ok(client.endpoint())
}

pub fn explain(error: ClientError) -> String {
    match error {
        ClientError::Rejected { status, rejection } => {
            match rejection.map(|it| *it).or(rejection_of(&status)) {
                Some(rejection) if tell::is_denial(&rejection) => tell::reasons(&rejection).join("; "),
                Some(rejection) => format!("{}: {}", tell::label(&rejection), tell::sentence(&rejection)),
                None => code_name(status.code()).to_owned(),
            }
        }
        ClientError::Unknown { request_id, last } => format!("{request_id:?}: {last}"),
        ClientError::Unavailable { last } => format!("{last} at {}", tell::utc(0)),
        ClientError::Invalid { what, text, problem } => format!("{what} {text}: {problem}"),
    }
}

pub const CONSTANTS: (&str, &str, usize) = (ACTOR_KEY, REASON_KEY, DECODE_LIMIT_BYTES);

/// Calls are spawned, so their futures are `Send`.
pub fn spawnable(client: &Client) -> impl Future + Send {
    async { (holds(client).await, policies(client).await, reads(client).await, events(client).await) }
}
