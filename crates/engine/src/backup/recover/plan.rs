//! Decides in memory which entries a recovery keeps, and refuses one that would fail or would not help.

use std::ops::Range;

use quorate_describe::utc;
use quorate_ledger::Event;

use super::Survivor;
use crate::backup::BackupError;
use crate::replica::summary::{EntrySummary, abridge};
use crate::replica::trial::Trial;

/// The epoch's event names the commands of this many entries.
const ENTRIES_RECORDED: usize = 8;

/// A recovery that has succeeded in memory.
#[derive(Debug)]
pub struct Plan {
    /// The indexes of the entries to apply.
    pub kept: Range<u64>,
    pub left_out: Vec<EntrySummary>,
    pub warnings: Vec<String>,
    pub(super) epoch_started: Event,
}

impl Plan {
    /// The last event of the old epoch.
    pub fn revision(&self) -> u64 {
        self.epoch_started.revision - 1
    }

    /// The audit record of the entries that are left out, if any are.
    pub(super) fn record(&self) -> Option<String> {
        let (first, last) = (self.left_out.first()?.id.index, self.left_out.last()?.id.index);
        let commands: usize = self.left_out.iter().map(|entry| entry.commands.len()).sum();
        let entries = abridge(&self.left_out, ENTRIES_RECORDED, "; ");
        Some(format!("left out log entries {first} to {last} (commands: {commands}); {entries}"))
    }
}

struct EntryFailure {
    entry: EntrySummary,
    cause: String,
}

impl Survivor {
    /// Plans to keep the whole log, or the entries before the index `before`. Leaving out more than necessary takes
    /// `force`. Writes nothing.
    pub async fn plan(&self, before: Option<u64>, force: bool, clock_ms: u64) -> Result<Plan, BackupError> {
        let log = self.node.unapplied();
        let end = before.map_or(Ok(log.end), |index| check_index(index, &log))?;
        let (mut trial, failure) = self.try_entries(log.clone()).await?;
        let reached = failure.as_ref().map_or(end, |failure| failure.entry.id.index.min(end));
        if reached < log.end {
            drop(trial);
            trial = self.try_entries(log.start..reached).await?.0;
        }
        let epoch_started = trial.start_epoch(clock_ms);
        // Checked first, so that the flag is never recommended in vain.
        trial.tick(epoch_started.time).map_err(|cause| {
            BackupError::Refused(format!(
                "not recovered: a timed action that is due by {} fails: {cause}\n\
                 it fails without entry {reached} and later ones, so it would stop the recovered node too\n\
                 install a release with the fix, which loses nothing; or restore a backup from before the action was \
                 set up",
                utc(epoch_started.time)
            ))
        })?;
        let needless_loss = match failure {
            Some(EntryFailure { entry, cause }) if reached < end => {
                return Err(BackupError::Refused(format!(
                    "not recovered: cannot apply log {entry}\n\
                     cause: {cause}\n\
                     install a release with the fix, which loses nothing; or give up this entry and all later ones \
                     with --before-entry {reached}"
                )));
            }
            Some(EntryFailure { entry, .. }) => (end < entry.id.index)
                .then(|| format!("the first entry that fails is {}, not {end}", entry.id.index)),
            None => before
                .map(|_| "this release can apply the whole log, so nothing needs to be left out".to_owned()),
        };
        if let Some(reason) = needless_loss.as_ref().filter(|_| !force) {
            return Err(BackupError::Refused(format!(
                "not recovered: {reason}\n\
                 entry {end} and later ones may hold acknowledged commands; to give them up all the same, add --force"
            )));
        }
        let mut warnings = Vec::from_iter(needless_loss);
        // Log time was ahead of this clock, so there is time to remove the cause.
        if self.time > epoch_started.time
            && let Err(cause) = trial.tick(self.time)
        {
            let time = utc(self.time);
            warnings.push(format!("a timed action will stop the node again by {time}: {cause}"));
        }
        let mut left_out = Vec::new();
        self.node
            .visit_batches(end..log.end, |id, batch| left_out.push(EntrySummary::new(id, batch)))
            .await
            .map_err(BackupError::failed)?;
        Ok(Plan { kept: log.start..end, left_out, warnings, epoch_started })
    }

    /// Applies entries in memory, up to the first that fails.
    async fn try_entries(&self, indexes: Range<u64>) -> Result<(Trial, Option<EntryFailure>), BackupError> {
        let mut trial = Trial::open(&self.node.replica).map_err(BackupError::failed)?;
        trial.write_rows().map_err(|cause| {
            BackupError::Refused(format!(
                "not recovered: the state of the entries that are already applied cannot be stored: {cause}\n\
                 install a release with the fix, which loses nothing; or restore a backup"
            ))
        })?;
        let mut failure: Option<EntryFailure> = None;
        self.node
            .visit_batches(indexes, |id, batch| {
                if failure.is_none()
                    && let Some(Err(cause)) = batch.map(|packed| trial.apply(packed))
                {
                    failure = Some(EntryFailure { entry: EntrySummary::new(id, batch), cause });
                }
            })
            .await
            .map_err(BackupError::failed)?;
        Ok((trial, failure))
    }
}

fn check_index(index: u64, unapplied: &Range<u64>) -> Result<u64, BackupError> {
    if unapplied.contains(&index) {
        return Ok(index);
    }
    let problem = if index < unapplied.start {
        "is already applied or left out, and only a restore can undo an applied entry"
    } else {
        "is beyond the end of this node's log"
    };
    let choice = if unapplied.is_empty() {
        "no entry is waiting to be applied, so omit --before-entry".to_owned()
    } else {
        format!("--before-entry takes {} to {} here", unapplied.start, unapplied.end - 1)
    };
    Err(BackupError::Refused(format!("entry {index} {problem}; {choice}")))
}
