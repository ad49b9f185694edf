//! The leader writes segments to the archive. Every node reads them back, and compares them with its own event tree,
//! before it removes their events. A failure is no fault: the node serves on, keeps its events, and reports it.

mod lineage;
mod record;
mod stall;

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use quorate_base::long_work::aside;
use quorate_base::panics::Isolated;
use quorate_codec::proof::merkle::Hash;
use quorate_codec::{Corrupt, block};
use quorate_engine::archive::lineage::Lineage;
use quorate_engine::archive::segment::{TARGET_BYTES, Writer};
use quorate_engine::archive::{
    Archive, ArchiveError, ArchiveSettings, DESTINATION, Listing, SegmentName, SnapshotName,
};
use quorate_ledger::Revision;
use quorate_proto::v1;
use quorate_store::Space;
use tokio::time::{Instant, sleep};

use self::stall::Stall;
use super::proposer::Proposer;
use crate::archive::{ArchiveReader, fetch};
use crate::backup::{Backup, Backups};
use crate::context::Context;
use crate::destination::{Home, Ownership, note_foreign};
use crate::proofs::{Claim, Prover};
use crate::read::event_tree::EventTree;

const POLL: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(10);

/// For a checkpoint, which reads the whole state.
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct Archiver {
    pub context: Arc<Context>,
    pub settings: ArchiveSettings,
    pub backups: Arc<Backups>,
    pub ownership: Arc<Ownership>,
    pub tree: Arc<EventTree>,
    pub proposer: Proposer,
    pub reader: Arc<ArchiveReader>,
    pub prover: Arc<Prover>,
    pub verifier_key: String,
}

pub(crate) async fn run(archiver: Weak<Archiver>) {
    let (mut due, mut manifest, mut snapshot) = (Instant::now(), None, Ok(()));
    let mut stall = Stall::default();
    while let Some(archiver) = archiver.upgrade() {
        let (compacted, mut pause) = (archiver.context.compacted_at(), POLL);
        let folder = archiver.context.replica.epochs().get().folder();
        // A new leader does not wait for the interval, so that a restore soon shows in the archive.
        let awaited = archiver.context.raft.is_leader().then(|| archiver.awaited_members());
        if std::mem::replace(&mut manifest, awaited.clone()) != awaited && awaited.is_some() {
            due = Instant::now();
        }
        if let Some(id) = folder
            && archiver.context.progress.borrow().revision > 0
            && (due <= Instant::now() || archiver.has_work(compacted))
        {
            let round = Isolated::new(
                "the archiver",
                Box::pin(archiver.round(id, &mut due, &mut snapshot, &mut stall)),
            )
            .await;
            let failure = round.unwrap_or_else(|panicked| Err(crate::Error::panicked(panicked).into())).err();
            let problem = failure.map(|error| {
                format!("the archive at {} is failing: {error}", archiver.settings.store.destination)
            });
            let before = std::mem::replace(&mut archiver.reader.status().problem, problem.clone());
            if let Some(problem) = problem {
                pause = RETRY.min(Duration::from_millis(archiver.settings.store.interval_ms));
                if before.is_none() {
                    tracing::error!("{problem}");
                }
            }
        }
        drop(archiver);
        sleep(pause).await;
    }
}

fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}

impl Archiver {
    fn has_work(&self, compacted: Revision) -> bool {
        let status = self.reader.status();
        let next = status.listed.as_ref().and_then(|(_, listing)| listing.find(status.verified + 1).ok());
        status.problem.is_some()
            || !status.damaged.is_empty()
            || next.map_or(status.verified + 1, |name| name.last) <= compacted
    }

