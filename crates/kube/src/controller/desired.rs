//! The amounts that an object should hold, according to the cache or to fresh reads.

use std::sync::Arc;

use quorate_client::Client;

use crate::accounting::claims::Claims;
use crate::accounting::sizer::Sizer;
use crate::api::cache::Cache;
use crate::api::client::Api;
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::ledger::plan::Desired;
use crate::model::footprint::Footprint;
use crate::model::kind::Kind;
use crate::model::object::Reference;

pub(crate) struct DesiredState {
    pub kinds: Vec<Kind>,
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    pub client: Client,
    pub catalog: Arc<Catalog>,
    pub claims: Arc<Claims>,
    pub sizer: Arc<Sizer>,
}

impl DesiredState {
    pub(super) async fn of_footprint(&self, mapped: &str, footprint: &Footprint) -> Result<Desired, Error> {
        let scope = footprint.scope(mapped);
        let amounts =
            self.catalog.governed(&self.client, &scope, self.sizer.convert_placed(footprint).await?).await?;
        Ok(Desired { scope, amounts, defer_cost: footprint.is_unscheduled })
    }

    /// `None` if the namespace, or the pod of a claim, is newer than the cache.
    pub(super) async fn cached(&self, object: &Reference) -> Result<Option<Desired>, Error> {
        match (self.cache.footprint(object), self.cache.scope(&object.namespace)) {
            (None, _) | (_, Some(None)) => Ok(Some(Desired::default())),
            (_, None) => Ok(None),
            (Some(it), _) if it.claimant.as_ref().is_some_and(|pod| self.cache.footprint(pod).is_none()) => {
                Ok(None)
            }
            (Some(footprint), Some(Some(scope))) => self.of_footprint(&scope, &footprint).await.map(Some),
        }
    }

    /// From fresh reads of the object, its namespace and the catalog.
    pub(super) async fn current(&self, object: &Reference) -> Result<Desired, Error> {
        if !self.kinds.contains(&object.kind) {
            return Ok(Desired::default());
        }
        let Some(stored) = self.api.stored(object).await? else { return Ok(Desired::default()) };
        let Some(mapped) = self.api.scope_of(&object.namespace).await? else {
            return Ok(Desired::default());
        };
        self.catalog.refresh(&self.client).await?;
        let footprint = self.claims.with_claimant(Footprint::of(&object.kind, &stored)).await?;
        let scope = footprint.scope(&mapped);
        let amounts = self
            .catalog
            .governed_now(&self.client, &scope, self.sizer.convert_placed(&footprint).await?)
            .await?;
        Ok(Desired { scope, amounts, defer_cost: footprint.is_unscheduled })
    }
}
