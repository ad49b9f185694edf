//! Rebuilds a projection on request: from the stored events, or from the archive once some that it needs were removed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::long_work::offload;
use quorate_base::panics::isolate;
use quorate_engine::archive::ArchiveError;
use quorate_engine::projection::costs::LabelSettings;
use quorate_engine::projection::seed::Seed;
use quorate_engine::projection::usage::Retention;
use quorate_engine::projection::{self, About};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::projections::Projections;
use crate::proofs::{Claim, Prover};
use crate::{Error, ErrorKind};

/// For a root of the event tree, which may need the archive.
const PROOF_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) enum Rebuild {
    FromEvents(&'static str),
    FromSeed(Seed, oneshot::Sender<()>),
}

/// By projection: `None` while its rebuild from the archive runs, and then why that has failed.
type FromArchive = BTreeMap<&'static str, Option<String>>;

pub(super) struct Rebuilds {
    worker: mpsc::Sender<Rebuild>,
    retention: Retention,
    labels: LabelSettings,
    from_archive: Mutex<FromArchive>,
}

impl Rebuilds {
    pub(super) fn new(worker: mpsc::Sender<Rebuild>, retention: Retention, labels: LabelSettings) -> Self {
        Self { worker, retention, labels, from_archive: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, FromArchive> {
        self.from_archive.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        self.lock().get(name) == Some(&None)
    }

    pub(super) fn failures(&self) -> Vec<String> {
        self.lock().values().flatten().cloned().collect()
    }

    async fn send(&self, rebuild: Rebuild) -> Result<(), Error> {
        self.worker.send(rebuild).await.map_err(|_| Error::new(ErrorKind::Fault, "this node is stopping"))
    }
}

impl Projections {
    pub(crate) async fn rebuild(self: &Arc<Self>, name: &str, prover: &Arc<Prover>) -> Result<(), Error> {
        let all = projection::all_keeping(self.rebuilds.retention, self.rebuilds.labels.clone());
        let names = all.iter().map(|projection| projection.about().name).collect::<Vec<_>>().join(", ");
        let Some(projection) = all.into_iter().find(|projection| projection.about().name == name) else {
            return Err(Error::new(
                ErrorKind::Invalid,
                format!("there is no projection {name:?}; there are {names}"),
            ));
        };
        let About { name, needs_all_events, .. } = projection.about();
        let seed = Seed::new(projection, Arc::clone(&self.context.tree_pins));
        let removed = self.context.compacted_at();
        if needs_all_events && removed > 0 {
            match self.rebuild_from_archive(name, seed, Arc::clone(prover)) {
                Ok(()) => return Ok(()),
                // The runner resumes a failed projection that it cannot make anew.
                Err(_) if self.has_failed(name) => {}
                Err(cause) => {
                    return Err(Error::refused(format!(
                        "the events up to {removed} were removed, {cause}, and {name} would be wrong if it was made of \
                         the others alone: to have it anew, replace this node, which then takes what another one has"
                    )));
                }
            }
        }
        self.rebuilds.send(Rebuild::FromEvents(name)).await
    }

    /// Begins it in the background. The stored projection answers reads until it is replaced.
    fn rebuild_from_archive(
        self: &Arc<Self>,
        name: &'static str,
        mut seed: Seed,
        prover: Arc<Prover>,
    ) -> Result<(), ArchiveError> {
        let history = self.context.archive.as_ref().ok_or("there is no archive")?.history()?;
        let through = self
            .context
            .compacted_at()
            .min(history.listing.last())
            .max(self.context.replica.removed_through()?);
        let start = history.start_of_rebuild(through)?;
        if self.rebuilds.lock().insert(name, None) == Some(None) {
            return Ok(());
        }
        let (this, worker) = (Arc::clone(self), self.rebuilds.worker.clone());
        let fold = move || {
            history.rebuild(&mut seed, start, through, || !worker.is_closed()).map(|trees| (seed, trees))
        };
        tokio::spawn(async move {
            let rebuilt = async {
                let (seed, trees) = offload(|| isolate("a rebuild from the archive", fold)).await??;
                for (size, root) in trees {
                    if prover.proof(Claim::Edge(0), Some(size), Instant::now() + PROOF_TIMEOUT).await?.root
                        != root
                    {
                        return Err("the archive is of another history".into());
                    }
                }
                let (done, written) = oneshot::channel();
                this.rebuilds.send(Rebuild::FromSeed(seed, done)).await?;
                drop(written.await);
                Ok::<_, ArchiveError>(())
            };
            match rebuilt.await {
                Ok(()) => this.rebuilds.lock().remove(name),
                Err(error) => {
                    let problem = format!("the projection {name} was not rebuilt, and is unchanged: {error}");
                    tracing::error!("{problem}");
                    this.rebuilds.lock().insert(name, Some(problem))
                }
            }
        });
        Ok(())
    }
}
