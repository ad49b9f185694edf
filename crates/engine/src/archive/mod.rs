//! The archive: events outside the nodes, in a folder or a bucket.
//!
//! It has no manifest. The name of a [`segment`] gives its revisions, and its checkpoint signs all events up to there.

pub mod export;
pub mod segment;

use std::fmt;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
pub use quorate_config::BackupSettings;
use quorate_ledger::Revision;

use crate::backup::destination::Destination;
pub use crate::backup::destination::DestinationError as ArchiveError;

const SUFFIX: &str = ".events.zst";

/// The revisions of a segment. Displays as its file name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    pub first: Revision,
    pub last: Revision,
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:015}-{:015}{SUFFIX}", self.first, self.last)
    }
}

impl SegmentName {
    fn parse(text: &str) -> Option<Self> {
        let (first, last) = text.strip_suffix(SUFFIX)?.split_once('-')?;
        let name = Self { first: first.parse().ok()?, last: last.parse().ok()? };
        ((1..=name.last).contains(&name.first) && name.last < 1 << 60 && name.to_string() == text)
            .then_some(name)
    }
}

/// The segments in order. Two leaders may have written the same events, so they can overlap; none lies within another.
#[derive(Debug, Default)]
pub struct Listing(Vec<SegmentName>);

impl Listing {
    fn new(mut names: Vec<SegmentName>) -> Self {
        names.sort_by_key(|name| (name.first, std::cmp::Reverse(name.last)));
        names.dedup_by(|later, earlier| later.last <= earlier.last);
        Self(names)
    }

    /// The segments that end at a revision or later.
    pub fn from(&self, revision: Revision) -> &[SegmentName] {
        &self.0[self.0.partition_point(|name| name.last < revision)..]
    }

    /// The segment with an event.
    pub fn find(&self, revision: Revision) -> Result<SegmentName, ArchiveError> {
        match self.from(revision).first() {
            Some(name) if name.first <= revision => Ok(*name),
            Some(next) => {
                let first = self.0.iter().rfind(|name| name.last < revision).map_or(1, |name| name.last + 1);
                Err(format!("the segment {} is missing", SegmentName { first, last: next.first - 1 }).into())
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

pub struct Archive {
    store: Box<dyn ObjectStore>,
    prefix: Path,
}

impl Archive {
    pub fn open(settings: &BackupSettings) -> Result<Self, ArchiveError> {
        let Destination { store, prefix, .. } = Destination::open(settings, "")?;
        Ok(Self { store, prefix })
    }

    pub async fn list(&self) -> Result<Listing, ArchiveError> {
        let objects = self.store.list_with_delimiter(Some(&self.prefix)).await?.objects;
        Ok(Listing::new(
            objects.iter().filter_map(|object| SegmentName::parse(object.location.filename()?)).collect(),
        ))
    }

    fn path(&self, name: SegmentName) -> Path {
        self.prefix.parts().chain([name.to_string().into()]).collect()
    }

    pub async fn get(&self, name: SegmentName) -> Result<Bytes, ArchiveError> {
        Ok(self.store.get(&self.path(name)).await?.bytes().await?)
    }

    pub async fn put(&self, name: SegmentName, bytes: Bytes) -> Result<(), ArchiveError> {
        self.store.put(&self.path(name), bytes.into()).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlaps_are_bridged_and_a_gap_is_named() {
        let name = |(first, last)| SegmentName { first, last };
        let listing = Listing::new([(6, 9), (1, 5), (1, 7), (2, 3), (13, 20)].map(name).into());
        assert_eq!([0, 9, 12].map(|after| listing.reach(after)), [9, 9, 20]);
        assert_eq!(listing.find(8).unwrap(), name((6, 9)));
        assert_eq!(
            listing.find(11).unwrap_err().to_string(),
            "the segment 000000000000010-000000000000012.events.zst is missing"
        );
    }
}
