//! Keeps the ledger's record of the archive, and checks the archive against it.

use quorate_engine::archive::{ArchiveError, Listing};
use quorate_ledger::Revision;
use quorate_ledger::command::{Action, AuditedOperation, OperationKind};
use quorate_ledger::state::Archived;

use super::Archiver;

/// Expiry is declared so many times within `expire_after_ms`, and one to two such steps early.
const EXPIRY_STEPS: u64 = 32;

impl Archiver {
    /// As the leader. The next round repeats a record that is not decided.
    pub(super) async fn record(&self, listing: &Listing) {
        let Some(first) = listing.first() else { return };
        let record = self.context.state().archived();
        let (expired, cause) = match self.settings.expire_after_ms {
            _ if record.through == 0 => (first - 1, "they were not in the archive when its record began"),
            0 => (0, ""),
            age => {
                let step = age / EXPIRY_STEPS;
                let cutoff = self.context.clock_ms().saturating_sub(age).next_multiple_of(step) + step;
                (listing.written_before(cutoff), "archive.expire_after_ms")
            }
        };
        let expired = expired.min(self.context.compacted_at());
        if expired > record.expired_through
            && !self.propose(OperationKind::ExpireArchive, expired, cause).await
        {
            return;
        }
        // A record is an event too. Recording that one alone would keep an idle cluster archiving for ever.
        if listing.last() > record.through + 1 && listing.last() <= self.context.state().revision() {
            self.propose(OperationKind::Archive, listing.last(), "").await;
        }
    }

    async fn propose(&self, kind: OperationKind, backup_revision: Revision, detail: &str) -> bool {
        let operation = AuditedOperation {
            backup_revision,
            detail: detail.to_owned(),
            ..AuditedOperation::new(kind, self.context.id)
        };
        let outcome = self.proposer.decide(Action::RecordOperation(Box::new(operation)).into()).await;
        outcome.is_some_and(|outcome| outcome.verdict.is_ok())
    }
}

/// Fails if a recorded or removed event is missing. Without a record, the oldest segments may have expired.
pub(super) fn check(listing: &Listing, record: Archived, removed: Revision) -> Result<(), ArchiveError> {
    let unrecorded = listing.first().map_or(removed, |first| first - 1);
    let reached = listing.reach(record.expired_through.max(if record.through == 0 { unrecorded } else { 0 }));
    let needed = removed.max(record.through);
    let Some(error) = listing.find(reached + 1).err().filter(|_| reached < needed) else { return Ok(()) };
    let last = listing.from(reached + 1).first().map_or(needed, |next| next.first - 1);
    if record.through == 0 || last > removed {
        return Err(error);
    }
    Err(format!("{error}; restore it, or accept the loss with: quorate events expire --through {last}")
        .into())
}
