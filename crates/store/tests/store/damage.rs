//! Sweeps of damage over a closed store. Whatever happens to it, its log has everything that was acknowledged, or it
//! refuses to open and says why.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_store::rocks::RocksStore;
use quorate_store::{Batch, Durability, Opened, Space, Store as _, StoreError};
use tempfile::TempDir;

use crate::support::*;
use crate::wal;
use crate::wal::{Harm, Image};

const MARK: &str = "HIGH_WATER";

/// Where the second slot of the mark begins, and how much of a slot is used.
const SLOT: usize = 4096;
const SLOT_USED: usize = 36;

type Content = Vec<(Vec<u8>, Vec<u8>)>;

/// A data directory, and what its log has acknowledged.
struct Node {
    dir: TempDir,
    acknowledged: Content,
}

impl Node {
    /// In each of its lives it votes, appends, and truncates what it has appended. Its last write is a vote.
    async fn after(lives: usize) -> Self {
        let mut node = Self { dir: temp_dir(), acknowledged: Vec::new() };
        for life in 0..lives {
            let opened = node.open().unwrap();
            opened.state.write(numbered(life)).unwrap();
            opened.state.flush().await.unwrap();
            let mut truncation = Batch::default();
            truncation.delete_range(Space::Entries, key(life + 1), key(usize::MAX));
            let entries = [life, life + 1].map(|index| put(Space::Entries, key(index), "entry"));
            for batch in entries.into_iter().chain([truncation, put(Space::Meta, "vote", key(life))]) {
                append(&opened.log, batch).await.unwrap();
            }
            node.acknowledged = content(&opened).unwrap();
        }
        node
    }

    fn path(&self, within: &str) -> PathBuf {
        self.dir.path().join(within)
    }

    fn wal(&self) -> PathBuf {
        wal::newest(&self.path("log"), ".log")
    }

    fn open(&self) -> Result<Opened, StoreError> {
        RocksStore::new(self.dir.path().to_owned()).open()
    }

    /// Why it refuses; None when it has lost nothing.
    #[track_caller]
    fn refusal(&self, case: &str) -> Option<String> {
        match self.open().and_then(|opened| content(&opened)) {
            Ok(content) => {
                assert_eq!(content, self.acknowledged, "{case}: it opens with something else");
                None
            }
            Err(error) => {
                let said = error.to_string();
                let remedies = ["this node must be replaced", "quorate recover", "quorate backup restore"];
                let is_of_format = said.contains("FORMAT says");
                assert!(is_of_format || remedies.iter().all(|it| said.contains(it)), "{case}: {said}");
                Some(said)
            }
        }
    }

    /// Does each harm to the file as it is now, and returns how many were refused.
    #[track_caller]
    fn sweep(&self, path: &Path, harms: impl IntoIterator<Item = Harm>) -> usize {
        let image = Image::of(self.dir.path());
        let mut refused = 0;
        for harm in harms {
            harm.inflict(path);
            refused += usize::from(self.refusal(&format!("{harm:?} of {}", path.display())).is_some());
            image.restore();
        }
        refused
    }

    /// Votes as a release does that knows no mark.
    fn vote_as_released(&mut self) {
        let columns = ["default", "meta", "entries"];
        let db = rocksdb::DB::open_cf(&rocksdb::Options::default(), self.path("log"), columns).unwrap();
        for vote in ["older", "newer"] {
            db.put_cf(db.cf_handle("meta").unwrap(), "vote", vote).unwrap();
        }
        self.acknowledged[0].1 = b"newer".to_vec();
    }
}

fn content(opened: &Opened) -> Result<Content, StoreError> {
    let mut all = Vec::new();
    for space in [Space::Meta, Space::Entries] {
        opened.log.scan(space, b"", &[0xFF; 9], &mut |key, value| {
            all.push((key.to_vec(), value.to_vec()));
            true
        })?;
    }
    Ok(all)
}

fn length(path: &Path) -> usize {
    fs::read(path).unwrap().len()
}

fn flips(at: usize) -> impl Iterator<Item = Harm> {
    (0..8).map(move |bit| Harm::Flip(at, 1 << bit))
}

