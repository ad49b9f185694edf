//! The durable, replicated state of a node: the Raft adapters, the applied ledger, its projections and its backups.
//!
//! It uses the ledger, the codec and the store, and knows nothing of client requests or of forwarding. Start with
//! `replica`, which applies one log entry in one atomic write. `raft` connects it to openraft, `projection` builds read
//! models from its events, and `backup` copies, restores and recovers it. `archive` keeps its events elsewhere.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod archive;
pub mod backup;
pub mod projection;
pub mod raft;
pub mod replica;
