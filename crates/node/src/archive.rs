//! This node's knowledge of the archive, and reads from it. `background::archiver` writes it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_base::long_work::{aside, offload};
use quorate_codec::block;
use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::Hash;
use quorate_engine::archive::export::History;
use quorate_engine::archive::segment::Segment;
use quorate_engine::archive::{Archive, ArchiveError, ArchiveSettings, Listing, SegmentName};
use quorate_ledger::Revision;
use quorate_ledger::state::Archived;
use tokio::time::{Instant, timeout_at};

use crate::Error;
use crate::read::events::{PAGE_BYTES, Page};

/// An export needs the segments of its next and its last event.
const CACHED: usize = 2;

#[derive(Default)]
pub(crate) struct ArchiveStatus {
    /// The archive has the stored events up to here.
    pub archived: Revision,
    /// This node has read them back up to here, and may remove them.
    pub verified: Revision,
    pub problem: Option<String>,
    /// Describes the archive of another ledger in the destination.
    pub foreign: Option<String>,
    /// Segments that a reader found damaged. The archiver reports them until they are repaired.
    pub damaged: BTreeSet<SegmentName>,
    pub listed: Option<(Arc<Archive>, Arc<Listing>)>,
}

pub(crate) struct ArchiveReader {
    pub settings: ArchiveSettings,
    /// Held while a snapshot is read.
    pub download: Arc<tokio::sync::Mutex<()>>,
    status: Mutex<ArchiveStatus>,
    /// The most recently used last. The lock also bounds the memory of concurrent reads.
    cache: tokio::sync::Mutex<VecDeque<Arc<Segment>>>,
}

pub(crate) async fn fetch(archive: &Archive, name: SegmentName) -> Result<Segment, ArchiveError> {
    let frame = archive.get(name).await?;
    aside(|| Segment::decode(name, &frame))
}

fn unreadable(problem: impl std::fmt::Display) -> Error {
    Error::unavailable(format!("the archive cannot be read: {problem}"))
}

/// Unlike an outage, this needs an operator, so clients must not retry.
fn defective(problem: impl std::fmt::Display) -> Error {
    Error::refused(unreadable(problem).problem)
}

impl ArchiveReader {
    pub(crate) fn new(settings: ArchiveSettings) -> Self {
        Self {
            settings,
            download: Arc::default(),
            status: Mutex::default(),
            cache: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn status(&self) -> MutexGuard<'_, ArchiveStatus> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn clear_cache(&self) {
        self.cache.try_lock().iter_mut().for_each(|cache| cache.clear());
    }

    fn listed(&self) -> Result<(Arc<Archive>, Arc<Listing>), Error> {
        let status = self.status();
        status
            .listed
            .clone()
            .ok_or_else(|| unreadable(status.problem.as_deref().unwrap_or("it is not listed yet")))
    }

    /// Whether it has every removed event.
    pub(crate) fn is_complete(&self) -> bool {
        let status = self.status();
        status.listed.as_ref().is_some_and(|(_, listing)| (1..=listing.reach(0)).contains(&status.verified))
    }

    pub(crate) fn history(&self) -> Result<History, Error> {
        self.listed().map(|(archive, listing)| History { settings: archive.settings().clone(), listing })
    }

    /// The first event of a whole export. By the ledger's record, it may be one that is missing.
    pub(crate) fn first(&self, record: Archived) -> Result<Option<Revision>, Error> {
        let (listing, Archived { through, expired_through }) = (self.listed()?.1, record);
        let oldest = listing.first().filter(|first| {
            through == 0 || *first <= expired_through && listing.reach(first - 1) >= expired_through
        });
        Ok(oldest.or((through > 0).then_some(expired_through + 1)))
    }

    async fn segment(&self, revision: Revision, deadline: Instant) -> Result<Arc<Segment>, Error> {
        let (archive, listing) = self.listed()?;
        let read = async {
            let is_pending = listing.from(revision).is_empty();
            let name = listing.find(revision).map_err(if is_pending { unreadable } else { defective })?;
            let mut cache = self.cache.lock().await;
            let cached =
                cache.iter().position(|segment| segment.name == name).and_then(|at| cache.remove(at));
            let segment = match cached {
                Some(segment) => segment,
                None => {
                    let frame = archive.get(name).await.map_err(unreadable)?;
                    let decoded = offload(move || Segment::decode(name, &frame)).await;
                    self.status().damaged.extend(decoded.is_err().then_some(name));
                    Arc::new(decoded.map_err(defective)?)
                }
            };
            if cache.len() == CACHED {
                cache.pop_front();
            }
            cache.push_back(Arc::clone(&segment));
            Ok(segment)
        };
        timeout_at(deadline, read).await.map_err(unreadable)?
    }

    pub(crate) async fn end_of_entry(
        &self,
        revision: Revision,
        deadline: Instant,
    ) -> Result<Revision, Error> {
        Ok(self.segment(revision, deadline).await?.end_of_entry(revision))
    }

    pub(crate) async fn page(
        &self,
        first: Revision,
        end: Revision,
        deadline: Instant,
    ) -> Result<Page, Error> {
        let mut page = Page { first, block: Vec::new(), next: None, end };
        for (event, revision) in self.segment(first, deadline).await?.events_from(first).zip(first..=end) {
            if revision > first && page.block.len() + event.len() > PAGE_BYTES {
                break;
            }
            block::push(event, &mut page.block);
            page.next = (revision < end).then_some(revision + 1);
        }
        Ok(page)
    }

    /// Needs no earlier segment, which may have expired.
    pub(crate) async fn edge(&self, size: u64, deadline: Instant) -> Result<Vec<Hash>, Error> {
        Ok(self.segment(size + 1, deadline).await?.edge_before(size + 1).nodes().to_vec())
    }

    /// The leaf hashes of the events `first..=last`.
    pub(crate) async fn leaves(
        &self,
        first: Revision,
        last: Revision,
        deadline: Instant,
    ) -> Result<Vec<Hash>, Error> {
        let (mut leaves, mut next) = (Vec::new(), first);
        while next <= last {
            let segment = self.segment(next, deadline).await?;
            leaves.extend(segment.events_from(next).zip(next..=last).map(|(event, _)| merkle::leaf(event)));
            next = segment.name.last + 1;
        }
        Ok(leaves)
    }
}
