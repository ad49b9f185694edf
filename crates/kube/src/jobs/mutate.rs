//! Mutating admission: keeps a Job suspended until it has its grant. The limit does not depend on it; see `draw`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::job::{Job, QUEUE, STATUS, SUSPENDED};
use super::{Gang, refusal};
use crate::object::Texts;
use crate::{Error, Kube};

#[derive(Deserialize)]
struct Review {
    request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    uid: String,
    resource: Texts,
    object: Option<Box<Job>>,
    old_object: Option<Box<Job>>,
}

/// Answers an `AdmissionReview`.
pub(crate) async fn mutate(kube: &Kube, body: &[u8]) -> Result<Value, serde_json::Error> {
    let Review { request } = serde_json::from_slice(body)?;
    let is = |field: &str, value: &str| request.resource.get(field).is_some_and(|found| found == value);
    let mut response = json!({ "allowed": true });
    if let Some(job) = request.object.filter(|_| is("group", "batch") && is("resource", "jobs")) {
        match Box::pin(must_wait(kube, &job, request.old_object.as_deref())).await {
            Ok(false) => {}
            Ok(true) => {
                response["patchType"] = "JSONPatch".into();
                response["patch"] = STANDARD.encode(suspension(&job).to_string()).into();
            }
            Err(Error::Invalid(problem)) => response = refusal(403, "Forbidden", &problem),
            Err(error) => {
                kube.report("admit a Job", &error);
                response =
                    refusal(503, "ServiceUnavailable", &format!("the grant could not be read: {error}"));
            }
        }
    }
    response["uid"] = request.uid.into();
    Ok(json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response }))
}

async fn must_wait(kube: &Kube, job: &Job, old: Option<&Job>) -> Result<bool, Error> {
    let Some(jobs) = &kube.jobs else { return Ok(false) };
    // An old problem must not keep a finalizer from being removed.
    if let Some(problem) = problem(job).filter(|new| old.and_then(problem).as_ref() != Some(new)) {
        return Err(Error::Invalid(problem));
    }
    let Some(old) = old else { return Ok(job.is_eligible() && !job.spec.suspend) };
    if old.has_ended() {
        return Ok(false);
    }
    if (old.is_adopted() || old.wants_room()) && old.opts_in() == Ok(true) && job.opts_in() != Ok(true) {
        return Err(Error::Invalid(format!("a Job keeps the label {QUEUE} until it has finished")));
    }
    let is_managed = old.is_adopted() || job.is_eligible() && old.has_mutable_template();
    if !is_managed || !old.spec.suspend || job.spec.suspend {
        return Ok(false);
    }
    let record = Gang { kube, jobs, id: &old.id() }.record().await?;
    Ok(record.is_none_or(|record| record.open_grant().is_none()))
}

fn problem(job: &Job) -> Option<String> {
    job.opts_in().err().or_else(|| job.terms().err().filter(|_| job.is_eligible()))
}

fn suspension(job: &Job) -> Value {
    let (mut labels, mut annotations) = (job.metadata.labels.clone(), job.metadata.annotations.clone());
    if labels.insert(SUSPENDED.to_owned(), "true".to_owned()).is_none() {
        annotations.insert(STATUS.to_owned(), "Submitted: the ledger has not answered yet".to_owned());
    }
    json!([
        { "op": "add", "path": "/spec/suspend", "value": true },
        { "op": "add", "path": "/metadata/labels", "value": labels },
        { "op": "add", "path": "/metadata/annotations", "value": annotations },
    ])
}
