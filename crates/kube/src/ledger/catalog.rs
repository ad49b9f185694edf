//! Turns usage into amounts of the ledger's resources, and leaves out those that no quota governs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};
use rust_decimal::Decimal;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::holds;
use super::resources::Resources;
use crate::common::error::Error;
use crate::model::gpu_types::{GpuTypes, WHOLE_GPUS};
use crate::model::kind::Kind;
use crate::model::object::Texts;
use crate::model::usage::Amounts;

/// How long a new resource or quota may go unnoticed.
pub(crate) const FRESH: Duration = Duration::from_secs(2);

/// The most lines of a reservation.
const MAX_LINES: usize = 64;

pub(crate) struct Catalog {
    overrides: Texts,
    kinds: Vec<Kind>,
    gpu_types: GpuTypes,
    known: Mutex<Known>,
    /// Notified when objects may have to count differently.
    reconcile_due: Arc<Notify>,
}

#[derive(Default)]
struct Known {
    resources: Resources,
    /// By scope and resource.
    quotas: BTreeMap<(String, String), Quota>,
    /// By scope: a quota's `max_ttl` that is below the admission TTL.
    max_ttls_ms: BTreeMap<String, u64>,
}

enum Quota {
    /// Needs no expiry: a reservation is rejected once it is untrue.
    Present,
    Absent(Instant),
}

impl Catalog {
    pub(crate) fn new(
        overrides: Texts,
        kinds: Vec<Kind>,
        gpu_types: GpuTypes,
        reconcile_due: Arc<Notify>,
    ) -> Self {
        Self { overrides, kinds, gpu_types, known: Mutex::default(), reconcile_due }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("nothing panics while it holds the catalog")
    }

    /// Returns whether that is a change.
    pub(crate) fn set_resources(&self, resources: Vec<v1::Resource>) -> bool {
        let resources = Resources::new(self.overrides.clone(), resources);
        if self.known().resources == resources {
            return false;
        }
        for (name, kind) in resources.names() {
            if self.kinds.iter().all(|counted| counted.name() != kind) {
                tracing::warn!("{name} is not counted without --count {kind}");
            }
        }
        self.known().resources = resources;
        true
    }

    pub(crate) fn forget_quotas(&self) {
        self.known().quotas.clear();
    }

    pub(crate) fn max_ttl_ms(&self, scope: &str) -> Option<u64> {
        self.known().max_ttls_ms.get(scope).copied()
    }

    pub(crate) fn note_max_ttl(&self, scope: &str, maximum_ms: u64) {
        self.known().max_ttls_ms.insert(scope.to_owned(), maximum_ms);
    }

    pub(crate) fn forget_max_ttls(&self) {
        self.known().max_ttls_ms.clear();
    }

    pub(crate) fn check_overrides(&self) -> Result<(), String> {
        if let Some(name) = self.gpu_types.names().iter().find(|name| !self.is_capacity(name)) {
            return Err(format!(
                "gpu_types.{name}: the ledger has no such capacity; see: quorate resource list"
            ));
        }
        for (name, resource) in self.overrides.iter().filter(|(_, resource)| !resource.is_empty()) {
            if self.convert(&Amounts::from([(name.clone(), Decimal::ONE)]))?.is_empty() {
                return Err(format!(
                    "resources.{name:?}: the ledger has no capacity {resource:?}; see: quorate resource list"
                ));
            }
        }
        Ok(())
    }

    /// From names and units of Kubernetes to those of the ledger.
    pub(crate) fn convert(&self, usage: &Amounts) -> Result<Amounts, String> {
        let mut amounts = self.known().resources.convert(usage)?;
        amounts.extend(self.gpu_types.convert(usage).into_iter().filter(|(name, _)| self.is_capacity(name)));
        Ok(amounts)
    }

    pub(crate) fn resource_for(&self, name: &str) -> Option<String> {
        self.known().resources.resource_for(name)
    }

    /// Whether the configuration says how a name counts.
    pub(crate) fn is_mapped(&self, name: &str) -> bool {
        self.overrides.contains_key(name)
    }

