//! A panic is planted in `apply`, and a node's directory is taken past it.

use std::assert_matches;
use std::fs;

use openraft::EntryPayload;
use quorate_audit::replay::Replay;
use quorate_base::panics;
use quorate_codec::event::Recorded;
use quorate_codec::{batch, block, keys, local};
use quorate_config as config;
use quorate_config::StartArgs;
use quorate_ledger::command::{Action, CreateScope};
use quorate_ledger::{Path, Request, RequestId, Stamp, State};
use quorate_store::{Batch, Space, Store as _};

use super::*;
use crate::raft::types::{Entry, LeaderId, LogId};
use crate::raft::{Payload, wire};
use crate::replica::decide::PANICS_IF;
use crate::replica::entry::{EntryBody, EntryId};

/// 2026-01-01. The entry at index N is stamped N ms later.
const START: LogTime = 1_767_225_600_000;
const NOW: LogTime = START + 60_000;

/// The scopes that entries 1 to 3 create.
const SCOPES: [&str; 3] = ["good", "bad", "later"];

fn has(state: &State, scope: &str) -> bool {
    state.scope_at(&Path::parse(scope).expect("a path")).is_some()
}

fn plant_in_entry_2() {
    PANICS_IF.set(|state, _| has(state, "bad"));
}

fn request_id(index: u64) -> RequestId {
    let bits = (u128::from(START) << 80) | (7 << 76) | (0b10 << 62) | u128::from(index);
    RequestId::from_bytes(bits.to_be_bytes()).expect("a UUIDv7")
}

fn payload(index: u64, scope: &str, copies: usize) -> Payload {
    let create = CreateScope::new(Path::parse(scope).expect("a path"), None, Default::default(), None, None);
    let command = Action::CreateScope(create.expect("a scope")).into();
    let (id, fingerprint) = (request_id(index), batch::fingerprint(&command));
    let request = Request { id, fingerprint, actor: "alice".into(), reason: "".into(), command };
    Payload(batch::pack(batch::encode(&Stamp::from(START + index), &vec![request; copies])))
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text:?}");
    }
}

struct Directory {
    config: Config,
    _folder: tempfile::TempDir,
}

impl Directory {
    /// A single node that has applied nothing of its log.
    async fn new() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("node.toml");
        let settings = format!(
            "cluster = 'main'\nnode_id = 1\ndata_dir = {:?}\n\
             client.listen = '127.0.0.1:7101'\npeer.listen = '127.0.0.1:7201'",
            folder.path().join("data")
        );
        fs::write(&file, settings).expect("written");
        let config = config::load(&StartArgs { config: file, ..StartArgs::default() }).expect("valid");
        let directory = Self { config, _folder: folder };
        directory.write_log().await;
        directory
    }

    async fn write_log(&self) {
        let nodes = BTreeMap::from([(1_u64, Member::default())]);
        let members = openraft::Membership::new(vec![BTreeSet::from([1_u64])], nodes).expect("a membership");
        let commands = (1..).zip(SCOPES).map(|(index, scope)| EntryPayload::Normal(payload(index, scope, 1)));
        let mut log = Batch::default();
        log.delete(Space::Meta, keys::PURGED);
        for (index, payload) in (0..).zip(std::iter::once(EntryPayload::Membership(members)).chain(commands))
        {
            let entry =
                Entry { log_id: LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index }, payload };
            log.put(Space::Entries, keys::entry(index), local::framed(&wire::encode_entry(&entry)));
        }
        bootstrap::write_synced(&*self.stores().log, log).await.expect("written");
    }

    fn stores(&self) -> Opened {
        RocksStore::new(self.config.data_dir.clone()).open().expect("it opens")
    }

    async fn survivor(&self) -> Survivor {
        Survivor::open(&self.config).await.expect("it opens")
    }

    async fn refusal(&self, before: Option<u64>) -> String {
        self.survivor().await.plan(before, false, NOW).await.expect_err("refused").to_string()
    }

    async fn recover(&self, before: Option<u64>) -> Plan {
        let survivor = self.survivor().await;
        let plan = survivor.plan(before, false, NOW).await.expect("a plan");
        survivor.recover(&plan).await.expect("recovered");
        plan
    }

    /// Does as a release without the trial, whose recovery died in entry 2.
    async fn interrupt_a_recovery(&self) {
        let survivor = self.survivor().await;
        bootstrap::begin(&survivor.stores, VERB).await.expect("marked");
        survivor.node.apply(0..2).await.expect("applied");
        survivor.stores.state.flush().await.expect("flushed");
    }

    /// Checks that a node may start, and returns which of [`SCOPES`] its state has.
    fn scopes(&self) -> [bool; 3] {
        let stores = self.stores();
        assert_eq!(bootstrap::unfinished(&*stores.log).expect("read"), None);
        let replica = Replica::open(stores.state).expect("it opens");
        SCOPES.map(|scope| has(&replica.read(), scope))
    }

    /// Decides all events again as `quorate verify` does, and returns the last.
    fn audit(&self) -> v1::Event {
        let (mut replay, mut last) = (Replay::default(), None);
        let replica = Replica::open(self.stores().state).expect("it opens");
        let mut visit = |stored: &[u8]| {
            for event in block::events(&block::in_full(stored).expect("a block")).expect("events") {
                replay.push(Recorded::new(event.to_vec()).expect("an event")).expect("it verifies");
                last = Some(block::event(event).expect("an event"));
            }
            true
        };
        replica.blocks(1, &mut visit).expect("read");
        replay.finish().expect("it verifies");
        last.expect("an event")
    }
}

