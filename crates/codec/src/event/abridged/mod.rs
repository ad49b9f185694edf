//! The events of a log entry as a node keeps them: without what follows from those before.
//!
//! An event stands for itself, so most of a reservation's 340 bytes say again what its neighbours say: the time, the
//! names of the accounts above it, and counters that differ by its amount. To write all of that, have it compressed and
//! read it back for the projections took a quarter of a node's time. Here an account is named once for a block, and
//! after that only its changes are told.
//!
//! **What is proven stays the event in full**, byte for byte as [`write_entry`](super::write_entry) writes it.
//! [`Reader`] makes those bytes again, and must make the same of the same block for ever: another form needs another
//! first byte.
//!
//! Numbers are varints, amounts and changes are units of their resource with the sign in the lowest bit, and *bytes*
//! follow their length. A block is the byte 3, its first revision, log time, Raft term and Raft index, and its events.
//! After a restore it begins with the byte 4 instead, and the offset of hold ids from revisions follows the index.
//! An event is either 0 and its *bytes* in full, after which no account is known any more, or:
//!
//! | what | how |
//! |---|---|
//! | cause | 1: time. 2 and 16 bytes: a request with this id. 2 + n: one whose id is n more than the last |
//! | of a request | 16 bytes of fingerprint; *bytes* of the actor, as it is signed |
//! | accounts | how many; then of each which it is, the change of `used`, and that of `held` |
//! | which account | n: the n-th that became known. 0: one that becomes known, perhaps once more, with *bytes* of the fields 1 to 4 of its `Touched`, its decimals, and `used`, `held` and `sequence` before the event |
//! | of a request | *bytes* of the reason; where the path of the last account was cut out of the command, or 0; *bytes* of what is left of the command |
//! | lines of a new hold | how many; then of each its account among those of the event, `held` and `used` |
//! | body | its field of `Event`; of a new hold without its number and its lines |

mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::Reader;
pub use write::AbridgedEntry;

/// The first byte of such a block.
const ABRIDGED: u8 = 3;
const WITH_HOLD_OFFSET: u8 = 4;

/// What an event begins with.
const IN_FULL: u64 = 0;
const BY_TIME: u64 = 1;
const BY_REQUEST: u64 = 2;

/// Stands for an account that is not known yet.
const NEW: u64 = 0;

/// What is counted at an account, in units of its resource. Events with more than fits here stand in full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Counters {
    used: i64,
    held: i64,
    sequence: u64,
}
