//! Backups of this node, as streams of bytes. They read a pinned view of the store, so no command waits for them.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, stream};
use quorate_base::long_work::aside;
use quorate_base::panics::Isolated;
use quorate_codec::proof::signed_note;
use quorate_codec::proof::signed_note::NoteSigner;
use quorate_engine::archive::BackupSettings;
use quorate_engine::backup::BackupError;
use quorate_engine::backup::write::{Witness, Writer, size_hint};
use quorate_engine::projection::proofs;
use quorate_ledger::{LogTime, Revision};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;

use super::Error;
use super::context::Context;
use super::destination::note_foreign;
use super::read::ReadPath;
use super::read::event_tree::EventTree;
use super::read::projections::Projections;

const ACTION: &str = "make a backup";

const CHUNK_BYTES: usize = 1 << 20;

/// A reader that takes nothing for so long is given up: its view keeps deleted records on the disk.
const STALLED: Duration = Duration::from_secs(300);

/// The file is complete only if this ends without an error.
pub(crate) type Chunks = Pin<Box<dyn Stream<Item = Result<Bytes, Error>> + Send>>;

/// What the schedule has achieved, for the status.
#[derive(Debug, Clone, Default)]
pub(super) struct ScheduleReport {
    /// When the newest backup was due; 0 for none.
    pub last_ms: LogTime,
    pub problem: Option<String>,
    /// Describes the backups of another ledger in the destination.
    pub foreign: Option<String>,
    /// Says how many backups a full destination has room for.
    pub shortened: Option<String>,
}

pub struct Backup {
    pub revision: Revision,
    /// About how many bytes it has.
    pub size_hint: u64,
    pub chunks: Chunks,
}

pub struct Backups {
    context: Arc<Context>,
    reads: Arc<ReadPath>,
    projections: Arc<Projections>,
    tree: Arc<EventTree>,
    signer: Arc<NoteSigner>,
    /// Clients get one at a time. The schedule does not wait for them.
    turn: Arc<Semaphore>,
    schedule: Mutex<ScheduleReport>,
    /// Whether this node makes backups or archives snapshots by itself.
    pub(super) is_scheduled: bool,
}

impl Backups {
    pub(super) fn new(
        context: Arc<Context>,
        reads: Arc<ReadPath>,
        projections: Arc<Projections>,
        tree: Arc<EventTree>,
        signer: Arc<NoteSigner>,
        is_scheduled: bool,
    ) -> Self {
        let (turn, schedule) = (Arc::new(Semaphore::new(1)), Mutex::default());
        Self { context, reads, projections, tree, signer, turn, schedule, is_scheduled }
    }

    /// For a client. Unless it is `local`, it has everything that was acknowledged before the call.
    pub async fn requested(&self, local: bool, deadline: Instant) -> Result<(Revision, Chunks), Error> {
        let Ok(turn) = Arc::clone(&self.turn).try_acquire_owned() else {
            return Err(Error::unavailable(
                "this node is making another backup; ask another, or try again later",
            ));
        };
        self.begin(local, 0, Some(turn), deadline).await.map(|backup| (backup.revision, backup.chunks))
    }

    pub async fn scheduled(&self, omits_archived: bool, deadline: Instant) -> Result<Backup, Error> {
        // The leader records a segment once it has read it back, and this node must see it too.
        let recorded = self.context.state().archived().through;
        let archive = self.context.archive.as_ref().filter(|_| omits_archived).map(|archive| {
            let status = archive.status();
            if status.problem.is_none() { status.archived.min(recorded) } else { 0 }
        });
        let backup = pin!(self.begin(false, archive.unwrap_or(0), None, deadline));
        Isolated::new("a backup", backup).await.map_err(Error::panicked)?
    }

    /// Takes note of how a scheduled backup went: when it was due, or what kept it from being stored.
    pub fn report(&self, result: Result<LogTime, String>) {
        let mut schedule = self.schedule.lock().unwrap_or_else(PoisonError::into_inner);
        match result {
            Ok(last_ms) => (schedule.last_ms, schedule.problem) = (last_ms, None),
            Err(problem) => schedule.problem = Some(problem),
        }
    }

    pub fn report_foreign(&self, foreign: Option<String>) {
        note_foreign(&mut self.schedule.lock().unwrap_or_else(PoisonError::into_inner).foreign, foreign);
    }

