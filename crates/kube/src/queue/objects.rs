//! A gang's objects and Events on the API server. Every read is fresh, and every change is conditional.

use std::sync::atomic::{AtomicUsize, Ordering};

use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
    Preconditions,
};
use quorate_base::clock::{Clock as _, SystemClock};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::ended::EndedPods;
use super::work_queue::GangWorkQueue;
use crate::api::client::Api;
use crate::api::raw::Raw;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::model::kind::Kind;
use crate::model::marks::{GangKind, STATUS};
use crate::model::object::{Metadata, Object, Reference};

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

    pub(super) fn api(&self, api: &Api, namespace: &str) -> kube::Api<DynamicObject> {
        kube::Api::namespaced_with(api.client(), namespace, &self.resource())
    }
}

/// The state that a Job or a pod shows to its owner.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum State {
    Queued,
    Blocked,
    Admitted,
    Stopping,
}

impl State {
    pub(super) fn status(self, detail: &str) -> String {
        format!("{self:?}: {detail:.1000}")
    }
}

pub(super) async fn check_access(api: &Api, kind: GangKind, namespace: &str) -> Result<(), Error> {
    let (name, workloads) = if kind == GangKind::Jobs { ("jobs", JOBS) } else { ("pods", PODS) };
    let invalid = |problem: &str| Err(Error::Invalid(format!("--queue-{name} {namespace}: {problem}")));
    if api.get(&Kind::Namespace, "", namespace).await?.is_none() {
        return invalid("there is no such namespace");
    }
    for of in [LEASES, workloads] {
        match of.api(api, namespace).list(&ListParams::default().limit(1)).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.is_forbidden() => {
                return invalid(&format!("it needs the permissions of {name}-rbac.yaml: {}", status.message));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

pub(super) fn parse<T: DeserializeOwned>(object: &Raw<false>) -> Result<T, Error> {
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

pub(super) struct Objects<'a> {
    pub id: &'a Reference,
    pub kind: GangKind,
    pub api: &'a Api,
    pub ended: &'a EndedPods,
    pub work: &'a GangWorkQueue,
    pub metrics: &'a Metrics,
    /// The cost of a step, for its rate limit.
    pub listed_pods: AtomicUsize,
}

impl Objects<'_> {
    /// Unparsed, so that no field that a tenant writes can make an object unreadable.
    pub(super) fn api(&self, resource: &ApiResource) -> kube::Api<Raw<false>> {
        kube::Api::namespaced_with(self.api.client(), &self.id.namespace, resource)
    }

    /// The pods that count.
    pub(super) async fn pods(&self) -> Result<Vec<Object>, Error> {
        Ok(self.live_and_lost_pods().await?.0)
    }

    /// A *lost* pod is past its grace period. It may stay for ever, on a node that is down.
    pub(super) async fn live_and_lost_pods(&self) -> Result<(Vec<Object>, Vec<Object>), Error> {
        let pods = self.pods_with("status.phase!=Succeeded,status.phase!=Failed").await?;
        let (past, live): (Vec<_>, _) =
            pods.into_iter().partition(|pod| pod.grace_left().is_some_and(|left| left.is_zero()));
        past.iter().for_each(|pod| self.ended.insert(pod));
        if let Some(left) = live.iter().filter_map(Object::grace_left).min() {
            self.work.schedule(self.id.clone(), left);
        }
        Ok((live, past))
    }

    pub(super) async fn pods_with(&self, fields: &str) -> Result<Vec<Object>, Error> {
        let mut options = ListParams::default()
            .labels(&format!("{}={}", self.kind.label(), self.id.uid))
            .fields(fields)
            .limit(250);
        let mut pods = Vec::new();
        loop {
            let page = self.api(&PODS.resource()).list(&options).await?;
            for pod in &page.items {
                pods.push(parse::<Object>(pod)?);
            }
            options.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if options.continue_token.is_none() {
                pods.retain(|pod| self.kind.gang_of(&self.id.namespace, pod).as_ref() == Some(self.id));
                self.listed_pods.fetch_add(pods.len(), Ordering::Relaxed);
                return Ok(pods);
            }
        }
    }

    /// The scope of the namespace, with its placeholder. Replicas whose caches disagreed would revoke each other's grants.
    pub(super) async fn mapped_scope(&self) -> Result<Option<String>, Error> {
        self.api.scope_of(&self.id.namespace).await
    }

    /// Deletes rather than evicts: a tenant's disruption budget could refuse an eviction for ever.
    pub(super) async fn delete(&self, pod: &Object, is_overdue: bool) -> Result<(), Error> {
        let grace = pod.metadata.deletion_grace_period_seconds;
        if grace.is_none_or(|seconds| is_overdue && seconds > i64::from(OVERDUE_GRACE_SECONDS)) {
            let same = Preconditions { uid: Some(pod.metadata.uid.clone()), resource_version: None };
            let mut options = DeleteParams::default().preconditions(same);
            options.grace_period_seconds = is_overdue.then_some(OVERDUE_GRACE_SECONDS);
            took_effect(self.api(&PODS.resource()).delete_opt(&pod.metadata.name, &options).await)?;
        }
        Ok(())
    }

    /// Returns false if the object has changed or is gone.
    pub(super) async fn patch(
        &self,
        of: &ApiResource,
        object: &Metadata,
        mut patch: Value,
    ) -> Result<bool, Error> {
        patch["metadata"]["resourceVersion"] = object.resource_version.as_str().into();
        let options = PatchParams { field_manager: Some("quorate".to_owned()), ..PatchParams::default() };
        match self.api(of).patch(&object.name, &options, &Patch::Merge(patch)).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            patched => took_effect(patched),
        }
    }

    /// With its old `startTime` a suspended Job has an immutable template, and on Kubernetes 1.33 it cannot resume.
    /// Returns whether the Job has to be read again.
    pub(super) async fn clear_start_time(&self, job: &Metadata) -> Result<bool, Error> {
        self.patch_status(&JOBS, job, json!({ "startTime": null })).await
    }

    /// Does for a lost pod what its kubelet would have done.
    pub(super) async fn mark_failed(&self, pod: &Object) -> Result<(), Error> {
        self.patch_status(&PODS, &pod.metadata, json!({ "phase": "Failed" })).await.map(drop)
    }

    /// Returns false if the role lacks the permission. Most Jobs do without these patches.
    async fn patch_status(&self, of: &Type, object: &Metadata, status: Value) -> Result<bool, Error> {
        let patch = json!({ "metadata": { "resourceVersion": object.resource_version }, "status": status });
        match self
            .api(&of.resource())
            .patch_status(&object.name, &PatchParams::default(), &Patch::Merge(patch))
            .await
        {
            Err(kube::Error::Api(status)) if status.is_forbidden() => {
                self.metrics
                    .report(&format!("change the status of a {}", of.kind), &kube::Error::Api(status).into());
                Ok(false)
            }
            patched => took_effect(patched).map(|_| true),
        }
    }

    /// Publishes an Event, unless the object showed this state before.
    pub(super) async fn publish(
        &self,
        of: &Type,
        id: &Metadata,
        state: State,
        detail: &str,
    ) -> Result<(), Error> {
        if id.annotations.get(STATUS).is_some_and(|shown| shown.starts_with(&state.status(""))) {
            return Ok(());
        }
        let (version, now_ms) = (of.resource().api_version, SystemClock.now_ms());
        let now = quorate_describe::utc(now_ms);
        let event = DynamicObject::new(&format!("{}.{now_ms:x}", id.uid), &EVENTS.resource()).data(json!({
            "involvedObject": {
                "apiVersion": version, "kind": of.kind, "namespace": id.namespace, "name": id.name, "uid": id.uid,
            },
            "type": if matches!(state, State::Blocked | State::Stopping) { "Warning" } else { "Normal" },
            "reason": format!("{state:?}"),
            "message": format!("{:.1000}", detail.replace('\n', "; ")),
            "source": { "component": "quorate" },
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        }));
        EVENTS.api(self.api, &id.namespace).create(&PostParams::default(), &event).await?;
        Ok(())
    }
}
