//! The bytes in which a node stores what it has: they change only together with a number by which older
//! data are told apart, so that none is ever read as something else.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::sync::Arc;

use openraft::storage::RaftLogStorage as _;
use quorate_engine::projection;
use quorate_engine::projection::runner::{Next, Runner};
use quorate_engine::raft::Log;
use quorate_engine::raft::types::Vote;
use quorate_engine::replica::{Replica as Applied, records};
use quorate_node::journal;
use quorate_store::rocks::RocksStore;
use quorate_store::simulated::{Disk, SimulatedStore};
use quorate_store::{Space, Store as _};
use sha2::{Digest as _, Sha256};

use crate::support::*;

/// What is stored of one history, by the layout and the versions of the projections that store it.
const LAYOUT: &str = "\
quorate data 12
Meta 9ed3237ce646ce13
Entries a12e26395f09af22
Events ba62fecee16bec11
Rows 31a2e1f0d853980f
Holds 1a23307594246b74
Closed 4350d4df43cea325
Requests 87d5c992c7e6ef53
proofs 1 afc4aa50946fa435
usage 3 9e19ada6489d14c6
history 4 3f510700e95fbdde
holders 3 991209bbf4ed2777
denials 1 23fa932902edc09d
costs 1 036150ec6a9efa27
";

#[tokio::test]
async fn what_is_stored_changes_only_with_the_number_of_its_layout() {
    const LENGTH: u64 = 60;
    let disk = Disk::new(29);
    let opened = SimulatedStore::new(Arc::clone(&disk)).open().expect("the store opens");
    let mut log = Log::open(opened.log).expect("the log opens");
    log.save_vote(&Vote { leader_id: log_id(1, 0).leader_id, committed: true }).await.expect("it is saved");
    // So many reservations that their entry is compressed.
    let entries = || history(LENGTH).into_iter().chain([crowd(LENGTH, 500)]).collect::<Vec<_>>();
    append(&mut log, entries()).await;
    let applied = Applied::open(opened.state).expect("the state opens");
    apply(&applied, entries()).await;
    assert!(applied.checkpoint().expect("it is written"), "there was something to write");
    let mut runner = Runner::open(journal(&applied), projection::all()).expect("no projections");
    while runner.step(0, true).expect("it folds") != Next::Idle {}

    // As a node of this build marks its data.
    let folder = temp_dir();
    drop(RocksStore::new(folder.path().join("data")).open().expect("the store opens"));
    let mut layout =
        fs::read_to_string(folder.path().join("data/FORMAT")).expect("it says which layout it has");
    let others = [Space::Meta, Space::Entries, Space::Events];
    for space in others.iter().chain(records::WITH_REQUESTS).copied() {
        writeln!(layout, "{space:?} {}", digest(disk.content(space).into_iter())).expect("it is a text");
    }
    for progress in runner.progress() {
        let about = progress.about;
        // How far it has come stands in the first of them.
        let records =
            BTreeSet::from([Space::Views, about.space]).into_iter().flat_map(|space| disk.content(space));
        let records = records.filter(|(key, _)| key[0] == about.number);
        writeln!(layout, "{} {} {}", about.name, about.version, digest(records)).expect("it is a text");
    }
    assert_eq!(
        layout, LAYOUT,
        "this program stores the same history in other bytes than the one before it. Raise the number in \
         FORMAT of the store, or the version of the projection, unless what was stored by the program before \
         is still read as what it says, and then write down here what is on the left"
    );
}

/// Of records with their keys.
pub fn digest<V: AsRef<[u8]>>(records: impl Iterator<Item = (Vec<u8>, V)>) -> String {
    let mut digest = Sha256::new();
    let mut count = 0;
    for (key, value) in records {
        for part in [&key[..], value.as_ref()] {
            digest.update((part.len() as u64).to_be_bytes());
            digest.update(part);
        }
        count += 1;
    }
    assert!(count > 0, "nothing is stored there");
    digest.finalize()[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}
