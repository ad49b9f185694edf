//! Keeps a quota's version, and its sequence, from coming twice for one path.
//!
//! Both count per account, and an account leaves its path when its scope is deleted or moved, or its resource deleted.
//! Whatever comes to a path continues above a high-water mark: that of the whole ledger, and those in the
//! `path_history` of the scopes above.

/// What new versions and sequences must exceed. All are 0 at cluster version 12.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Floors {
    /// For every account: it bounds the numbers of which the ledger has no record, from before version 13 or from the
    /// future that a restore has lost. Never above the other two.
    pub unknown: u64,
    /// For an account that is new at its path: the greatest version that may have left it.
    pub version: u64,
    /// The same for sequences.
    pub sequence: u64,
}

impl Floors {
    /// The version that follows one; 0 is "none yet".
    pub fn next_version(self, version: u64) -> u64 {
        1 + if version == 0 { self.version } else { version.max(self.unknown) }
    }

    /// The sequence that follows one; 0 is "none yet".
    #[inline]
    pub fn next_sequence(self, sequence: u64) -> u64 {
        1 + if sequence == 0 { self.sequence } else { sequence.max(self.unknown) }
    }
}
