//! The adapters to openraft.

pub use quorate_engine::raft::Faults;
pub use quorate_engine::raft::Log;
pub use quorate_engine::raft::Member;
pub use quorate_engine::raft::NodeId;
pub use quorate_engine::raft::Payload;
pub use quorate_engine::raft::Peers;
pub use quorate_engine::raft::Raft;
pub use quorate_engine::raft::Reply;
pub use quorate_engine::raft::Settings;
pub use quorate_engine::raft::StartError;
pub use quorate_engine::raft::StateMachine;
pub use quorate_engine::raft::TypeConfig;
pub use quorate_engine::raft::start;
pub use quorate_engine::replica::Replica as Applied;
pub use quorate_engine::replica::Written;
pub use quorate_engine::replica::events::OpenBlock;

#[doc(hidden)]
pub mod decide {
    pub use quorate_engine::replica::decide::Decided;
    pub use quorate_engine::replica::decide::decide;
}
#[doc(hidden)]
pub mod digest {
    pub use quorate_engine::replica::digest::Digested;
}
pub mod fault {
    pub use quorate_engine::raft::fault::Faults;
    pub use quorate_engine::raft::fault::Reports;
    pub use quorate_engine::raft::fault::faults;
}
#[doc(hidden)]
pub mod fresh {
    pub use quorate_engine::replica::recent_events::Fresh;
}
pub mod identity {
    pub use quorate_engine::raft::identity::Identity;
    pub use quorate_engine::raft::identity::IdentityError;
    pub use quorate_engine::raft::identity::signing_key;
}
#[doc(hidden)]
pub mod keyframe {
    pub use quorate_engine::replica::keyframe::Keyframe;
    pub use quorate_engine::replica::keyframe::first;
    pub use quorate_engine::replica::keyframe::newest;
}
pub mod log_store {
    pub use quorate_engine::raft::log_store::Log;
    pub use quorate_engine::raft::log_store::OpenError;
}
pub mod network {
    pub use quorate_engine::raft::network::Factory;
    pub use quorate_engine::raft::network::Network;
}
#[doc(hidden)]
pub mod past {
    pub use quorate_engine::replica::point_in_time::PastError;
}
pub mod peers {
    pub use quorate_engine::raft::peers::Introduce;
    pub use quorate_engine::raft::peers::KEEPALIVE;
    pub use quorate_engine::raft::peers::MAX_MESSAGE_BYTES;
    pub use quorate_engine::raft::peers::PeerChannel;
    pub use quorate_engine::raft::peers::Peers;
    pub use quorate_engine::raft::peers::Purpose;
    pub use quorate_engine::raft::peers::Recognize;
    pub use quorate_engine::raft::peers::WINDOW_BYTES;
}
#[doc(hidden)]
pub mod records {
    pub use quorate_engine::replica::records::WITH_REQUESTS;
    pub use quorate_engine::replica::records::WITHOUT_REQUESTS;
    pub use quorate_engine::replica::records::scan;
    pub use quorate_engine::replica::records::space_of;
}
#[doc(hidden)]
pub mod recovery {
    pub use crate::released::recovery::Recovered;
    pub use crate::released::recovery::recover;
    pub use quorate_engine::replica::recovery::RecoveryError;
}
pub mod runtime {
    pub use quorate_engine::raft::runtime::Random;
    pub use quorate_engine::raft::runtime::Runtime;
    pub use quorate_engine::raft::runtime::seed_this_thread;
}
pub mod service {
    pub use quorate_engine::raft::service::RaftService;
}
pub mod snapshot {
    pub use quorate_engine::raft::snapshot::Builder;
    pub use quorate_engine::raft::snapshot::SnapshotData;
    pub use quorate_engine::raft::snapshot::copy;
}
pub mod state_machine {
    pub use quorate_engine::raft::state_machine::StateMachine;
    pub use quorate_engine::replica::Progress;
    pub use quorate_engine::replica::Replica as Applied;
    pub use quorate_engine::replica::StateGuard;
    pub use quorate_engine::replica::Written;
}
pub mod types {
    pub use quorate_engine::raft::types::Entry;
    pub use quorate_engine::raft::types::LeaderId;
    pub use quorate_engine::raft::types::LogId;
    pub use quorate_engine::raft::types::Member;
    pub use quorate_engine::raft::types::NodeId;
    pub use quorate_engine::raft::types::Payload;
    pub use quorate_engine::raft::types::Reply;
    pub use quorate_engine::raft::types::SnapshotMeta;
    pub use quorate_engine::raft::types::StoredMembership;
    pub use quorate_engine::raft::types::TypeConfig;
    pub use quorate_engine::raft::types::Vote;
}
pub mod wire {
    pub use quorate_engine::raft::wire::decode_append;
    pub use quorate_engine::raft::wire::decode_append_result;
    pub use quorate_engine::raft::wire::decode_entry;
    pub use quorate_engine::raft::wire::decode_log_id;
    pub use quorate_engine::raft::wire::decode_member;
    pub use quorate_engine::raft::wire::decode_stored_membership;
    pub use quorate_engine::raft::wire::decode_transfer;
    pub use quorate_engine::raft::wire::decode_transfer_reply;
    pub use quorate_engine::raft::wire::decode_vote;
    pub use quorate_engine::raft::wire::decode_vote_reply;
    pub use quorate_engine::raft::wire::decode_vote_request;
    pub use quorate_engine::raft::wire::encode_append;
    pub use quorate_engine::raft::wire::encode_append_result;
    pub use quorate_engine::raft::wire::encode_entry;
    pub use quorate_engine::raft::wire::encode_log_id;
    pub use quorate_engine::raft::wire::encode_member;
    pub use quorate_engine::raft::wire::encode_stored_membership;
    pub use quorate_engine::raft::wire::encode_transfer;
    pub use quorate_engine::raft::wire::encode_transfer_reply;
    pub use quorate_engine::raft::wire::encode_vote;
    pub use quorate_engine::raft::wire::encode_vote_reply;
    pub use quorate_engine::raft::wire::encode_vote_request;
}
