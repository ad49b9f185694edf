//! The fields that are read of Kubernetes objects. One struct serves all kinds: their fields do not clash.

use std::collections::BTreeMap;

use quorate_client::v1;
use serde::Deserialize;

const SCOPE: &str = "quorate.io/scope";
const MAX_JOB_BYTES: usize = 255;

pub(super) type Texts = BTreeMap<String, String>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Namespace,
    Pod,
    Claim,
    Service,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::Namespace, Self::Pod, Self::Claim, Self::Service];

    /// Its name in URLs.
    pub(super) fn plural(self) -> &'static str {
        match self {
            Self::Namespace => "namespaces",
            Self::Pod => "pods",
            Self::Claim => "persistentvolumeclaims",
            Self::Service => "services",
        }
    }

    pub(super) fn named(plural: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.plural() == plural)
    }
}

/// The identity of an object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    /// Last, so that objects of one name sort together.
    pub uid: String,
}

impl Reference {
    pub(super) fn new(kind: Kind, object: &Object) -> Self {
        let Metadata { uid, namespace, name, .. } = &object.metadata;
        Self { uid: uid.clone(), kind, namespace: namespace.clone(), name: name.clone() }
    }

    pub(super) fn of_hold(hold: &v1::Hold) -> Option<Self> {
        let label = |key: &str| hold.labels.get(key).cloned();
        Some(Self {
            uid: label("uid")?,
            kind: Kind::named(&label("kind")?)?,
            namespace: label("namespace")?,
            name: label("name")?,
        })
    }

    pub(super) fn labels(&self) -> Texts {
        let labels: [(&str, &str); 4] = [
            ("uid", &self.uid),
            ("kind", self.kind.plural()),
            ("namespace", &self.namespace),
            ("name", &self.name),
        ];
        labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// The job of its holds, which the ledger indexes. Other objects may have the same.
    pub(super) fn job(&self) -> String {
        let mut job = format!("{}/{}/{}", self.kind.plural(), self.namespace, self.name);
        job.truncate(job.floor_char_boundary(MAX_JOB_BYTES));
        job
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Object {
    pub metadata: Metadata,
    pub spec: Spec,
    pub status: Status,
    /// Of a list.
    pub items: Option<Vec<Object>>,
}

impl Object {
    /// The scope of a namespace.
    pub(super) fn scope(&self) -> Option<String> {
        let annotated = self.metadata.annotations.get(SCOPE).filter(|scope| !scope.is_empty()).cloned();
        let labelled = self.metadata.labels.get(SCOPE).filter(|scope| !scope.is_empty());
        let scope = annotated.or_else(|| labelled.map(|scope| scope.replace('.', "/")))?;
        // As the ledger spells it, or lines would never compare equal.
        Some(unicode_normalization::UnicodeNormalization::nfc(scope.trim().trim_end_matches('/')).collect())
    }

    /// Whether it is a pod that will never run again.
    pub(super) fn has_finished(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub uid: String,
    pub namespace: String,
    pub name: String,
    pub resource_version: String,
    pub labels: Texts,
    pub annotations: Texts,
    #[serde(rename = "continue")]
    pub next_page: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    /// Null in a bookmark.
    pub containers: Option<Vec<Container>>,
    pub init_containers: Vec<Container>,
    pub overhead: Texts,
    pub resources: Resources,
    pub storage_class_name: Option<String>,
    #[serde(rename = "type")]
    pub service_type: String,
    pub ports: Vec<Port>,
    pub allocate_load_balancer_node_ports: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Port {
    pub node_port: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub phase: String,
    pub container_statuses: Vec<Container>,
    pub init_container_statuses: Vec<Container>,
    pub allocated_resources: Texts,
}

/// A container, or its status.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Container {
    pub name: String,
    pub restart_policy: String,
    pub resources: Resources,
    pub allocated_resources: Texts,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Resources {
    pub requests: Texts,
    pub limits: Texts,
}