    /// Takes note of the backups that remain. Once some had to make room, that is reported until there are `keep` again.
    pub fn report_retention(&self, has_made_room: bool, kept: usize, settings: &BackupSettings) {
        let mut schedule = self.schedule.lock().unwrap_or_else(PoisonError::into_inner);
        let BackupSettings { destination, keep, .. } = settings;
        schedule.shortened = ((has_made_room || schedule.shortened.is_some()) && kept < *keep).then(|| {
            format!("{destination} is full, so it has only {kept} of {keep} backups: add space, or lower backup.keep")
        });
    }

    pub(super) fn schedule(&self) -> ScheduleReport {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Omits the events up to `archived`, or a few less.
    async fn begin(
        &self,
        local: bool,
        archived: Revision,
        turn: Option<OwnedSemaphorePermit>,
        deadline: Instant,
    ) -> Result<Backup, Error> {
        let view_pin = Arc::clone(&self.context.view_pins);
        let _pin = Arc::clone(&self.context.tree_pins);
        if !local {
            self.reads.linearize(deadline).await?;
        } else if self.context.progress.borrow().index.is_none() {
            return Err(Error::refused("this node has applied nothing: it has nothing to back up"));
        }
        let frozen =
            self.context.replica.freeze().await.map_err(|error| self.context.broken(ACTION, &error))?;
        let failed = |error| failure(&self.context, &BackupError::Store(error));
        let (revision, removed_through) = (frozen.revision, frozen.removed_through().map_err(failed)?);
        let omitted_through = frozen
            .omissible_through(archived)
            .map_err(|error| self.context.broken(ACTION, &error))?
            .max(removed_through);
        let size_hint = size_hint(&**self.context.replica.store(), omitted_through).map_err(failed)?;
        self.projections.projected(proofs::ABOUT.name, revision, deadline).await?;
        let witness = self.tree.with_tree(|tree| {
            Ok(Witness {
                origin: signed_note::origin(&self.context.cluster),
                signer: Arc::clone(&self.signer),
                first_leaf: (revision > 0).then(|| tree.root(1)).transpose()?,
                removed: tree.edge(removed_through)?,
                omitted: tree.edge(omitted_through)?,
                root: tree.root(revision)?,
            })
        })?;
        let writer = Writer::new(frozen, witness);
        let (sender, receiver) = mpsc::channel(1);
        let context = Arc::clone(&self.context);
        tokio::spawn(async move {
            let end = Isolated::new("a backup", pin!(produce(&context, writer, &sender))).await;
            let end = end.unwrap_or_else(|panicked| Some(Err(Error::panicked(panicked))));
            // Before the reader learns of the end: it may ask for the next at once.
            drop((turn, view_pin));
            if let Some(end) = end {
                // A reader that has gone needs no end.
                drop(sender.send_timeout(end.map(|()| None), STALLED).await);
            }
        });
        Ok(Backup { revision, size_hint, chunks: consume(receiver) })
    }
}

/// Corruption is a fault, but a lack of descriptors is not: all nodes back up at about the same time, and must not stop
/// together.
fn failure(context: &Context, error: &BackupError) -> Error {
    match error {
        BackupError::Store(error) if !error.is_corruption() => {
            Error::unavailable(format!("{ACTION}: {error}"))
        }
        _ => context.broken(ACTION, error),
    }
}

/// `None` is the end. A channel that closes without it has lost its producer.
type Piece = Result<Option<Bytes>, Error>;

/// Returns how it ended, unless the reader has gone or stalled.
async fn produce(
    context: &Context,
    mut writer: Writer,
    to: &mpsc::Sender<Piece>,
) -> Option<Result<(), Error>> {
    while let Some(frame) = aside(|| writer.next()) {
        let mut frame = match frame {
            Ok(frame) => Bytes::from(frame),
            Err(error) => return Some(Err(failure(context, &error))),
        };
        while !frame.is_empty() {
            let chunk = frame.split_to(frame.len().min(CHUNK_BYTES));
            to.send_timeout(Ok(Some(chunk)), STALLED).await.ok()?;
        }
    }
    Some(Ok(()))
}

fn consume(receiver: mpsc::Receiver<Piece>) -> Chunks {
    Box::pin(stream::try_unfold(receiver, |mut receiver| async move {
        let cut =
            || Err(Error::unavailable(format!("the backup was given up: it was not read for {STALLED:?}")));
        Ok(receiver.recv().await.unwrap_or_else(cut)?.map(|chunk| (chunk, receiver)))
    }))
}
