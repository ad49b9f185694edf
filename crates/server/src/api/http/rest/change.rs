//! Creating, changing and deleting quotas.
//!
//! A retry under an idempotency key must send the command of its first attempt, whatever has happened since. So a
//! read never supplies a value for a command, and where it chooses between commands the key is looked up first.

use axum::http::{StatusCode, header};
use prost_reflect::{DynamicMessage, ReflectMessage as _};
use quorate_ledger::Malformed;
use quorate_proto::rest::v1 as rest;
use quorate_proto::{FieldMask, v1};

use super::quota::name_of;
use super::{created, quota};
use crate::api::http::Problem;
use crate::api::http::call::{Answer, Call};
use crate::api::http::json::write;
use crate::api::http::routes::POOL;
use crate::service::{Failure, normalize_names};

/// The ledger has no default for it.
const DEFAULT_MAX_BURST_MS: u64 = 5 * 60_000;

/// The fields of `Policy` that a flat request has, and the names of those that it gives.
fn policy_of(call: &Call) -> (v1::Policy, Vec<String>) {
    let mut policy =
        DynamicMessage::new(POOL.get_message_by_name("quorate.v1.Policy").expect("it is in the protos"));
    let mut given = Vec::new();
    for field in policy.descriptor().fields() {
        let Some(flat) = call.message.descriptor().get_field_by_name(field.name()) else { continue };
        if call.message.has_field(&flat) {
            policy.set_field(&field, call.message.get_field(&flat).into_owned());
        }
        given.extend(call.given.contains(&flat.number()).then(|| field.name().to_owned()));
    }
    (policy.transcode_to().expect("it is a policy"), given)
}

fn whole_policy_of(call: &Call) -> Result<v1::Policy, Malformed> {
    let (mut policy, _) = policy_of(call);
    if policy.limit.is_none() {
        return Err(Malformed::new("limit", "is missing; give an amount, \"unlimited\" or \"inherit\""));
    }
    if !policy.burst.is_empty() && policy.max_burst_ms == 0 {
        policy.max_burst_ms = DEFAULT_MAX_BURST_MS;
    }
    Ok(policy)
}

/// Names the fields of a policy as a flat request has them.
fn flat(failure: Failure) -> Problem {
    let renamed = failure.renamed(|field| {
        let (_, field) = field.split_once("policy.")?;
        Some(field.strip_suffix(".amount").unwrap_or(field))
    });
    renamed.into()
}

/// A quota that cannot be read, with nothing taken.
fn unused(scope: String, resource: String, policy: Option<v1::Policy>) -> v1::Quota {
    let counters = Some(v1::Counters { used: "0".into(), held: "0".into(), ..Default::default() });
    v1::Quota { scope, resource, policy, counters, ..Default::default() }
}

/// Sets a quota, and shows it as it is afterwards, or would be.
async fn set(call: &Call, request: v1::SetQuotaRequest) -> Result<rest::Quota, Problem> {
    let changed = call.service().execute(&call.caller, request.clone()).await.map_err(flat)?;
    let v1::QuotaChangeResponse {
        version,
        revision,
        replayed,
        would_write,
        quota: preview,
        broken_booking_ids,
        notes,
        ..
    } = changed;
    let flatten = |quota| rest::Quota {
        replayed,
        broken_booking_ids,
        notes,
        ..quota::flatten(call.service(), quota, revision)
    };
    if let Some(preview) = preview {
        return Ok(rest::Quota { would_write, ..flatten(preview) });
    }
    // The change was made, so what cannot be read of it any more is no failure.
    let v1::SetQuotaRequest { scope, resource, policy, .. } = request;
    let read = Some(v1::Read { kind: Some(v1::read::Kind::AtLeast(revision)) });
    let get = v1::GetQuotaRequest { scope: scope.clone(), resource: resource.clone(), read };
    let now = call.service().query(&call.caller, get).await.ok().and_then(|found| found.quota);
    let mut quota = now.unwrap_or_else(|| unused(scope, resource, policy));
    if quota.version != version {
        // Not a later writer's policy: its ETag would let this caller overwrite it unseen.
        quota.version = version;
        quota.policy = policy_set_at(call, revision, read).await.or(quota.policy);
    }
    Ok(flatten(quota))
}

async fn policy_set_at(call: &Call, revision: u64, read: Option<v1::Read>) -> Option<v1::Policy> {
    let list = v1::ListEventsRequest { from_revision: revision, page_size: 1, read, ..Default::default() };
    match call.service().query(&call.caller, list).await.ok()?.events.pop()?.body? {
        v1::event::Body::QuotaSet(set) => set.policy,
        _ => None,
    }
}

