//! The ledger's record of its archive, against which nodes and auditors check the archive's contents.

use crate::command::{AuditedOperation, OperationKind};
use crate::rows::RowKey;
use crate::{Malformed, Revision, State};

/// The archive must have the events after `expired_through`, up to `through`. Neither ever falls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Archived {
    pub through: Revision,
    pub expired_through: Revision,
}

impl State {
    #[doc(hidden)]
    pub fn archived(&self) -> Archived {
        self.globals.archived
    }

    pub(super) fn check_operation(&self, operation: &AuditedOperation) -> Result<(), Malformed> {
        let (last, verb) = match operation.kind {
            OperationKind::Archive => (self.revision, "decided"),
            OperationKind::ExpireArchive => (self.compacted_at(), "compacted"),
            _ => return Ok(()),
        };
        let problem = match operation.backup_revision {
            0 => "is missing".to_owned(),
            through if through > last => format!("is {through}, and only {last} events were {verb}"),
            _ => return Ok(()),
        };
        Err(Malformed::new("through_revision", problem))
    }

    pub(super) fn fold_operation(&mut self, operation: &AuditedOperation) {
        if operation.is_of_archive() {
            self.mark(RowKey::Globals);
            let Archived { through, expired_through } = &mut self.globals.archived;
            let bound = if operation.kind == OperationKind::Archive { through } else { expired_through };
            *bound = operation.backup_revision.max(*bound);
        }
    }
}
