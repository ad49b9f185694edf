//! The service `quorate.rest.v1.Rest`: routes that only HTTP has, each made of calls of the service.
//!
//! | file | subject |
//! |---|---|
//! | `quota` | a quota as a flat resource, and reading it |
//! | `change` | creating, changing and deleting quotas |
//! | `autoscale` | a merge patch of autoscaling |
//! | `scope` | creating the scope that a change needs |
//! | `allocation` | allocations |
//! | `reservation` | a booking as a flat resource |
//! | `history` | usage over time, also as CSV |

mod allocation;
mod autoscale;
mod change;
mod history;
mod quota;
mod reservation;
mod scope;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use quorate_base::reason;
use quorate_proto::rest::v1 as rest;

use super::call::{Answer, Call, Handler};
use super::json::write;
use super::{Problem, live};
use crate::service::Operation;

/// The handler of an RPC, and the operation that it is admitted and scheduled as.
pub(super) fn handler(rpc: &str) -> Option<(Operation, Handler)> {
    Some(match rpc {
        "CreateQuota" => (Operation::SetQuota, |call| Box::pin(change::create(call))),
        "ReplaceQuota" => (Operation::SetQuota, |call| Box::pin(change::replace(call))),
        "UpdateQuota" => (Operation::SetQuota, |call| Box::pin(change::update(call))),
        "RemoveQuota" => (Operation::DeleteQuota, |call| Box::pin(change::remove(call))),
        "UseTemplate" => (Operation::ApplyTemplate, |call| Box::pin(change::use_template(call))),
        "FindQuotas" => (Operation::ListQuotas, |call| Box::pin(quota::find(call))),
        "ReadQuota" => (Operation::GetQuota, |call| Box::pin(quota::read(call))),
        "ReadQuotaUsage" => (Operation::GetQuota, |call| Box::pin(quota::usage(call))),
        "ReadQuotaHistory" => (Operation::GetHistory, |call| Box::pin(quota::history(call))),
        "ReadUsageHistory" => (Operation::GetUsageSeries, |call| Box::pin(history::read(call))),
        "CreateAllocation" => (Operation::Reserve, |call| Box::pin(allocation::create(call))),
        "ReadAllocation" => (Operation::GetHold, |call| Box::pin(allocation::read(call))),
        "RemoveAllocation" => (Operation::Release, |call| Box::pin(allocation::remove(call))),
        "CreateReservation" => (Operation::CreateBooking, |call| Box::pin(reservation::create(call))),
        "ParsePrices" => (Operation::PreparePlan, |call| Box::pin(parse_prices(call))),
        "Live" => (Operation::Watch, |call| Box::pin(live::serve(call))),
        // As short as that, and never shed.
        "Health" => (Operation::ListMembers, |_| Box::pin(async { Ok(ok()) })),
        "Ready" => (Operation::ListMembers, |call| Box::pin(ready(call))),
        "ReadSignIn" => (Operation::ListMembers, |call| Box::pin(super::sign_in::read(call))),
        "ExchangeCode" => (Operation::ListMembers, |call| Box::pin(super::sign_in::exchange(call))),
        _ => return None,
    })
}

fn ok() -> Response {
    write::response(&rest::Probe { status: "ok".to_owned() })
}

async fn parse_prices(call: Call) -> Answer {
    Ok(write::response(&call.service().parse_prices(&call.caller, call.request()).await?))
}

async fn ready(call: Call) -> Answer {
    let detail =
        "this node reaches no quorum, lags behind the log, or is stopping; see: quorate cluster status";
    let is_ready = (call.shared.is_ready)().await;
    is_ready.then(ok).ok_or_else(|| Problem::new(StatusCode::SERVICE_UNAVAILABLE, reason::NOT_READY, detail))
}

/// Makes a response a 201 for what is at a path.
fn created(response: Response, path: String) -> Response {
    located(response, StatusCode::CREATED, path)
}

pub(super) fn located(mut response: Response, status: StatusCode, path: String) -> Response {
    *response.status_mut() = status;
    response.headers_mut().insert(header::LOCATION, HeaderValue::try_from(path).expect("ids are URL-safe"));
    response
}
