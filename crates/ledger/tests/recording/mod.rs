//! Records the log entries of tests for `scripts/compare-release.sh`: one file for each ledger in the directory
//! `QUORATE_RECORD`, with upgrades to no higher version than `QUORATE_RECORD_VERSION`. The script then has the release
//! filter out the commands that this version lacks.

use std::cell::RefCell;
use std::fs::File;
use std::io::Write as _;

use quorate_codec::batch;
use quorate_ledger::command::{Action, UpgradeCluster};
use quorate_ledger::outcome::Payer;
use quorate_ledger::value::version::Version;
use quorate_ledger::{Applied, Command, Request, Stamp, State};

/// The files of one test.
#[derive(Default)]
struct Ledgers {
    paths: Vec<String>,
    file: Option<File>,
    /// The current file's content at the last checkpoint of a script.
    checkpoint: Vec<u8>,
}

thread_local! {
    static LEDGERS: RefCell<Ledgers> = RefCell::default();
}

pub fn version() -> Option<Version> {
    std::env::var("QUORATE_RECORD_VERSION").ok().map(|text| text.parse().expect("a cluster version"))
}

pub fn apply(state: &mut State, stamp: impl Into<Stamp>, requests: &[Request]) -> Applied {
    let stamp = stamp.into();
    if let Some(version) = version() {
        let requests: Vec<_> = requests.iter().map(|request| lowered(request, version)).collect();
        let entry = batch::encode(&stamp, &requests);
        // Some tests send commands that would never reach the log. A tick at time 0 is empty, and would start a ledger.
        if !entry.is_empty() && batch::decode(&entry).is_ok() {
            record(state.revision() == 0, &entry);
        }
    }
    quorate_ledger::apply(state, stamp, requests)
}

fn lowered(request: &Request, version: Version) -> Request {
    let mut command = request.command.clone();
    if let Action::UpgradeCluster(upgrade) = command.action
        && upgrade.version() > version
    {
        // No command upgrades to the oldest version. This one takes a revision too, so that later hold ids still fit.
        command.action = UpgradeCluster::to(version)
            .map(|to| if upgrade.is_of_new_ledger() { to.of_new_ledger() } else { to })
            .map_or(Action::CompactEvents(u64::MAX), Action::UpgradeCluster);
    }
    if version < 16 {
        lower_receipts(&mut command);
    }
    // A whole fingerprint would not compress.
    Request { command, fingerprint: [request.fingerprint[0]; 16], ..request.clone() }
}

/// Receipts have more kinds of payer from version 16 on, and bill units.
fn lower_receipts(command: &mut Command) {
    let receipts = command.named_charges_mut().into_iter().flat_map(|named| &mut named.recorded);
    for posting in receipts.flat_map(|it| &mut it.receipt.lines).flat_map(|line| &mut line.postings) {
        posting.is_billed &= posting.of_cost;
        for (payer, _) in &mut posting.payers {
            match payer {
                Payer::Allotment(name) => *payer = Payer::Credit(name.clone()),
                Payer::Elsewhere => *payer = Payer::Allowance,
                _ => {}
            }
        }
    }
}

#[allow(dead_code, reason = "only scripts have checkpoints")]
pub fn checkpoint() {
    LEDGERS.with_borrow_mut(|ledgers| {
        if let Some(path) = ledgers.paths.last() {
            ledgers.checkpoint = std::fs::read(path).expect("the current file");
        }
    });
}

/// A log cannot go back, so a new ledger repeats the entries up to the checkpoint.
#[allow(dead_code, reason = "only scripts have checkpoints")]
pub fn rewind() {
    LEDGERS.with_borrow_mut(|ledgers| {
        if !ledgers.checkpoint.is_empty() {
            ledgers.start(&ledgers.checkpoint.clone());
        }
    });
}

fn record(is_first: bool, entry: &[u8]) {
    let mut bytes = Vec::new();
    prost::encode_length_delimiter(entry.len(), &mut bytes).expect("a vector grows");
    bytes.extend(entry);
    LEDGERS.with_borrow_mut(|ledgers| {
        if is_first || ledgers.file.is_none() {
            ledgers.start(&[0]);
        }
        ledgers.file.as_mut().expect("it is open").write_all(&bytes).expect("written");
    });
}

impl Ledgers {
    fn start(&mut self, content: &[u8]) {
        let directory = std::env::var("QUORATE_RECORD").expect("a directory");
        let test = std::thread::current().name().expect("the thread of a test").to_owned();
        let path = format!("{directory}/{test}-{}", self.paths.len());
        self.file.insert(File::create(&path).expect("a new file")).write_all(content).expect("written");
        self.paths.push(path);
    }
}
