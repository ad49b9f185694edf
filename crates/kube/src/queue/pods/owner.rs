//! Stops pods by suspending their top owner, which then counts no failure. Once they are gone the owner is resumed, and
//! its new pods queue.

use kube::api::{ApiResource, GroupVersionKind};
use quorate_base::clock::{Clock as _, SystemClock};
use quorate_base::values::kubernetes::is_dns_name;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::record::{Batch, Record};
use crate::api::client::unreadable;
use crate::common::error::Error;
use crate::model::marks::{STATUS, SUSPENDED};
use crate::model::object::{Metadata, Owner};
use crate::queue::Actions;
use crate::queue::lease::Records;
use crate::queue::objects::{Objects, State, parse};

/// Group, kind, and the path of the field.
const SUSPENDABLE: [(&str, &str, &str); 9] = [
    ("batch", "Job", "/spec/suspend"),
    ("jobset.x-k8s.io", "JobSet", "/spec/suspend"),
    ("ray.io", "RayJob", "/spec/suspend"),
    ("ray.io", "RayCluster", "/spec/suspend"),
    ("trainer.kubeflow.org", "TrainJob", "/spec/suspend"),
    ("sparkoperator.k8s.io", "SparkApplication", "/spec/suspend"),
    ("workload.codeflare.dev", "AppWrapper", "/spec/suspend"),
    ("kubeflow.org", "PyTorchJob", "/spec/runPolicy/suspend"),
    ("kubeflow.org", "MPIJob", "/spec/runPolicy/suspend"),
];
/// Owner references can form a cycle.
const MAX_DEPTH: usize = 5;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Suspendable {
    group: String,
    version: String,
    kind: String,
    name: String,
    uid: String,
    field: String,
}

impl Suspendable {
    fn of(Owner { api_version, kind, name, uid, .. }: Owner) -> Option<Self> {
        let (group, version) =
            api_version.split_once('/').filter(|(_, version)| is_dns_name(version) && is_dns_name(&name))?;
        let field = SUSPENDABLE.iter().find(|it| (it.0, it.1) == (group, &kind))?.2.to_owned();
        Some(Self { group: group.to_owned(), version: version.to_owned(), kind, name, uid, field })
    }

    fn resource(&self) -> ApiResource {
        ApiResource::from_gvk(&GroupVersionKind::gvk(&self.group, &self.version, &self.kind))
    }

    fn patch(&self, suspend: bool) -> Value {
        let mut patch = self
            .field
            .rsplit('/')
            .filter(|it| !it.is_empty())
            .fold(json!(suspend), |inner, name| json!({ name: inner }));
        patch["metadata"]["labels"][SUSPENDED] = json!(suspend.then_some("true"));
        patch
    }
}

/// `KubeRay` fails some jobs for good when they are suspended, and the cluster of a service would lose its head.
fn survives_suspension(kind: &str, metadata: &Metadata, spec: &Value) -> bool {
    match kind {
        "RayJob" => {
            spec["shutdownAfterJobFinishes"] == true
                && spec["clusterSelector"].as_object().is_none_or(Map::is_empty)
                && spec["submissionMode"] != "InteractiveMode"
        }
        "RayCluster" => metadata.owner_references.iter().all(|it| it.kind != "RayService"),
        _ => true,
    }
}

pub(super) struct Owners<'a> {
    pub objects: &'a Objects<'a>,
    pub records: &'a Records<'a>,
    pub actions: &'a Actions,
}

impl Owners<'_> {
    /// `None` if it is gone, or the role may not read it.
    async fn read_owner(&self, owner: &Suspendable) -> Result<Option<(Metadata, Value)>, Error> {
        let object: Value = match self.objects.api(&owner.resource()).get(&owner.name).await {
            Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => return Ok(None),
            read => parse(&read?)?,
        };
        let metadata = Metadata::deserialize(&object["metadata"]).map_err(unreadable)?;
        Ok((metadata.uid == owner.uid).then_some((metadata, object)))
    }

    /// A parent would resume a suspended child.
    pub(super) async fn top_owner(&self, owner: &Owner) -> Result<Option<Suspendable>, Error> {
        let (mut top, mut next) = (None, Suspendable::of(owner.clone()));
        for _ in 0..MAX_DEPTH {
            let Some(owner) = next else { break };
            let Some((metadata, object)) = self.read_owner(&owner).await? else { break };
            let survives = survives_suspension(&owner.kind, &metadata, &object["spec"]);
            next = metadata.owner_references.into_iter().find(|it| it.controller).and_then(Suspendable::of);
            top = survives.then_some(owner);
        }
        Ok(top)
    }

    pub(super) async fn suspend(&self, owner: &Suspendable, reason: &str) -> Result<(), Error> {
        let read = self.read_owner(owner).await?;
        let Some((metadata, _)) = read.filter(|(_, it)| it.pointer(&owner.field) != Some(&Value::Bool(true)))
        else {
            return Ok(());
        };
        // Read after the owner, so that another replica's `resume` makes this patch conflict.
        let record: Record = self.records.load().await?.unwrap_or_default();
        if record.suspended.contains(owner) && record.batches.iter().any(Batch::is_revoked) {
            let mut patch = owner.patch(true);
            patch["metadata"]["annotations"][STATUS] = State::Stopping.status(reason).into();
            if !self.objects.patch(&owner.resource(), &metadata, patch).await? {
                return Err(Error::Later("its owner is changing"));
            }
            self.actions.count("suspend");
        }
        Ok(())
    }

    /// Returns whether that is done. An owner that its user suspended stays so.
    pub(super) async fn resume(&self, owner: &Suspendable) -> Result<bool, Error> {
        let Some((metadata, object)) = self.read_owner(owner).await? else { return Ok(true) };
        let is_ours = metadata.labels.contains_key(SUSPENDED);
        if is_ours
            && owner.kind == "Job"
            && object["spec"]["suspend"] == true
            && object["status"]["startTime"].is_string()
            && self.objects.clear_start_time(&metadata).await?
        {
            return Ok(false);
        }
        let (mut patch, now) = (
            if is_ours { owner.patch(false) } else { json!({}) },
            quorate_describe::utc(SystemClock.now_ms()),
        );
        patch["metadata"]["annotations"][STATUS] = format!("Requeued: its pods were stopped by {now}").into();
        let patched = self.objects.patch(&owner.resource(), &metadata, patch).await;
        // An owner whose webhook refuses every patch was never suspended, and must not keep its new pods gated.
        let is_done = if is_ours { patched? } else { patched.unwrap_or(true) };
        if is_done && is_ours {
            self.actions.count("resume");
        }
        Ok(is_done)
    }
}
