//! Folders and small files, changed so that a crash leaves the old or the new: the lock of the
//! data directory, folders that vanish with their owner, durable replacement of a file.
//!
//! Knows nothing of RocksDB.

use std::fs::{File, Permissions, TryLockError};
use std::io::Write;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use super::explain::failed;
use crate::StoreError;

/// The right to use a data directory. Whatever touches the directory keeps it alive, so that a
/// second open can never clean away what is still in use.
#[derive(Debug)]
pub(super) struct DirectoryLock {
    _file: File,
    /// The file that says that a read has met corruption.
    damage_marker: PathBuf,
}

impl DirectoryLock {
    pub(super) fn take(data_dir: &Path) -> Result<Arc<Self>, StoreError> {
        const ACTION: &str = "lock the data directory";
        let path = data_dir.join("LOCK");
        let file = File::create(&path).map_err(failed(ACTION, &path))?;
        match file.try_lock() {
            Ok(()) => Ok(Arc::new(Self { _file: file, damage_marker: data_dir.join("DAMAGED") })),
            Err(TryLockError::WouldBlock) => {
                let problem = format!("another process is using the data directory {}", data_dir.display());
                Err(StoreError::new(ACTION, problem))
            }
            Err(TryLockError::Error(error)) => Err(failed(ACTION, &path)(error)),
        }
    }

    /// A start reads few tables, so without a marker a damaged node would come back as healthy.
    pub(super) fn remember_damage(&self, error: StoreError) -> StoreError {
        if error.is_corruption()
            && !self.damage_marker.exists()
            && let Err(failure) = replace_file("record the damage", &self.damage_marker, error.to_string())
        {
            tracing::error!(%failure, "the next start may not notice the damage");
        }
        error
    }

    /// Runs `verify` if damage was met, and forgets the damage once that passes.
    pub(super) fn verify_if_damaged(
        &self,
        verify: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        if !self.damage_marker.exists() {
            return Ok(());
        }
        tracing::warn!("this node has met damaged data, so it verifies all checksums before it starts");
        verify()?;
        fs::remove_file(&self.damage_marker).map_err(failed("forget the damage", &self.damage_marker))
    }
}

/// A folder that is removed with its owner, unless it is kept.
#[derive(Debug)]
pub(super) struct TemporaryFolder {
    path: PathBuf,
    kept: bool,
    _lock: Arc<DirectoryLock>,
}

impl TemporaryFolder {
    /// Takes charge of the folder at `path`.
    pub(super) fn of(path: PathBuf, lock: Arc<DirectoryLock>) -> Self {
        Self { path, kept: false, _lock: lock }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Gives the folder up without removing it.
    pub(super) fn keep(mut self) {
        self.kept = true;
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        if self.kept {
            return;
        }
        match fs::remove_dir_all(&self.path) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            // It only costs space, until the next start clears it away.
            Err(error) => tracing::warn!(path = %self.path.display(), %error, "folder could not be removed"),
        }
    }
}

/// Makes the entries of a folder durable: files created in it, renamed into it, removed from it.
pub(super) fn sync_folder(action: &'static str, path: &Path) -> Result<(), StoreError> {
    File::open(path).and_then(|folder| folder.sync_all()).map_err(failed(action, path))
}

/// On macOS, the `fsync` of RocksDB leaves data in the drive's cache. The standard library's sync empties all of it.
pub(super) fn flush_drive_cache(action: &'static str, path: &Path) -> Result<(), StoreError> {
    if cfg!(target_os = "macos") { sync_folder(action, path) } else { Ok(()) }
}

/// Closes a folder, if it exists, to all but its owner. Some file systems have no modes, so a failure is only logged.
pub(super) fn make_private(path: &Path) {
    let closed = fs::metadata(path).and_then(|found| match found.permissions().mode() {
        mode if mode & 0o077 == 0 => Ok(()),
        mode => fs::set_permissions(path, Permissions::from_mode(mode & !0o077)),
    });
    match closed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "other users can read this folder");
        }
        _ => {}
    }
}

/// Replaces the file at `path`: after a crash it has its old content or the new one, never a mix.
pub fn replace_file(action: &'static str, path: &Path, content: impl AsRef<[u8]>) -> Result<(), StoreError> {
    let fresh = path.with_extension("new");
    let mut file = File::create(&fresh).map_err(failed(action, &fresh))?;
    file.write_all(content.as_ref()).map_err(failed(action, &fresh))?;
    file.sync_all().map_err(failed(action, &fresh))?;
    fs::rename(&fresh, path).map_err(failed(action, path))?;
    sync_folder(action, path.parent().unwrap_or(Path::new(".")))
}

/// The content of a small text file, or None when it is not there.
pub(super) fn read_file(action: &'static str, path: &Path) -> Result<Option<String>, StoreError> {
    match fs::read(path) {
        // Damage is reported by who knows what it should say.
        Ok(content) => Ok(Some(String::from_utf8_lossy(&content).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(action, path)(error)),
    }
}

/// Removes the entries of a folder whose name is `unwanted`.
pub(super) fn remove_entries(
    action: &'static str,
    folder: &Path,
    unwanted: impl Fn(&str) -> bool,
) -> Result<(), StoreError> {
    for entry in fs::read_dir(folder).map_err(failed(action, folder))? {
        let entry = entry.map_err(failed(action, folder))?;
        if !entry.file_name().to_str().is_some_and(&unwanted) {
            continue;
        }
        let path = entry.path();
        let is_folder = entry.file_type().map_err(failed(action, &path))?.is_dir();
        let removed = if is_folder { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.map_err(failed(action, &path))?;
    }
    Ok(())
}
