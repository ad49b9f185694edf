//! The scheduling gate: the mutating webhook adds it, and the validating one lets only a grant remove it.

use quorate_base::values::kubernetes::is_dns_name;
use serde_json::{Value, json};

use super::record::{Batch, Record};
use crate::api::cache::Cache;
use crate::api::client::Api;
use crate::api::permissions::Permissions;
use crate::common::error::Error;
use crate::model::gpu_types::GpuTypes;
use crate::model::group::stated_group;
use crate::model::kind::Kind;
use crate::model::marks::{GANG, GangKind, QUEUE, STATUS, is_gated, is_queue_gate, opts_in};
use crate::model::object::{Metadata, Object, Texts};
use crate::model::workload::{DEPLOYMENTS, Workload};
use crate::queue::gang::Gang;
use crate::queue::packing::pack;
use crate::queue::priority_class::preemptible_class;
use crate::queue::terms::Terms;
use crate::queue::{Mutation, Queue};

fn other_gates(pod: &Object) -> Vec<Value> {
    pod.spec.scheduling_gates.iter().filter(|gate| !is_queue_gate(gate)).map(|gate| json!(gate)).collect()
}

pub(super) fn incomplete(group: &str, size: usize) -> String {
    format!("Submitted: it waits for all {size} pods of the group {group}")
}

/// The pods of one owner share a gang. The dot keeps the name apart from those of groups.
fn gang_name(pod: &Object, review_uid: &str) -> String {
    let own = if pod.metadata.name.is_empty() { &pod.metadata.generate_name } else { &pod.metadata.name };
    let workload = Workload::of(pod);
    let (name, uid) = match (workload.as_ref().map(Workload::kind_and_name), pod.controller()) {
        // A rollout replaces pods across ReplicaSets.
        (Some((DEPLOYMENTS, name)), _) => (name, name),
        (_, Some(owner)) => (owner.name.as_str(), owner.uid.as_str()),
        (_, None) => (own.as_str(), review_uid),
    };
    let name =
        format!("{:.54}", name.replace(|it: char| !it.is_ascii_lowercase() && !it.is_ascii_digit(), "-"));
    format!(
        "{}.{:08x}",
        Some(name.trim_matches('-')).filter(|it| !it.is_empty()).unwrap_or("pod"),
        crc32c::crc32c(uid.as_bytes())
    )
}

/// The runs of a `CronJob` may overlap, and cannot vary the name of their group.
async fn is_of_cron_job(api: &Api, namespace: &str, pod: &Object) -> Result<bool, Error> {
    let Some(owner) = pod.controller().filter(|it| it.kind == "Job" && is_dns_name(&it.name)) else {
        return Ok(false);
    };
    let job = api.get(&Kind::new("batch", "jobs"), namespace, &owner.name).await?;
    Ok(job.is_some_and(|job| job.metadata.owner_references.iter().any(|it| it.kind == "CronJob")))
}

async fn is_queued(api: &Api, cache: &Cache, namespace: &str, pod: &Object) -> Result<bool, Error> {
    // The pods of a queued Job have their grant already.
    if GangKind::of(pod) == Some(GangKind::Jobs) {
        return Ok(false);
    }
    Ok(match opts_in(pod).map_err(Error::Invalid)? {
        Some(own) => own,
        None if cache.is_queued(namespace) => true,
        None => {
            api.get(&Kind::Namespace, "", namespace).await?.is_some_and(|it| opts_in(&it) == Ok(Some(true)))
        }
    })
}

