//! Lineages: each restore or recovery begins another history, which shares the older files up to its cut.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use quorate_describe::utc;
use quorate_ledger::{LogTime, Revision};
use serde::{Deserialize, Serialize};

use super::export::History;
use super::segment::Segment;
use super::{Archive, ArchiveError, BackupSettings};
use crate::backup::destination::Destination;

const FOLDER: &str = "lineage-";
const MANIFEST: &str = "lineage.json";

/// Displays as the beginning of the paths of a lineage. Lineage 0 lies at the top.
pub(crate) struct Folder(pub u64);

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { Ok(()) } else { write!(f, "{FOLDER}{}/", self.0) }
    }
}

impl Destination {
    /// In ascending order.
    pub(crate) async fn lineages(&self) -> Result<BTreeSet<u64>, ArchiveError> {
        let folders = self.list_in(Folder(0)).await?.common_prefixes;
        Ok(folders
            .iter()
            .filter_map(|path| path.filename()?.strip_prefix(FOLDER)?.parse().ok())
            .chain([0])
            .collect())
    }
}

/// The manifest of a lineage. It is not signed: readers check that the segments which it selects form one Merkle tree.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// That of its epoch.
    pub id: u64,
    /// The last event that it shares with each ancestor.
    pub inherits: BTreeMap<u64, Revision>,
    /// The members that have not started since the restore, with their peer addresses.
    pub awaits: BTreeMap<u64, String>,
}

impl Lineage {
    /// Its own folder alone.
    pub fn bare(id: u64) -> Self {
        Self { id, ..Self::default() }
    }

    fn cut(&self) -> Option<Revision> {
        self.inherits.values().max().copied()
    }
}

impl Archive {
    pub async fn manifest(&self, id: u64) -> Result<Option<Lineage>, ArchiveError> {
        let name = format!("{}{MANIFEST}", Folder(id));
        let bytes = match self.0.store.get(&self.0.path(&name)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found?.bytes().await?,
        };
        let lineage = serde_json::from_slice(&bytes)
            .map_err(|error| format!("{name} is damaged, so move it away: {error}"))?;
        Ok(Some(Lineage { id, ..lineage }))
    }

    pub async fn put_manifest(&self, lineage: &Lineage) -> Result<(), ArchiveError> {
        let path = self.0.path(format!("{}{MANIFEST}", Folder(lineage.id)));
        self.0.store.put(&path, serde_json::to_vec(lineage)?.into()).await?;
        Ok(())
    }
}

/// A lineage, as far as it is archived.
pub struct Tip {
    pub lineage: Lineage,
    pub history: History,
    /// Of its last event.
    pub time: LogTime,
}

impl fmt::Display for Tip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lineage {}", self.lineage.id)?;
        if let Some((parent, cut)) = self.lineage.inherits.iter().max_by_key(|(_, cut)| **cut) {
            write!(f, ", restored at {} from revision {cut} of lineage {parent},", utc(self.lineage.id))?;
        }
        write!(f, " has events up to {} ({})", self.history.listing.last(), utc(self.time))
    }
}

/// All lineages of an archive, oldest first, for the verbs that run without a node.
pub struct Lineages {
    pub destination: String,
    pub tips: Vec<Tip>,
    /// The folders of other ledgers within it.
    ledgers: Vec<String>,
}

