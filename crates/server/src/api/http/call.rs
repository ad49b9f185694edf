//! One call: from the path, the query, the headers and the body to a caller and a message, and on to its handler.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts as _, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use http_body::Body as _;
use prost::Message;
use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use quorate_base::long_work::aside_if;
use quorate_base::panics::{Isolated, isolate};
use quorate_base::values::{duration, quota_id};
use quorate_ledger::Malformed;
use quorate_proto::v1;
use tokio::time::Instant;

use super::json::read::Scalar;
use super::routes::Route;
use super::{Problem, Shared, aliases, json, parameters, rate_limit, sign_in};
use crate::api::metadata;
use crate::service::{Caller, DEFAULT_TIMEOUT, Service, Session, normalize_names};

const KEY_HEADER: &str = "Idempotency-Key";
const TIMEOUT_HEADER: &str = "Quorate-Timeout";

const MAX_TIMEOUT: Duration = Duration::from_secs(3_600);

pub(super) type Answer = Result<Response, Problem>;
pub(super) type Handler = fn(Call) -> BoxFuture<'static, Answer>;

/// A decoded request.
pub(super) struct Call {
    pub shared: Arc<Shared>,
    pub caller: Caller,
    pub head: Parts,
    pub message: DynamicMessage,
    /// The numbers of the fields that the body or the query names, also as null.
    pub given: Vec<u32>,
    /// The body of a PATCH, which tells nested nulls from omitted fields.
    pub patch: Option<Vec<u8>>,
}

impl Call {
    pub(super) fn service(&self) -> &Service {
        &self.shared.service
    }

    /// The request of its RPC.
    pub(super) fn request<M: Message + Default>(&self) -> M {
        self.message.transcode_to().expect("a handler asks for the request of its RPC")
    }
}

pub(super) async fn answer(shared: Arc<Shared>, route: &'static Route, request: Request) -> Response {
    let has_precondition = request.headers().contains_key(header::IF_MATCH);
    let mut is_command = false;
    let mut rated = None;
    let answered = async {
        let (mut head, body) = request.into_parts();
        if route.method == "get" && body.is_end_stream() {
            // Some clients send one type with every request.
            head.headers.remove(header::CONTENT_TYPE);
        }
        // Before the body is read: a stranger costs no memory.
        let session = if route.is_public() {
            Session::public()
        } else {
            sign_in::authenticate(&shared.service, &head).await?
        };
        let (body, _budget) = shared.bodies.read(&head.headers, body).await?;
        let timeout = timeout(&head.headers)?;
        let caller = caller(session, &head.headers, timeout)?;
        let caller = if route.is_rest() && route.is_command() { caller.uncounted() } else { caller };
        if route.operation.is_sheddable() {
            shared.service.admit(caller.queue_name(), timeout, Duration::ZERO)?;
        }
        let handled = pin!(async {
            let call = decode(Arc::clone(&shared), route, caller, head, body).await?;
            is_command = route.is_command() && !call.message.has_field_by_name("validate_only");
            rated = rate_limit::is_sent_for(route.operation)
                .then(|| (call.caller.clone(), rate_limit::lines_of(&call.message)));
            let is_dry_run = route.is_command() && !is_command;
            Isolated::when(is_dry_run, route.operation.name(), (route.handler)(call)).await?
        });
        let operation = route.operation;
        Isolated::when(operation.only_reads(), operation.name(), operation.schedule(handled)).await?
    };
    let mut response = match answered.await {
        Ok(response) => response,
        Err(problem) => {
            problem.of_call(is_command, has_precondition, shared.service.now_ms()).into_response()
        }
    };
    if let Some((caller, lines)) = rated {
        // The command is decided, so after a panic it is told without these headers.
        let add = || rate_limit::add(&shared.service, &caller, &lines, &mut response);
        drop(isolate("the rate limits of a response", add));
    }
    response
}

fn timeout(headers: &HeaderMap) -> Result<Duration, Malformed> {
    let Some(value) = headers.get(TIMEOUT_HEADER) else { return Ok(DEFAULT_TIMEOUT) };
    let ms = duration::parse(value.to_str().unwrap_or("?"))
        .map_err(|problem| Malformed::new(TIMEOUT_HEADER, format!("is not valid: {problem}")))?;
    Ok(Duration::from_millis(ms).min(MAX_TIMEOUT))
}

fn caller(session: Arc<Session>, headers: &HeaderMap, timeout: Duration) -> Result<Caller, Malformed> {
    let actor = metadata::utf8(headers, v1::ACTOR_KEY, v1::ACTOR_BIN_KEY)?;
    let reason = metadata::utf8(headers, v1::REASON_KEY, v1::REASON_BIN_KEY)?;
    Ok(Caller::new(session, &actor, &reason, Instant::now() + timeout)?.traced(metadata::trace(headers)))
}

