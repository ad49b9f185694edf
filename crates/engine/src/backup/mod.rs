//! Backups, and the two ways to a new cluster: from a backup, and from a surviving node.
//!
//! | file | subject |
//! |---|---|
//! | `frame` | the file: compressed frames under a chain of checksums |
//! | `header` | which ledger a backup is of, and which events it lacks |
//! | `contents` | what the records of a backup add up to |
//! | `write`, `verify` | from a copy of the store to a file; whether a file is whole and signed |
//! | `destination` | the folder or bucket of scheduled backups |
//! | `catalog` | all backups in a destination |
//! | `events` | the events in a backup, as an export |
//! | `ownership` | which ledger the files in a destination belong to |
//! | `restore`, `refill`, `roll_forward` | a data directory from a backup, its omitted events, and later ones |
//! | `recover` | a one-node cluster from a survivor's data directory |
//!
//! Knows nothing of running nodes, or of how a result is shown.

pub mod catalog;
mod contents;
pub mod destination;
pub mod events;
mod frame;
pub mod header;
pub mod ownership;
pub mod recover;
mod refill;
pub mod restore;
pub mod roll_forward;
#[cfg(test)]
mod tests;
pub mod verify;
pub mod write;

use quorate_audit::AuditError;
use quorate_codec::Corrupt;
use quorate_config as config;
use quorate_store::StoreError;

use crate::raft::Member;

/// A configured member, whose key is not known.
fn member(configured: &config::Member) -> Member {
    let config::Member { client_address, peer_address, .. } = configured.clone();
    Member { client_address, peer_address, verifier_key: String::new() }
}

/// Why a backup is not verified or restored, or a node not recovered.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("the backup does not verify: {0}")]
    Damaged(String),
    #[error("the export does not verify: {0}")]
    Export(#[from] AuditError),
    /// A restore needs an older starting point.
    #[error("the backup is at revision {revision} ({time}), which is after the target")]
    AfterTarget { revision: u64, time: String },
    /// What was asked for cannot be done.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Store(StoreError),
    /// A file cannot be read or written.
    #[error("{0}")]
    Failed(String),
}

impl BackupError {
    fn damaged(problem: impl ToString) -> Self {
        Self::Damaged(problem.to_string())
    }

    fn failed(problem: impl ToString) -> Self {
        Self::Failed(problem.to_string())
    }
}

impl From<Corrupt> for BackupError {
    fn from(corrupt: Corrupt) -> Self {
        Self::damaged(corrupt)
    }
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
