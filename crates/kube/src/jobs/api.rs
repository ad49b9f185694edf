//! A gang's Job, pods and Events on the API server. Every read is fresh, and every change is conditional.

use kube::Api;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
    Preconditions,
};
use quorate_base::clock::{Clock as _, SystemClock};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Gang;
use super::job::{Job, STATUS, SUSPENDED};
use super::member::{self, JOB_NAME, JOB_UID};
use crate::object::{Kind, Object};
use crate::raw::Raw;
use crate::{Error, Kube};

pub(super) const JOBS: Type = Type { group: "batch", kind: "Job" };
pub(super) const PODS: Type = Type { group: "", kind: "Pod" };
pub(super) const LEASES: Type = Type { group: "coordination.k8s.io", kind: "Lease" };
const EVENTS: Type = Type { group: "", kind: "Event" };

/// Not 0, which would remove a pod before its containers have stopped.
const OVERDUE_GRACE_SECONDS: u32 = 1;

pub(super) struct Type {
    group: &'static str,
    kind: &'static str,
}

impl Type {
    pub(super) fn resource(&self) -> ApiResource {
        ApiResource::from_gvk(&GroupVersionKind::gvk(self.group, "v1", self.kind))
    }

    pub(super) fn api(&self, kube: &Kube, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(kube.api.client(), namespace, &self.resource())
    }
}

/// The state that a Job shows to its owner.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum State {
    Queued,
    Blocked,
    Admitted,
    Stopping,
}

