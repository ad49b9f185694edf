//! The routes that are one RPC each. `proto/build/codegen/server.rs` generates which handler an RPC has.

use std::convert::Infallible;
use std::io;

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use prost::{Message, Name};
use prost_reflect::ReflectMessage as _;
use quorate_base::panics::isolate_stream;
use quorate_base::reason;
use quorate_proto::v1;

use super::Problem;
use super::call::{Answer, Call, Handler};
use super::json::write;
use super::rest::located;
use crate::service::{Command, EncodedBatch, Failure, Operation, Query};

quorate_proto::http_handlers!();

async fn execute<C: Command<Response: Name> + Message + Default>(call: Call) -> Answer {
    Ok(write::response(&call.service().execute(&call.caller, call.request::<C>()).await?))
}

async fn query<Q: Query<Response: Name> + Message + Default>(call: Call) -> Answer {
    Ok(write::response(&call.service().query(&call.caller, call.request::<Q>()).await?))
}

/// Replaces the generated handler, which always answers 200.
pub(super) const RESERVE: Handler = |call| Box::pin(reserve(call));

async fn reserve(call: Call) -> Answer {
    let reserved = call.service().execute(&call.caller, call.request::<v1::ReserveRequest>()).await?;
    check_live(&reserved)?;
    let response = write::response(&reserved);
    // A dry run has no hold.
    if reserved.outcome() != v1::Outcome::Waiting || reserved.hold_id == 0 {
        return Ok(response);
    }
    Ok(located(response, StatusCode::ACCEPTED, format!("/api/v1/holds/{}", reserved.hold_id)))
}

/// An HTTP client takes a success for a grant, and would start its work without a hold.
pub(super) fn check_live(reserved: &v1::ReserveResponse) -> Result<(), Problem> {
    if !reserved.hold_ended {
        return Ok(());
    }
    let detail = format!(
        "hold {} has ended, and holds nothing; a new request needs a new key or request id",
        reserved.hold_id
    );
    Err(Problem::new(StatusCode::CONFLICT, reason::HOLD_CLOSED, detail))
}

/// Replaces the generated handler, because a PATCH keeps the labels that it does not name.
pub(super) const UPDATE_SCOPE: Handler = |call| Box::pin(update_scope(call));

async fn update_scope(call: Call) -> Answer {
    let mut request: v1::UpdateScopeRequest = call.request();
    let field = call.message.descriptor().get_field_by_name("patch").expect("the request has that field");
    request.patch |= !call.given.contains(&field.number());
    Ok(write::response(&call.service().execute(&call.caller, request).await?))
}

async fn batch(call: Call) -> Answer {
    let results =
        call.service().execute(&call.caller, EncodedBatch(call.message.encode_to_vec().into())).await?;
    Ok(write::with_type("application/json", write::encoded(&v1::BatchResponse::full_name(), &results)))
}

async fn watch(call: Call) -> Answer {
    let mut request: v1::WatchRequest = call.request();
    request.start.get_or_insert(v1::watch_request::Start::Now(true));
    Ok(lines(call.service().watch(&call.caller, request).await?))
}

async fn export_state(call: Call) -> Answer {
    Ok(lines(call.service().export_state(&call.caller, call.request()).await?))
}

/// The plan comes as one piece.
async fn prepare_plan(call: Call) -> Answer {
    let piece = stream::iter([Ok::<_, Failure>(call.request())]);
    let mut responses =
        Box::pin(call.service().prepare_plan(&call.caller, piece, call.shared.bodies.max_bytes).await?);
    // An invalid plan is told first, and should have its status.
    let first = responses.try_next().await?;
    Ok(lines(stream::iter(first.map(Ok)).chain(responses)))
}

/// A failure on the way aborts the response, so that no client takes a part for the whole.
async fn create_backup(call: Call) -> Answer {
    let chunks = call.service().create_backup(&call.caller, call.request()).await?;
    let bytes =
        chunks.map_ok(|chunk| chunk.data).map_err(|failure| io::Error::other(failure.detail(512).message));
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], Body::from_stream(bytes)).into_response())
}

/// A line of JSON for each message. A failure is the last line, as `{"error": PROBLEM}`.
fn lines<M: Name>(messages: impl Stream<Item = Result<M, Failure>> + Send + 'static) -> Response {
    let texts = Box::pin(messages.map_ok(|message| write::text(&message)));
    let lines = isolate_stream("a streamed response", texts).map(|text| {
        Ok::<_, Infallible>(match text {
            Ok(text) => text + "\n",
            Err(failure) => format!("{{\"error\":{}}}\n", Problem::from(failure).into_json()),
        })
    });
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response()
}