#[tokio::test]
async fn every_flip_and_every_cut_of_an_acknowledged_wal_is_refused() {
    for lives in [1, 2] {
        let node = Node::after(lives).await;
        let (wal, bytes) = (node.wal(), length(&node.wal()));
        // Each bit of the headers, and one of every byte.
        let headers = wal::records(&wal).into_iter().flat_map(|at| at + wal::LENGTH..at + wal::HEADER);
        let each = (0..bytes).flat_map(|at| [Harm::Flip(at, 1 << (at % 8)), Harm::Truncate(at)]);
        let zeros = wal::records(&wal).into_iter().map(Harm::Zero);
        let harms: Vec<_> = headers.flat_map(flips).chain(each).chain(zeros).chain([Harm::Remove]).collect();
        assert_eq!(node.sweep(&wal, harms.clone()), harms.len());
        assert_eq!(node.refusal("as it was"), None);
    }
}

#[tokio::test]
async fn a_refusal_says_what_is_missing_and_changes_nothing() {
    let node = Node::after(1).await;
    let last = *wal::records(&node.wal()).last().unwrap();
    Harm::Flip(last + wal::LENGTH + 1, 1).inflict(&node.wal());
    let damaged = Image::of(node.dir.path());
    for _ in 0..2 {
        let said = node.refusal("a longer last record").unwrap();
        assert!(said.contains("up to number 3, but its high-water mark is 4"), "{said}");
        assert!(said.contains(&format!(".log has an incomplete record at byte {last}")), "{said}");
        assert!(Image::of(node.dir.path()) == damaged, "the files are evidence");
    }
}

#[tokio::test]
async fn no_file_is_removed_or_emptied_unnoticed_unless_nothing_is_lost() {
    for lives in [1, 3] {
        let node = Node::after(lives).await;
        let sweep = |path: &PathBuf| node.sweep(path, [Harm::Remove, Harm::Truncate(0)]);
        let refused: usize = wal::files(node.dir.path()).iter().map(sweep).sum();
        assert!(refused >= 14, "{refused}");
    }
}

#[tokio::test]
async fn every_flip_and_every_cut_of_the_manifest_of_the_log_is_refused() {
    let node = Node::after(2).await;
    let manifest = wal::newest(&node.path("log"), "MANIFEST");
    let types = wal::records(&manifest).into_iter().flat_map(|at| flips(at + wal::TYPE));
    let each = (0..length(&manifest)).flat_map(|at| [Harm::Flip(at, 1 << (at % 8)), Harm::Truncate(at)]);
    let harms: Vec<_> = types.chain(each).collect();
    assert_eq!(node.sweep(&manifest, harms.clone()), harms.len());
}

#[tokio::test]
async fn a_flipped_record_type_in_the_manifest_of_the_state_is_refused() {
    let node = Node::after(1).await;
    let manifest = wal::newest(&node.path("state"), "MANIFEST");
    let harms: Vec<_> = wal::records(&manifest).iter().map(|at| Harm::Flip(at + wal::TYPE, 4)).collect();
    assert_eq!(node.sweep(&manifest, harms.clone()), harms.len());
}

#[tokio::test]
async fn a_gap_between_two_wals_is_refused() {
    let node = Node::after(2).await;
    // As between the switch to a new WAL and the end of the flush.
    let (older, middle) = (node.wal(), wal::records(&node.wal())[2]);
    fs::write(node.path("log/000099.log"), &fs::read(&older).unwrap()[middle..]).unwrap();
    Harm::Truncate(middle).inflict(&older);
    assert_eq!(node.sweep(&older, (0..middle).map(Harm::Truncate).chain([Harm::Remove])), middle + 1);
    assert_eq!(node.refusal("both are whole"), None);
}

#[tokio::test]
async fn a_vote_is_not_lost_with_a_wal_whose_entries_were_flushed() {
    let node = Node::after(1).await;
    let (log, first) = (node.open().unwrap().log, node.wal());
    let tables = || names_in(&node.path("log")).iter().filter(|name| name.ends_with(".sst")).count();
    let before = tables();
    append(&log, put(Space::Meta, "vote", "newer")).await.unwrap();
    let mut index = 0;
    while tables() == before || (first.exists() && index < 100) {
        index += 1;
        append(&log, put(Space::Entries, key(index), vec![7; 1 << 20])).await.unwrap();
    }
    drop(log);
    drop(fs::remove_file(first));
    match node.open() {
        Ok(opened) => assert_eq!(opened.log.get(Space::Meta, b"vote").unwrap().unwrap(), "newer"),
        // The close came before the flush was done.
        Err(error) => assert!(error.problem.contains("high-water mark"), "{error}"),
    }
}

