//! Files for RocksDB that forget what was not synced, on a disk that can be told to fail.

use librocksdb_sys::rocksdb_env_t;
use rocksdb::Env;

// Of `files.cc`.
unsafe extern "C" {
    fn quorate_files_that_forget() -> *mut rocksdb_env_t;
    fn quorate_disk_fails(env: *mut rocksdb_env_t, fails: bool);
}

pub struct Files {
    /// What RocksDB takes them as.
    pub env: Env,
    /// The same, alive as long as that.
    raw: *mut rocksdb_env_t,
}

impl Files {
    pub fn that_forget() -> Self {
        // SAFETY: it asks for nothing.
        let raw = unsafe { quorate_files_that_forget() };
        // SAFETY: it is new, of RocksDB's own form, and nobody else frees it.
        let env = unsafe { Env::from_raw(raw) };
        Self { env, raw }
    }

    /// From now on the disk below them fails, or works again.
    pub fn fail(&self, fails: bool) {
        // SAFETY: `env` keeps it alive, it was made by the other function, and it is locked in there.
        unsafe { quorate_disk_fails(self.raw, fails) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use quorate_store::Batch;
    use quorate_store::Durability;
    use quorate_store::LogStore;
    use quorate_store::Space;
    use quorate_store::Store;
    use quorate_store::StoreError;
    use quorate_store::rocks::RocksStore;

    use super::*;

    /// Otherwise a run on such nodes would show nothing.
    #[test]
    fn what_was_not_synced_is_gone_when_the_files_are_closed() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.set_env(&Files::that_forget().env);
        let db = rocksdb::DB::open(&options, folder.path()).expect("it opens");
        let mut synced = rocksdb::WriteOptions::default();
        synced.set_sync(true);
        db.put_opt("synced", "1", &synced).expect("it is written");
        db.put("not synced", "1").expect("it is written");
        assert!(db.get("not synced").expect("it can be read").is_some());
        drop(db);
        let db = rocksdb::DB::open_default(folder.path()).expect("it opens again");
        assert!(db.get("synced").expect("it can be read").is_some());
        assert!(db.get("not synced").expect("it can be read").is_none());
    }

    /// Appends a record to the log, and returns what its owner is told.
    fn append(log: &dyn LogStore, key: &str) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(Space::Entries, key, "1");
        let (done, told) = mpsc::channel();
        log.submit(batch, Durability::Synced, Box::new(move |result| drop(done.send(result))));
        told.recv().expect("the callback is called")
    }

    #[test]
    fn after_a_sync_that_failed_nothing_is_acknowledged_although_the_disk_works_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = RocksStore::new(folder.path().join("data"));
        let files = Files::that_forget();
        let opened = store.clone().on_files(files.env.clone()).open().expect("it opens");
        append(&*opened.log, "before").expect("the disk works");
        files.fail(true);
        let failed = append(&*opened.log, "meanwhile").expect_err("the disk fails");
        assert!(failed.problem.contains("the disk failed: check it, then start the node again"), "{failed}");
        files.fail(false);
        append(&*opened.log, "afterwards").expect_err("nobody knows what the disk has");
        drop(opened);

        let log = store.open().expect("it opens again").log;
        let is_there = |key: &str| log.get(Space::Entries, key.as_bytes()).expect("it can be read").is_some();
        assert_eq!(["before", "meanwhile", "afterwards"].map(is_there), [true, false, false]);
    }
}
