//! Copies a recording from stdin to stdout, with only those requests that the last release would have put into its log.
//! The argument is the cluster version that no ledger of the recording exceeds.
//!
//! This file is compiled only against that release, by `scripts/build-commit.sh --replay`. A release refuses a command
//! before the log if the cluster version lacks it, so no ledger has to decide such a command as the release would.

#[allow(dead_code)]
mod transcript;

use std::io::{Read as _, Write as _};

use prost::Message as _;
use quorate_codec::batch::{self, Prepared};
use quorate_codec::command;
use quorate_ledger::value::version::Version;
use quorate_ledger::{Command, Request, Stamp, State, apply};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;

struct Filter {
    target: Version,
    replaced: usize,
    dropped: usize,
}

fn main() -> std::io::Result<()> {
    let target = std::env::args().nth(1).and_then(|text| text.parse().ok()).expect("a cluster version");
    let mut filter = Filter { target, replaced: 0, dropped: 0 };
    let (mut recording, mut filtered) = (Vec::new(), Vec::new());
    std::io::stdin().read_to_end(&mut recording)?;
    for entries in transcript::ledgers(&recording) {
        filtered.push(0);
        let mut state = State::default();
        let entries = entries.into_iter().map(|entry| filter.entry(&mut state, entry));
        // A tick at time 0 does nothing, and its empty encoding would start a ledger.
        for entry in entries.filter(|entry| !entry.is_empty()) {
            prost::encode_length_delimiter(entry.len(), &mut filtered).expect("a vector grows");
            filtered.extend(entry);
        }
    }
    eprintln!("replaced {} newer commands, and dropped {} requests", filter.replaced, filter.dropped);
    std::io::stdout().write_all(&filtered)
}

impl Filter {
    /// `state` tells the cluster version, so it follows the ledger only up to the target version.
    fn entry(&mut self, state: &mut State, entry: &[u8]) -> Vec<u8> {
        let mut message = storage::Batch::decode(entry).expect("a log entry");
        let requests = std::mem::take(&mut message.requests);
        let stamp: Stamp = batch::decode(&message.encode_to_vec()).expect("a stamp").stamp;
        let (mut logged, mut version) = (Vec::new(), state.version());
        for request in requests {
            let request = self.request(request);
            if request.check_version(version).is_err() {
                self.dropped += 1;
                continue;
            }
            let is_upgrade = matches!(request.command, Command::UpgradeCluster(_));
            logged.push(request);
            if is_upgrade && version < self.target {
                let mut upgraded = state.clone();
                apply(&mut upgraded, stamp, &logged);
                version = upgraded.version();
            }
        }
        if state.version() < self.target {
            apply(state, stamp, &logged);
        }
        batch::encode(&stamp, &logged)
    }

    /// A command that is newer than the target gives way to one that only takes a revision, so that later hold ids
    /// still fit.
    fn request(&mut self, mut message: storage::Request) -> Request {
        if let Some(request) = decode(&message)
            && request.check_version(self.target).is_ok()
        {
            return request;
        }
        self.replaced += 1;
        let filler = Some(command::encode(&Command::CompactEvents(u64::MAX)));
        message.command = Some(storage::request::Command::One(v1::BatchCommand { tag: 0, command: filler }));
        decode(&message).expect("a request")
    }
}

fn decode(message: &storage::Request) -> Option<Request> {
    Some(Prepared::decode_all(vec![message.encode_to_vec()]).ok()?.pop()?.request)
}
