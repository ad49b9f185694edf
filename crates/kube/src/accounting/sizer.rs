//! The amounts of an object's own holds, in the ledger's resources.
//!
//! A plain pod that selects no GPU type counts under each type that it could get, and then under that of its node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use serde::Deserialize as _;

use crate::api::cache::Cache;
use crate::api::client::{Api, Lookup};
use crate::api::permissions::{NODES, Permissions};
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::model::footprint::Footprint;
use crate::model::gpu_types::{GpuTypes, gpus};
use crate::model::kind::Kind;
use crate::model::marks::EnabledQueues;
use crate::model::object::Texts;
use crate::model::usage::{self, Amounts};

pub(crate) struct Sizer {
    api: Arc<Api>,
    cache: Arc<Cache>,
    catalog: Arc<Catalog>,
    permissions: Arc<Permissions>,
    gpu_types: GpuTypes,
    queues: EnabledQueues,
    /// The GPU types of the nodes that were read since the last reconcile.
    node_types: Mutex<BTreeMap<String, Vec<String>>>,
}

impl Sizer {
    pub(crate) fn new(
        api: Arc<Api>,
        cache: Arc<Cache>,
        catalog: Arc<Catalog>,
        permissions: Arc<Permissions>,
        gpu_types: GpuTypes,
        queues: EnabledQueues,
    ) -> Self {
        Self { api, cache, catalog, permissions, gpu_types, queues, node_types: Mutex::default() }
    }

    fn node_types(&self) -> MutexGuard<'_, BTreeMap<String, Vec<String>>> {
        self.node_types.lock().expect("nothing panics while it holds the nodes")
    }

    pub(crate) fn forget_nodes(&self) {
        self.node_types().clear();
    }

    /// Whether the hold of a gang covers the object while it runs.
    pub(crate) fn is_left_to_gang(&self, footprint: &Footprint) -> bool {
        let gang = footprint.gang.or_else(|| self.cache.footprint(footprint.claimant.as_ref()?)?.gang);
        self.queues.manages(gang)
    }

    pub(crate) fn convert(&self, footprint: &Footprint) -> Result<Amounts, Error> {
        let rest = self.is_left_to_gang(footprint).then(|| usage::ended(&footprint.amounts));
        self.catalog.convert(rest.as_ref().unwrap_or(&footprint.amounts)).map_err(Error::Invalid)
    }

    /// Like `convert`, with the GPU types that a pod leaves open.
    pub(crate) async fn convert_placed(&self, footprint: &Footprint) -> Result<Amounts, Error> {
        Ok(self.convert(footprint)?.into_iter().chain(Box::pin(self.open_types(footprint)).await?).collect())
    }

    /// The amounts under the GPU types that a pod's selector leaves open.
    pub(crate) async fn open_types(&self, footprint: &Footprint) -> Result<Amounts, Error> {
        let (types, usage) = (&self.gpu_types, &footprint.amounts);
        let is_open =
            types.is_open(usage) && !self.is_left_to_gang(footprint) && self.permissions.may_get(NODES);
        let Some(placement) = footprint.placement.as_ref().filter(|_| is_open) else {
            return Ok(Amounts::new());
        };
        let mut names = types.names();
        if placement.node.is_empty() {
            names.retain(|name| types.allows(usage, name) && placement.allows(&types.selector(Some(name))));
        } else {
            names = self.types_of_node(&placement.node).await?;
        }
        Ok(names.into_iter().filter(|it| self.catalog.is_capacity(it)).map(|it| (it, gpus(usage))).collect())
    }

    async fn types_of_node(&self, node: &str) -> Result<Vec<String>, Error> {
        if let Some(known) = self.node_types().get(node) {
            return Ok(known.clone());
        }
        let Lookup::Found(found) = self.api.look_up(&Kind::of_name(NODES), None, node).await? else {
            return Ok(Vec::new());
        };
        let labels = Texts::deserialize(&found["metadata"]["labels"]).unwrap_or_default();
        let mut names = self.gpu_types.names();
        names.retain(|name| {
            self.gpu_types.selector(Some(name)).iter().all(|(key, it)| labels.get(key) == Some(it))
        });
        self.node_types().insert(node.to_owned(), names.clone());
        Ok(names)
    }
}
