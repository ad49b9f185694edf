//! Allocations: holds that are committed at once unless they have a time to live.

use axum::http::StatusCode;
use quorate_base::reason;
use quorate_ledger::Malformed;
use quorate_proto::rest::v1 as rest;
use quorate_proto::v1;

use super::located;
use crate::api::http::Problem;
use crate::api::http::call::{Answer, Call};
use crate::api::http::json::write;
use crate::api::http::rpc::check_live;
use crate::service::{Lines, truncate};

fn hold_id(id: &str) -> Result<u64, Problem> {
    let detail = || format!("{:?} is not an id of an allocation", truncate(id, 100));
    let found = id.parse().ok().filter(|id| *id > 0);
    found.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, reason::UNKNOWN_HOLD, detail()))
}

pub(super) async fn create(call: Call) -> Answer {
    let asked: rest::CreateAllocationRequest = call.request();
    if asked.mode() == v1::Mode::Check {
        return Err(Malformed::new("mode", "is check; use POST /api/v1/allocations/check").into());
    }
    let lines = Lines::new([asked.scope, asked.resource, asked.amount], asked.lines)?;
    let namer = lines.namer();
    let commit = asked.ttl_ms.is_none();
    let request = v1::ReserveRequest {
        request_id: asked.request_id,
        lines: lines.lines,
        mode: asked.mode,
        commit,
        ttl_ms: asked.ttl_ms,
        job: asked.job.clone(),
        consumer: asked.consumer,
        labels: asked.labels,
        largest_holders: asked.largest_holders,
        key: asked.key,
        booking_id: asked.booking_id,
        wait_ms: asked.wait_ms,
        priority: asked.priority,
        preemptible: asked.preemptible,
        confirm_release: asked.confirm_release,
        lasting: asked.lasting,
        defer_cost: asked.defer_cost,
        lease: false,
        cost: asked.cost,
        minimum_cost: asked.minimum_cost,
        optional_resources: asked.optional_resources,
        if_unchanged: None,
        alternatives: asked.alternatives,
        run_ms: asked.run_ms,
        name: asked.name.clone(),
        acknowledge_within_ms: None,
        report_budget: false,
    };
    let granted = call.service().execute(&call.caller, request).await.map_err(namer)?;
    check_live(&granted)?;
    let (status, state) = match granted.outcome() {
        v1::Outcome::Waiting => (StatusCode::ACCEPTED, v1::HoldState::Waiting),
        _ if commit => (StatusCode::CREATED, v1::HoldState::Committed),
        _ => (StatusCode::CREATED, v1::HoldState::Held),
    };
    let allocation = rest::Allocation {
        id: granted.hold_id.to_string(),
        state: state.into(),
        lines: Vec::new(),
        job: asked.job,
        expires_at_ms: granted.expires_at_ms,
        outcome: granted.outcome,
        granted: granted.granted,
        warnings: granted.warnings,
        replayed: granted.replayed,
        hold_ended: false,
        overdraft: granted.overdraft.map(|terms| *terms),
        name: asked.name,
        revision: granted.revision,
        notes: granted.notes,
        deadline_ms: granted.deadline_ms,
        notice_ends_at_ms: 0,
        alternative: granted.alternative,
        ends_at_ms: 0,
        lasting: asked.lasting,
        defer_cost: asked.defer_cost,
    };
    Ok(located(write::response(&allocation), status, format!("/api/v1/allocations/{}", allocation.id)))
}

pub(super) async fn read(call: Call) -> Answer {
    let rest::AllocationRequest { id, read } = call.request();
    let request = v1::GetHoldRequest { hold_id: hold_id(&id)?, read, ..Default::default() };
    let found = call.service().query(&call.caller, request).await?;
    let v1::Hold {
        hold_id,
        state,
        lines,
        job,
        name,
        expires_at_ms,
        deadline_ms,
        notice_ends_at_ms,
        alternative,
        ends_at_ms,
        lasting,
        defer_cost,
        overdraft,
        ..
    } = found.hold.unwrap_or_default();
    let (id, revision) = (hold_id.to_string(), found.revision);
    Ok(write::response(&rest::Allocation {
        id,
        state,
        lines,
        job,
        name,
        expires_at_ms,
        deadline_ms,
        notice_ends_at_ms,
        alternative,
        ends_at_ms,
        lasting,
        defer_cost,
        overdraft: overdraft.map(|terms| *terms),
        revision,
        ..Default::default()
    }))
}

pub(super) async fn remove(call: Call) -> Answer {
    let rest::RemoveAllocationRequest { id, key } = call.request();
    let request = v1::ReleaseRequest { hold_id: hold_id(&id)?, key, ..Default::default() };
    Ok(write::response(&call.service().execute(&call.caller, request).await?))
}
