//! The settings, and the file of `--config`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use quorate_base::values::kubernetes;
use quorate_process::source;
use quorate_process::telemetry::LogSettings;
use serde::Deserialize;

pub struct Settings {
    /// `kube/CLUSTER`: the consumer of every hold, and the start of its key.
    pub consumer: String,
    pub fails_open: bool,
    pub needs_client_certificate: bool,
    /// The first segment of the path of every review.
    pub path_secret: Option<String>,
    pub admission_ttl_ms: u64,
    pub reconcile_interval: Duration,
    pub resources: BTreeMap<String, String>,
    /// More kinds to count, as `RESOURCE[.GROUP]`.
    pub count: Vec<String>,
    /// Whether a pod that lacks a limited request is refused.
    pub needs_requests: bool,
    /// The namespace for the Leases of queued Jobs. Without it no Job is queued.
    pub queue_jobs: Option<String>,
    /// The namespace for the Leases of queued pods. Without it no pod is queued.
    pub queue_pods: Option<String>,
    /// The time for which a gang may have fewer ready pods than it wants; 0 for no limit.
    pub ready_timeout_ms: u64,
    pub gpu_types: BTreeMap<String, BTreeMap<String, String>>,
    /// The pool in which no more GPUs are granted than the usable nodes have.
    pub followed_pool: Option<String>,
    pub pool_share: BTreeMap<String, u32>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ConfigFile {
    /// Resources of the ledger by their names in Kubernetes; "" is not counted.
    pub resources: BTreeMap<String, String>,
    pub log: LogSettings,
    /// Node labels by the ledger's resource for a GPU type.
    pub gpu_types: BTreeMap<String, BTreeMap<String, String>>,
    /// By resource, the GPUs that this cluster adds to a pool of several clusters.
    pub pool_share: BTreeMap<String, u32>,
}

impl ConfigFile {
    pub fn read(path: &Path) -> Result<Self, String> {
        let text = source::read(path).map_err(|error| format!("read {}: {error}", path.display()))?;
        // A line break in an error is printed as one only before an indent.
        Self::parse(&text)
            .map_err(|problem| format!("{}: {}", path.display(), problem.trim_end().replace('\n', "\n  ")))
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let file: Self = toml::from_str(text).map_err(|error| match error.message() {
            "invalid type: map, expected a string" => format!("{error}put a name with dots in quotes"),
            _ => source::explain(&error),
        })?;
        if let Some((name, _)) = file.gpu_types.iter().find(|(_, labels)| labels.is_empty()) {
            return Err(format!("gpu_types.{name}: name at least one node label"));
        }
        match file.resources.keys().find(|name| !kubernetes::is_counted(name)) {
            Some(name) => Err(format!(
                "resources: nothing is counted as {name:?}; write a name like \"requests.cpu\", \
                 \"requests.amd.com/gpu\" or \"pods\""
            )),
            None => Ok(file),
        }
    }
}