/// Fails at the start, rather than suspend Jobs that nothing could resume.
pub(crate) async fn check_setup(kube: &Kube) -> Result<(), Error> {
    let Some(jobs) = &kube.jobs else { return Ok(()) };
    let invalid = |problem: &str| Err(Error::Invalid(format!("--queue-jobs {}: {problem}", jobs.namespace)));
    if !kube.has_version_14() {
        return invalid("it needs cluster version 14");
    }
    if kube.api.get(&Kind::Namespace, "", &jobs.namespace).await?.is_none() {
        return invalid("there is no such namespace");
    }
    for of in [LEASES, JOBS] {
        match of.api(kube, &jobs.namespace).list(&ListParams::default().limit(1)).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.is_forbidden() => {
                return invalid(&format!("it needs the permissions of jobs-rbac.yaml: {}", status.message));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn parse<T: DeserializeOwned>(object: &Raw<false>) -> Result<T, Error> {
    let parsed = serde_json::from_str(object.json.get());
    parsed.map_err(|error| Error::Api(format!("an object cannot be read: {error}")))
}

/// `None` only if the API server itself says so: the 404 of a proxy must not revoke a grant.
pub(super) fn found<T>(read: kube::Result<T>) -> Result<Option<T>, Error> {
    match read {
        Err(kube::Error::Api(status)) if status.reason == "NotFound" => Ok(None),
        read => Ok(Some(read?)),
    }
}

/// False if the precondition of a write failed.
pub(super) fn took_effect<T>(written: kube::Result<T>) -> Result<bool, Error> {
    match written {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        Err(error) => Err(error.into()),
    }
}

impl Gang<'_> {
    /// Unparsed, so that no field that a tenant writes can make an object unreadable.
    fn api(&self, of: &Type) -> Api<Raw<false>> {
        Api::namespaced_with(self.kube.api.client(), &self.id.namespace, &of.resource())
    }

    pub(super) async fn job(&self) -> Result<Option<Box<Job>>, Error> {
        let job = found(self.api(&JOBS).get(&self.id.name).await)?;
        Ok(job.as_ref().map(parse::<Box<Job>>).transpose()?.filter(|job| job.metadata.uid == self.id.uid))
    }

    /// The pods that have not finished.
    pub(super) async fn pods(&self) -> Result<Vec<Object>, Error> {
        let mut options = ListParams::default()
            .labels(&format!("{JOB_UID}={}", self.id.uid))
            .fields("status.phase!=Succeeded,status.phase!=Failed")
            .limit(250);
        let mut pods = Vec::new();
        loop {
            let page = self.api(&PODS).list(&options).await?;
            for pod in &page.items {
                pods.push(parse::<Object>(pod)?);
            }
            options.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if options.continue_token.is_none() {
                pods.retain(|pod| member::gang_of(&self.id.namespace, pod).as_ref() == Some(self.id));
                return Ok(pods);
            }
        }
    }

    /// Deletes rather than evicts: a tenant's disruption budget could refuse an eviction for ever.
    pub(super) async fn kill(&self, pod: &Object) -> Result<(), Error> {
        let grace = pod.metadata.deletion_grace_period_seconds;
        if grace.is_none_or(|seconds| seconds > i64::from(OVERDUE_GRACE_SECONDS)) {
            let same = Preconditions { uid: Some(pod.metadata.uid.clone()), resource_version: None };
            let options = DeleteParams::default().grace_period(OVERDUE_GRACE_SECONDS).preconditions(same);
            took_effect(self.api(&PODS).delete_opt(&pod.metadata.name, &options).await)?;
        }
        Ok(())
    }

    pub(super) async fn adopt(&self, job: &Job) -> Result<bool, Error> {
        let marks = json!({ "labels": { JOB_UID: self.id.uid }, "annotations": { JOB_NAME: self.id.name } });
        // Otherwise a replacement would ask for a slot while the terminating pod still has it.
        let spec = json!({ "podReplacementPolicy": "Failed", "template": { "metadata": marks } });
        self.patch(job, json!({ "spec": spec })).await
    }

    /// Shows the state, and suspends or resumes the Job to match it. After a conflict the watch brings the Job back.
    pub(super) async fn set_state(&self, job: &Job, state: State, detail: &str) -> Result<(), Error> {
        let (reason, suspend) = (format!("{state:?}"), state != State::Admitted);
        let (status, shown) = (format!("{reason}: {detail:.1000}"), job.metadata.annotations.get(STATUS));
        let is_labelled = job.metadata.labels.contains_key(SUSPENDED);
        if job.spec.suspend == suspend && is_labelled == suspend && shown == Some(&status) {
            return Ok(());
        }
        let metadata =
            json!({ "labels": { SUSPENDED: suspend.then_some("true") }, "annotations": { STATUS: status } });
        if !self.patch(job, json!({ "metadata": metadata, "spec": { "suspend": suspend } })).await? {
            return Ok(());
        }
        if job.spec.suspend != suspend {
            self.count(if suspend { "suspend" } else { "resume" });
        }
        if shown.is_none_or(|shown| !shown.starts_with(&reason)) {
            self.publish(state, detail).await?;
        }
        Ok(())
    }

    pub(super) async fn clear_state(&self, job: &Job) -> Result<(), Error> {
        if job.metadata.annotations.contains_key(STATUS) {
            self.patch(job, json!({ "metadata": { "annotations": { STATUS: null } } })).await?;
        }
        Ok(())
    }

    async fn patch(&self, job: &Job, mut patch: Value) -> Result<bool, Error> {
        patch["metadata"]["resourceVersion"] = job.metadata.resource_version.as_str().into();
        let options = PatchParams { field_manager: Some("quorate".to_owned()), ..PatchParams::default() };
        match self.api(&JOBS).patch(&self.id.name, &options, &Patch::Merge(patch)).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            patched => took_effect(patched),
        }
    }

    async fn publish(&self, state: State, detail: &str) -> Result<(), Error> {
        let (id, now_ms) = (self.id, SystemClock.now_ms());
        let now = quorate_describe::utc(now_ms);
        let event = DynamicObject::new(&format!("{}.{now_ms:x}", id.uid), &EVENTS.resource()).data(json!({
            "involvedObject": {
                "apiVersion": "batch/v1", "kind": "Job", "namespace": id.namespace, "name": id.name, "uid": id.uid,
            },
            "type": if matches!(state, State::Blocked | State::Stopping) { "Warning" } else { "Normal" },
            "reason": format!("{state:?}"),
            "message": format!("{:.1000}", detail.replace('\n', "; ")),
            "source": { "component": "quorate" },
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        }));
        EVENTS.api(self.kube, &id.namespace).create(&PostParams::default(), &event).await?;
        Ok(())
    }
}
