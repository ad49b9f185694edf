//! The scope of a namespace.

use std::sync::Arc;

use crate::api::cache::Cache;
use crate::api::client::Api;
use crate::common::error::Error;
use crate::common::metrics::Metrics;

pub(crate) struct Namespaces {
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    pub metrics: Arc<Metrics>,
}

impl Namespaces {
    /// The scope may end in a placeholder. A namespace may have been made or mapped a moment ago, so the cache alone exempts none.
    pub(super) async fn scope_of(&self, namespace: &str) -> Result<Option<String>, Error> {
        let cached = self.cache.scope(namespace);
        if let Some(Some(scope)) = cached {
            return Ok(Some(scope));
        }
        match self.api.scope_of(namespace).await {
            Ok(scope) => Ok(scope),
            Err(error) if cached.is_none() => Err(error),
            Err(error) => {
                self.metrics.report("read a namespace", &error);
                Ok(None)
            }
        }
    }
}