pub(super) async fn create(call: Call) -> Answer {
    let rest::CreateQuotaRequest { scope, resource, kind, validate_only, key, force, .. } = call.request();
    let policy = Some(whole_policy_of(&call)?);
    let mut request = v1::SetQuotaRequest {
        scope,
        resource,
        policy,
        if_version: Some(0),
        validate_only,
        key,
        force,
        ..Default::default()
    };
    normalize_names(&mut request);
    let name = format!("{}:{}", request.scope, request.resource);
    let exists = |problem: Problem| match problem.reason() {
        "VERSION_MISMATCH" => {
            problem.reworded("QUOTA_EXISTS", format!("exists already: {name}; change it with PUT or PATCH"))
        }
        _ => problem,
    };
    if let Some(preview) = ensure_scope(&call, &request, kind).await.map_err(exists)? {
        return Ok(write::response(&preview));
    }
    let quota = set(&call, request).await.map_err(exists)?;
    if validate_only {
        return Ok(write::response(&quota));
    }
    Ok(created(quota::respond(&quota), format!("/api/v1/quotas/{}", quota.id)))
}

/// Creates the scope of a new quota if that is missing, once dry runs have shown that the quota can follow. Of a dry
/// run it returns the quota as it would be instead.
async fn ensure_scope(
    call: &Call,
    set: &v1::SetQuotaRequest,
    kind: String,
) -> Result<Option<rest::Quota>, Problem> {
    let (service, caller, path) = (call.service(), &call.caller, set.scope.clone());
    let before = |failure: Failure| flat(failure.before_command());
    let is_missing = |problem: &Problem| problem.reason() == "UNKNOWN_SCOPE" && !problem.is_replayed();
    let check_kind = async || {
        let found = service.query(caller, v1::GetScopeRequest { path: path.clone(), read: None }).await;
        let found =
            found.map_err(|failure| before(failure.renamed(|field| (field == "path").then_some("scope"))))?;
        let Some(scope) = found.scope.filter(|scope| !kind.is_empty() && scope.kind != kind) else {
            return Ok(());
        };
        let detail = format!("the scope {path} exists already, of the kind {} and not {kind}", scope.kind);
        Err(Problem::new(StatusCode::CONFLICT, "SCOPE_EXISTS", detail))
    };
    match check_kind().await {
        Err(problem) if is_missing(&problem) => {}
        checked => return checked.map(|()| None),
    }
    // This one finds a key that was used before.
    match service
        .execute(caller, v1::SetQuotaRequest { validate_only: true, ..set.clone() })
        .await
        .map_err(before)
    {
        Err(problem) if is_missing(&problem) => {}
        tried => return tried.map(|_| None),
    }
    let quotas = vec![v1::ResourcePolicy { resource: set.resource.clone(), policy: set.policy.clone() }];
    let scopes =
        vec![v1::PlannedScope { path: path.clone(), kind: kind.clone(), quotas, ..Default::default() }];
    let plan = Some(v1::Plan { scopes, ..Default::default() });
    let tried = service
        .execute(caller, v1::ApplyPlanRequest { plan, validate_only: true, ..Default::default() })
        .await;
    let tried =
        tried.map_err(|failure| before(failure.renamed(|field| field.strip_prefix("plan.scopes[0]."))))?;
    if set.validate_only {
        let asked = unused(path, set.resource.clone(), set.policy.clone());
        let would_write = tried.would_write;
        return Ok(Some(rest::Quota { kind, would_write, ..quota::flatten(service, asked, tried.revision) }));
    }
    let create = v1::CreateScopeRequest { path: path.clone(), kind: kind.clone(), ..Default::default() };
    match service.execute(caller, create).await.map_err(Problem::from) {
        // By another request, for another quota.
        Err(problem) if problem.reason() == "SCOPE_EXISTS" => check_kind().await.map(|()| None),
        made => made.map(|_| None),
    }
}

/// A command for the quota of a request, still without its policy.
fn command_of(call: &Call) -> Result<v1::SetQuotaRequest, Problem> {
    let rest::ChangeQuotaRequest { id, scope, resource, validate_only, key, if_version, force, .. } =
        call.request();
    let name = name_of(&id)?;
    for (field, given, actual) in [("scope", scope, &name.scope), ("resource", resource, &name.resource)] {
        if !given.is_empty() && given != *actual {
            return Err(
                Malformed::new(field, format!("cannot be changed; that of this quota is {actual}")).into()
            );
        }
    }
    let v1::QuotaName { scope, resource } = name;
    Ok(v1::SetQuotaRequest { scope, resource, if_version, validate_only, key, force, ..Default::default() })
}

