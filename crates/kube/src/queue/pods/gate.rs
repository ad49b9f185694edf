//! The scheduling gate: the mutating webhook adds it, and the validating one lets only a grant remove it.

use std::collections::BTreeMap;

use quorate_base::values::kubernetes::is_dns_name;
use serde_json::{Value, json};

use super::record::{Batch, MAX_PODS, Record};
use crate::Kube;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::marks::{Flavor, GANG};
use crate::model::object::{Metadata, Object, Reference, Texts};
use crate::model::workload::{DEPLOYMENTS, Workload};
use crate::queue::admission::{Mutation, preemptible_class};
use crate::queue::terms::{self, GROUP, GROUP_SIZE, STATUS, Terms};
use crate::queue::{Gang, QUEUE};

const MAX_LABEL_BYTES: usize = 63;

fn is_ours(gate: &Texts) -> bool {
    gate.get("name").is_some_and(|name| name == QUEUE)
}

pub(super) fn is_gated(pod: &Object) -> bool {
    pod.spec.scheduling_gates.iter().any(is_ours)
}

fn other_gates(pod: &Object) -> Vec<Value> {
    pod.spec.scheduling_gates.iter().filter(|gate| !is_ours(gate)).map(|gate| json!(gate)).collect()
}

/// The name and the size of a pod's group.
pub(super) fn group(pod: &Object) -> Result<Option<(&str, usize)>, String> {
    let read = |name| pod.metadata.labels.get(name).or_else(|| pod.metadata.annotations.get(name));
    match (read(GROUP), read(GROUP_SIZE)) {
        (None, None) => Ok(None),
        (Some(name), _) if !is_dns_name(name) || name.contains('.') || name.len() > MAX_LABEL_BYTES => {
            Err(format!("{GROUP}: write up to {MAX_LABEL_BYTES} lower-case letters, digits and '-'"))
        }
        (Some(name), Some(size)) => match size.parse() {
            Ok(size @ 1..=MAX_PODS) => Ok(Some((name, size))),
            _ => Err(format!("{GROUP_SIZE}: \"{size:.64}\" is not a number from 1 to {MAX_PODS}")),
        },
        _ => Err(format!("{GROUP} and {GROUP_SIZE} go together")),
    }
}

/// The creation time and the stated size of each owner's newest pod. An older pod may be of an outdated template.
#[derive(Default)]
pub(crate) struct GroupSize(BTreeMap<String, (Option<String>, usize)>);

impl GroupSize {
    pub(crate) fn note(&mut self, pod: &Object) {
        let size = group(pod).ok().flatten().map_or(1, |(_, size)| size);
        let owner = Workload::of(pod).map_or_else(|| pod.metadata.uid.clone(), |it| it.owner);
        let newest = self.0.entry(owner).or_default();
        *newest = std::mem::take(newest).max((pod.metadata.creation_timestamp.clone(), size));
    }

    /// The largest, so that no run starts in part. 1 outside a group.
    pub(crate) fn get(&self) -> usize {
        self.0.values().map(|(_, size)| *size).max().unwrap_or(1)
    }
}

/// The gang of a queued pod that is in a group.
pub(crate) fn group_of(pod: &Object) -> Option<String> {
    group(pod).ok()??;
    Some(Flavor::Pods.gang_of("", pod)?.uid)
}

