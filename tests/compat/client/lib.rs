//! Uses each item of `quorate::client` that the baseline release's manual shows. It only has to compile.

use std::error::Error;
use std::time::Duration;

use quorate::client::*;
use quorate::proto::v1::{self, CommitRequest, ReserveRequest};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

pub fn connect(endpoints: &[String], token: String, other_token: &str) -> Result<Client> {
    let mut credentials = Credentials::default();
    credentials.token = Some(token);
    credentials.token_file = Some("token".into());
    credentials.ca_certificate = Some(std::fs::read("ca.pem")?);
    let client = Client::with_credentials(endpoints, ClientOptions::default(), &credentials)?;
    Ok(client.with_token(other_token)?.without_discovery().without_coalescing().reading(Read::AtLeast(17)))
}

pub async fn request_ids_and_keys(client: &Client) -> Result {
    let id = client.new_request_id().await?;
    client.renew_with(id, v1::RenewRequest { key: "renew".into(), ..Default::default() }).await?;
    client.resize_with(id, v1::ResizeRequest { key: "resize".into(), ..Default::default() }).await?;
    client.release(id, v1::ReleaseRequest::default()).await?;
    client.batch_encoded(id, Vec::new().into()).await?;
    Ok(())
}

pub async fn scoped_holds(client: &Client, request: ReserveRequest) -> Result<bool> {
    let mut hold = client.hold(ReserveRequest { ttl_ms: Some(60_000), ..request }).await?;
    let _: Lease = hold.lease(Duration::from_secs(10)).await?;
    hold.commit(CommitRequest::default()).await?;
    hold.release().await?;
    Ok(client.drain().await)
}

pub async fn waiting_and_renewal(client: &Client, request: ReserveRequest) -> Result<(bool, Duration)> {
    let request = ReserveRequest {
        wait_ms: Some(3_600_000),
        ttl_ms: Some(60_000),
        acknowledge_within_ms: Some(10_000),
        preemptible: true,
        ..request
    };
    let sent_at = tokio::time::Instant::now();
    let response = client.with_new_id(|id| client.reserve(id, request.clone())).await?;
    let grant = match client.wait_for_grant(&request, &response).await {
        Ok(WaitOutcome::Granted(grant)) => grant,
        Err(ClientError::Unknown { .. }) => return Err("the place in the queue is unknown".into()),
        _ => return Err("the request was not granted".into()),
    };
    let _: &[v1::Line] = granted_lines(&request, &grant);
    let mut lease = Lease::new(client, &request, &grant, sent_at, Duration::from_secs(10)).await?;
    lease.prefer_ttl(120_000);
    while matches!(
        lease.next().await,
        LeaseEvent::Preempted { .. }
            | LeaseEvent::NoticeWithdrawn
            | LeaseEvent::Booked { .. }
            | LeaseEvent::RenewalDenied(_)
    ) {}
    while !matches!(lease.next().await, LeaseEvent::Lost(_)) {}
    Ok((lease.is_out_of_time(), lease.grace()))
}

pub async fn limiter(client: &Client) -> Result {
    let limiter = Limiter::new(client, "acme/ada", "api_calls", LimiterOptions::default())?;
    limiter.spend(1).await?;
    limiter.close().await?;
    Ok(())
}

pub async fn circuit_breaker(client: &Client, request: ReserveRequest) -> Result<String> {
    let breaker = CircuitBreaker::new(client, FailureMode::Open);
    if let HoldAdmission::NotGranted { outage } = breaker.hold(request.clone()).await? {
        return Ok(outage.to_string());
    }
    Ok(match breaker.reserve(new_request_id(), request).await? {
        Admission::Granted(grant) => grant.hold_id.to_string(),
        Admission::NotGranted { outage } => outage.to_string(),
    })
}

pub async fn plans(client: &Client, plan: &v1::Plan) -> Result {
    client.diff_plan(plan, false).await?;
    if let Some(mut rollout) = client.plan_rollout(plan, false).await? {
        client.roll_out(new_request_id(), &mut rollout, |_| {}).await?;
    }
    client.export_whole_plan(v1::ExportPlanRequest::default()).await?;
    Ok(())
}

pub async fn standing(client: &Client) -> Result {
    client.get_standing(v1::GetStandingRequest::default()).await?;
    client.get_standing_link(v1::GetStandingLinkRequest::default()).await?;
    Ok(())
}

/// Programs spawn their calls, so the futures are `Send`.
pub fn spawnable(client: &Client, request: ReserveRequest) -> impl Future + Send {
    async move { client.hold(request).await.is_ok() }
}
