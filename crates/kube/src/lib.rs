//! `quorate kube`: a validating admission webhook and a controller, as a client of the ledger.
//!
//! Admission only adds holds that expire. The controller makes an object's committed holds add up to what the stored
//! object takes. Neither has state of its own to lose, so replicas need no coordination.
//!
//! It uses the client and the TLS of `quorate-config`, and nothing of a node. Start with `admission`, then `controller`.
//!
//! | file | subject |
//! |---|---|
//! | `object`, `usage` | the fields that are read of an object; what it takes |
//! | `catalog` | usage as lines of a reservation |
//! | `kubeconfig`, `api`, `informer` | credentials; requests to the API server; list and watch |
//! | `cache` | what the watches have shown, and the work queue |
//! | `holds` | calls to the ledger |
//! | `admission`, `webhook` | the decision; its HTTPS server |
//! | `plan`, `controller` | the next change to an object's holds; making it |
//! | `settings`, `metrics`, `error` | as named |

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod admission;
mod api;
mod cache;
mod catalog;
mod controller;
mod error;
mod holds;
mod informer;
mod kubeconfig;
mod metrics;
mod object;
mod plan;
mod settings;
#[cfg(test)]
mod tests;
mod usage;
mod webhook;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_base::net::Listener;
use quorate_client::{Client, ClientError};
use quorate_config::tls::Tls;
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::api::Api;
use self::cache::Cache;
use self::catalog::Catalog;
pub use self::error::Error;
pub use self::kubeconfig::Access;
use self::metrics::Metrics;
use self::object::Kind;
pub use self::settings::{ConfigFile, Settings};

/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(1);

/// The parts that the webhook and the controller share.
pub struct Kube {
    settings: Settings,
    client: Client,
    api: Api,
    cache: Cache,
    catalog: Catalog,
    metrics: Metrics,
    /// The uid of the namespace `kube-system`.
    cluster_uid: OnceLock<String>,
    /// Whether what existed at the start is counted.
    ready: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
}

impl Kube {
    pub fn new(settings: Settings, access: Access, client: Client) -> Result<Arc<Self>, String> {
        Ok(Arc::new(Self {
            catalog: Catalog::new(settings.resources.clone()),
            settings,
            client,
            api: Api::new(access)?,
            cache: Cache::default(),
            metrics: Metrics::new().expect("the metrics have valid and distinct names"),
            cluster_uid: OnceLock::new(),
            ready: watch::Sender::new(false),
            stopping: watch::Sender::new(false),
        }))
    }

    /// Runs until it is stopped, or finds at the start that it is set up wrongly.
    pub async fn run(self: Arc<Self>, listener: Box<dyn Listener>, tls: Arc<Tls>) -> Result<(), Error> {
        let (mut serving, mut tasks) = (JoinSet::new(), JoinSet::new());
        tasks.spawn(Arc::clone(&tls).keep_current());
        serving.spawn(webhook::serve(Arc::clone(&self), listener, tls));
        let controlling = async {
            while let Err(error) = Box::pin(self.connect()).await {
                if matches!(error, Error::Invalid(_) | Error::Ledger(ClientError::Rejected { .. })) {
                    return Err(error);
                }
                self.report("start", &error);
                tokio::time::sleep(RETRY).await;
            }
            for kind in Kind::ALL {
                tasks.spawn(informer::run(Arc::clone(&self), kind));
            }
            tasks.spawn(Arc::clone(&self).keep_catalog_current());
            tasks.spawn(Arc::clone(&self).work());
            tasks.spawn(Arc::clone(&self).keep_reconciling());
            Ok(tasks.join_next().await)
        };
        let ended = tokio::select! {
            ended = controlling => ended?,
            ended = serving.join_next() => ended,
        };
        // A webhook without its controller would admit what nobody commits.
        ended.transpose().expect("no task panics");
        Ok(())
    }

    async fn connect(&self) -> Result<(), Error> {
        let system = self.api.get(Kind::Namespace, "", "kube-system").await?;
        let system = system.ok_or_else(|| Error::Api("there is no namespace kube-system yet".to_owned()))?;
        self.refresh_catalog().await?;
        self.catalog.check_overrides().map_err(Error::Invalid)?;
        // Shows a missing permission at once.
        self.list_holds(&self.client, "namespaces/kube-system").await?;
        self.cluster_uid.get_or_init(|| system.metadata.uid);
        Ok(())
    }

    pub async fn until_ready(&self) {
        until_set(&self.ready).await;
    }

    /// Lets `run` end once the requests under way are answered.
    pub fn stop(&self) {
        self.stopping.send_replace(true);
    }

    fn report(&self, action: &str, error: &Error) {
        self.metrics.errors.inc();
        tracing::warn!("{action}: {error}");
    }
}

async fn until_set(flag: &watch::Sender<bool>) {
    flag.subscribe().wait_for(|is_set| *is_set).await.expect("the sender is borrowed");
}