impl Lineages {
    pub async fn of(settings: &BackupSettings) -> Result<Self, ArchiveError> {
        let destination = settings.destination.clone();
        if Destination::is_absent(settings) {
            return Ok(Self { destination, tips: Vec::new(), ledgers: Vec::new() });
        }
        let archive = Archive::open(settings)?;
        if let Some(id) =
            destination.trim_end_matches('/').rsplit_once(FOLDER).and_then(|(_, id)| id.parse::<u64>().ok())
            && archive.manifest(0).await?.is_some()
        {
            return Err(format!("it is one lineage; name the folder above it, with --lineage {id}").into());
        }
        let mut tips = Vec::new();
        for id in archive.0.lineages().await? {
            let manifest = if id == 0 { None } else { archive.manifest(id).await? };
            let lineage = manifest.unwrap_or_else(|| Lineage::bare(id));
            let listing = Arc::new(archive.list(&lineage).await?);
            let Some(&newest) = listing.segments.last() else { continue };
            // A damaged segment is reported by the read that needs it.
            let time =
                Segment::decode(newest, &archive.get(newest).await?).and_then(|segment| segment.time());
            let time = time.unwrap_or(listing.written_at[&newest]).max(id);
            tips.push(Tip { lineage, history: History { settings: settings.clone(), listing }, time });
        }
        Ok(Self { destination, tips, ledgers: archive.0.ledgers().await? })
    }

    /// Fails if another ledger has a folder here: the archive cannot tell a mistaken new cluster from a successor.
    pub fn check_sole_ledger(&self) -> Result<(), String> {
        if self.ledgers.is_empty() {
            return Ok(());
        }
        let root = self.destination.trim_end_matches('/');
        let folders: String = self.ledgers.iter().map(|name| format!("\n  {root}/{name}")).collect();
        Err(format!("{}\nor name the folder of a later ledger:{folders}", self.choice("has several ledgers")))
    }

    pub fn get(&self, id: u64) -> Result<&Tip, String> {
        let found = self.tips.iter().find(|tip| tip.lineage.id == id);
        found.ok_or_else(|| match self.tips.len() {
            0 => format!("{} has no segment; is it an archive, and is its volume mounted?", self.destination),
            _ => self.choice(&format!("has no lineage {id}")),
        })
    }

    fn choice(&self, problem: &str) -> String {
        let tips: String = self.tips.iter().map(|tip| format!("\n  {tip}")).collect();
        format!("the archive at {} {problem}; choose one with --lineage ID:{tips}", self.destination)
    }

    pub fn oldest(&self) -> u64 {
        self.tips.first().map_or(0, |tip| tip.lineage.id)
    }

    /// A lineage that was alive at `time`, unless another outlived it: the archive cannot tell a drill from a successor.
    pub fn unrivalled(&self, id: u64, time: LogTime) -> Result<&Tip, String> {
        let own = self.get(id)?;
        if self.tips.iter().any(|other| other.time > own.time.max(time)) {
            return Err(self.choice(&format!("has a history that is newer than lineage {id}")));
        }
        Ok(own)
    }

    /// For audits: the lineage with the newest event, if it has all events of the others, its own drills aside.
    pub fn current(&self) -> Result<&Tip, String> {
        self.check_sole_ledger()?;
        let Some(newest) = self.tips.iter().max_by_key(|tip| tip.time) else { return self.get(0) };
        let is_forked = |tip: &Tip| {
            let is_its_own =
                tip.lineage.id == newest.lineage.id || tip.lineage.inherits.contains_key(&newest.lineage.id);
            !is_its_own && newest.lineage.inherits.get(&tip.lineage.id) < Some(&tip.history.listing.last())
        };
        if self.tips.iter().any(is_forked) {
            Err(self.choice("has histories that have parted"))
        } else {
            Ok(newest)
        }
    }

    /// The revision at which the other members of a node's cluster have left a lineage, if they run already.
    pub fn cut_for_member(&self, parent: u64, node_id: u64, peer_address: &str) -> Option<Revision> {
        // A lineage that its parent has outlived was a drill.
        let parent_time = self.get(parent).ok()?.time;
        let newest = &self.tips.last().filter(|tip| tip.time >= parent_time)?.lineage;
        let is_awaited = newest.awaits.get(&node_id).is_some_and(|address| address == peer_address);
        newest.cut().filter(|cut| is_awaited && newest.inherits.get(&parent) == Some(cut))
    }
}
