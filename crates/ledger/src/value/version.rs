//! The cluster version: the rules by which commands are decided.
//!
//! It is part of the state and rises by an event, so every node and every later audit decides an entry by the rules
//! that held at that entry. Each rule that came with a version has a name in `rules`.

/// A cluster version.
pub type Version = u32;

/// The version of a ledger that was never upgraded.
pub const OLDEST: Version = 12;

/// The oldest version at which a cluster takes commands. Below it, a node only replays its log, answers reads, makes
/// backups, changes its members and upgrades.
pub const OLDEST_SERVED: Version = 16;

/// The newest version that this release supports.
pub const NEWEST: Version = 17;
