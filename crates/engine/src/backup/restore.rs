//! From a backup to the data directory of a member of a new cluster.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_codec::proof::signed_note::{NoteSigner, NoteVerifier, signer_name};
use quorate_config::Config;
use quorate_ledger::Revision;
use quorate_proto::v1;
use quorate_store::rocks::RocksStore;
use quorate_store::{Batch, Store as _};

use super::roll_forward::{Reached, RollForward};
use super::verify::Verified;
use super::{BackupError, refill, verify};
use crate::archive::lineage::Lineages;
use crate::raft::bootstrap::Bootstrap;
use crate::raft::identity::Identity;
use crate::raft::{Member, NodeId, bootstrap};

/// Marks a directory until its restore is complete.
pub(super) const VERB: &str = "quorate backup restore";

/// What a new file system has in its root.
const LOST_AND_FOUND: &str = "lost+found";

pub struct Restored {
    pub backup: Verified,
    pub reached: Reached,
    /// The last of the backup's omitted events that no archive had; 0 for none.
    pub missing_through: Revision,
}

/// Fills the data directory of `config`, which must be empty or absent, and is so again after an error. Without
/// a `file` it starts from the empty ledger. `archive` has the events that the backup omits. `secret` is what the node will sign with.
pub async fn restore(
    config: &Config,
    file: Option<impl Read>,
    keys: &[NoteVerifier],
    archive: Option<&Lineages>,
    forward: impl FnOnce(&Verified) -> Result<Option<RollForward>, BackupError>,
    secret: [u8; 32],
) -> Result<Restored, BackupError> {
    let members = members(config)?;
    let data_dir = &config.data_dir;
    if !entries(data_dir).map_err(|error| unusable(data_dir, &error))?.is_empty() {
        return Err(BackupError::Refused(format!(
            "the data directory {} is not empty; a restore never overwrites data: move it away, or name another one",
            data_dir.display()
        )));
    }
    let existed = data_dir.exists();
    // Not cleared away if this fails: another restore may have the lock.
    let stores = RocksStore::new(data_dir.clone()).open()?;
    let restored = async {
        bootstrap::begin(&stores, VERB).await?;
        let identity = Identity { cluster: config.cluster.clone(), node_id: config.node_id };
        identity.claim(&*stores.log, secret).await.map_err(BackupError::failed)?;
        let backup = match file {
            Some(file) => verify::read(file, keys, |space, records| {
                let mut batch = Batch::default();
                records.into_iter().for_each(|record| batch.put(space, record.key, record.value));
                Ok(stores.state.write(batch)?)
            })?,
            None => {
                let signer = NoteSigner::new(signer_name(&config.cluster, config.node_id), &secret);
                Verified::of_empty_ledger(signer.verifier())
            }
        };
        stores.state.raise_format(backup.header.version)?;
        let forward = forward(&backup)?;
        let missing_through = refill::run(&*stores.state, &backup, archive)?;
        let reached = match forward {
            Some(forward) => forward.run(&*stores.state, &backup, keys)?,
            None => Reached::of(&backup),
        };
        if backup.bytes == 0 && reached.revision == 0 {
            return Err(BackupError::Refused("the target is before the ledger's first event".to_owned()));
        }
        let Reached { revision, time, position: after, epoch, root, .. } = reached;
        let (cause, mut history) = (v1::EpochCause::Restore, root.0.to_vec());
        // Members that lack different events must refuse each other.
        history.extend(missing_through.to_be_bytes().into_iter().filter(|_| missing_through > 0));
        let earlier = backup.applied.lineage.map_or(0, |lineage| lineage.missing_through);
        Bootstrap {
            revision,
            time,
            after,
            epoch: epoch + 1,
            cause,
            history,
            members,
            missing_through: missing_through.max(earlier),
        }
        .write(&stores, None)
        .await?;
        Ok(Restored { backup, reached, missing_through })
    }
    .await;
    drop(stores);
    restored.map_err(|error| match clear(data_dir, existed) {
        Ok(()) => error,
        Err(left) => BackupError::Failed(format!("{error}; remove {} ({left})", data_dir.display())),
    })
}

/// Without keys: each node makes its own, and the first leader records them.
fn members(config: &Config) -> Result<BTreeMap<NodeId, Member>, BackupError> {
    if config.members.is_empty() {
        let problem =
            "the configuration has no `members`; name every node of the new cluster, this one included";
        return Err(BackupError::Refused(problem.to_owned()));
    }
    Ok(config.members.iter().map(|member| (member.node_id, super::member(member))).collect())
}

fn entries(data_dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(data_dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| !path.ends_with(LOST_AND_FOUND));
    Ok(paths)
}

/// A directory that was there stays: it may be a mount point, or have an owner of its own.
fn clear(data_dir: &Path, existed: bool) -> io::Result<()> {
    for path in entries(data_dir)? {
        if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    if existed { Ok(()) } else { fs::remove_dir(data_dir) }
}

fn unusable(data_dir: &Path, error: &io::Error) -> BackupError {
    BackupError::Failed(format!("read the data directory {}: {error}", data_dir.display()))
}
