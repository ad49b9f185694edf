//! The archive: events outside the nodes, in a folder or a bucket.
//!
//! The name of a [`segment`] gives its revisions, and its checkpoint signs all events up to there. A snapshot is a
//! backup. Each [`lineage`] writes both into a folder of its own.

pub mod export;
pub mod lineage;
pub mod rebuild;
pub mod segment;

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use futures_util::Stream;
use object_store::ObjectStoreExt as _;
pub use quorate_audit::state::{PARTIAL, StateWriter};
pub use quorate_config::BackupSettings;
pub use quorate_config::archive::ArchiveSettings;
use quorate_ledger::{LogTime, Revision};

use self::lineage::{Folder, Lineage};
use crate::backup::destination::Destination;
pub use crate::backup::destination::DestinationError as ArchiveError;

const SUFFIX: &str = ".events.zst";
const SNAPSHOT_SUFFIX: &str = ".backup";

/// The key of the destination that had the events which a node removed last. It tells a lost archive from a new one.
pub const DESTINATION: &[u8] = b"archive";

/// The two numbers in the name of a file.
fn numbers(name: &str, suffix: &str) -> Option<(u64, u64)> {
    let (one, other) = name.strip_suffix(suffix)?.split_once('-')?;
    let (one, other) = (one.parse().ok()?, other.parse().ok()?);
    (one > 0 && one < 1 << 60 && other < 1 << 60 && name == format!("{one:015}-{other:015}{suffix}"))
        .then_some((one, other))
}

/// Whether a file is a segment or a snapshot.
pub(crate) fn is_archived(name: &str) -> bool {
    numbers(name, SUFFIX).or_else(|| numbers(name, SNAPSHOT_SUFFIX)).is_some()
}

/// The revisions of a segment. Displays as its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    pub first: Revision,
    pub last: Revision,
    pub lineage: u64,
}

impl SegmentName {
    pub(crate) fn parse(name: &str, lineage: u64) -> Option<Self> {
        numbers(name, SUFFIX).filter(|(first, last)| first <= last).map(|(first, last)| Self {
            first,
            last,
            lineage,
        })
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{:015}-{:015}{SUFFIX}", Folder(self.lineage), self.first, self.last)
    }
}

/// Displays as its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotName {
    pub revision: Revision,
    /// None of its events is later.
    pub time: LogTime,
    pub lineage: u64,
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{:015}-{:015}{SNAPSHOT_SUFFIX}", Folder(self.lineage), self.revision, self.time)
    }
}

/// The files of one history.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    /// In order. Two leaders may have written the same events, so they can overlap; none lies within another.
    segments: Vec<SegmentName>,
    written_at: BTreeMap<SegmentName, LogTime>,
    /// In order.
    pub snapshots: Vec<SnapshotName>,
    /// As in [`Lineage`].
    inherits: BTreeMap<u64, Revision>,
}

impl Listing {
    fn new(written_at: BTreeMap<SegmentName, LogTime>, mut snapshots: Vec<SnapshotName>) -> Self {
        let mut segments: Vec<_> = written_at.keys().copied().collect();
        segments.sort_by_key(|name| (name.first, std::cmp::Reverse(name.last)));
        segments.dedup_by(|later, earlier| later.last <= earlier.last);
        snapshots.sort();
        Self { segments, written_at, snapshots, inherits: BTreeMap::new() }
    }

    /// Without the segments before a gap whose events have expired.
    pub fn after_expired_gaps(mut self, expired: Revision) -> Self {
        let is_expired_gap =
            |pair: &[SegmentName]| (pair[0].last + 1..=expired).contains(&(pair[1].first - 1));
        let start = self.segments.windows(2).rposition(is_expired_gap).map_or(0, |before| before + 1);
        self.segments.drain(..start);
        self
    }

    /// The first event of the oldest segment.
    pub fn first(&self) -> Option<Revision> {
        self.segments.first().map(|name| name.first)
    }

    /// The last event of the newest segment; 0 for none.
    pub fn last(&self) -> Revision {
        self.segments.last().map_or(0, |name| name.last)
    }

    /// The last event in a file that was written before a time; 0 for none.
    pub fn written_before(&self, time: LogTime) -> Revision {
        self.written_at.iter().rfind(|(_, written)| **written < time).map_or(0, |(name, _)| name.last)
    }