    /// A snapshot is costly, so its failure stands until the next interval.
    async fn round(
        &self,
        id: u64,
        due: &mut Instant,
        snapshot: &mut Result<(), String>,
        stall: &mut Stall,
    ) -> Result<(), ArchiveError> {
        self.reader.clear_cache();
        let Home { settings, foreign } = self.ownership.home(&self.settings.store, "").await?;
        note_foreign(&mut self.reader.status().foreign, foreign);
        let archive = Arc::new(Archive::open(&settings)?);
        // Read first, so that the listing is at least as new.
        let record = self.context.state().archived();
        let (lineage, is_stored) = self.lineage(&archive, id).await?;
        let (removed, compacted) = (self.context.replica.removed_through()?, self.context.compacted_at());
        let mut listing = self.list(&archive, &lineage, removed).await?;
        let (reached, is_due) = (listing.reach(removed), *due <= Instant::now());
        let mut verified = self.reader.status().verified.clamp(removed, reached);
        self.reader.status().verified = verified;
        // A follower may have events that the leader had removed before the archive began.
        let is_lacking = reached < compacted;
        let writes = if self.context.raft.is_leader() {
            is_due || is_lacking
        } else {
            is_lacking && !listing.from(reached + 1).is_empty()
        };
        if writes {
            if !is_stored {
                archive.put_manifest(&lineage).await?;
            }
            self.append(&archive, id, &listing, removed).await?;
            listing = self.list(&archive, &lineage, removed).await?;
        }
        let leads = self.context.raft.is_leader();
        if leads && writes {
            self.record(&listing).await;
        }
        let newest = self.context.state().revision();
        let archived = listing.reach(removed).min(newest);
        self.reader.status().archived = archived;
        let interval = Duration::from_millis(self.settings.store.interval_ms);
        if is_due {
            *due = Instant::now() + interval;
        }
        while verified < compacted {
            let name = listing.find(verified + 1)?;
            // Only whole segments go, so that a restore into the middle of one can write it again.
            if name.last > compacted {
                break;
            }
            self.read_back(&archive, name).await?;
            verified = name.last;
            self.reader.status().verified = verified;
        }
        if !leads {
            *snapshot = Ok(());
        } else if is_due {
            *snapshot = self
                .snapshot_if_due(&archive, id, &listing)
                .await
                .map_err(|error| format!("write a snapshot: {error}"));
        }
        record::check(&listing, record, removed)?;
        let damaged = self.reader.status().damaged.clone();
        for name in damaged {
            if listing.from(0).contains(&name) {
                fetch(&archive, name).await?;
            }
            self.reader.status().damaged.remove(&name);
        }
        stall.check(archived, newest, interval, Instant::now())?;
        Ok(snapshot.clone()?)
    }

    async fn list(
        &self,
        archive: &Arc<Archive>,
        lineage: &Lineage,
        removed: Revision,
    ) -> Result<Arc<Listing>, ArchiveError> {
        let record = self.context.state().archived();
        let listing =
            Arc::new(archive.list(lineage).await?.after_expired_gaps(record.expired_through.min(removed)));
        let relied_on = self.context.replica.store().get(Space::Meta, DESTINATION)?;
        if removed > record.expired_through
            && relied_on.as_deref() == Some(self.settings.store.destination.as_bytes())
            && listing.first().is_none_or(|first| first > removed && record.through == 0)
        {
            // Without a listing, exports fail instead of beginning late.
            let mut status = self.reader.status();
            (status.listed, status.verified) = (None, removed);
            return Err(format!("it has lost all events up to {removed}; is its volume mounted?").into());
        }
        self.reader.status().listed = Some((Arc::clone(archive), Arc::clone(&listing)));
        Ok(listing)
    }

    async fn read_back(&self, archive: &Archive, name: SegmentName) -> Result<(), ArchiveError> {
        let root = fetch(archive, name).await?.root;
        match self.prover.proof(Claim::Edge(0), Some(name.last), deadline()).await {
            Ok(own) if own.root == root => Ok(()),
            Err(error) if error.kind != crate::ErrorKind::Invalid => Err(error.into()),
            _ => {
                Err(format!("the segment {name} is of another history; see docs/operations/archive.md")
                    .into())
            }
        }
    }

