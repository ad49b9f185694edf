//! The checks before the controller starts. Until they pass, the replica is not ready and counts nothing.

use std::sync::Arc;

use quorate_client::ClientError;

use crate::accounting::nodes::NodeFollower;
use crate::api::client::Api;
use crate::api::permissions::Permissions;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::model::kind::Kind;
use crate::queue::Queue;

pub(super) struct Startup {
    pub kinds: Vec<Kind>,
    pub api: Arc<Api>,
    pub permissions: Arc<Permissions>,
    pub ledger: Arc<Ledger>,
    pub catalog: Arc<Catalog>,
    pub nodes: Arc<NodeFollower>,
    pub queues: Vec<Arc<Queue>>,
    pub metrics: Arc<Metrics>,
}

impl Startup {
    /// Waits out an outage, and fails on a wrong setup.
    pub(super) async fn run(&self) -> Result<(), Error> {
        while let Err(error) = Box::pin(self.connect()).await {
            if matches!(error, Error::Invalid(_) | Error::Ledger(ClientError::Rejected { .. })) {
                return Err(error);
            }
            self.metrics.report("start", &error);
            tokio::time::sleep(RETRY).await;
        }
        Ok(())
    }

    async fn connect(&self) -> Result<(), Error> {
        let system = self.api.get(&Kind::Namespace, "", "kube-system").await?;
        let system = system.ok_or_else(|| Error::Api("there is no namespace kube-system yet".to_owned()))?;
        self.api.discover(&self.kinds).await?;
        self.ledger.check_cluster_version().await?;
        self.catalog.refresh(&self.ledger.client).await?;
        for queue in &self.queues {
            Box::pin(queue.check_setup()).await?;
        }
        self.permissions.check().await?;
        self.catalog.check_overrides().map_err(Error::Invalid)?;
        self.nodes.check_setup().await?;
        // Shows a missing permission at once.
        self.ledger.position().await?;
        self.ledger.set_cluster_uid(system.metadata.uid);
        Ok(())
    }
}
