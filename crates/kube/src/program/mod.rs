//! One replica of `quorate kube`: `wiring` builds its parts, `startup` checks its setup, and `Kube` runs its tasks.

mod startup;
mod wiring;

use std::sync::Arc;

use quorate_base::net::Listener;
use quorate_client::Client;
use quorate_process::tls::Tls;
use tokio::task::JoinSet;

use self::startup::Startup;
use self::wiring::Wiring;
use crate::admission::webhook::Webhook;
use crate::api::kubeconfig::Access;
use crate::api::transport::Transport;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::common::settings::Settings;
use crate::controller::Controller;
use crate::queue::runner::Runner;

/// One replica.
pub struct Kube {
    transport: Arc<Transport>,
    startup: Startup,
    webhook: Arc<Webhook>,
    controller: Controller,
    runners: Vec<Arc<Runner>>,
    /// Whether what existed at the start is counted.
    ready: Flag,
    stopping: Flag,
}

impl Kube {
    /// `bulk_client` has a timeout that suits a full comparison.
    pub fn new(
        settings: Settings,
        access: Access,
        client: Client,
        bulk_client: Client,
    ) -> Result<Arc<Self>, String> {
        Ok(Arc::new(Wiring::new(settings, access, client)?.build(bulk_client)))
    }

    /// Runs until it is stopped, or finds at the start that it is set up wrongly.
    pub async fn run(self: Arc<Self>, listener: Box<dyn Listener>, tls: Arc<Tls>) -> Result<(), Error> {
        let (mut serving, mut tasks) = (JoinSet::new(), JoinSet::new());
        tasks.spawn(Arc::clone(&tls).keep_current());
        tasks.spawn(Arc::clone(&self.transport).keep_current());
        serving.spawn(Arc::clone(&self.webhook).serve(listener, tls));
        let controlling = async {
            self.startup.run().await?;
            self.controller.start(&mut tasks);
            for runner in &self.runners {
                tasks.spawn(Arc::clone(runner).run());
            }
            Ok::<_, Error>(tasks.join_next().await)
        };
        let ended = tokio::select! {
            ended = controlling => ended?,
            ended = serving.join_next() => ended,
        };
        // A webhook without its controller would admit what nobody commits.
        ended.transpose().expect("no task panics");
        Box::pin(self.controller.confirmer.commit_stored()).await;
        Ok(())
    }

    pub async fn until_ready(&self) {
        self.ready.wait().await;
    }

    /// Lets `run` end once the requests under way are answered.
    pub fn stop(&self) {
        self.stopping.set();
    }
}