#[tokio::test]
async fn a_damaged_mark_never_hides_a_lost_write() {
    for lives in [1, 2] {
        let node = Node::after(lives).await;
        let used = (0..SLOT_USED).chain(SLOT..SLOT + SLOT_USED).step_by(5);
        let cuts = [0, 1, SLOT, SLOT + 1].map(Harm::Truncate);
        let harms: Vec<_> = used.map(|at| Harm::Flip(at, 1)).chain(cuts).chain([Harm::Remove]).collect();
        node.sweep(&node.path(MARK), harms.clone());
        Harm::Truncate(*wal::records(&node.wal()).last().unwrap()).inflict(&node.wal());
        assert_eq!(node.sweep(&node.path(MARK), harms.clone()), harms.len());
    }
}

#[tokio::test]
async fn a_torn_write_of_the_mark_is_harmless() {
    let mut node = Node::after(1).await;
    for writes in [1, 2] {
        let opened = node.open().unwrap();
        let mut before = Vec::new();
        for write in 0..writes {
            before = fs::read(node.path(MARK)).unwrap();
            append(&opened.log, put(Space::Meta, "vote", key(write))).await.unwrap();
        }
        node.acknowledged = content(&opened).unwrap();
        drop(opened);
        let after = fs::read(node.path(MARK)).unwrap();
        let changed = before.iter().zip(&after).position(|(old, new)| old != new).unwrap();
        fs::write(node.path(MARK), [&after[..=changed], &before[changed + 1..]].concat()).unwrap();
        assert_eq!(node.refusal("a torn slot"), None);
    }
}

#[tokio::test]
async fn a_torn_write_that_was_never_acknowledged_is_harmless() {
    for bytes in [10, 100_000] {
        let node = Node::after(1).await;
        let log = node.open().unwrap().log;
        // The crash comes before the mark is raised.
        let mark = fs::read(node.path(MARK)).unwrap();
        append(&log, put(Space::Entries, key(9), vec![7; bytes])).await.unwrap();
        drop(log);
        fs::write(node.path(MARK), mark).unwrap();
        let (wal, end) = (node.wal(), length(&node.wal()));
        let places = [0, 3, wal::HEADER, end / 2, end - 1];
        let harms = places.into_iter().flat_map(|at| [Harm::Truncate(at), Harm::Zero(at), Harm::Flip(at, 1)]);
        assert_eq!(node.sweep(&wal, harms.chain([Harm::Flip(wal::TYPE, 4)])), 0);
    }
}

#[tokio::test]
async fn what_an_open_finds_beyond_the_mark_is_covered_from_then_on() {
    let node = Node::after(1).await;
    let log = node.open().unwrap().log;
    submit(&log, put(Space::Entries, key(9), "entry"), Durability::Lazy).await.unwrap().unwrap();
    drop(log);
    let before = Image::of(&node.path("log"));
    // A leader may now be told that the entry is there, without another write.
    drop(node.open().unwrap());
    before.restore();
    assert_eq!(node.sweep(&node.wal(), [Harm::Truncate(0)]), 1);
}

#[tokio::test]
async fn a_log_that_went_back_to_the_release_opens_and_is_not_cut_at_its_old_mark() {
    for has_mark in [true, false] {
        let mut node = Node::after(1).await;
        if !has_mark {
            [MARK, "log/HAS_HIGH_WATER"].iter().for_each(|file| Harm::Remove.inflict(&node.path(file)));
        }
        node.vote_as_released();
        let (wal, last) = (node.wal(), wal::records(&node.wal())[1]);
        assert_eq!(node.sweep(&wal, [Harm::Flip(last + wal::HEADER, 1), Harm::Flip(last + wal::TYPE, 4)]), 2);
        assert_eq!(node.sweep(&wal, [Harm::Append(vec![9; 20]), Harm::Append(vec![0; 20])]), 0);
        assert_eq!(node.refusal("as it was left"), None);
        let table = wal::newest(&node.path("log"), ".sst");
        assert_eq!(node.sweep(&table, [Harm::Remove]) + node.sweep(&node.path(MARK), [Harm::Remove]), 2);
    }
}
