//! The results of recorded log entries, as hashes. This file also has to compile against the last release.

use prost::Message as _;
use quorate_codec::digest::StateDigest;
use quorate_codec::{batch, event, verdict};
use quorate_ledger::{Applied, Request, State, apply, preview};
use sha2::{Digest as _, Sha256};

const ENTRIES_PER_DIGEST: usize = 32;
const ENTRIES_PER_PREVIEW: usize = 8;

/// The entries of each ledger. A recording is a series of length-delimited entries, and an empty one starts a ledger.
pub fn ledgers(mut recording: &[u8]) -> Vec<Vec<&[u8]>> {
    let mut ledgers = Vec::<Vec<_>>::new();
    while !recording.is_empty() {
        let length = prost::decode_length_delimiter(&mut recording).expect("a length");
        match recording.split_off(..length).expect("a whole entry") {
            [] => ledgers.push(Vec::new()),
            entry => ledgers.last_mut().expect("a ledger has started").push(entry),
        }
    }
    ledgers
}

/// The last cluster version, the number of commands at it, a hash of the last state digest, and a hash of all events,
/// outcomes, previews and digests.
pub fn of(entries: &[&[u8]], show: impl Fn(&[Request], &Applied)) -> String {
    let (mut state, mut hash, mut commands) = (State::default(), Sha256::new(), 0);
    let mut digest = String::new();
    for (index, entry) in entries.iter().enumerate() {
        let entry = batch::decode(entry).expect("a log entry");
        let mut add = |applied: Applied| {
            show(&entry.requests, &applied);
            let position = event::Position { term: 1, index: 1 };
            hash.update(event::write_entry(&applied.events, &entry.requests, &entry.commands, position));
            for outcome in applied.outcomes {
                hash.update(format!("{} {}", outcome.revision, outcome.replayed));
                // Notes are advice for people, which a release may improve at any version.
                let mut verdict = verdict::encode(&outcome.verdict);
                verdict.parts.iter_mut().for_each(|part| part.notes.clear());
                verdict.notes.clear();
                hash.update(verdict.encode_to_vec());
            }
        };
        if let Some(request) = entry.requests.first().filter(|_| index % ENTRIES_PER_PREVIEW == 1) {
            add(preview(&mut state, entry.stamp.time, request));
        }
        let version = state.version();
        add(apply(&mut state, entry.stamp, &entry.requests));
        commands = if state.version() == version { commands + entry.requests.len() } else { 0 };
        if (entries.len() - index) % ENTRIES_PER_DIGEST == 1 {
            digest = StateDigest::of(&state).to_string();
            hash.update(&digest);
        }
    }
    let hash = u64::from_be_bytes(hash.finalize()[..8].try_into().expect("8 bytes"));
    let digest = u32::from_be_bytes(Sha256::digest(digest)[..4].try_into().expect("4 bytes"));
    format!("{} {commands} {digest:08x} {hash:016x}", state.version())
}
