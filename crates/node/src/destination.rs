//! Keeps this cluster's backups and archive apart from the files of another ledger, such as the one whose data was lost.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_engine::archive::BackupSettings;
use quorate_engine::backup::destination::{Destination, DestinationError};
use quorate_engine::backup::ownership::{Evidence, File, LedgerId, folder_in};
use tokio::time::Instant;

use crate::ErrorKind;
use crate::context::Context;
use crate::proofs::{Claim, Prover};
use crate::read::events::EventReader;

/// For the event tree, and for a quorum if a file is ahead of this node.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Between the clocks of the bucket and the cluster.
const MAX_SKEW_MS: u64 = 5_000;

const MAX_VERDICTS: usize = 1_024;

/// The place for this ledger's files.
pub struct Home {
    pub settings: BackupSettings,
    /// Describes the other ledger's files in the configured destination, if there are any.
    pub foreign: Option<String>,
}

pub struct Ownership {
    context: Arc<Context>,
    prover: Arc<Prover>,
    events: Arc<EventReader>,
    /// Whether a file is foreign, by its destination, path and time.
    verdicts: Mutex<BTreeMap<String, bool>>,
}

impl Ownership {
    pub(crate) fn new(context: Arc<Context>, prover: Arc<Prover>, events: Arc<EventReader>) -> Self {
        Self { context, prover, events, verdicts: Mutex::default() }
    }

    /// For the backups of `cluster`, or for the archive if that is empty. The ledger must have an event.
    pub async fn home(&self, settings: &BackupSettings, cluster: &str) -> Result<Home, DestinationError> {
        let first = self.prover.proof(Claim::Edge(0), Some(1), Instant::now() + TIMEOUT).await?;
        let (own, top) = (LedgerId::of(first.root).to_string(), Destination::open(settings, cluster)?);
        let is_taken = match top.owning_file().await? {
            // A file in cold storage must not stop the cluster that wrote it.
            Some(file) => self.is_foreign(&top, &file).await.or_else(|_| self.precedes_the_ledger(&file))?,
            None => false,
        };
        let ledgers = top.ledgers().await?;
        let home =
            if is_taken || ledgers.contains(&own) { folder_in(settings, &own) } else { settings.clone() };
        // A ledger in a folder that began after this one, such as a mistaken successor, is no loss.
        let folders =
            ledgers.iter().filter(|name| **name != own).map(|name| (folder_in(settings, name), false));
        let mut others = Vec::new();
        for (other, is_top) in folders.chain(is_taken.then(|| (settings.clone(), true))) {
            let destination = Destination::open(&other, cluster)?;
            let tips = destination.newest_files().await?;
            if let Some(file) = tips.iter().map(|(_, file)| file).max_by_key(|file| file.last_modified)
                && (is_top || self.precedes_the_ledger(file)?)
            {
                let command = |(lineage, file): &(u64, File)| {
                    let source = match cluster {
                        "" => format!("{} --lineage {lineage}", other.destination),
                        _ => destination.name_of(file),
                    };
                    format!("quorate backup restore {source} --config NODE.toml")
                };
                // The newest lineage may be a drill that outlived production.
                let choice = match tips.len() {
                    1 => "",
                    _ => {
                        ". It has several histories, and each but the first began with a restore, perhaps a drill. \
                          Choose production's"
                    }
                };
                let advice = format!(
                    "{} has {} of another ledger, and this cluster writes to {}. To get that ledger back, stop all \
                     nodes, empty their data directories, and restore the same source for each{choice}: {}; see \
                     docs/operations/backup.md#another-ledger-in-the-destination",
                    other.destination,
                    if cluster.is_empty() { "the archive" } else { "the backups" },
                    home.destination,
                    tips.iter().map(command).collect::<Vec<_>>().join(", or ")
                );
                others.push((file.last_modified, advice));
            }
        }
        Ok(Home { settings: home, foreign: others.into_iter().max().map(|(_, advice)| advice) })
    }

    /// False once event 1 is removed.
    fn precedes_the_ledger(&self, file: &File) -> Result<bool, DestinationError> {
        let written = file.last_modified.timestamp_millis().max(0).cast_unsigned();
        Ok(self
            .events
            .events_at(&[1], 1)?
            .first()
            .is_some_and(|first| written + MAX_SKEW_MS < first.log_time_ms))
    }

    pub async fn is_foreign(&self, destination: &Destination, file: &File) -> Result<bool, DestinationError> {
        let key = format!("{} {}", destination.name_of(file), file.last_modified);
        if let Some(verdict) = self.verdicts().get(&key) {
            return Ok(*verdict);
        }
        let is_restored = !self.context.replica.epochs().get().begun.is_empty();
        let is_foreign = match destination.evidence(file).await? {
            // A restored cluster shares only the events before its cut with its own ledger's files.
            Evidence::Tree { size, root } if size == 1 || !is_restored => {
                match self.prover.proof(Claim::Edge(0), Some(size), Instant::now() + TIMEOUT).await {
                    Ok(own) => own.root != root,
                    Err(error) if error.kind == ErrorKind::Invalid => true,
                    Err(error) => return Err(error.into()),
                }
            }
            Evidence::Forbidden => self.precedes_the_ledger(file)?,
            Evidence::Tree { .. } | Evidence::Nothing => false,
        };
        let mut verdicts = self.verdicts();
        if verdicts.len() >= MAX_VERDICTS {
            verdicts.clear();
        }
        verdicts.insert(key, is_foreign);
        Ok(is_foreign)
    }

    fn verdicts(&self) -> MutexGuard<'_, BTreeMap<String, bool>> {
        self.verdicts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Logs a finding once.
pub(crate) fn note_foreign(known: &mut Option<String>, found: Option<String>) {
    if let (None, Some(found)) = (&known, &found) {
        tracing::warn!("{found}");
    }
    *known = found;
}