async fn decode(
    shared: Arc<Shared>,
    route: &Route,
    caller: Caller,
    mut head: Parts,
    body: Vec<u8>,
) -> Result<Call, Problem> {
    let mut message = DynamicMessage::new(route.rpc.input());
    // A resource that was read can be sent back, with what cannot be changed of it.
    let has_version = route.rpc.output().get_field_by_name("version").is_some();
    let is_sent_back = route.method == "put" && (route.is_rest() || has_version);
    let read_only = is_sent_back.then(|| route.rpc.output());
    let (mut given, version) = aside_if(body.len() > json::LARGE_BYTES, || {
        let given = json::read::body(&mut message, &body, read_only)?;
        let version = if is_sent_back { json::read::version(&message.descriptor(), &body)? } else { None };
        Ok::<_, Malformed>((given, version))
    })?;
    parameters::read(&mut message, head.uri.query().unwrap_or_default(), &mut given)?;
    let variables = RawPathParams::from_request_parts(&mut head, &()).await;
    let variables = variables.map_err(|_| Malformed::new("path", "is not percent-encoded UTF-8"))?;
    for (field, (_, text)) in route.variables.iter().zip(&variables) {
        if field.name() == "id" && message.get_field(field).as_str().is_some_and(|id| is_same_quota(id, text))
        {
            continue;
        }
        let value = json::read::scalar(field, false, Scalar::Parameter(text));
        set(
            &mut message,
            field.name(),
            value.map_err(|problem| Malformed::new(field.name(), problem))?,
            "the path",
        )?;
    }
    if route.is_command() {
        take_key(&mut message, &head.headers)?;
        take_version(&mut message, &head.headers)?;
        // An explicit condition wins over the version that came along with the body.
        if let Some(version) = version
            && !head.headers.contains_key(header::IF_MATCH)
            && !message.has_field_by_name("if_version")
        {
            message.set_field_by_name("if_version", version);
        }
    }

    let read =
        message.get_field_by_name("read").and_then(|read| read.as_message()?.transcode_to::<v1::Read>().ok());
    if let Some(v1::read::Kind::AtLeast(revision)) = read.and_then(|read| read.kind) {
        // A 503 after the timeout would have clients and proxies retry what cannot succeed.
        shared.service.reach_existing(&caller, revision).await?;
    }
    let resolved = aliases::resolve(&shared.service, &caller, read, &mut message).await;
    resolved.map_err(|failure| if route.is_command() { failure.before_command() } else { failure })?;
    let patch = (route.method == "patch").then_some(body);
    Ok(Call { shared, caller, head, message, given, patch })
}

/// A quota has two ids: the encoded one, and `scope:resource`.
fn is_same_quota(one: &str, other: &str) -> bool {
    let name = |id| {
        let mut name = quota_id::parse(id).map(|(scope, resource)| v1::QuotaName { scope, resource })?;
        normalize_names(&mut name);
        Some(name)
    };
    name(one).is_some_and(|one| Some(one) == name(other))
}

/// Sets a field from outside the body, which may repeat it.
fn set(message: &mut DynamicMessage, field: &str, value: Value, source: &str) -> Result<(), Malformed> {
    if message.has_field_by_name(field)
        && message.get_field_by_name(field).is_some_and(|given| *given != value)
    {
        return Err(Malformed::new(field, format!("differs from {source}")));
    }
    message.set_field_by_name(field, value);
    Ok(())
}

/// Changes of the membership have no key: they are safe to repeat as they are.
fn take_key(message: &mut DynamicMessage, headers: &HeaderMap) -> Result<(), Malformed> {
    let has_key = message.descriptor().get_field_by_name("key").is_some();
    let mut values = headers.get_all(KEY_HEADER).iter().filter(|_| has_key);
    let Some(value) = values.next() else { return Ok(()) };
    let text = str::from_utf8(value.as_bytes()).map_err(|_| Malformed::new(KEY_HEADER, "is not UTF-8"))?;
    // The IETF draft quotes it; most clients do not.
    let key = match unquoted(text) {
        Some(quoted) => quoted.replace("\\\"", "\"").replace("\\\\", "\\"),
        None => text.to_owned(),
    };
    if key.is_empty() || values.next().is_some() {
        return Err(Malformed::new(KEY_HEADER, "must be given once, and not be empty"));
    }
    set(message, "key", Value::String(key), KEY_HEADER)
}

fn take_version(message: &mut DynamicMessage, headers: &HeaderMap) -> Result<(), Problem> {
    let Some(value) = headers.get(header::IF_MATCH) else { return Ok(()) };
    if message.descriptor().get_field_by_name("if_version").is_none() {
        return Err(Malformed::new(
            "If-Match",
            "is not for this route, which changes nothing that has a version",
        )
        .into());
    }
    let tag = value.to_str().unwrap_or("?");
    if tag.contains(',') || headers.get_all(header::IF_MATCH).iter().count() > 1 {
        return Err(Malformed::new("If-Match", "has several entity tags; give one").into());
    }
    if tag == "*" {
        return Ok(());
    }
    // Proxies weaken the tags of what they compress.
    let tag = tag.strip_prefix("W/").unwrap_or(tag);
    // Version 0 would mean "must not exist".
    match unquoted(tag).unwrap_or(tag).parse() {
        Ok(version @ 1..) => Ok(set(message, "if_version", Value::U64(version), "If-Match")?),
        _ => Err(Problem::stale(format!("If-Match: {tag} is not a version; send the ETag of a GET"))),
    }
}

fn unquoted(text: &str) -> Option<&str> {
    text.strip_prefix('"')?.strip_suffix('"')
}
