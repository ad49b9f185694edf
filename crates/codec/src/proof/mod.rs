//! Tamper evidence for the event stream: a Merkle tree over the events, and signed checkpoints of its root.
//!
//! Knows nothing of where hashes are stored or who asks for a proof.

pub mod merkle;
pub mod signed_note;
