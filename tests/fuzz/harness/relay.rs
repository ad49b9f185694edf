//! What nodes send each other on behalf of clients, and what clients read of a refusal.

use bytes::Bytes;
use prost::Message as _;
use quorate::client;
use quorate::proto::peer::v1 as peer;
use quorate_codec::batch;
use quorate_codec::batch::Prepared;
use quorate_codec::{rejection, verdict};
use tonic::{Code, Status};

use super::{kind, seen};

/// How many kinds there are.
pub const KINDS: usize = 3;

/// Decodes one as its receiver does.
pub fn run(bytes: &[u8]) {
    let Some((kind, bytes)) = kind(bytes, KINDS) else {
        return;
    };
    match kind {
        0 => forward(bytes),
        1 => reply(bytes),
        _ => details(bytes),
    }
}

fn forward(bytes: &[u8]) {
    let Ok(message) = peer::ForwardRequest::decode(bytes) else {
        return;
    };
    for bytes in message.groups.into_iter().flat_map(|group| group.requests) {
        match Prepared::decode_all(vec![bytes]) {
            Ok(requests) => {
                let request = &requests[0].request;
                let encoded = batch::encoded(request);
                seen::understood("request", &encoded);
                let again = Prepared::decode_all(vec![encoded]).expect("a request");
                assert_eq!(
                    again[0].request, *request,
                    "a request means something else when it is encoded again"
                );
            }
            Err(corrupt) => seen::note(seen::problem(&corrupt)),
        }
    }
}

fn reply(bytes: &[u8]) {
    let Ok(message) = peer::ForwardReply::decode(bytes) else {
        return;
    };
    let outcomes = message.groups.into_iter().flat_map(|group| group.outcomes);
    for message in outcomes.filter_map(|outcome| outcome.verdict) {
        match verdict::decode(message) {
            Ok(told) => {
                let encoded = verdict::encode(&told);
                seen::understood("verdict", &encoded.encode_to_vec());
                let again = verdict::decode(encoded).expect("a verdict");
                assert_eq!(again, told, "a verdict means something else when it is encoded again");
            }
            Err(corrupt) => seen::note(seen::problem(&corrupt)),
        }
    }
}

fn details(bytes: &[u8]) {
    let status = Status::with_details(Code::FailedPrecondition, "", Bytes::copy_from_slice(bytes));
    let Some(message) = client::rejection_of(&status) else {
        return;
    };
    match rejection::decode(message) {
        Ok(decoded) => {
            let encoded = rejection::encode(&decoded);
            seen::understood("details", &encoded.encode_to_vec());
            let again = rejection::decode(encoded).expect("a rejection");
            assert_eq!(again, decoded, "a rejection means something else when it is encoded again");
        }
        Err(corrupt) => seen::note(seen::problem(&corrupt)),
    }
}
