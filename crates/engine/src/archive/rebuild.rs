//! Rebuilds a projection from a snapshot and the archived events after it.

use quorate_audit::{AuditError, verify};
use quorate_codec::proof::merkle::Hash;
use quorate_ledger::Revision;

use super::export::{History, Selection};
use super::{ArchiveError, SnapshotName};
use crate::backup;
use crate::backup::roll_forward::Target;
use crate::projection::seed::Seed;

impl History {
    /// The start of a rebuild that must get to `through`: a snapshot, or `None` for the first event.
    pub fn start_of_rebuild(&self, through: Revision) -> Result<Option<SnapshotName>, String> {
        let reaches = |revision| self.listing.reach(revision) >= through;
        let mut snapshots = self.listing.snapshots.iter().copied().filter(|name| reaches(name.revision));
        match snapshots.clone().rfind(|name| name.revision <= through) {
            None if reaches(0) => Ok(None),
            earlier => earlier
                .or_else(|| snapshots.next())
                .map(Some)
                .ok_or_else(|| "the archive has neither them nor a snapshot".to_owned()),
        }
    }

    /// Brings a seed at least to `through`. Returns the sizes and roots of the trees that its sources were signed with.
    pub fn rebuild(
        &self,
        seed: &mut Seed,
        start: Option<SnapshotName>,
        through: Revision,
        is_wanted: impl Fn() -> bool,
    ) -> Result<Vec<(u64, Hash)>, ArchiveError> {
        let mut trees = Vec::new();
        if let Some(name) = start {
            let verified = backup::verify::read(self.snapshot(name)?, &[], |space, records| {
                seed.copy(space, records.into_iter().map(|record| (record.key, record.value)));
                Ok(())
            })?;
            trees.push((verified.checkpoint.size, verified.checkpoint.root));
        }
        let reached = seed.load()?;
        if reached < through {
            self.listing.find(reached + 1)?;
            let export = self.export(Selection::events(reached + 1, Target::Revision(through)))?;
            let report = verify::follow(export, &[], |_, event| {
                match event.filter(|event| event.revision <= through) {
                    _ if !is_wanted() => Err(AuditError::Checkpoint("the node is stopping".to_owned())),
                    Some(event) => {
                        seed.fold(&event.bytes).map_err(|error| AuditError::Checkpoint(error.to_string()))
                    }
                    None => Ok(()),
                }
            })?;
            trees.push((report.to, report.root));
        }
        seed.flush()?;
        Ok(trees)
    }
}
