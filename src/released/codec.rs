//! The stable encodings of commands, events and rows.

pub use quorate_client::tell;
pub use quorate_codec::Corrupt;

pub mod batch {
    pub use quorate_codec::batch::{
        Decoded, LARGEST, Prepared, Reader, commands, decode, encode, encode_request, encoded, fingerprint,
        join, pack, unpack,
    };
    pub use quorate_codec::familiar::Canonical;
}
pub mod block {
    pub use quorate_codec::block::{decode, event, events, in_full, push, sent};
}
pub mod command {
    pub use quorate_codec::command::{
        Labelled, Message, check_batch, decode, decode_batch, encode, encode_resource, field, labels, name,
        path, request_id, take_request_id, take_validate_only, within,
    };

    pub mod sent {
        pub use quorate_codec::command::sent::{Reader, Sent, SentBefore, independent_commands};
    }
}
pub mod counted {
    pub use quorate_codec::counted::{Counted, encode};
}
pub mod digest {
    pub use quorate_codec::digest::{DigestOfRows, StateDigest};
}
pub mod event {
    pub use quorate_codec::event::{
        Decimals, Position, Recorded, decode, decode_entry, encode, without_commands, write_entry,
    };

    pub mod abridged {
        pub use quorate_codec::event::abridged::{AbridgedEntry, Reader};
    }
    pub mod filter {
        pub use quorate_codec::event::filter::{Filter, kind};

        /// The kinds of events of cluster version 13. The length is part of the type, so later kinds are left out.
        pub const KINDS: [&str; 55] =
            *quorate_codec::event::filter::KINDS.first_chunk().expect("kinds are only appended");
    }
    pub mod stored {
        pub use quorate_codec::event::stored::{Gist, Happened, Origin, Stored, Touched};
    }
}
pub mod familiar {
    pub use quorate_codec::familiar::Familiar;
}
pub mod idempotency {
    pub use quorate_codec::idempotency::{MAX_KEY_BYTES, key, keyed};
}
pub mod json {
    pub use quorate_codec::json::{any_record, record};
}
pub mod keys {
    pub use quorate_codec::keys::{
        APPLIED, CHECKPOINT, COMMITTED, COUNTED, FORMAT, IDENTITY, KEYFRAMES, PURGED, ROWS, SIGNING_KEY,
        VOTE, are_together, block, counted, entry, holds_beside, is_outdated, keyframe, keyframe_of, number,
        record, requests_beside,
    };
}
pub mod local {
    pub use quorate_codec::local::{decode, encode, framed, message, payload};
}
#[doc(hidden)]
pub mod merkle {
    pub use quorate_codec::proof::merkle::{
        Edge, Hash, Nodes, above, consistency, empty_root, extends, includes, inclusion, leaf, leaves,
        parent, root,
    };
}
#[doc(hidden)]
pub mod note {
    pub use quorate_codec::proof::signed_note::{
        Checkpoint, NoteError, NoteSigner, NoteVerifier, SignedNote, origin, signer_name,
    };
}
pub mod number {
    pub use quorate_codec::number::{parse, parse_of, write, write_change};
}
pub mod packed {
    pub use quorate_codec::packed::{length, pack, unpack};
}
pub mod plan {
    pub use quorate_codec::plan::{decode, encode};
}
pub mod policy {
    pub use quorate_codec::policy::{decode_new, encode, encode_limit, encode_new};
}
pub mod rejection {
    pub use quorate_codec::rejection::{cut_blocking, decode, encode, encode_blocking, shorten};
}
pub mod rows {
    pub use quorate_codec::rows::{count, decode, encode, in_full, record_of};
}
pub mod sha256 {
    pub use quorate_codec::sha256::Sha256;
}
pub mod verdict {
    pub use quorate_codec::verdict::{decode, encode};
}
pub mod view {
    pub use quorate_codec::view::{
        booking, closed_hold, drift, hold, holder, price, quota, quota_at, resource, scope, template,
    };
}
