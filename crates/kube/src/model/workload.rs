//! Room belongs to a *workload*: the controller of a pod, or its group.

use kube::api::{ApiResource, GroupVersionKind};
use quorate_base::values::kubernetes::is_dns_name;
use quorate_client::v1;
use serde::{Deserialize, Serialize};

use super::gpu_types::GpuTypes;
use super::group::group_of;
use super::kind::Kind;
use super::object::{MAX_TEXT_BYTES, Object, Texts};
use super::scope;
use super::usage::Usage;

/// The label of a hold that has [`Workload::owner`].
pub(crate) const OWNER: &str = "workload";
const GROUP: &str = "group";
pub(crate) const NAMESPACE: &str = "namespace";

pub(crate) const DEPLOYMENTS: &str = "deployments.apps";
/// The kinds that state their number of pods.
pub(crate) const SERVICES: [&str; 3] = [DEPLOYMENTS, "replicasets.apps", "statefulsets.apps"];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Workload {
    pub namespace: String,
    /// `RESOURCE.GROUP/NAME` of a pod's controller. A Deployment stands for its ReplicaSets.
    pub owner: String,
    /// The gang of a queued group, whose pods may have several owners.
    pub group: Option<String>,
}

impl Workload {
    pub(crate) fn of(pod: &Object) -> Option<Self> {
        let controller = pod.controller()?;
        let (group, version) = controller.api_version.rsplit_once('/').unwrap_or(("", "v1"));
        let plural = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &controller.kind)).plural;
        let hash = pod.metadata.labels.get("pod-template-hash").filter(|_| controller.kind == "ReplicaSet");
        let (kind, name) = match hash.and_then(|hash| controller.name.strip_suffix(hash)?.strip_suffix('-')) {
            Some(deployment) => (Kind::named(DEPLOYMENTS)?, deployment),
            None => (Kind::new(group, &plural), controller.name.as_str()),
        };
        // A tenant writes the reference, which goes into URLs and labels.
        let owner = format!("{}/{name}", kind.name());
        (is_dns_name(kind.name()) && is_dns_name(name) && owner.len() <= MAX_TEXT_BYTES).then(|| Self {
            namespace: pod.metadata.namespace.clone(),
            owner,
            group: group_of(pod),
        })
    }

    /// Bare pods of one size and submitter stand in for each other, since a retry may have another name.
    pub(crate) fn of_plain(gpu_types: &GpuTypes, pod: &Object) -> Self {
        Self::of(pod).unwrap_or_else(|| {
            let size = gpu_types.deselect(Usage::of(&Kind::Pod, pod).amounts);
            let submitter = scope::submitter(pod).unwrap_or_default();
            let owner = format!("pods/{:08x}", crc32c::crc32c(format!("{size:?}{submitter}").as_bytes()));
            Self { namespace: pod.metadata.namespace.clone(), owner, group: None }
        })
    }

    pub(crate) fn of_hold(hold: &v1::Hold) -> Option<Self> {
        let label = |key: &str| hold.labels.get(key).cloned();
        Some(Self { namespace: label(NAMESPACE)?, owner: label(OWNER)?, group: label(GROUP) })
    }

    pub(crate) fn labels(&self) -> Texts {
        let labels =
            [(NAMESPACE, Some(&self.namespace)), (OWNER, Some(&self.owner)), (GROUP, self.group.as_ref())];
        labels.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?.clone()))).collect()
    }

    /// The job of its standbys.
    pub(crate) fn job(&self) -> String {
        let (kind, name) = self.group.as_deref().map_or_else(|| self.kind_and_name(), |it| ("groups", it));
        format!("{:.MAX_TEXT_BYTES$}", format!("{kind}/{}/{name}", self.namespace))
    }

    pub(crate) fn kind_and_name(&self) -> (&str, &str) {
        self.owner.split_once('/').unwrap_or_default()
    }

    pub(crate) fn is_service(&self) -> bool {
        SERVICES.contains(&self.kind_and_name().0)
    }
}
