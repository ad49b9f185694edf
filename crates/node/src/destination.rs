//! Keeps this cluster's backups and archive apart from the files of another ledger, such as the one whose data was lost.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_engine::archive::BackupSettings;
use quorate_engine::backup::destination::{Destination, DestinationError};
use quorate_engine::backup::ownership::{Evidence, File, LedgerId};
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
        let (ledger, top) = (LedgerId::of(first.root), Destination::open(settings, cluster)?);
        let (own, root) = (ledger.folder_in(settings), &settings.destination);
        let foreign = match top.owning_file().await? {
            Some(file) if self.is_foreign(&top, &file).await? => {
                let (files, source) = match cluster {
                    "" => ("the archive", root.clone()),
                    _ => ("the backups", format!("{} --roll-forward", top.name_of(&file))),
                };
                Some(format!(
                    "{root} has {files} of another ledger, so this cluster writes to {} instead. If its data was lost, \
                     stop it and, with empty data directories, run: quorate backup restore {source} --config NODE.toml; \
                     see docs/operations/backup.md#another-ledger-in-the-destination",
                    own.destination
                ))
            }
            _ => None,
        };
        let has_folder = foreign.is_some() || top.ledgers().await?.contains(&ledger.to_string());
        Ok(Home { settings: if has_folder { own } else { settings.clone() }, foreign })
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
            Evidence::WrittenAt(time) => self
                .events
                .events_at(&[1], 1)?
                .first()
                .is_some_and(|first| time + MAX_SKEW_MS < first.log_time_ms),
            Evidence::Tree { .. } | Evidence::Nothing => return Ok(false),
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
