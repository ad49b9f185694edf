//! Both webhooks. The limit depends only on the validating one, which never fails open: tenants can cause contention.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::terms::owner_warnings;
use super::{Gangs, jobs, pods};
use crate::Kube;
use crate::admission::validate::reviewed;
use crate::api::client::Lookup;
use crate::api::permissions::{PREEMPTIBLE_CLASS, PRIORITY_CLASSES};
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::marks::{Flavor, GANG, JOB_NAME, JOB_UID};
use crate::model::object::{Object, Texts};
use crate::model::usage::{Usage, growth, scopes};

#[derive(Deserialize)]
struct Review {
    request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    uid: String,
    resource: Texts,
    namespace: Option<String>,
    object: Option<Value>,
    old_object: Option<Value>,
}

/// A JSON Patch, and warnings.
pub(super) type Mutation = (Option<Value>, Vec<String>);

/// The patch that lets the scheduler clear a node of a preemptible pod, if the operator has created the class for it.
/// Reclaim frees quota, which may lie on several nodes. `spec` is the path of the pod's spec, or the template's.
pub(super) async fn preemptible_class(kube: &Kube, pod: &Object, spec: &str) -> Result<Vec<Value>, Error> {
    if !pod.spec.priority_class_name.is_empty() || !kube.may_get(PRIORITY_CLASSES) {
        return Ok(Vec::new());
    }
    let Lookup::Found(class) =
        kube.api.look_up(&Kind::of_name(PRIORITY_CLASSES), None, PREEMPTIBLE_CLASS).await?
    else {
        return Ok(Vec::new());
    };
    let mut fields = vec![("priorityClassName", json!(PREEMPTIBLE_CLASS))];
    // The API server has resolved these two for a pod already.
    if spec == "/spec" {
        fields.extend([
            ("priority", class["value"].clone()),
            ("preemptionPolicy", class["preemptionPolicy"].clone()),
        ]);
    }
    let add = |(name, value): (&str, Value)| json!({ "op": "add", "path": format!("{spec}/{name}"), "value": value });
    Ok(fields.into_iter().map(add).collect())
}

fn refusal(code: u16, reason: &str, message: &str) -> Value {
    json!({ "allowed": false, "status": { "code": code, "reason": reason, "message": message } })
}

/// Answers an `AdmissionReview`.
pub(crate) async fn mutate(kube: &Kube, body: &[u8]) -> Result<Value, serde_json::Error> {
    let Review { request: Request { uid, resource, namespace, object, old_object } } =
        serde_json::from_slice(body)?;
    let mut found = object
        .as_ref()
        .filter(|it| old_object.is_none() && it["kind"] != "Pod")
        .map(|it| owner_warnings(kube, it))
        .unwrap_or_default();
    let mutation = match (["group", "resource"].map(|it| resource.get(it).map_or("", String::as_str)), object)
    {
        (["batch", "jobs"], Some(job)) => {
            let (job, old): (Box<_>, Option<Box<_>>) = serde_json::from_value(json!([job, old_object]))?;
            Box::pin(jobs::mutate(kube, &job, old.as_deref())).await
        }
        (["", "pods"], Some(pod)) if old_object.is_none() => {
            let pod: Box<_> = serde_json::from_value(pod)?;
            Box::pin(pods::mutate(kube, &namespace.unwrap_or_default(), &uid, &pod)).await
        }
        _ => Ok(Mutation::default()),
    };
    let response = match mutation.map(|(patch, mut more)| {
        more.append(&mut found);
        (patch, more)
    }) {
        Ok((None, warnings)) => json!({ "allowed": true, "warnings": warnings }),
        Ok((Some(patch), warnings)) => {
            let patch = STANDARD.encode(patch.to_string());
            json!({ "allowed": true, "warnings": warnings, "patchType": "JSONPatch", "patch": patch })
        }
        Err(Error::Invalid(problem)) => refusal(403, "Forbidden", &problem),
        Err(error) => {
            kube.report("queue a workload", &error);
            refusal(503, "ServiceUnavailable", &format!("the queue could not be checked: {error}"))
        }
    };
    Ok(reviewed(uid, response))
}

/// The outcome for the metrics and the response, if the pod is refused.
pub(crate) async fn admit_pod(
    kube: &Kube,
    new: &Object,
    old: Option<&Object>,
    is_dry_run: bool,
    deadline: Instant,
) -> Option<(&'static str, Value)> {
    for gangs in kube.queues() {
        let decided =
            tokio::time::timeout_at(deadline, Box::pin(denial(kube, gangs, new, old, is_dry_run))).await;
        return Some(match decided.unwrap_or(Err(Error::Later("no answer in time"))) {
            Ok(None) => continue,
            Ok(Some(denial)) => ("denied", refusal(403, "Forbidden", &format!("exceeded quota: {denial}"))),
            Err(error) if error.is_transient() => {
                kube.report("admit a queued pod", &error);
                (
                    "failed_closed",
                    refusal(503, "ServiceUnavailable", &format!("the quota could not be checked: {error}")),
                )
            }
            Err(error) => ("rejected", refusal(403, "Forbidden", &error.to_string())),
        });
    }
    None
}

async fn denial(
    kube: &Kube,
    gangs: &Gangs,
    new: &Object,
    old: Option<&Object>,
    is_dry_run: bool,
) -> Result<Option<String>, Error> {
    let gang_of = |pod| gangs.flavor.gang_of(&new.metadata.namespace, pod);
    if old.is_some_and(|old| gang_of(old) != gang_of(new)) {
        return Err(Error::Invalid(format!("{GANG}, {JOB_UID} and {JOB_NAME} of a pod cannot change")));
    }
    let Some(id) = gang_of(new) else { return Ok(None) };
    let (gang, amounts) = (gangs.gang(kube, &id), |pod| Usage::of(&Kind::Pod, pod).amounts);
    if old.is_some_and(|old| {
        growth(&amounts(old), &amounts(new)).keys().any(|it| scopes::selected_label(it).is_none())
    }) {
        return Err(Error::Invalid("a queued pod cannot grow".to_owned()));
    }
    match (gangs.flavor, old) {
        (Flavor::Pods, _) => gang.guard_gate(new, old).await,
        (Flavor::Jobs, None) => gang.draw(new, is_dry_run).await,
        (Flavor::Jobs, Some(_)) => Ok(None),
    }
}
