//! A quota as a flat resource with an id, and the routes that read it.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use quorate_base::reason;
use quorate_base::values::quota_id;
use quorate_proto::rest::v1 as rest;
use quorate_proto::v1;
use rust_decimal::Decimal;

use crate::api::http::Problem;
use crate::api::http::call::{Answer, Call};
use crate::api::http::json::write;
use crate::service::{Failure, Service, percent, truncate};

/// What an id stands for.
pub(super) fn name_of(id: &str) -> Result<v1::QuotaName, Problem> {
    let unknown = || {
        let detail =
            format!("{:?} is not an id of a quota; GET /api/v1/quotas lists them", truncate(id, 100));
        Problem::new(StatusCode::NOT_FOUND, reason::UNKNOWN_QUOTA, detail)
    };
    quota_id::parse(id).map(|(scope, resource)| v1::QuotaName { scope, resource }).ok_or_else(unknown)
}

/// Words a missing quota without the advice that is meant for reservations.
pub(super) fn missing(failure: Failure, name: &v1::QuotaName) -> Problem {
    match Problem::from(failure) {
        problem if problem.reason() == reason::UNKNOWN_QUOTA => {
            let detail = format!("{} has no quota of its own on {}", name.scope, name.resource);
            problem.reworded(reason::UNKNOWN_QUOTA, detail)
        }
        problem => problem,
    }
}

pub(super) fn flatten(service: &Service, quota: v1::Quota, revision: u64) -> rest::Quota {
    let (policy, counters) = (quota.policy.unwrap_or_default(), quota.counters.unwrap_or_default());
    let context = service.quota_context(&quota.scope, &quota.resource);
    let number = |text: &str| text.parse::<Decimal>().ok();
    let parts = [&counters.used, &counters.held].into_iter().chain(&counters.accruing);
    let taken =
        parts.map(|part| number(part)).try_fold(Decimal::ZERO, |sum, part| Some(sum.saturating_add(part?)));
    let limit = counters.effective_limit.as_deref().and_then(number);
    let status = match (&quota.lock, counters.over_by.as_deref().and_then(number)) {
        (Some(_), _) => v1::QuotaStatus::Locked,
        (None, Some(over)) if !over.is_zero() => v1::QuotaStatus::Exceeded,
        (None, _) => v1::QuotaStatus::Active,
    };
    let text = |text: String| Some(text).filter(|text| !text.is_empty());
    let span = |ms: u64| Some(ms).filter(|ms| *ms > 0);
    rest::Quota {
        id: quota_id::of(&quota.scope, &quota.resource),
        scope: quota.scope,
        resource: quota.resource,
        kind: context.kind,
        unit: context.unit,
        status: status.into(),
        version: quota.version,
        limit: policy.limit,
        soft: text(policy.soft),
        grace_ms: span(policy.grace_ms),
        burst: text(policy.burst),
        max_burst_ms: span(policy.max_burst_ms),
        overcommit: text(policy.overcommit),
        enforcement: policy.enforcement,
        on_reduce: policy.on_reduce,
        default_ttl_ms: span(policy.default_ttl_ms),
        max_ttl_ms: span(policy.max_ttl_ms),
        allow_transfer: policy.allow_transfer,
        period: text(policy.period),
        anchor: text(policy.anchor),
        tz: text(policy.tz),
        rollover: text(policy.rollover),
        carry_overage: policy.carry_overage,
        rate: text(policy.rate),
        rate_burst: text(policy.rate_burst),
        autoscale: policy.autoscale.map(|autoscale| *autoscale),
        count_denials: policy.count_denials,
        caps: policy.caps,
        label_caps: policy.label_caps,
        rate_refund: policy.rate_refund,
        guarantee: text(policy.guarantee),
        lend: text(policy.lend),
        weight: text(policy.weight),
        notice_ms: policy.notice_ms,
        max_run_ms: policy.max_run_ms,
        half_life_ms: policy.half_life_ms,
        min_run_ms: policy.min_run_ms,
        shared_priority: policy.shared_priority,
        auto_approve: policy.auto_approve.map(|bounds| *bounds),
        raised: quota.raised,
        share: quota.share,
        used: counters.used,
        held: counters.held,
        effective_limit: counters.effective_limit,
        available: counters.available,
        obtainable: counters.obtainable,
        hidden_limit: counters.hidden_limit,
        utilization: taken.zip(limit).and_then(|(taken, limit)| {
            let before = quota
                .credits
                .as_ref()
                .and_then(|credits| credits.paid_before.parse().ok())
                .unwrap_or_default();
            percent(taken.saturating_sub(before), limit.saturating_sub(before))
        }),
        lock: quota.lock,
        grace_clock: quota.grace,
        burst_clock: quota.burst,
        schedule: quota.schedule,
        loans: quota.loans,
        revision,
        would_write: Vec::new(),
        replayed: false,
        current_period: quota.period,
        bucket: quota.bucket,
        cap_windows: quota.caps,
        label_cap_windows: quota.label_caps,
        credits: quota.credits,
        accruing: counters.accruing,
        denials_counted: quota.denials_counted,
        broken_booking_ids: Vec::new(),
        notes: Vec::new(),
    }
}

