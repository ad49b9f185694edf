//! The production store: two RocksDB instances below one data directory.
//!
//! ```text
//! LOCK                  held by the process that uses the directory
//! FORMAT                the layout, and the rules by which what is there was decided; written last when the
//!                       directory is made
//! HIGH_WATER            how far the log may have been acknowledged
//! log/                  the log: meta, entries; WAL on
//! log/HAS_HIGH_WATER    says that the mark has to be there
//! log.damaged/          the log as it was before it was salvaged
//! state/POINTER         names the live generation
//! state/generation-N/   the state: its meta and all other spaces; no WAL
//! state/incoming-N/     a snapshot that is being received
//! snapshots/N/          a snapshot that is being sent
//! ```
//!
//! Knows nothing of what keys and values mean.

mod background;
mod engine;
mod explain;
pub mod folder;
mod generation;
mod high_water;
mod log;
mod medium;
mod options;
mod records;
mod recovery;
mod salvage;
mod small_files;
mod snapshot;
mod state;
mod threads;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocksdb::Env;

use self::engine::{Engine, Instance};
use self::explain::failed;
use self::folder::DirectoryLock;
use self::high_water::{Found, HighWater};
use self::log::RocksLog;
use self::medium::Disk;
pub use self::medium::free_bytes;
use self::options::Shared;
use self::recovery::Survey;
use self::salvage::OnLoss;
use self::state::RocksState;
use super::{FORMAT, NEWEST_FORMAT, Opened, Store, StoreError};

const OPEN: &str = "open the data directory";

/// What the file `FORMAT` says.
fn name_of(format: u32) -> String {
    format!("quorate data {format}\n")
}

/// Keeps a node's data in a directory.
#[derive(Clone)]
pub struct RocksStore {
    data_dir: PathBuf,
    files: Option<Env>,
}

impl RocksStore {
    /// A store in `data_dir`, which is made when it is not there.
    pub fn new(data_dir: PathBuf) -> Self {
        Self { data_dir, files: None }
    }

    /// The same on other files than those of the operating system, as far as RocksDB opens them: such as
    /// forget what was not synced.
    #[must_use]
    pub fn on_files(self, files: Env) -> Self {
        Self { files: Some(files), ..self }
    }

    /// Opens both stores, and says what the log has lost.
    fn open_with(&self, on_loss: OnLoss) -> Result<(Opened, Option<String>), StoreError> {
        let data_dir = &self.data_dir;
        fs::create_dir_all(data_dir).map_err(failed(OPEN, data_dir))?;
        let lock = DirectoryLock::take(data_dir)?;
        let (format, found) = (format_of(data_dir)?, Found::read(data_dir)?);
        let create = format.is_none() && !found.has_data();
        let shared = Shared::new(self.files.clone());

        let survey = Survey::of(data_dir, create, &shared)?;
        let loss = survey.loss(found);
        match (&loss, on_loss) {
            (None, _) => {}
            (Some(loss), OnLoss::Refuse) => return Err(survey.refusal(loss)),
            (Some(_), OnLoss::Salvage) => salvage::prepare(data_dir, found)?,
        }
        survey.cut_tails()?;
        let log = Engine::open(&data_dir.join("log"), Instance::Log, create, &shared, Arc::clone(&lock))?;
        let mut high_water = HighWater::new(data_dir, survey.mark_of(&log)?);
        if loss.is_none() {
            high_water.raise(log.sequence())?;
        }

        let state = RocksState::open(data_dir, create, shared, Arc::clone(&lock))?;
        // An older release left them readable. The directory itself may be a mount point, or have other uses.
        for name in ["log", "log.damaged", "state", "snapshots"] {
            folder::make_private(&data_dir.join(name));
        }
        lock.verify_if_damaged(|| log.read_all(&|| true).and_then(|()| state.read_all()))?;
        if format.is_none() {
            complete(data_dir)?;
        }
        let (log, state) = (Arc::new(RocksLog::start(log, high_water)?), Arc::new(state));
        let (data_dir, watched) = (data_dir.clone(), (Arc::downgrade(&log), Arc::downgrade(&state)));
        let medium = Arc::new(Disk { data_dir, log: watched.0, state: watched.1 });
        Ok((Opened { log, state, medium }, loss))
    }
}

impl Store for RocksStore {
    fn open(&self) -> Result<Opened, StoreError> {
        self.open_with(OnLoss::Refuse).map(|(opened, _)| opened)
    }

    fn has_data(&self) -> bool {
        !matches!(self.data_dir.join("log").try_exists(), Ok(false))
    }
}

/// The format of a directory that has been made to the end. From then on a part that is missing is a part
/// that was lost, and is never made anew: a node that forgot its vote could vote twice.
fn format_of(data_dir: &Path) -> Result<Option<u32>, StoreError> {
    let path = data_dir.join("FORMAT");
    let Some(name) = folder::read_file(OPEN, &path)? else {
        return Ok(None);
    };
    let (path, says) = (path.display(), name.trim_end());
    let problem = match (7..=NEWEST_FORMAT).find(|format| name == name_of(*format)) {
        Some(format @ FORMAT..) => return Ok(Some(format)),
        Some(_) => format!(
            "{path} says {says:?}, and this release opens format {FORMAT} and later; start the node once with \
             release 0.1.2, which converts the directory, and then with this release"
        ),
        None => format!("{path} says {says:?}, which this version cannot read"),
    };
    Err(StoreError::new(OPEN, problem))
}

fn raise_format(data_dir: &Path, format: u32) -> Result<(), StoreError> {
    if format_of(data_dir)? >= Some(format) {
        return Ok(());
    }
    folder::replace_file("raise the storage format", &data_dir.join("FORMAT"), name_of(format))
}

fn complete(data_dir: &Path) -> Result<(), StoreError> {
    folder::replace_file(OPEN, &data_dir.join("FORMAT"), name_of(FORMAT))?;
    // The directory itself may be new.
    let absolute = fs::canonicalize(data_dir).map_err(failed(OPEN, data_dir))?;
    match absolute.parent() {
        Some(parent) => folder::sync_folder(OPEN, parent),
        None => Ok(()),
    }
}
