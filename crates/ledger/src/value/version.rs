//! The cluster version: which commands there are, and by which rules they are decided.
//!
//! It is part of the state and rises by an event, so every node and every later audit decides an entry by the rules
//! that held at that entry. Each rule that came with a version has a name in `rules`.

/// A cluster version.
pub type Version = u32;

/// The version of a ledger that was never upgraded.
pub const OLDEST: Version = 12;

/// The newest version that this release supports.
pub const NEWEST: Version = 17;
