//! Turns usage into amounts of the ledger's resources, and leaves out those that no quota governs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::values::kubernetes;
use quorate_base::values::quantity::Target;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};
use rust_decimal::Decimal;
use tokio::time::Instant;

use super::holds::lines;
use super::object::Texts;
use super::usage::Amounts;
use super::{Error, Kube};

/// How long a new resource or quota may go unnoticed.
const FRESH: Duration = Duration::from_secs(2);

pub(super) struct Catalog {
    overrides: Texts,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    capacities: BTreeMap<String, v1::Resource>,
    /// By scope and resource.
    quotas: BTreeMap<(String, String), Quota>,
}

enum Quota {
    /// Needs no expiry: a reservation is rejected once it is untrue.
    Present,
    Absent(Instant),
}

impl Catalog {
    pub(super) fn new(overrides: Texts) -> Self {
        Self { overrides, known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("nothing panics while it holds the catalog")
    }

    /// Returns whether that is a change.
    pub(super) fn set_resources(&self, resources: Vec<v1::Resource>) -> bool {
        let mut capacities = BTreeMap::new();
        for resource in resources.into_iter().filter(|resource| resource.kind() == v1::ResourceKind::Capacity)
        {
            capacities.insert(resource.name.clone(), resource);
        }
        let mut known = self.known();
        std::mem::replace(&mut known.capacities, capacities) != known.capacities
    }

    pub(super) fn forget_quotas(&self) {
        self.known().quotas.clear();
    }

    pub(super) fn check_overrides(&self) -> Result<(), String> {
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
    pub(super) fn convert(&self, usage: &Amounts) -> Result<Amounts, String> {
        let (known, mut amounts) = (self.known(), Amounts::new());
        for (name, amount) in usage {
            let bandwidth = kubernetes::BANDWIDTHS.contains(&name.as_str()).then_some("bandwidth_mbps");
            let resource = match self.overrides.get(name) {
                Some(resource) => known.capacities.get(resource),
                None => {
                    kubernetes::resources(name).chain(bandwidth).find_map(|name| known.capacities.get(name))
                }
            };
            let Some(v1::Resource { name: resource, unit, decimals, .. }) = resource else { continue };
            let amount = kubernetes::convert(name, *amount, Target { resource, unit, decimals: *decimals });
            *amounts.entry(resource.clone()).or_default() += amount
                .ok_or_else(|| format!("{name} cannot be counted as {resource}, whose unit is {unit}"))?;
        }
        Ok(amounts)
    }

    /// The governed amounts, unless the ledger has to be asked.
    fn governed(&self, scope: &str, amounts: &Amounts) -> Option<Amounts> {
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
}

impl Kube {
    pub(super) async fn keep_catalog_current(self: Arc<Self>) {
        loop {
            tokio::time::sleep(FRESH).await;
            if let Err(error) = self.refresh_catalog().await {
                self.report("list resources", &error);
            }
        }
    }

    pub(super) async fn refresh_catalog(&self) -> Result<(), Error> {
        let (mut resources, mut token) = (Vec::new(), String::new());
        loop {
            let mut page = Box::pin(self.client.list_resources(1_000, &token)).await?;
            resources.append(&mut page.resources);
            token = page.next_page_token;
            if token.is_empty() {
                break;
            }
        }
        if self.catalog.set_resources(resources) {
            self.cache.reconcile_due.notify_one();
        }
        Ok(())
    }

    /// The amounts that have a quota at or above the scope, from memory if possible.
    pub(super) async fn governed(
        &self,
        client: &Client,
        scope: &str,
        amounts: Amounts,
    ) -> Result<Amounts, Error> {
        match self.catalog.governed(scope, &amounts) {
            Some(governed) => Ok(governed),
            None => self.governed_now(client, scope, amounts).await,
        }
    }

    /// Asks with a dry run, which also knows of quotas above a tenant's subtree.
    pub(super) async fn governed_now(
        &self,
        client: &Client,
        scope: &str,
        mut amounts: Amounts,
    ) -> Result<Amounts, Error> {
        if amounts.is_empty() {
            return Ok(amounts);
        }
        let request =
            v1::ReserveRequest { lines: lines(scope, &amounts), commit: true, ..Default::default() };
        let absent = match Box::pin(client.check(request)).await.map_err(Error::from) {
            Ok(_) => Vec::new(),
            Err(error) => match error.reason() {
                Some(Reason::UnknownQuotas(unknown)) => unknown.quotas.clone(),
                Some(Reason::Denied(_) | Reason::Locked(_)) => Vec::new(),
                _ => return Err(error),
            },
        };
        let mut known = self.catalog.known();
        amounts.retain(|resource, _| {
            let is_governed = absent.iter().all(|quota| quota.resource != *resource);
            let quota = if is_governed { Quota::Present } else { Quota::Absent(Instant::now()) };
            let before = known.quotas.insert((scope.to_owned(), resource.clone()), quota);
            if is_governed && matches!(before, Some(Quota::Absent(_))) {
                self.cache.reconcile_due.notify_one();
            }
            is_governed
        });
        Ok(amounts)
    }
}