/// With its version as the ETag.
pub(super) fn respond(quota: &rest::Quota) -> Response {
    let mut response = write::response(quota);
    let tag = HeaderValue::try_from(format!("\"{}\"", quota.version)).expect("digits");
    response.headers_mut().insert(header::ETAG, tag);
    response
}

pub(super) async fn get(
    call: &Call,
    name: v1::QuotaName,
    read: Option<v1::Read>,
) -> Result<rest::Quota, Failure> {
    let request = v1::GetQuotaRequest { scope: name.scope, resource: name.resource, read };
    let found = call.service().query(&call.caller, request).await?;
    Ok(flatten(call.service(), found.quota.unwrap_or_default(), found.revision))
}

async fn asked_for(call: &Call) -> Result<rest::Quota, Problem> {
    let rest::QuotaRequest { id, read } = call.request();
    let name = name_of(&id)?;
    get(call, name.clone(), read).await.map_err(|failure| missing(failure, &name))
}

pub(super) async fn read(call: Call) -> Answer {
    Ok(respond(&asked_for(&call).await?))
}

pub(super) async fn usage(call: Call) -> Answer {
    let quota = asked_for(&call).await?;
    let rest::Quota {
        id, scope, resource, unit, used, held, available, utilization, status, revision, ..
    } = quota;
    let limit = quota.effective_limit;
    let usage = rest::QuotaUsage {
        id,
        scope,
        resource,
        unit,
        limit,
        used,
        held,
        available,
        obtainable: quota.obtainable,
        hidden_limit: quota.hidden_limit,
        accruing: quota.accruing,
        utilization,
        status,
        revision,
    };
    Ok(write::response(&usage))
}

pub(super) async fn history(call: Call) -> Answer {
    let rest::QuotaHistoryRequest { id, newest_first, denials, page_size, page_token, read } = call.request();
    let of = Some(v1::get_history_request::Of::Quota(name_of(&id)?));
    let request = v1::GetHistoryRequest { of, newest_first, page_size, page_token, denials, read };
    Ok(write::response(&call.service().query(&call.caller, request).await?))
}

pub(super) async fn find(call: Call) -> Answer {
    let rest::FindQuotasRequest { scope, resource, level, status, page_size, page_token, read } =
        call.request();
    let request = v1::ListQuotasRequest { scope, page_size, page_token, resource, kind: level, status, read };
    let v1::ListQuotasResponse { quotas, next_page_token, revision } =
        call.service().query(&call.caller, request).await?;
    let quotas = quotas.into_iter().map(|quota| flatten(call.service(), quota, revision)).collect();
    Ok(write::response(&rest::QuotaPage { quotas, next_page_token, revision }))
}
