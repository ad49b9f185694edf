//! Completes a new Job from its namespace and its PriorityClass. The result is written on the Job, where its owner can
//! see and change it.

use serde_json::{Value, json};

use super::Job;
use crate::api::permissions::{PREEMPTIBLE_CLASS, Permissions};
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::marks::{
    BOOKING, GPU_TYPES, GROUP, JOB_NAME, JOB_UID, PREEMPTIBLE, PRIORITY, QUEUE, opts_in,
};
use crate::model::object::{Metadata, Object};
use crate::queue::Queue;
use crate::queue::packing::pack;
use crate::queue::priority_class::{preemptible_class, priority_of_class};

const DISRUPTION: &str = "DisruptionTarget";

/// Changes `job`, and returns the patch that does the same, with warnings.
pub(super) async fn complete(
    queue: &Queue,
    permissions: &Permissions,
    namespace: &str,
    job: &mut Job,
) -> Result<(Vec<Value>, Vec<String>), Error> {
    let (mut patch, mut warnings) = (without_copied_marks(&mut job.spec.template.metadata), Vec::new());
    let namespace = queue.api.get(&Kind::Namespace, "", namespace).await?.unwrap_or_default();
    if let Some(is_queued) = changed_label(queue, &namespace, job) {
        job.metadata.labels.insert(QUEUE.to_owned(), is_queued.to_string());
        patch.push(json!({ "op": "add", "path": "/metadata/labels", "value": job.metadata.labels }));
    }
    if !job.is_eligible() {
        return Ok((patch, warnings));
    }
    let (mut defaults, template, types) =
        (namespace.metadata.annotations, &job.spec.template, &queue.config.gpu_types);
    let class = &template.spec.priority_class_name;
    if !["", PREEMPTIBLE_CLASS].contains(&class.as_str()) {
        match Box::pin(priority_of_class(&queue.api, class)).await {
            Ok(priority) => defaults.extend(priority.map(|it| (PRIORITY.to_owned(), it.to_string()))),
            Err(kube::Error::Api(status)) if status.is_forbidden() => {
                warnings.push(
                    "priorityClassName does not count in the queue: apply this release's rbac.yaml"
                        .to_owned(),
                );
            }
            Err(error) => return Err(error.into()),
        }
    }
    let stated = job.annotations();
    defaults.retain(|name, _| match name.as_str() {
        _ if stated.contains_key(name) => false,
        PRIORITY | PREEMPTIBLE => !stated.contains_key(BOOKING),
        GPU_TYPES => types.is_open_for(template) && types.in_affinity(template).is_none(),
        _ => false,
    });
    if !defaults.is_empty() {
        job.metadata.annotations.append(&mut defaults);
        patch
            .push(json!({ "op": "add", "path": "/metadata/annotations", "value": job.metadata.annotations }));
    }
    let mut labels = job.spec.template.metadata.labels.clone();
    if let Some(affinity) = pack(&job.spec.template, &mut labels, "/spec/template/spec") {
        patch.extend([
            affinity,
            json!({ "op": "add", "path": "/spec/template/metadata/labels", "value": labels }),
        ]);
    }
    if job.terms(&queue.config).is_ok_and(|terms| terms.is_preemptible) {
        patch.extend(Box::pin(yielding_to_scheduler(queue, permissions, job)).await?);
    }
    Ok((patch, warnings))
}

/// With the marks of the Job that it was copied from, its pods would ask that Job for their slots.
fn without_copied_marks(template: &mut Metadata) -> Vec<Value> {
    let places =
        [("labels", JOB_UID, &mut template.labels), ("annotations", JOB_NAME, &mut template.annotations)];
    let removals = places.into_iter().filter_map(|(place, name, texts)| {
        texts.remove(name)?;
        Some(json!({ "op": "remove", "path": format!("/spec/template/metadata/{place}/{}", name.replace('/', "~1")) }))
    });
    removals.collect()
}

/// The value that the label of the queue gets, if it changes.
fn changed_label(queue: &Queue, namespace: &Object, job: &Job) -> Option<bool> {
    let template = &job.spec.template;
    let has_group = queue.config.enabled.pods
        && (template.metadata.labels.contains_key(GROUP)
            || template.metadata.annotations.contains_key(GROUP));
    if job.has_queue_label() {
        // A Job without labels gets those of its template, and a group may span several Jobs.
        return (has_group && opts_in(template) == Ok(Some(true)) && job.opts_in() == Ok(true))
            .then_some(false);
    }
    // A parent such as a JobSet would resume its suspended Job, so the pods of that Job queue instead.
    let has_parent =
        job.metadata.owner_references.iter().any(|owner| owner.controller && owner.kind != "CronJob");
    let is_queued = opts_in(namespace) == Ok(Some(true)) && opts_in(template) != Ok(Some(false));
    (is_queued && !has_group && !has_parent && !job.has_other_manager()).then_some(true)
}

/// Lets the scheduler clear a node of a preemptible Job, provided that this cannot count against its `backoffLimit`.
/// Kubernetes ignores a disruption only under `restartPolicy: Never`.
async fn yielding_to_scheduler(
    queue: &Queue,
    permissions: &Permissions,
    job: &Job,
) -> Result<Vec<Value>, Error> {
    let template = &job.spec.template;
    if template.spec.restart_policy != "Never" {
        return Ok(Vec::new());
    }
    let mut patch = preemptible_class(&queue.api, permissions, template, "/spec/template/spec").await?;
    let rules = job.spec.pod_failure_policy["rules"].as_array().cloned().unwrap_or_default();
    let has_class = !patch.is_empty() || template.spec.priority_class_name == PREEMPTIBLE_CLASS;
    if has_class && !job.spec.pod_failure_policy.to_string().contains(DISRUPTION) {
        let ignore =
            json!({ "action": "Ignore", "onPodConditions": [{ "type": DISRUPTION, "status": "True" }] });
        let rules: Vec<_> = [ignore].into_iter().chain(rules).collect();
        patch.push(json!({ "op": "add", "path": "/spec/podFailurePolicy", "value": { "rules": rules } }));
        // Kubernetes allows no other beside a failure policy.
        patch.push(json!({ "op": "add", "path": "/spec/podReplacementPolicy", "value": "Failed" }));
    }
    Ok(patch)
}
