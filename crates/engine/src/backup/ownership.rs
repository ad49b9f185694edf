//! Which ledger the files in a destination belong to.
//!
//! The first ledger there uses the destination itself. A ledger that finds another's files uses the folder `ledger-ID`
//! within it, which is a whole destination with lineages of its own.

use std::fmt;
use std::io::Read;

pub use object_store::ObjectMeta as File;
use object_store::ObjectStoreExt as _;
use quorate_base::long_work::{aside, offload};
use quorate_codec::block;
use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_config::BackupSettings;
use quorate_proto::storage::v1::backup_frame::Frame;

use super::BackupError;
use super::destination::{Destination, DestinationError, is_backup_of};
use super::frame::FrameReader;
use super::header::Header;
use crate::archive::export::read_file;
use crate::archive::lineage::Folder;
use crate::archive::segment::Segment;
use crate::archive::{SegmentName, is_archived};

const FOLDER: &str = "ledger-";

/// The beginning of the leaf hash of event 1, so a restore keeps it. Displays as the name of its folder.
#[derive(Debug, Clone, Copy)]
pub struct LedgerId(u64);

impl fmt::Display for LedgerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{FOLDER}{:016x}", self.0)
    }
}

impl LedgerId {
    pub fn of(first_leaf: Hash) -> Self {
        Self(u64::from_be_bytes(*first_leaf.0.first_chunk().expect("a hash has 32 bytes")))
    }
}

pub fn folder_in(settings: &BackupSettings, name: &str) -> BackupSettings {
    let mut folder = settings.clone();
    folder.destination = format!("{}/{name}", settings.destination.trim_end_matches('/'));
    folder
}

/// The folder of a ledger if it has one, and else the destination itself.
pub async fn locate(
    settings: &BackupSettings,
    ledger: Option<LedgerId>,
) -> Result<BackupSettings, DestinationError> {
    match ledger.filter(|_| !Destination::is_absent(settings)) {
        Some(ledger) if Destination::open(settings, "")?.ledgers().await?.contains(&ledger.to_string()) => {
            Ok(folder_in(settings, &ledger.to_string()))
        }
        _ => Ok(settings.clone()),
    }
}

/// A file's clue to its ledger.
#[derive(Debug, Clone, Copy)]
pub enum Evidence {
    /// The root over its first events. The size is a power of two, whose root no pruning removes.
    Tree { size: u64, root: Hash },
    /// The node may list and delete it, but not read it.
    Forbidden,
    /// It is gone or damaged, or has no events: there is nothing to lose.
    Nothing,
}

impl Evidence {
    fn of(tree: &Edge) -> Self {
        tree.nodes()
            .first()
            .map_or(Self::Nothing, |&root| Self::Tree { size: 1 << tree.size().ilog2(), root })
    }
}

impl Destination {
    /// The names of the ledgers' folders.
    pub async fn ledgers(&self) -> Result<Vec<String>, DestinationError> {
        let folders = self.list_in(Folder(0)).await?.common_prefixes;
        let names = folders.iter().filter_map(|path| path.filename()).filter(|name| name.starts_with(FOLDER));
        Ok(names.map(str::to_owned).collect())
    }

    /// The files of a lineage, by name.
    async fn files(&self, lineage: u64) -> Result<Vec<File>, DestinationError> {
        let mut files = self.list_in(Folder(lineage)).await?.objects;
        files.retain(|file| {
            file.location.filename().is_some_and(|name| match self.cluster.as_str() {
                "" => is_archived(name),
                cluster => is_backup_of(cluster, name),
            })
        });
        files.sort_by(|left, right| left.location.cmp(&right.location));
        Ok(files)
    }

    /// The file whose ledger owns the destination: the newest backup, or an archive's oldest file, of the oldest lineage.
    pub async fn owning_file(&self) -> Result<Option<File>, DestinationError> {
        for id in self.lineages().await? {
            let mut files = self.files(id).await?.into_iter();
            if let Some(file) = if self.cluster.is_empty() { files.next() } else { files.next_back() } {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }

    /// The last file of each lineage, from the oldest lineage on.
    pub async fn newest_files(&self) -> Result<Vec<(u64, File)>, DestinationError> {
        let mut last = Vec::new();
        for id in self.lineages().await? {
            last.extend(self.files(id).await?.pop().map(|file| (id, file)));
        }
        Ok(last)
    }

    /// Its full path or URL.
    pub fn name_of(&self, file: &File) -> String {
        match self.settings.bucket() {
            Some((bucket, _)) => format!("s3://{bucket}/{}", file.location),
            None => format!("{}/{}", self.settings.destination.trim_end_matches('/'), file.location),
        }
    }

    pub async fn evidence(&self, file: &File) -> Result<Evidence, DestinationError> {
        match self.read_evidence(file).await {
            Ok(evidence) => Ok(evidence),
            // The readers keep only the text of an error.
            Err(error) => match self.store.head(&file.location).await {
                Err(object_store::Error::NotFound { .. }) => Ok(Evidence::Nothing),
                Err(object_store::Error::PermissionDenied { .. }) => Ok(Evidence::Forbidden),
                _ => Err(error),
            },
        }
    }

    async fn read_evidence(&self, file: &File) -> Result<Evidence, DestinationError> {
        if let Some(name) = file.location.filename().and_then(|name| SegmentName::parse(name, 0)) {
            let frame = self.store.get(&file.location).await?.bytes().await?;
            let tree =
                aside(|| Segment::decode(name, &frame).map(|segment| segment.edge_before(name.first.max(2))));
            return Ok(tree.map_or(Evidence::Nothing, |tree| Evidence::of(&tree)));
        }
        let backup = read_file(&self.settings, file.location.clone())?;
        match offload(move || evidence_in(backup)).await {
            Err(BackupError::Damaged(_)) => Ok(Evidence::Nothing),
            evidence => Ok(evidence?),
        }
    }
}

/// Reads only the header, unless an older release wrote the backup before any event was removed.
fn evidence_in(backup: impl Read) -> Result<Evidence, BackupError> {
    let mut frames = FrameReader::new(backup)?;
    let header = Header::read(&mut frames)?;
    if let Some(root) = header.first_leaf {
        return Ok(Evidence::Tree { size: 1, root });
    }
    while header.removed.size() == 0
        && let Frame::Records(records) = frames.read()?
    {
        if let Some(first) = records.records.first().filter(|_| records.space == "events") {
            let events = block::in_full(&first.value)?;
            let leaf = block::events(&events)?.first().map(|event| merkle::leaf(event));
            return Ok(leaf.map_or(Evidence::Nothing, |root| Evidence::Tree { size: 1, root }));
        }
    }
    Ok(Evidence::of(&header.removed))
}