    /// The registered resources that count whole GPUs, in total or by type.
    pub(crate) fn gpu_resources(&self) -> BTreeSet<String> {
        let totals = WHOLE_GPUS.iter().filter_map(|name| self.resource_for(name));
        totals.chain(self.gpu_types.names()).filter(|name| self.is_capacity(name)).collect()
    }

    pub(crate) fn is_object_count(&self, resource: &str) -> bool {
        self.known().resources.is_object_count(resource)
    }

    pub(crate) fn is_capacity(&self, resource: &str) -> bool {
        self.known().resources.capacities.contains_key(resource)
    }

    /// The governed amounts, unless the ledger has to be asked.
    pub(crate) fn governed_from_memory(&self, scope: &str, amounts: &Amounts) -> Option<Amounts> {
        let (known, mut governed) = (self.known(), amounts.clone());
        for resource in amounts.keys() {
            match known.quotas.get(&(scope.to_owned(), resource.clone()))? {
                Quota::Present => {}
                Quota::Absent(at) if at.elapsed() > FRESH => return None,
                Quota::Absent(_) => {
                    governed.remove(resource);
                }
            }
        }
        Some(governed)
    }

    pub(crate) async fn refresh(&self, client: &Client) -> Result<(), Error> {
        let (mut resources, mut token) = (Vec::new(), String::new());
        loop {
            let mut page = Box::pin(client.list_resources(1_000, &token)).await?;
            resources.append(&mut page.resources);
            token = page.next_page_token;
            if token.is_empty() {
                break;
            }
        }
        if self.set_resources(resources) {
            self.reconcile_due.notify_one();
        }
        Ok(())
    }

    /// The amounts that have a quota at or above the scope, from memory if possible.
    pub(crate) async fn governed(
        &self,
        client: &Client,
        scope: &str,
        amounts: Amounts,
    ) -> Result<Amounts, Error> {
        match self.governed_from_memory(scope, &amounts) {
            Some(governed) => Ok(governed),
            None => self.governed_now(client, scope, amounts).await,
        }
    }

    /// Asks with a dry run, which also knows of quotas above a tenant's subtree.
    pub(crate) async fn governed_now(
        &self,
        client: &Client,
        scope: &str,
        mut amounts: Amounts,
    ) -> Result<Amounts, Error> {
        let mut absent = Vec::new();
        // The quota scopes of other namespaces may select an object any number of times.
        for lines in holds::lines(scope, &amounts).chunks(MAX_LINES) {
            absent.append(&mut ungoverned(client, lines.to_vec()).await?);
        }
        let mut known = self.known();
        amounts.retain(|resource, _| {
            let is_governed = !absent.contains(resource);
            let quota = if is_governed { Quota::Present } else { Quota::Absent(Instant::now()) };
            let before = known.quotas.insert((scope.to_owned(), resource.clone()), quota);
            if is_governed && matches!(before, Some(Quota::Absent(_))) {
                self.reconcile_due.notify_one();
            }
            is_governed
        });
        Ok(amounts)
    }
}

/// The resources of the lines that have no quota. A long rejection is truncated, so the rest is checked again.
async fn ungoverned(client: &Client, mut lines: Vec<v1::Line>) -> Result<Vec<String>, Error> {
    let mut absent = Vec::new();
    loop {
        let request = v1::ReserveRequest { lines: lines.clone(), commit: true, ..Default::default() };
        let Err(error) = Box::pin(client.check(request)).await.map_err(Error::from) else {
            return Ok(absent);
        };
        let Error::Ledger(ClientError::Rejected { rejection: Some(rejection), .. }) = &error else {
            return Err(error);
        };
        match &rejection.reason {
            Some(Reason::UnknownQuotas(unknown)) if !unknown.quotas.is_empty() => {
                absent.extend(unknown.quotas.iter().map(|quota| quota.resource.clone()));
            }
            Some(Reason::Denied(_) | Reason::Locked(_)) => return Ok(absent),
            _ if error.precondition() == reason::TOO_MANY_HOLDS => return Ok(absent),
            _ => return Err(error),
        }
        if rejection.omitted == 0 {
            return Ok(absent);
        }
        lines.retain(|line| !absent.contains(&line.resource));
    }
}
