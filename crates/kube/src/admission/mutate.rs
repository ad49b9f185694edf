//! Mutating admission, which makes Jobs and pods wait for their grant. No limit depends on it.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::labels::owner_warnings;
use super::review::{refusal, reviewed};
use crate::api::cache::Cache;
use crate::api::permissions::Permissions;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::model::object::{Object, Texts};
use crate::queue::jobs::{Job, mutate_job};
use crate::queue::pods::mutate_pod;
use crate::queue::{Mutation, Queue};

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

pub(crate) struct Mutator {
    pub jobs: Option<Arc<Queue>>,
    pub pods: Option<Arc<Queue>>,
    pub cache: Arc<Cache>,
    pub permissions: Arc<Permissions>,
    pub metrics: Arc<Metrics>,
}

impl Mutator {
    /// Answers an `AdmissionReview`.
    pub(super) async fn mutate(&self, body: &[u8]) -> Result<Value, serde_json::Error> {
        let Review { request: Request { uid, resource, namespace, object, old_object } } =
            serde_json::from_slice(body)?;
        let mut found = object
            .as_ref()
            .filter(|it| old_object.is_none() && it["kind"] != "Pod")
            .map(|it| owner_warnings(self.jobs.is_some(), it))
            .unwrap_or_default();
        let mutation =
            match (["group", "resource"].map(|it| resource.get(it).map_or("", String::as_str)), object) {
                (["batch", "jobs"], Some(job)) => {
                    let (job, old): (Box<Job>, Option<Box<Job>>) =
                        serde_json::from_value(json!([job, old_object]))?;
                    self.job(&job, old.as_deref()).await
                }
                (["", "pods"], Some(pod)) if old_object.is_none() => {
                    let pod: Box<Object> = serde_json::from_value(pod)?;
                    self.pod(&namespace.unwrap_or_default(), &uid, &pod).await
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
                self.metrics.report("queue a workload", &error);
                refusal(503, "ServiceUnavailable", &format!("the queue could not be checked: {error}"))
            }
        };
        Ok(reviewed(uid, response))
    }

    async fn job(&self, job: &Job, old: Option<&Job>) -> Result<Mutation, Error> {
        let Some(queue) = &self.jobs else { return Ok(Mutation::default()) };
        Box::pin(mutate_job(queue, &self.permissions, job, old)).await
    }

    async fn pod(&self, namespace: &str, review_uid: &str, pod: &Object) -> Result<Mutation, Error> {
        let Some(queue) = &self.pods else { return Ok(Mutation::default()) };
        Box::pin(mutate_pod(queue, &self.cache, &self.permissions, namespace, review_uid, pod)).await
    }
}
