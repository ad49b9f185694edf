//! The fields that are read of Kubernetes objects. One struct serves the kinds whose specs are read: their fields do
//! not clash.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_base::values::time;
use quorate_client::v1;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::kind::Kind;

const SCOPE: &str = "quorate.io/scope";
const DEFAULT_GRACE_SECONDS: i64 = 30;
/// Of a hold's job, and of the value of a label.
pub(crate) const MAX_TEXT_BYTES: usize = 255;

pub(crate) type Texts = BTreeMap<String, String>;

/// The identity of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Reference {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    /// Last, so that objects of one name sort together.
    pub uid: String,
}

impl Reference {
    pub(crate) fn new(kind: &Kind, object: &Object) -> Self {
        let Metadata { uid, namespace, name, .. } = &object.metadata;
        Self { uid: uid.clone(), kind: kind.clone(), namespace: namespace.clone(), name: name.clone() }
    }

    pub(crate) fn of_hold(hold: &v1::Hold) -> Option<Self> {
        let label = |key: &str| hold.labels.get(key).cloned();
        Some(Self {
            uid: label("uid")?,
            kind: Kind::named(&label("kind")?)?,
            namespace: label("namespace")?,
            name: label("name")?,
        })
    }

    pub(crate) fn labels(&self) -> Texts {
        let labels: [(&str, &str); 4] = [
            ("uid", &self.uid),
            ("kind", self.kind.name()),
            ("namespace", &self.namespace),
            ("name", &self.name),
        ];
        labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// The job of its holds, which the ledger indexes. Other objects may have the same.
    pub(crate) fn job(&self) -> String {
        let mut job = format!("{}/{}/{}", self.kind.name(), self.namespace, self.name);
        job.truncate(job.floor_char_boundary(MAX_TEXT_BYTES));
        job
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Object {
    pub metadata: Metadata,
    pub spec: Spec,
    pub status: Status,
    /// Of a list.
    pub items: Option<Vec<Object>>,
}

/// A JSON value and all values within it.
pub(crate) fn nested(value: &serde_json::Value) -> impl Iterator<Item = &serde_json::Value> {
    let mut stack = vec![value];
    std::iter::from_fn(move || {
        let value = stack.pop()?;
        stack.extend(value.as_object().into_iter().flat_map(|fields| fields.values()));
        stack.extend(value.as_array().into_iter().flatten());
        Some(value)
    })
}

impl Object {
    pub(crate) fn parse(kind: &Kind, json: &[u8]) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Partial {
            #[serde(default)]
            metadata: Metadata,
        }
        if !kind.is_metadata_only() {
            return serde_json::from_slice(json);
        }
        let Partial { mut metadata } = serde_json::from_slice(json)?;
        // `kubectl apply` copies a Secret's data into an annotation.
        metadata.annotations.clear();
        Ok(Self { metadata, ..Self::default() })
    }

    pub(crate) fn controller(&self) -> Option<&Owner> {
        self.metadata.owner_references.iter().find(|owner| owner.controller)
    }

    /// Whether it is a pod that never ends by itself, and that a controller replaces.
    pub(crate) fn is_replica(&self) -> bool {
        self.spec.restart_policy == "Always" && self.controller().is_some()
    }

    /// How much longer a deleted pod counts; zero once it is past its grace.
    ///
    /// The deletion timestamp is the end of the grace period already. Kubernetes adds the period once more.
    pub(crate) fn grace_left(&self) -> Option<Duration> {
        self.spec.containers.as_ref()?;
        let deletion_ms = time::parse(self.metadata.deletion_timestamp.as_ref()?).ok()?;
        let grace_ms = self.metadata.deletion_grace_period_seconds?.saturating_mul(1_000);
        let end_ms = deletion_ms.saturating_add_signed(grace_ms);
        Some(Duration::from_millis(end_ms.saturating_sub(SystemClock.now_ms())))
    }

    /// The scope of a namespace, which may end in a placeholder.
    pub(crate) fn scope(&self) -> Option<String> {
        let annotated = self.metadata.annotations.get(SCOPE).filter(|scope| !scope.is_empty()).cloned();
        let labelled = self.metadata.labels.get(SCOPE).filter(|scope| !scope.is_empty());
        let scope = annotated.or_else(|| labelled.map(|scope| scope.replace('.', "/")))?;
        // As the ledger spells it, or lines would never compare equal.
        Some(unicode_normalization::UnicodeNormalization::nfc(scope.trim().trim_end_matches('/')).collect())
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.status.conditions.iter().any(|it| it.kind == "Ready" && it.status == "True")
    }

    /// Whether a pod uses its node. One whose containers are not all ready may well do so, as when one has finished. The
    /// pod of a lost node is not ready although its containers last were.
    pub(crate) fn is_running(&self) -> bool {
        let has_unready =
            self.status.conditions.iter().any(|it| it.kind == "ContainersReady" && it.status == "False");
        self.status.phase == "Running" && !self.is_terminating() && (self.is_ready() || has_unready)
    }

    /// Whether the scheduler has found no node for a pod.
    pub(crate) fn is_unschedulable(&self) -> bool {
        self.status.conditions.iter().any(|it| it.kind == "PodScheduled" && it.reason == "Unschedulable")
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    pub(crate) fn grace_period_ms(&self) -> u64 {
        u64::try_from(self.spec.termination_grace_period_seconds.unwrap_or(DEFAULT_GRACE_SECONDS))
            .unwrap_or(0)
            .saturating_mul(1_000)
    }

    /// A deleted pod that exits cleanly has that phase too.
    pub(crate) fn has_succeeded(&self) -> bool {
        self.status.phase == "Succeeded" && self.metadata.deletion_grace_period_seconds.is_none()
    }

    /// Whether it is a pod that will never run again.
    pub(crate) fn has_finished(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub uid: String,
    pub namespace: String,
    pub name: String,
    pub resource_version: String,
    pub labels: Texts,
    pub annotations: Texts,
    pub generation: i64,
    pub generate_name: String,
    pub creation_timestamp: Option<String>,
    pub owner_references: Vec<Owner>,
    pub deletion_timestamp: Option<String>,
    pub deletion_grace_period_seconds: Option<i64>,
    #[serde(rename = "continue")]
    pub next_page: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Owner {
    pub uid: String,
    pub kind: String,
    pub name: String,
    pub api_version: String,
    pub controller: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    /// Null in a bookmark.
    pub containers: Option<Vec<Container>>,
    pub init_containers: Vec<Container>,
    pub overhead: Texts,
    pub node_name: String,
    pub node_selector: Texts,
    pub scheduling_gates: Vec<Texts>,
    pub resource_claims: Vec<PodClaim>,
    pub restart_policy: String,
    pub termination_grace_period_seconds: Option<i64>,
    pub priority_class_name: String,
    pub active_deadline_seconds: Option<i64>,
    pub affinity: Affinity,
    pub resources: Resources,
    pub storage_class_name: Option<String>,
    pub volume_attributes_class_name: String,
    #[serde(rename = "type")]
    pub service_type: String,
    pub ports: Vec<Port>,
    pub allocate_load_balancer_node_ports: Option<bool>,
    pub devices: Devices,
}

impl Spec {
    pub(crate) fn all_containers(&self) -> impl Iterator<Item = &Container> {
        self.containers.iter().flatten().chain(&self.init_containers)
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Affinity {
    pub node_affinity: serde_json::Value,
    pub pod_affinity: PodAffinity,
    pub pod_anti_affinity: PodAffinity,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    pub required: Vec<AffinityTerm>,
    #[serde(rename = "preferredDuringSchedulingIgnoredDuringExecution")]
    pub preferred: Vec<WeightedTerm>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct WeightedTerm {
    pub pod_affinity_term: AffinityTerm,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AffinityTerm {
    pub namespaces: Vec<IgnoredAny>,
    pub namespace_selector: Option<IgnoredAny>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Devices {
    pub requests: Option<Vec<DeviceRequest>>,
}

/// A pod's reference to a device claim, or its status.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodClaim {
    pub name: String,
    pub resource_claim_name: Option<String>,
    pub resource_claim_template_name: Option<String>,
}

/// A request or a subrequest. In `v1beta1` a request itself has the fields of `exactly`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DeviceRequest {
    pub exactly: Option<Box<DeviceRequest>>,
    pub first_available: Vec<DeviceRequest>,
    pub device_class_name: String,
    pub allocation_mode: String,
    pub count: u64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Port {
    pub node_port: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    pub phase: String,
    pub container_statuses: Vec<Container>,
    pub init_container_statuses: Vec<Container>,
    pub allocated_resources: Texts,
    pub resources: Resources,
    pub resource_claim_statuses: Vec<PodClaim>,
    pub qos_class: String,
    pub conditions: Vec<Condition>,
    pub current_volume_attributes_class_name: String,
    pub modify_volume_status: ModifyVolumeStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
    pub reason: String,
    pub observed_generation: Option<i64>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ModifyVolumeStatus {
    pub target_volume_attributes_class_name: String,
}

/// A container, or its status.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Container {
    pub name: String,
    pub restart_policy: String,
    pub resources: Resources,
    pub allocated_resources: Texts,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Resources {
    pub requests: Texts,
    pub limits: Texts,
}

impl Resources {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.limits.is_empty()
    }
}
