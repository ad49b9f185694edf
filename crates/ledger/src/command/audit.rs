//! Operations outside the ledger that its audit trail records.

use crate::Revision;
use crate::access::Permission;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationKind {
    Backup,
    AddNode,
    PromoteNode,
    RemoveNode,
    MoveNode,
    Archive,
    ExpireArchive,
}

/// A backup, a change of the archive or a membership change. Only nodes send it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditedOperation {
    pub kind: OperationKind,
    /// The member that was changed, or that made the backup.
    pub node_id: u64,
    /// The last event that was backed up, archived or expired.
    pub backup_revision: Revision,
    /// A member's addresses, the name of a scheduled backup, or the cause of an expiry.
    pub detail: String,
    /// The change was requested, and its outcome is unknown.
    pub unconfirmed: bool,
}

impl AuditedOperation {
    pub fn new(kind: OperationKind, node_id: u64) -> Self {
        Self { kind, node_id, backup_revision: 0, detail: String::new(), unconfirmed: false }
    }

    pub(crate) fn is_of_archive(&self) -> bool {
        matches!(self.kind, OperationKind::Archive | OperationKind::ExpireArchive)
    }

    pub(crate) fn permission(&self) -> Permission {
        if self.kind == OperationKind::Backup { Permission::Backups } else { Permission::Cluster }
    }
}
