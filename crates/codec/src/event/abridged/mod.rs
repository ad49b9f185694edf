//! Delta encoding of the events of one log entry, as a node stores them.
//!
//! A full event is self-contained, so most of a reservation's 340 bytes repeat its neighbours: the time, the names of
//! the ancestor accounts, and counters that differ only by its amount. Writing, compressing and reading back full
//! events for the projections took a quarter of a node's time. A block names an account once and then stores only its
//! deltas.
//!
//! **Proofs cover the full event**, byte for byte as [`write_entry`](super::write_entry) writes it. [`Reader`]
//! reconstructs those bytes, and its output for a given block must never change: a new format needs a new first byte.
//!
//! Numbers are varints. Amounts and deltas are zigzag-encoded units of their resource, and *bytes* are length-prefixed.
//! A block is the byte 3, its first revision, log time, Raft term and Raft index, and its events. After a restore it
//! begins with the byte 4 instead, and the offset of hold ids from revisions follows the index. From cluster version 15
//! on it begins with the byte 5, always has that offset, and its events have trailers.
//!
//! An event is either 0 and its full *bytes*, which clears the block's table of accounts, or these parts:
//!
//! | part | encoding |
//! |---|---|
//! | cause | 1: time. 2 and 16 bytes: a request with this id. 2 + n: a request whose id is the previous one plus n |
//! | requests only | 16 bytes of fingerprint; *bytes* of the actor, as it is signed |
//! | accounts | count; then for each an account reference, the delta of `used` and the delta of `held` |
//! | requests only | *bytes* of the reason; cut offset, or 0; *bytes* of the rest of the command |
//! | lines of a new hold | count, 0 for other events; then for each its index in the event's accounts, `held`, `used` |
//! | body | its field of `Event`; for a new hold, without the id and the lines |
//! | trailer | *bytes* of the fields after the body: idempotency key, cost, booking and receipt |
//!
//! A hold that is preemptible or has waited is stored like other events: with 0 lines, and its whole body.
//!
//! An account reference n > 0 is the n-th entry of the table. The reference 0 appends an entry, possibly for an account
//! that already has one. It is followed by *bytes* of fields 1 to 4 of the account's `Touched`, its decimals, and
//! `used`, `held` and `sequence` before the event. The cut offset is the position at which the path of the last account
//! was removed from the command.

mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::Reader;
pub use write::AbridgedEntry;

/// The first byte of such a block.
const ABRIDGED: u8 = 3;
const WITH_HOLD_OFFSET: u8 = 4;
const WITH_TRAILERS: u8 = 5;

/// Older releases cannot read trailers, and may receive any block in a snapshot.
const TRAILERS_SINCE: quorate_ledger::value::version::Version = 15;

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