/// The gang of a gated pod.
pub(crate) fn waiting_gang(pod: &Object) -> Option<Reference> {
    Flavor::Pods.gang_of(&pod.metadata.namespace, pod).filter(|_| is_gated(pod))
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
async fn is_of_cron_job(kube: &Kube, namespace: &str, pod: &Object) -> Result<bool, Error> {
    let Some(owner) = pod.controller().filter(|it| it.kind == "Job" && is_dns_name(&it.name)) else {
        return Ok(false);
    };
    let job = kube.api.get(&Kind::new("batch", "jobs"), namespace, &owner.name).await?;
    Ok(job.is_some_and(|job| job.metadata.owner_references.iter().any(|it| it.kind == "CronJob")))
}

async fn opts_in(kube: &Kube, namespace: &str, pod: &Object) -> Result<bool, Error> {
    // The pods of a queued Job have their grant already.
    if kube.pods.is_none() || Flavor::of(pod) == Some(Flavor::Jobs) {
        return Ok(false);
    }
    Ok(match terms::opts_in(pod).map_err(Error::Invalid)? {
        Some(own) => own,
        None if kube.cache.is_queued(namespace) => true,
        None => kube
            .api
            .get(&Kind::Namespace, "", namespace)
            .await?
            .is_some_and(|it| terms::opts_in(&it) == Ok(Some(true))),
    })
}

pub(in crate::queue) async fn mutate(
    kube: &Kube,
    namespace: &str,
    review_uid: &str,
    pod: &Object,
) -> Result<Mutation, Error> {
    if !opts_in(kube, namespace, pod).await? {
        return Ok(Mutation::default());
    }
    if !pod.spec.node_name.is_empty() {
        return Err(Error::Invalid(format!(
            "a pod with a nodeName cannot queue: use a nodeSelector, or {QUEUE}=false"
        )));
    }
    let (gang, status) = match group(pod).map_err(Error::Invalid)? {
        Some((name, size)) if is_of_cron_job(kube, namespace, pod).await? => {
            (gang_name(pod, review_uid), incomplete(name, size))
        }
        Some((name, size)) => (name.to_owned(), incomplete(name, size)),
        None => (gang_name(pod, review_uid), "Submitted: the ledger has not answered yet".to_owned()),
    };
    let (Metadata { mut labels, mut annotations, .. }, mut gates) = (pod.metadata.clone(), other_gates(pod));
    labels.insert(GANG.to_owned(), gang);
    annotations.insert(STATUS.to_owned(), status);
    gates.push(json!({ "name": QUEUE }));
    let mut patch = vec![
        json!({ "op": "add", "path": "/spec/schedulingGates", "value": gates }),
        json!({ "op": "add", "path": "/metadata/labels", "value": labels }),
        json!({ "op": "add", "path": "/metadata/annotations", "value": annotations }),
    ];
    if Terms::read(kube, &pod.metadata.annotations, pod).is_ok_and(|terms| terms.is_preemptible) {
        patch.extend(preemptible_class(kube, pod, "/spec").await?);
    }
    Ok((Some(patch.into()), Vec::new()))
}

impl Gang<'_> {
    /// The node selector that a gated pod has once it is granted.
    fn granted_selector(&self, pod: &Object, batch: &Batch) -> Texts {
        let gpu_type = batch.gpu_type.as_ref().filter(|_| terms::has_open_type(self.kube, pod));
        pod.spec.node_selector.clone().into_iter().chain(self.kube.gpu_types.selector(gpu_type)).collect()
    }

    /// The patch of a pod's spec that lets it start.
    pub(super) fn ungating(&self, pod: &Object, batch: &Batch) -> Value {
        json!({ "schedulingGates": other_gates(pod), "nodeSelector": self.granted_selector(pod, batch) })
    }

    /// The reason for a denial.
    pub(in crate::queue) async fn guard_gate(
        &self,
        new: &Object,
        old: Option<&Object>,
    ) -> Result<Option<String>, Error> {
        let problem = |pod: &Object| {
            group(pod).err().or_else(|| Terms::read(self.kube, &pod.metadata.annotations, pod).err())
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
            let record: Record = self.load().await?.unwrap_or_default();
            let Some(batch) =
                record.batches.iter().find(|it| it.is_open() && it.pods.contains(&old.metadata.uid))
            else {
                return Ok(Some(format!("the pod has no grant, so it keeps the gate {QUEUE}")));
            };
            selector = self.granted_selector(old, batch);
        }
        match self.kube.gpu_types.keys().find(|key| new.spec.node_selector.get(*key) != selector.get(*key)) {
            Some(key) => {
                Err(Error::Invalid(format!("the grant of a queued pod sets its nodeSelector {key}")))
            }
            None => Ok(None),
        }
    }
}
