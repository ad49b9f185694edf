//! Opening a log in spite of a loss, for the last survivor of a cluster.
//!
//! Knows nothing of what is made of it.

use std::fs;
use std::path::Path;

use super::explain::failed;
use super::folder::sync_folder;
use super::high_water::{Found, Mark};
use super::{RocksStore, high_water};
use crate::{Opened, StoreError};

const KEEP: &str = "keep a copy of the damaged log";

/// Where the log is kept as it was found.
const COPY: &str = "log.damaged";

/// What an open does about a log that lacks what may have been acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnLoss {
    Refuse,
    Salvage,
}

impl RocksStore {
    /// Opens what is left even if the log lacks what may have been acknowledged, and says in words what is missing.
    /// Where nothing is, this is an ordinary open.
    ///
    /// The log is then a prefix of what was written, so it may end before the state. An ordinary open goes on refusing
    /// the directory until the first synced write to this log, by which the caller accepts the loss.
    pub fn salvage(&self) -> Result<(Opened, Option<String>), StoreError> {
        self.open_with(OnLoss::Salvage)
    }
}

/// Keeps the evidence, and the refusal, which the open is about to take the grounds from.
pub(super) fn prepare(data_dir: &Path, found: Found) -> Result<(), StoreError> {
    keep_copy(data_dir)?;
    high_water::replace(data_dir, Mark { is_salvaged: true, ..found.mark().unwrap_or_default() }).map(drop)
}

fn keep_copy(data_dir: &Path) -> Result<(), StoreError> {
    let (log, copy) = (data_dir.join("log"), data_dir.join(COPY));
    if copy.exists() {
        return Ok(());
    }
    let unfinished = copy.with_extension("unfinished");
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(failed(KEEP, &unfinished))?;
    }
    fs::create_dir(&unfinished).map_err(failed(KEEP, &unfinished))?;
    for entry in fs::read_dir(&log).map_err(failed(KEEP, &log))? {
        let entry = entry.map_err(failed(KEEP, &log))?;
        let (from, to) = (entry.path(), unfinished.join(entry.file_name()));
        // Tables never change.
        let is_linked = from.extension().is_some_and(|it| it == "sst") && fs::hard_link(&from, &to).is_ok();
        if !is_linked && from.is_file() {
            fs::copy(&from, &to).and_then(|_| fs::File::open(&to)?.sync_all()).map_err(failed(KEEP, &to))?;
        }
    }
    sync_folder(KEEP, &unfinished)?;
    fs::rename(&unfinished, &copy).map_err(failed(KEEP, &copy))?;
    sync_folder(KEEP, data_dir)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::super::records;
    use super::*;
    use crate::{Batch, Durability, Space, Store as _};

    fn append(opened: &Opened, key: &str) {
        let mut batch = Batch::default();
        batch.put(Space::Entries, key, "entry");
        let (done, told) = mpsc::channel();
        opened.log.submit(batch, Durability::Synced, Box::new(move |result| drop(done.send(result))));
        told.recv().unwrap().unwrap();
    }

    fn has(opened: &Opened) -> [bool; 3] {
        ["a", "b", "c"].map(|key| opened.log.get(Space::Entries, key.as_bytes()).unwrap().is_some())
    }

    /// A store with "a" and "b", and its WAL.
    fn written(folder: &Path) -> (RocksStore, std::path::PathBuf) {
        let store = RocksStore::new(folder.to_owned());
        let (opened, loss) = store.salvage().unwrap();
        assert_eq!(loss, None);
        append(&opened, "a");
        append(&opened, "b");
        (store, records::wals("test", &folder.join("log")).unwrap().pop().unwrap())
    }

    #[test]
    fn a_short_log_is_salvaged_and_refused_until_the_loss_is_accepted() {
        let folder = tempfile::tempdir().unwrap();
        let (store, wal) = written(folder.path());
        let mut content = fs::read(&wal).unwrap();
        let second_type = content.len() / 2 + 6;
        content[second_type] = 5;
        fs::write(&wal, &content).unwrap();
        for _ in 0..2 {
            assert!(store.open().is_err());
            let (opened, loss) = store.salvage().unwrap();
            assert!(loss.unwrap().contains("up to number 1, but its high-water mark is 2"));
            assert_eq!(has(&opened), [true, false, false]);
        }
        assert_eq!(fs::read(folder.path().join(COPY).join(wal.file_name().unwrap())).unwrap(), content);
        append(&store.salvage().unwrap().0, "c");
        assert_eq!(has(&store.open().unwrap()), [true, false, true]);
    }

    #[test]
    fn a_look_at_a_log_without_its_mark_does_not_clear_it() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = written(folder.path());
        fs::remove_file(folder.path().join(high_water::FILE)).unwrap();
        assert!(store.salvage().unwrap().1.unwrap().contains("is missing or corrupt"));
        assert!(store.open().err().unwrap().problem.contains("did not finish"));
        append(&store.salvage().unwrap().0, "c");
        assert_eq!(has(&store.open().unwrap()), [true; 3]);
    }
}
