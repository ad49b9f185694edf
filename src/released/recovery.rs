//! `raft::recovery::recover`, which only released programs call.

use quorate_engine::raft::state_machine::decode_position;
use quorate_engine::raft::types::{LogId, StoredMembership};
use quorate_engine::replica::recovery::{AppliedState, RecoveryError, load};
use quorate_ledger::{LogTime, State};
use quorate_store::StateStore;

/// The content of a state store, in the types of the consensus engine.
#[derive(Debug)]
#[non_exhaustive]
pub struct Recovered {
    /// The ledger.
    pub state: State,
    /// The last log entry that is in it.
    pub last_applied: Option<LogId>,
    /// The last membership that is in it.
    pub membership: StoredMembership,
    /// The log time of the last entry that is in it; never behind that of its last event.
    pub time: LogTime,
}

/// Loads the rows and folds the events after them.
pub fn recover(store: &dyn StateStore) -> Result<Recovered, RecoveryError> {
    let AppliedState { state, position, time, .. } = load(store)?;
    let meta = decode_position(position)?;
    Ok(Recovered { state, last_applied: meta.last_log_id, membership: meta.last_membership, time })
}
