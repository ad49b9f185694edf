//! The stable encodings of commands, events and rows.

pub use quorate_client::tell;
pub use quorate_codec::Corrupt;

pub mod batch {
    pub use quorate_codec::batch::Canonical;
    pub use quorate_codec::batch::Decoded;
    pub use quorate_codec::batch::LARGEST;
    pub use quorate_codec::batch::Prepared;
    pub use quorate_codec::batch::Reader;
    pub use quorate_codec::batch::commands;
    pub use quorate_codec::batch::decode;
    pub use quorate_codec::batch::encode;
    pub use quorate_codec::batch::encode_request;
    pub use quorate_codec::batch::encoded;
    pub use quorate_codec::batch::fingerprint;
    pub use quorate_codec::batch::join;
    pub use quorate_codec::batch::pack;
    pub use quorate_codec::batch::unpack;
}
pub mod block {
    pub use quorate_codec::block::decode;
    pub use quorate_codec::block::event;
    pub use quorate_codec::block::events;
    pub use quorate_codec::block::in_full;
    pub use quorate_codec::block::push;
    pub use quorate_codec::block::sent;
}
pub mod command {
    pub use quorate_codec::command::Labelled;
    pub use quorate_codec::command::Message;
    pub use quorate_codec::command::check_batch;
    pub use quorate_codec::command::decode;
    pub use quorate_codec::command::decode_batch;
    pub use quorate_codec::command::encode;
    pub use quorate_codec::command::encode_resource;
    pub use quorate_codec::command::field;
    pub use quorate_codec::command::labels;
    pub use quorate_codec::command::name;
    pub use quorate_codec::command::path;
    pub use quorate_codec::command::request_id;
    pub use quorate_codec::command::take_request_id;
    pub use quorate_codec::command::take_validate_only;
    pub use quorate_codec::command::within;

    pub mod sent {
        pub use quorate_codec::command::sent::Reader;
        pub use quorate_codec::command::sent::Sent;
        pub use quorate_codec::command::sent::SentBefore;
        pub use quorate_codec::command::sent::independent_commands;
    }
}
pub mod counted {
    pub use quorate_codec::counted::Counted;
    pub use quorate_codec::counted::encode;
}
pub mod digest {
    pub use quorate_codec::digest::DigestOfRows;
    pub use quorate_codec::digest::StateDigest;
}
pub mod event {
    pub use quorate_codec::event::Decimals;
    pub use quorate_codec::event::Position;
    pub use quorate_codec::event::Recorded;
    pub use quorate_codec::event::decode;
    pub use quorate_codec::event::decode_entry;
    pub use quorate_codec::event::encode;
    pub use quorate_codec::event::without_commands;
    pub use quorate_codec::event::write_entry;