    /// The snapshots that a segment continues.
    pub fn continued_snapshots(&self) -> impl DoubleEndedIterator<Item = SnapshotName> {
        self.snapshots.iter().copied().filter(|name| self.find(name.revision + 1).is_ok())
    }

    /// The segments that end at a revision or later.
    pub fn from(&self, revision: Revision) -> &[SegmentName] {
        &self.segments[self.segments.partition_point(|name| name.last < revision)..]
    }

    /// The segment with an event.
    pub fn find(&self, revision: Revision) -> Result<SegmentName, ArchiveError> {
        match self.from(revision).first() {
            Some(name) if name.first <= revision => Ok(*name),
            Some(next) => {
                let first =
                    self.segments.iter().rfind(|name| name.last < revision).map_or(1, |name| name.last + 1);
                let ancestor = self.inherits.iter().find(|(_, through)| first <= **through);
                let (lineage, through) =
                    ancestor.map_or((next.lineage, Revision::MAX), |(id, through)| (*id, *through));
                Err(format!(
                    "the segment {} is missing",
                    SegmentName { first, last: through.min(next.first - 1), lineage }
                )
                .into())
            }
            None => Err(format!("no segment has event {revision}").into()),
        }
    }

    /// The end of the unbroken run of events after a revision.
    pub fn reach(&self, after: Revision) -> Revision {
        self.from(after + 1)
            .iter()
            .fold(after, |end, name| if name.first <= end + 1 { name.last } else { end })
    }
}

pub struct Archive(Destination);

impl Archive {
    pub fn open(settings: &BackupSettings) -> Result<Self, ArchiveError> {
        Destination::open(settings, "").map(Self)
    }

    pub fn settings(&self) -> &BackupSettings {
        &self.0.settings
    }

    /// Its own files, and those that it inherits.
    pub async fn list(&self, of: &Lineage) -> Result<Listing, ArchiveError> {
        let (mut segments, mut snapshots) = (BTreeMap::new(), Vec::new());
        for (&lineage, &through) in of.inherits.iter().chain([(&of.id, &Revision::MAX)]) {
            for object in self.0.list_in(Folder(lineage)).await?.objects {
                let name = object.location.filename().unwrap_or_default();
                if let Some(segment) =
                    SegmentName::parse(name, lineage).filter(|segment| segment.last <= through)
                {
                    let written_at = object.last_modified.timestamp_millis().max(0).cast_unsigned();
                    segments.insert(segment, written_at);
                } else if let Some((revision, time)) =
                    numbers(name, SNAPSHOT_SUFFIX).filter(|(revision, _)| *revision <= through)
                {
                    snapshots.push(SnapshotName { revision, time, lineage });
                }
            }
        }
        Ok(Listing { inherits: of.inherits.clone(), ..Listing::new(segments, snapshots) })
    }

    pub async fn get(&self, name: SegmentName) -> Result<Bytes, ArchiveError> {
        Ok(self.0.store.get(&self.0.path(name)).await?.bytes().await?)
    }

    pub async fn put(&self, name: SegmentName, bytes: Bytes) -> Result<(), ArchiveError> {
        self.0.store.put(&self.0.path(name), bytes.into()).await?;
        Ok(())
    }

    pub async fn put_snapshot(
        &self,
        name: SnapshotName,
        size_hint: u64,
        chunks: impl Stream<Item = Result<Bytes, ArchiveError>> + Unpin,
    ) -> Result<(), ArchiveError> {
        self.0.put(&name.to_string(), size_hint, chunks).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlaps_are_bridged_and_a_gap_is_named() {
        let name = |(first, last)| SegmentName { first, last, lineage: 0 };
        let listing = Listing::new(
            [(6, 9), (1, 5), (1, 7), (2, 3), (13, 20)].map(|it| (name(it), 0)).into(),
            Vec::new(),
        );
        assert_eq!([0, 9, 12].map(|after| listing.reach(after)), [9, 9, 20]);
        assert_eq!(listing.find(8).unwrap(), name((6, 9)));
        assert_eq!(
            listing.find(11).unwrap_err().to_string(),
            "the segment 000000000000010-000000000000012.events.zst is missing"
        );
    }
}
