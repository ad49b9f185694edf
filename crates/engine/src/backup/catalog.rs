//! The scheduled backups in a destination, of all its clusters, ledgers and lineages.

use quorate_config::BackupSettings;

use super::destination::{Destination, DestinationError, parse_name};
use super::ownership::folder_in;
use crate::archive::lineage::Folder;

/// A backup, as far as its name tells.
#[derive(Debug, Clone)]
pub struct Listed {
    /// When it was due, as in `2026-12-26T12:00:00Z`.
    pub time: String,
    pub cluster: String,
    /// The folder of its ledger; `None` for the ledger at the top.
    pub ledger: Option<String>,
    pub lineage: u64,
    pub bytes: u64,
    /// Its full path or URL.
    pub path: String,
}

/// Oldest first. Fails for a folder that does not exist, since its volume may not be mounted.
pub async fn list(settings: &BackupSettings) -> Result<Vec<Listed>, DestinationError> {
    if Destination::is_absent(settings) {
        return Err("there is no such folder".into());
    }
    let ledgers = Destination::open(settings, "")?.ledgers().await?;
    let mut listed = Vec::new();
    for ledger in [None].into_iter().chain(ledgers.into_iter().map(Some)) {
        let folder = ledger.as_ref().map_or_else(|| settings.clone(), |name| folder_in(settings, name));
        let destination = Destination::open(&folder, "")?;
        for lineage in destination.lineages().await? {
            for file in destination.list_in(Folder(lineage)).await?.objects {
                let Some((cluster, time)) = file.location.filename().and_then(parse_name) else { continue };
                let (cluster, ledger, path) =
                    (cluster.to_owned(), ledger.clone(), destination.name_of(&file));
                listed.push(Listed { time, cluster, ledger, lineage, bytes: file.size, path });
            }
        }
    }
    listed.sort_by(|one, other| (&one.time, &one.path).cmp(&(&other.time, &other.path)));
    Ok(listed)
}
