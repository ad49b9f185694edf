//! Creating, changing and deleting quotas.
//!
//! A retry under an idempotency key must send the command of its first attempt, whatever has happened since. So a
//! read never supplies a value for a command, and where it chooses between commands the key is looked up first.
//! [`autoscale`] is the exception.

use axum::http::header;
use prost_reflect::{DynamicMessage, ReflectMessage as _};
use quorate_base::reason;
use quorate_ledger::Malformed;
use quorate_ledger::tree::PolicyField;
use quorate_proto::rest::v1 as rest;
use quorate_proto::{FieldMask, v1};

use super::quota::name_of;
use super::{autoscale, created, quota};
use crate::api::http::Problem;
use crate::api::http::call::{Answer, Call};
use crate::api::http::json::write;
use crate::api::http::routes::POOL;
use crate::service::{Failure, normalize_names};

/// The ledger has no default for it.
const DEFAULT_MAX_BURST_MS: u64 = 5 * 60_000;

/// How often a patch of autoscaling is completed anew after a concurrent change.
const MAX_RETRIES: u32 = 8;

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
pub(super) fn flat(failure: Failure) -> Problem {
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
        reason::VERSION_MISMATCH => problem.reworded(
            reason::QUOTA_EXISTS,
            format!("the quota {name} already exists; change it with PUT or PATCH"),
        ),
        _ => problem,
    };
    let quotas =
        vec![v1::ResourcePolicy { resource: request.resource.clone(), policy: request.policy.clone() }];
    let planned =
        v1::PlannedScope { path: request.scope.clone(), kind: kind.clone(), quotas, ..Default::default() };
    let dry_run = Box::pin(
        call.service().execute(&call.caller, v1::SetQuotaRequest { validate_only: true, ..request.clone() }),
    );
    if let Some(tried) = super::scope::ensure(&call, planned, dry_run, validate_only).await.map_err(exists)? {
        let asked = unused(request.scope, request.resource, request.policy);
        let preview = quota::flatten(call.service(), asked, tried.revision);
        return Ok(write::response(&rest::Quota { kind, would_write: tried.would_write, ..preview }));
    }
    let quota = set(&call, request).await.map_err(exists)?;
    if validate_only {
        return Ok(write::response(&quota));
    }
    Ok(created(quota::respond(&quota), format!("/api/v1/quotas/{}", quota.id)))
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
pub(super) async fn is_repeat(call: &Call, command: &v1::SetQuotaRequest) -> Result<bool, Failure> {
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
            if problem.reason() == reason::UNKNOWN_QUOTA
                && call.head.headers.contains_key(header::IF_MATCH) =>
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
    // Only a mask clears label caps.
    let has_label_caps = policy_of(&call).1.iter().any(|field| field == "label_caps");
    let update_mask = has_label_caps
        .then(|| FieldMask { paths: PolicyField::whole_mask().map(|(_, name)| name.to_owned()).collect() });
    change(&call, v1::SetQuotaRequest { policy, update_mask, ..command_of(&call)? }, None).await
}

pub(super) async fn update(call: Call) -> Answer {
    let (policy, given) = policy_of(&call);
    if given.is_empty() {
        return Err(
            Malformed::new("body", "changes nothing; give a field of the policy, such as limit").into()
        );
    }
    let command = command_of(&call)?;
    let is_alone = |line: &str, time: &str| {
        given.iter().any(|path| path == line) && !given.iter().any(|path| path == time)
    };
    let mut paths = given.clone();
    // A field that is cleared takes with it those that need it.
    let needs: [(&str, &str, &[&str]); 5] = [
        ("soft", &policy.soft, &["grace_ms"]),
        ("burst", &policy.burst, &["max_burst_ms"]),
        ("period", &policy.period, &["anchor", "tz", "rollover", "carry_overage"]),
        ("rate", &policy.rate, &["rate_burst"]),
        ("guarantee", &policy.guarantee, &["lend"]),
    ];
    for (field, value, dependents) in needs {
        let cleared = dependents.iter().filter(|dependent| value.is_empty() && is_alone(field, dependent));
        paths.extend(cleared.map(|dependent| (*dependent).to_owned()));
    }
    let may_be_first_burst = !policy.burst.is_empty() && is_alone("burst", "max_burst_ms");
    let patch =
        v1::SetQuotaRequest { policy: Some(policy), update_mask: Some(FieldMask { paths }), ..command };
    // A key remembers the conflict, and the caller's own version is not to be passed over.
    let mut retries = if patch.key.is_empty() && patch.if_version.is_none() { MAX_RETRIES } else { 0 };
    loop {
        let usual =
            Box::pin(autoscale::complete(&call, patch.clone())).await.map_err(Failure::before_command)?;
        let first_burst = may_be_first_burst.then(|| {
            let mut command = usual.clone();
            command.policy.get_or_insert_default().max_burst_ms = DEFAULT_MAX_BURST_MS;
            command.update_mask.get_or_insert_default().paths.push("max_burst_ms".to_owned());
            command
        });
        match change(&call, usual, first_burst).await {
            Err(problem) if retries > 0 && problem.reason() == reason::VERSION_MISMATCH => retries -= 1,
            answer => return answer,
        }
    }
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
    let rest::UseTemplateRequest { name, scope, kind, validate_only, key } = call.request();
    let request =
        v1::ApplyTemplateRequest { scope, template: name, validate_only, key, ..Default::default() };
    let (service, caller) = (call.service(), &call.caller);
    // Without a kind, a misspelled scope stays an error.
    if !kind.is_empty() {
        let (path, template) = (request.scope.clone(), request.template.clone());
        let planned = v1::PlannedScope { path, kind, template, ..Default::default() };
        let dry_run = Box::pin(
            service.execute(caller, v1::ApplyTemplateRequest { validate_only: true, ..request.clone() }),
        );
        if let Some(tried) = super::scope::ensure(&call, planned, dry_run, validate_only).await? {
            return Ok(write::response(&template_preview(tried)));
        }
    }
    Ok(write::response(&service.execute(caller, request).await?))
}

/// From the dry run of a plan that creates a scope with a template.
fn template_preview(tried: v1::ApplyPlanResponse) -> v1::ApplyTemplateResponse {
    let v1::ApplyPlanResponse { changed, revision, would_write, would_write_omitted, notes, .. } = tried;
    let version = would_write.iter().find_map(|event| match &event.body {
        Some(v1::event::Body::TemplateApplied(applied)) => Some(applied.version),
        _ => None,
    });
    v1::ApplyTemplateResponse {
        template_version: version.unwrap_or_default(),
        // The first and the last change are no quotas.
        changed: changed.saturating_sub(2),
        revision,
        replayed: false,
        would_write,
        would_write_omitted,
        notes,
    }
}
