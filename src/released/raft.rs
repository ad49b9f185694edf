//! Public paths of items that live in other modules.

#[doc(hidden)]
pub mod decide {
    pub use crate::replica::decide::Decided;
    pub use crate::replica::decide::decide;
}

#[doc(hidden)]
pub mod digest {
    pub use crate::replica::digest::Digested;
}

#[doc(hidden)]
pub mod fresh {
    pub use crate::replica::recent_events::Fresh;
}

#[doc(hidden)]
pub mod keyframe {
    pub use crate::replica::keyframe::Keyframe;
    pub use crate::replica::keyframe::first;
    pub use crate::replica::keyframe::newest;
}

#[doc(hidden)]
pub mod past {
    pub use crate::replica::point_in_time::PastError;
}

#[doc(hidden)]
pub mod records {
    pub use crate::replica::records::WITH_REQUESTS;
    pub use crate::replica::records::WITHOUT_REQUESTS;
    pub use crate::replica::records::scan;
    pub use crate::replica::records::space_of;
}

#[doc(hidden)]
pub mod recovery {
    use crate::ledger::LogTime;
    use crate::ledger::State;
    use crate::raft::state_machine::decode_position;
    use crate::raft::types::LogId;
    use crate::raft::types::StoredMembership;
    use crate::replica::recovery::AppliedState;
    pub use crate::replica::recovery::RecoveryError;
    use crate::replica::recovery::load;
    use crate::store::StateStore;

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
}

/// Re-exported by `raft::state_machine`.
pub(super) mod in_state_machine {
    pub use crate::replica::Progress;
    pub use crate::replica::Replica as Applied;
    pub use crate::replica::StateGuard;
    pub use crate::replica::Written;
}

pub use crate::replica::Replica as Applied;
pub use crate::replica::Written;
pub use crate::replica::events::OpenBlock;
