//! The adapters to openraft.

pub use quorate_engine::raft::{
    Faults, Log, Member, NodeId, Payload, Peers, Raft, Reply, Settings, StartError, StateMachine, TypeConfig,
    start,
};
pub use quorate_engine::replica::events::OpenBlock;
pub use quorate_engine::replica::{Replica as Applied, Written};

#[doc(hidden)]
pub mod decide {
    pub use quorate_engine::replica::decide::{Decided, decide};
}
#[doc(hidden)]
pub mod digest {
    pub use quorate_engine::replica::digest::Digested;
}
pub mod fault {
    pub use quorate_engine::raft::fault::{Faults, Reports, faults};
}
#[doc(hidden)]
pub mod fresh {
    pub use quorate_engine::replica::recent_events::Fresh;
}
pub mod identity {
    pub use quorate_engine::raft::identity::{Identity, IdentityError, signing_key};
}
#[doc(hidden)]
pub mod keyframe {
    pub use quorate_engine::replica::keyframe::{Keyframe, first, newest};
}
pub mod log_store {
    pub use quorate_engine::raft::log_store::{Log, OpenError};
}
pub mod network {
    pub use quorate_engine::raft::network::{Factory, Network};
}
#[doc(hidden)]
pub mod past {
    pub use quorate_engine::replica::point_in_time::PastError;
}
pub mod peers {
    pub use quorate_engine::raft::peers::{
        Introduce, KEEPALIVE, MAX_MESSAGE_BYTES, PeerChannel, Peers, Purpose, Recognize, WINDOW_BYTES,
    };
}
#[doc(hidden)]
pub mod records {
    pub use quorate_engine::replica::records::{WITH_REQUESTS, WITHOUT_REQUESTS, scan, space_of};
}
#[doc(hidden)]
pub mod recovery {
    pub use quorate_engine::replica::recovery::RecoveryError;

    pub use crate::released::recovery::{Recovered, recover};
}
pub mod runtime {
    pub use quorate_engine::raft::runtime::{Random, Runtime, seed_this_thread};
}
pub mod service {
    pub use quorate_engine::raft::service::RaftService;
}
pub mod snapshot {
    pub use quorate_engine::raft::snapshot::{Builder, SnapshotData, copy};
}
pub mod state_machine {
    pub use quorate_engine::raft::state_machine::StateMachine;
    pub use quorate_engine::replica::{Progress, Replica as Applied, StateGuard, Written};
}
pub mod types {
    pub use quorate_engine::raft::types::{
        Entry, LeaderId, LogId, Member, NodeId, Payload, Reply, SnapshotMeta, StoredMembership, TypeConfig,
        Vote,
    };
}
pub mod wire {
    pub use quorate_engine::raft::wire::{
        decode_append, decode_append_result, decode_entry, decode_log_id, decode_member,
        decode_stored_membership, decode_transfer, decode_transfer_reply, decode_vote, decode_vote_reply,
        decode_vote_request, encode_append, encode_append_result, encode_entry, encode_log_id, encode_member,
        encode_stored_membership, encode_transfer, encode_transfer_reply, encode_vote, encode_vote_reply,
        encode_vote_request,
    };
}