/// Whether a command has an outcome under its key already.
async fn is_repeat(call: &Call, command: &v1::SetQuotaRequest) -> Result<bool, Failure> {
    if command.key.is_empty() {
        return Ok(false);
    }
    match call
        .service()
        .execute(&call.caller, v1::SetQuotaRequest { validate_only: true, ..command.clone() })
        .await
    {
        Ok(v1::QuotaChangeResponse { replayed, .. }) | Err(Failure::Rejected { replayed, .. }) => {
            Ok(replayed)
        }
        Err(failure) => Err(failure.before_command()),
    }
}

/// Changes a quota that exists, which `SetQuota` would create. `first_burst` is the command if it has no burst yet.
async fn change(call: &Call, usual: v1::SetQuotaRequest, first_burst: Option<v1::SetQuotaRequest>) -> Answer {
    let name = v1::QuotaName { scope: usual.scope.clone(), resource: usual.resource.clone() };
    let found = quota::get(call, name.clone(), None).await.map_err(Failure::before_command);
    let mut repeated = None;
    if found.is_err() || first_burst.is_some() {
        for command in std::iter::once(&usual).chain(&first_burst) {
            if repeated.is_none() && is_repeat(call, command).await.map_err(flat)? {
                repeated = Some(command.clone());
            }
        }
    }
    let command = match (repeated, found.map_err(|failure| quota::missing(failure, &name))) {
        (Some(repeated), _) => repeated,
        (None, Ok(quota)) => first_burst.filter(|_| quota.burst.is_none()).unwrap_or(usual),
        (None, Err(problem))
            if problem.reason() == "UNKNOWN_QUOTA" && call.head.headers.contains_key(header::IF_MATCH) =>
        {
            return Err(Problem::stale(format!(
                "the quota {}:{} does not exist any more",
                name.scope, name.resource
            )));
        }
        (None, Err(problem)) => return Err(problem),
    };
    let is_dry_run = command.validate_only;
    let quota = set(call, command).await?;
    // The version of a dry run does not exist.
    Ok(if is_dry_run { write::response(&quota) } else { quota::respond(&quota) })
}

pub(super) async fn replace(call: Call) -> Answer {
    let policy = Some(whole_policy_of(&call)?);
    change(&call, v1::SetQuotaRequest { policy, ..command_of(&call)? }, None).await
}

pub(super) async fn update(call: Call) -> Answer {
    let (policy, given) = policy_of(&call);
    if given.is_empty() {
        return Err(
            Malformed::new("body", "changes nothing; give a field of the policy, such as limit").into()
        );
    }
    let command = command_of(&call)?;
    let with = |policy, paths| v1::SetQuotaRequest {
        policy: Some(policy),
        update_mask: Some(FieldMask { paths }),
        ..command.clone()
    };
    let is_alone = |line: &str, time: &str| {
        given.iter().any(|path| path == line) && !given.iter().any(|path| path == time)
    };
    let mut paths = given.clone();
    // A field that is cleared takes with it those that need it.
    let needs: [(&str, &str, &[&str]); 4] = [
        ("soft", &policy.soft, &["grace_ms"]),
        ("burst", &policy.burst, &["max_burst_ms"]),
        ("period", &policy.period, &["anchor", "tz", "rollover", "carry_overage"]),
        ("rate", &policy.rate, &["rate_burst"]),
    ];
    for (field, value, dependents) in needs {
        let cleared = dependents.iter().filter(|dependent| value.is_empty() && is_alone(field, dependent));
        paths.extend(cleared.map(|dependent| (*dependent).to_owned()));
    }
    let first_burst = (!policy.burst.is_empty() && is_alone("burst", "max_burst_ms")).then(|| {
        let policy = v1::Policy { max_burst_ms: DEFAULT_MAX_BURST_MS, ..policy.clone() };
        with(policy, [&paths[..], &["max_burst_ms".to_owned()]].concat())
    });
    change(&call, with(policy, paths), first_burst).await
}

pub(super) async fn remove(call: Call) -> Answer {
    let rest::RemoveQuotaRequest { id, validate_only, key, if_version } = call.request();
    let name = name_of(&id)?;
    let v1::QuotaName { scope, resource } = name.clone();
    let request =
        v1::DeleteQuotaRequest { scope, resource, if_version, validate_only, key, ..Default::default() };
    let removed = call.service().execute(&call.caller, request).await;
    Ok(write::response(&removed.map_err(|failure| quota::missing(failure, &name))?))
}

pub(super) async fn use_template(call: Call) -> Answer {
    let rest::UseTemplateRequest { name, scope, validate_only, key } = call.request();
    let request =
        v1::ApplyTemplateRequest { scope, template: name, validate_only, key, ..Default::default() };
    Ok(write::response(&call.service().execute(&call.caller, request).await?))
}