    /// Writes the stored events that no segment has, so a lost segment is replaced while its events are here.
    async fn append(
        &self,
        archive: &Archive,
        lineage: u64,
        listing: &Listing,
        removed: Revision,
    ) -> Result<(), ArchiveError> {
        if let Some(newest) = listing.from(removed).last() {
            self.read_back(archive, *newest).await?;
        }
        let mut reached = listing.reach(removed);
        if reached >= self.context.state().revision() {
            return Ok(());
        }
        let (checkpoint, note) = self.prover.checkpoint(false, deadline()).await?;
        let prove = async |claim| self.prover.proof(claim, Some(checkpoint.size), deadline()).await;
        while reached < checkpoint.size
            && (self.context.raft.is_leader() || reached < self.context.compacted_at())
        {
            let first = reached + 1;
            let end = listing.from(first).first().map_or(checkpoint.size, |next| next.first - 1);
            let mut writer =
                Writer::begin(&checkpoint.origin, &prove(Claim::Edge(reached)).await?.hashes, first);
            let last = aside(|| self.copy_events(first, end, &mut writer))?;
            let trailer = v1::ExportTrailer {
                to_revision: last,
                checkpoint: note.clone(),
                consistency: prove(Claim::Extends(last))
                    .await?
                    .hashes
                    .iter()
                    .map(|Hash(hash)| hash.to_vec())
                    .collect(),
                verifier_keys: self.verifier_keys(),
            };
            let name = SegmentName { first, last, lineage };
            archive.put(name, aside(|| writer.end(trailer).compress())).await?;
            self.read_back(archive, name).await?;
            tracing::debug!(%name, "segment archived");
            reached = listing.reach(last);
        }
        Ok(())
    }

    async fn snapshot_if_due(
        &self,
        archive: &Archive,
        lineage: u64,
        listing: &Listing,
    ) -> Result<(), ArchiveError> {
        let (interval, now) = (self.settings.snapshot_interval_ms, *self.context.progress.borrow());
        let is_recent = |last: &SnapshotName| {
            now.revision <= last.revision || now.time < last.time.saturating_add(interval)
        };
        if interval > 0 && now.revision > 0 && !listing.snapshots.last().is_some_and(is_recent) {
            let Backup { revision, size_hint, chunks } = self.backups.scheduled(false, deadline()).await?;
            let name = SnapshotName { revision, time: self.context.log_time(), lineage };
            archive.put_snapshot(name, size_hint, chunks.err_into()).await?;
            tracing::info!(%name, "snapshot archived");
        }
        Ok(())
    }

    /// With those of the other voters, which may have signed an auditor's checkpoints.
    fn verifier_keys(&self) -> Vec<String> {
        let others = self.context.voters().into_iter().filter(|id| *id != self.context.id);
        let keys = others.filter_map(|id| self.context.member(id)).map(|member| member.verifier_key);
        [self.verifier_key.clone()].into_iter().chain(keys.filter(|key| !key.is_empty())).collect()
    }

    /// Reads the store itself: a compaction by hand hides events from readers before they are archived.
    fn copy_events(
        &self,
        first: Revision,
        end: Revision,
        writer: &mut Writer,
    ) -> Result<Revision, ArchiveError> {
        let (mut next, mut result) = (first, Ok(true));
        let mut copy = |stored: &[u8]| -> Result<bool, Corrupt> {
            let events = block::events(stored)?;
            let start = block::event(events.first().copied().unwrap_or_default())?.revision;
            for (event, revision) in events.into_iter().zip(start..=end) {
                if revision == next {
                    writer.push(event);
                    next += 1;
                }
            }
            Ok(start < next && next <= end && writer.0.len() < TARGET_BYTES)
        };
        self.context.replica.blocks(first, &mut |stored| {
            result = copy(stored);
            result == Ok(true)
        })?;
        result?;
        if next == first {
            Err(format!("event {first} is no longer on this node").into())
        } else {
            Ok(next - 1)
        }
    }
}