#[tokio::test]
async fn a_panic_in_apply_names_the_entry_and_the_remedy_and_nothing_of_it_is_read_or_stored() {
    let directory = Directory::new().await;
    plant_in_entry_2();
    let replica = Replica::open(directory.stores().state).expect("it opens");
    let apply = |index: u64, payload: Payload| {
        replica.apply_entry(EntryId { term: 1, leader: 1, index }, EntryBody::Batch(&payload.0))
    };
    apply(1, payload(1, "good", 1)).expect("applied");
    let said = panics::catch(|| apply(2, payload(2, "bad", 500))).expect_err("a panic").to_string();
    assert_says(&said, &["entry 2 (term 1, log time 2026-01-01T00:00:00.002Z)", "a planted panic"]);
    assert_says(&said, &[&format!("CreateScope by \"alice\" (request {}), and 492 more", request_id(2))]);
    assert_says(&said, &["a release with the fix", "quorate recover --before-entry 2 --config"]);
    assert!(panics::catch(|| replica.read().revision()).is_err());
    assert!(!matches!(replica.checkpoint(), Ok(true)));
    replica.store().flush().await.expect("flushed");
    drop(replica);
    assert_eq!(directory.scopes(), [true, false, false]);
}

#[tokio::test]
async fn a_recovery_that_would_panic_names_the_flag_and_changes_nothing() {
    let directory = Directory::new().await;
    let format = || fs::read_to_string(directory.config.data_dir.join("FORMAT")).expect("a format");
    let found = format();
    plant_in_entry_2();
    for before in [None, Some(3)] {
        assert_says(
            &directory.refusal(before).await,
            &["log entry 2 ", "a planted panic", "--before-entry 2"],
        );
    }
    assert_eq!((format(), directory.scopes()), (found, [false; 3]));
    assert_eq!(directory.survivor().await.node.unapplied(), 0..4);
}

#[tokio::test]
async fn a_recovery_keeps_all_before_the_entry_and_its_event_records_the_rest() {
    let directory = Directory::new().await;
    assert_says(&directory.refusal(Some(2)).await, &["nothing needs to be left out", "--force"]);
    plant_in_entry_2();
    assert_says(&directory.refusal(Some(1)).await, &["the first entry that fails is 2", "--force"]);
    let too_early = directory.survivor().await.plan(Some(1), true, NOW).await.expect("a plan");
    assert_eq!(too_early.warnings, ["the first entry that fails is 2, not 1"]);
    let plan = directory.recover(Some(2)).await;
    assert_eq!((plan.left_out.len(), plan.warnings.len()), (2, 0));
    assert_eq!(directory.scopes(), [true, false, false]);
    let event = directory.audit();
    assert_matches!(event.body, Some(v1::event::Body::EpochStarted(_)), "{event:?}");
    assert_says(&event.reason, &["left out log entries 2 to 3 (commands: 2)", &request_id(3).to_string()]);
}

#[tokio::test]
async fn a_crash_before_the_log_is_cleared_brings_no_entry_back() {
    let directory = Directory::new().await;
    plant_in_entry_2();
    directory.recover(Some(2)).await;
    directory.write_log().await;
    bootstrap::begin(&directory.stores(), VERB).await.expect("marked");
    assert_says(&directory.refusal(Some(2)).await, &["omit --before-entry"]);
    directory.recover(None).await;
    assert_eq!(directory.scopes(), [true, false, false]);
    assert_says(&directory.audit().reason, &["left out log entries 2 to 3"]);
}

#[tokio::test]
async fn a_recovery_that_died_in_apply_is_completed_by_a_fix_or_by_the_flag() {
    let (fixed, unfixed) = (Directory::new().await, Directory::new().await);
    fixed.interrupt_a_recovery().await;
    fixed.recover(None).await;
    assert_eq!(fixed.scopes(), [true; 3]);
    plant_in_entry_2();
    unfixed.interrupt_a_recovery().await;
    unfixed.recover(Some(2)).await;
    assert_eq!(unfixed.scopes(), [true, false, false]);
}

#[tokio::test]
async fn an_entry_that_is_applied_or_beyond_the_log_cannot_be_left_out() {
    let directory = Directory::new().await;
    directory.interrupt_a_recovery().await;
    assert_says(&directory.refusal(Some(1)).await, &["entry 1 ", "already", "takes 2 to 3"]);
    for index in [4, u64::MAX] {
        assert_says(&directory.refusal(Some(index)).await, &["beyond the end", "takes 2 to 3"]);
    }
}

#[tokio::test]
async fn a_panic_that_time_brings_back_is_refused_or_announced() {
    let directory = Directory::new().await;
    PANICS_IF.set(|_, stamp| stamp.time >= START + 2);
    for before in [None, Some(2)] {
        let said = directory.refusal(before).await;
        assert_says(&said, &["a timed action", "a planted panic", "would stop the recovered node"]);
        assert!(!said.contains("--before-entry"), "{said}");
    }
    let not_yet_due = directory.survivor().await.plan(Some(2), false, START).await.expect("a plan");
    assert_says(&not_yet_due.warnings.concat(), &["will stop the node again by 2026-01-01T00:00:00.003Z"]);
}