pub(crate) async fn mutate_pod(
    queue: &Queue,
    cache: &Cache,
    permissions: &Permissions,
    namespace: &str,
    review_uid: &str,
    pod: &Object,
) -> Result<Mutation, Error> {
    if !is_queued(&queue.api, cache, namespace, pod).await? {
        return Ok(Mutation::default());
    }
    if !pod.spec.node_name.is_empty() {
        return Err(Error::Invalid(format!(
            "a pod with a nodeName cannot queue: use a nodeSelector, or {QUEUE}=false"
        )));
    }
    let (gang, status) = match stated_group(pod).map_err(Error::Invalid)? {
        Some((name, size)) if is_of_cron_job(&queue.api, namespace, pod).await? => {
            (gang_name(pod, review_uid), incomplete(name, size))
        }
        Some((name, size)) => (name.to_owned(), incomplete(name, size)),
        None => (gang_name(pod, review_uid), "Submitted: the ledger has not answered yet".to_owned()),
    };
    let (Metadata { mut labels, mut annotations, .. }, mut gates) = (pod.metadata.clone(), other_gates(pod));
    labels.insert(GANG.to_owned(), gang);
    annotations.insert(STATUS.to_owned(), status);
    gates.push(json!({ "name": QUEUE }));
    let affinity = pack(pod, &mut labels, "/spec");
    let mut patch = vec![
        json!({ "op": "add", "path": "/spec/schedulingGates", "value": gates }),
        json!({ "op": "add", "path": "/metadata/labels", "value": labels }),
        json!({ "op": "add", "path": "/metadata/annotations", "value": annotations }),
    ];
    patch.extend(affinity);
    // A Job would count the scheduler's preemption as a failure.
    if pod.controller().is_none_or(|owner| owner.kind != "Job")
        && Terms::read(&queue.config.gpu_types, &pod.metadata.annotations, pod)
            .is_ok_and(|terms| terms.is_preemptible)
    {
        patch.extend(preemptible_class(&queue.api, permissions, pod, "/spec").await?);
    }
    Ok((Some(patch.into()), Vec::new()))
}

/// The node selector that a gated pod has once it is granted.
fn granted_selector(gpu_types: &GpuTypes, pod: &Object, batch: &Batch) -> Texts {
    let gpu_type = batch.gpu_type.as_ref().filter(|_| gpu_types.is_open_for(pod));
    pod.spec.node_selector.clone().into_iter().chain(gpu_types.selector(gpu_type)).collect()
}

/// The patch of a pod's spec that lets it start.
pub(super) fn ungating(gpu_types: &GpuTypes, pod: &Object, batch: &Batch) -> Value {
    json!({ "schedulingGates": other_gates(pod), "nodeSelector": granted_selector(gpu_types, pod, batch) })
}

/// The reason for a denial.
pub(in crate::queue) async fn guard_gate(
    gang: &Gang<'_>,
    new: &Object,
    old: Option<&Object>,
) -> Result<Option<String>, Error> {
    let gpu_types = &gang.queue.config.gpu_types;
    let problem = |pod: &Object| {
        stated_group(pod).err().or_else(|| Terms::read(gpu_types, &pod.metadata.annotations, pod).err())
    };
    // An old problem must not keep a finalizer from being removed.
    if let Some(problem) = problem(new).filter(|new| old.and_then(problem).as_ref() != Some(new)) {
        return Err(Error::Invalid(problem));
    }
    let Some(old) = old else {
        return if is_gated(new) {
            Ok(None)
        } else {
            Err(Error::Invalid(format!("only a queued pod has the label {GANG}")))
        };
    };
    let mut selector = old.spec.node_selector.clone();
    if is_gated(old) && !is_gated(new) {
        let record: Record = gang.records.load().await?.unwrap_or_default();
        let Some(batch) =
            record.batches.iter().find(|it| it.is_open() && it.pods.contains(&old.metadata.uid))
        else {
            return Ok(Some(format!("the pod has no grant, so it keeps the gate {QUEUE}")));
        };
        selector = granted_selector(gpu_types, old, batch);
    }
    match gpu_types.keys().find(|key| new.spec.node_selector.get(*key) != selector.get(*key)) {
        Some(key) => Err(Error::Invalid(format!("the grant of a queued pod sets its nodeSelector {key}"))),
        None => Ok(None),
    }
}
