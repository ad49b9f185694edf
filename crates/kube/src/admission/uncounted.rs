//! Devices that no quota counts. Under a quota on GPUs, an uncounted GPU is refused. Any other device gives a warning.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_base::values::kubernetes::RESOURCE_CLAIMS;
use quorate_client::{Client, ClientError};
use rust_decimal::Decimal;
use tokio::time::{Instant, timeout_at};

use super::namespaces::Namespaces;
use crate::accounting::claims::Claims;
use crate::api::cache::Cache;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::ledger::catalog::Catalog;
use crate::model::gpu_types::{ALL_GPUS, GpuTypes, is_device, is_gpu};
use crate::model::kind::Kind;
use crate::model::marks::{EnabledQueues, GangKind, opts_in};
use crate::model::object::Object;
use crate::model::scope;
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
    /// Refuses a GPU that would escape the quotas on GPUs, such as a MIG partition, until the operator maps it.
    pub(super) async fn check_gpus(&self, scope: &str, kind: &Kind, object: &Object) -> Result<(), Error> {
        let usage = Usage::of(kind, object).amounts;
        for device in usage.keys().filter(|name| is_gpu(name) && !self.catalog.is_mapped(name)) {
            // Until then the catalog may be empty.
            self.ready.wait().await;
            let Some(resource) = self.catalog.resource_for(device).filter(|it| it != ALL_GPUS) else {
                continue;
            };
            if self.is_counted(scope, &usage, device, true).await? {
                continue;
            }
            let probe = self.catalog.gpu_resources().into_iter().map(|name| (name, Decimal::ONE)).collect();
            if let Some(limited) = self.catalog.governed_now(&self.client, scope, probe).await?.keys().next()
            {
                return Err(Error::Invalid(format!(
                    "{scope} has a quota on {limited}, which cannot count {device}: {}, or with '' to leave it uncounted",
                    self.remedy(device, &resource)
                )));
            }
        }
        Ok(())
    }

    fn remedy(&self, device: &str, resource: &str) -> String {
        let register = if self.catalog.is_capacity(resource) { "" } else { "register and " };
        format!(
            "{register}set a quota on the resource {resource}, or map it with '{device}' = 'RESOURCE' under \
             [resources] in the --config of quorate kube"
        )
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
        let Some(mapped) = self.namespaces.scope_of(namespace).await? else { return Ok(Vec::new()) };
        let scope = scope::resolve(&mapped, scope::submitter(object));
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
                warnings
                    .push(format!("no quota of {scope} counts {device}: {}", self.remedy(device, &resource)));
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
