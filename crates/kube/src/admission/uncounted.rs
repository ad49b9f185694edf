//! Warns of devices that no quota counts, since a limit under another name has no effect on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_base::values::kubernetes::{DEVICES_SUFFIX, RESOURCE_CLAIMS};
use quorate_client::{Client, ClientError};
use serde::Deserialize as _;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::namespaces::Namespaces;
use super::review::{Review, reviewed};
use crate::accounting::claims::Claims;
use crate::api::cache::Cache;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::ledger::catalog::Catalog;
use crate::model::gpu_types::GpuTypes;
use crate::model::kind::Kind;
use crate::model::marks::{EnabledQueues, GangKind, QUEUE, opts_in};
use crate::model::object::{Object, nested};
use crate::model::usage::{Amounts, Usage, scopes};

/// A warning is not worth a longer delay of admission.
const TIMEOUT: Duration = Duration::from_secs(2);
const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// When each warning was last logged.
#[derive(Default)]
pub(crate) struct WarningLog(Mutex<BTreeMap<String, Instant>>);

impl WarningLog {
    fn write(&self, warning: &str) {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| at.elapsed() < LOG_INTERVAL);
        logged.entry(warning.to_owned()).or_insert_with(|| {
            tracing::warn!("{warning}");
            Instant::now()
        });
    }
}

/// An extended resource, or a device class of dynamic resource allocation.
fn is_device(name: &str) -> bool {
    name.ends_with(DEVICES_SUFFIX) || name.starts_with("requests.") && name.contains('/')
}

pub(crate) struct DeviceWarnings {
    pub gpu_types: GpuTypes,
    pub queues: EnabledQueues,
    /// Whether `--count` names ResourceClaims.
    pub counts_claims: bool,
    pub cache: Arc<Cache>,
    pub namespaces: Arc<Namespaces>,
    pub client: Client,
    pub catalog: Arc<Catalog>,
    pub claims: Arc<Claims>,
    pub ready: Flag,
    pub log: WarningLog,
}

impl DeviceWarnings {
    /// Admits any workload, with the warnings that its pods will get: those go to its controller, not to its author.
    pub(super) async fn warn(
        &self,
        Review { request }: Review,
        timeout: Duration,
    ) -> serde_json::Result<Value> {
        let workload = serde_json::from_str(request.object.as_deref().map_or("null", RawValue::get))?;
        let namespace = request.namespace.unwrap_or_default();
        let warnings = self.of_templates(&namespace, &workload, Instant::now() + timeout).await;
        Ok(reviewed(request.uid, json!({ "allowed": true, "warnings": warnings })))
    }

    /// For the pod templates of a workload of any kind.
    async fn of_templates(&self, namespace: &str, workload: &Value, deadline: Instant) -> BTreeSet<String> {
        let templates = nested(workload).filter(|it| it["spec"]["containers"].is_array());
        let pods: Vec<_> = templates.filter_map(|it| Object::deserialize(it).ok()).collect();
        let mut warnings = BTreeSet::new();
        // The label of a Job queues its pods.
        let label = nested(workload).find_map(|it| it["labels"][QUEUE].as_str());
        for mut pod in pods {
            pod.metadata.labels.extend(label.map(|value| (QUEUE.to_owned(), value.to_owned())));
            warnings.extend(self.of_object(namespace, &Kind::Pod, &pod, deadline).await);
        }
        warnings
    }

    /// Empty if the check fails: it never decides an admission.
    pub(super) async fn of_object(
        &self,
        namespace: &str,
        kind: &Kind,
        object: &Object,
        deadline: Instant,
    ) -> Vec<String> {
        let checking = Box::pin(self.uncounted_devices(namespace, kind, object));
        let checked = timeout_at(deadline.min(Instant::now() + TIMEOUT), checking).await;
        let warnings = checked.unwrap_or(Err(Error::Later("no answer in time"))).unwrap_or_else(|error| {
            self.log.write(&format!("look for uncounted devices in {namespace}: {error}"));
            Vec::new()
        });
        warnings.iter().for_each(|warning| self.log.write(warning));
        warnings
    }

    async fn uncounted_devices(
        &self,
        namespace: &str,
        kind: &Kind,
        object: &Object,
    ) -> Result<Vec<String>, Error> {
        let mut usage = Usage::of(kind, object).amounts;
        let has_claims = *kind == Kind::Pod && !object.spec.resource_claims.is_empty();
        if !has_claims && !usage.keys().any(|name| is_device(name)) {
            return Ok(Vec::new());
        }
        let Some(scope) = self.namespaces.scope_of(namespace).await? else { return Ok(Vec::new()) };
        self.ready.wait().await;
        let mut warnings = Vec::new();
        if has_claims && self.counts_claims {
            // A claim template may not exist yet. Its claims are checked when they are created.
            usage = self.claims.planned_size(namespace, object).await.unwrap_or(usage);
        } else if has_claims && self.catalog.resource_for(&format!("count/{RESOURCE_CLAIMS}")).is_some() {
            warnings.push(format!(
                "no quota of {scope} counts the devices of ResourceClaims: start quorate kube with --count {RESOURCE_CLAIMS}"
            ));
        }
        let is_queued = GangKind::of(object).is_some()
            || opts_in(object).is_ok_and(|own| own.unwrap_or_else(|| self.cache.is_queued(namespace)));
        for device in usage.keys().filter(|name| is_device(name)) {
            if let Some(resource) = self.catalog.resource_for(device)
                && !self.is_counted(&scope, &usage, device, is_queued).await?
            {
                let register = if self.catalog.is_capacity(&resource) { "" } else { "register and " };
                warnings.push(format!(
                    "no quota of {scope} counts {device}: {register}set a quota on the resource {resource}, or map it with \
                     '{device}' = 'RESOURCE' under [resources] in the --config of quorate kube"
                ));
            }
        }
        if !warnings.is_empty() && !self.tree_has_quotas(&scope).await? {
            warnings.clear();
        }
        Ok(warnings)
    }

    /// A quota on the device's limits, within a quota scope, or on a GPU type that a queue may choose counts too.
    async fn is_counted(
        &self,
        scope: &str,
        usage: &Amounts,
        device: &str,
        is_queued: bool,
    ) -> Result<bool, Error> {
        let (mut probe, limits) = (usage.clone(), device.replacen("requests.", "limits.", 1));
        probe.retain(|name, _| name == device || *name == limits || name.starts_with(scopes::MARK));
        let mut amounts = self.catalog.convert(&probe).map_err(Error::Invalid)?;
        if is_queued && self.queues.any() {
            for name in self.gpu_types.names().iter().filter(|name| self.gpu_types.allows(&probe, name)) {
                amounts.extend(self.gpu_types.convert(&self.gpu_types.select(probe.clone(), Some(name))));
            }
        }
        Ok(!self.catalog.governed(&self.client, scope, amounts).await?.is_empty())
    }

    async fn tree_has_quotas(&self, scope: &str) -> Result<bool, Error> {
        let root = scope.split_once('/').map_or(scope, |(root, _)| root);
        match Box::pin(self.client.list_quotas(root, 1, "")).await {
            Ok(page) => Ok(!page.quotas.is_empty() || !page.next_page_token.is_empty()),
            // A role on a subtree cannot see the quotas above it.
            Err(ClientError::Rejected { .. }) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }
}