    pub mod abridged {
        pub use quorate_codec::event::abridged::AbridgedEntry;
        pub use quorate_codec::event::abridged::Reader;
    }
    pub mod filter {
        pub use quorate_codec::event::filter::Filter;
        pub use quorate_codec::event::filter::KINDS;
        pub use quorate_codec::event::filter::kind;
    }
    pub mod stored {
        pub use quorate_codec::event::stored::Gist;
        pub use quorate_codec::event::stored::Happened;
        pub use quorate_codec::event::stored::Origin;
        pub use quorate_codec::event::stored::Stored;
        pub use quorate_codec::event::stored::Touched;
    }
}
pub mod familiar {
    pub use quorate_codec::familiar::Familiar;
}
pub mod idempotency {
    pub use quorate_codec::idempotency::MAX_KEY_BYTES;
    pub use quorate_codec::idempotency::key;
    pub use quorate_codec::idempotency::keyed;
}
pub mod json {
    pub use quorate_codec::json::any_record;
    pub use quorate_codec::json::record;
}
pub mod keys {
    pub use quorate_codec::keys::APPLIED;
    pub use quorate_codec::keys::CHECKPOINT;
    pub use quorate_codec::keys::COMMITTED;
    pub use quorate_codec::keys::COUNTED;
    pub use quorate_codec::keys::FORMAT;
    pub use quorate_codec::keys::IDENTITY;
    pub use quorate_codec::keys::KEYFRAMES;
    pub use quorate_codec::keys::PURGED;
    pub use quorate_codec::keys::ROWS;
    pub use quorate_codec::keys::SIGNING_KEY;
    pub use quorate_codec::keys::VOTE;
    pub use quorate_codec::keys::are_together;
    pub use quorate_codec::keys::block;
    pub use quorate_codec::keys::counted;
    pub use quorate_codec::keys::entry;
    pub use quorate_codec::keys::holds_beside;
    pub use quorate_codec::keys::is_outdated;
    pub use quorate_codec::keys::keyframe;
    pub use quorate_codec::keys::keyframe_of;
    pub use quorate_codec::keys::number;
    pub use quorate_codec::keys::record;
    pub use quorate_codec::keys::requests_beside;
}
pub mod local {
    pub use quorate_codec::local::decode;
    pub use quorate_codec::local::encode;
    pub use quorate_codec::local::framed;
    pub use quorate_codec::local::message;
    pub use quorate_codec::local::payload;
}
#[doc(hidden)]
pub mod merkle {
    pub use quorate_codec::proof::merkle::Edge;
    pub use quorate_codec::proof::merkle::Hash;
    pub use quorate_codec::proof::merkle::Nodes;
    pub use quorate_codec::proof::merkle::above;
    pub use quorate_codec::proof::merkle::consistency;
    pub use quorate_codec::proof::merkle::empty_root;
    pub use quorate_codec::proof::merkle::extends;
    pub use quorate_codec::proof::merkle::includes;
    pub use quorate_codec::proof::merkle::inclusion;
    pub use quorate_codec::proof::merkle::leaf;
    pub use quorate_codec::proof::merkle::leaves;
    pub use quorate_codec::proof::merkle::parent;
    pub use quorate_codec::proof::merkle::root;
}
#[doc(hidden)]
pub mod note {
    pub use quorate_codec::proof::signed_note::Checkpoint;
    pub use quorate_codec::proof::signed_note::NoteError;
    pub use quorate_codec::proof::signed_note::NoteSigner;
    pub use quorate_codec::proof::signed_note::NoteVerifier;
    pub use quorate_codec::proof::signed_note::SignedNote;
    pub use quorate_codec::proof::signed_note::origin;
    pub use quorate_codec::proof::signed_note::signer_name;
}
pub mod number {
    pub use quorate_codec::number::parse;
    pub use quorate_codec::number::parse_of;
    pub use quorate_codec::number::write;
    pub use quorate_codec::number::write_change;
}
pub mod packed {
    pub use quorate_codec::packed::length;
    pub use quorate_codec::packed::pack;
    pub use quorate_codec::packed::unpack;
}
pub mod plan {
    pub use quorate_codec::plan::decode;
    pub use quorate_codec::plan::encode;
}
pub mod policy {
    pub use quorate_codec::policy::decode_new;
    pub use quorate_codec::policy::encode;
    pub use quorate_codec::policy::encode_limit;
    pub use quorate_codec::policy::encode_new;
}
pub mod rejection {
    pub use quorate_codec::rejection::cut_blocking;
    pub use quorate_codec::rejection::decode;
    pub use quorate_codec::rejection::encode;
    pub use quorate_codec::rejection::encode_blocking;
    pub use quorate_codec::rejection::shorten;
}
pub mod rows {
    pub use quorate_codec::rows::count;
    pub use quorate_codec::rows::decode;
    pub use quorate_codec::rows::encode;
    pub use quorate_codec::rows::in_full;
    pub use quorate_codec::rows::record_of;
}
pub mod sha256 {
    pub use quorate_codec::sha256::Sha256;
}
pub mod verdict {
    pub use quorate_codec::verdict::decode;
    pub use quorate_codec::verdict::encode;
}
pub mod view {
    pub use quorate_codec::view::booking;
    pub use quorate_codec::view::closed_hold;
    pub use quorate_codec::view::drift;
    pub use quorate_codec::view::hold;
    pub use quorate_codec::view::holder;
    pub use quorate_codec::view::price;
    pub use quorate_codec::view::quota;
    pub use quorate_codec::view::quota_at;
    pub use quorate_codec::view::resource;
    pub use quorate_codec::view::scope;
    pub use quorate_codec::view::template;
}
