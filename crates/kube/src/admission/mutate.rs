//! Mutating admission, which makes Jobs and pods wait for their grant. No limit depends on it.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::labels::owner_warnings;
use super::review::answer_mutation;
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
        let (namespace, mut is_queued_job) = (namespace.unwrap_or_default(), false);
        let mut mutation =
            match (["group", "resource"].map(|it| resource.get(it).map_or("", String::as_str)), &object) {
                (["batch", "jobs"], Some(job)) if let Some(queue) = &self.jobs => {
                    let (mut job, old): (Box<Job>, Option<Box<Job>>) =
                        serde_json::from_value(json!([job, old_object]))?;
                    let mutation =
                        Box::pin(mutate_job(queue, &self.permissions, &namespace, &mut job, old.as_deref()))
                            .await;
                    is_queued_job = job.has_queue_label();
                    mutation
                }
                (["", "pods"], Some(pod)) if old_object.is_none() => {
                    self.pod(&namespace, &uid, &Box::new(Object::deserialize(pod)?)).await
                }
                _ => Ok(Mutation::default()),
            };
        if let Ok((_, warnings)) = &mut mutation
            && let Some(owner) = object.filter(|it| old_object.is_none() && it["kind"] != "Pod")
        {
            warnings.extend(owner_warnings(is_queued_job, &owner));
        }
        Ok(answer_mutation(uid, mutation, &self.metrics))
    }

    async fn pod(&self, namespace: &str, review_uid: &str, pod: &Object) -> Result<Mutation, Error> {
        let Some(queue) = &self.pods else { return Ok(Mutation::default()) };
        Box::pin(mutate_pod(queue, &self.cache, &self.permissions, namespace, review_uid, pod)).await
    }
}
