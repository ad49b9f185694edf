//! Backups of this node, as streams of bytes. Commands wait only while the store is copied by hard links.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, stream};
use quorate_base::long_work::aside;
use quorate_base::panics::Isolated;
use quorate_codec::proof::signed_note;
use quorate_codec::proof::signed_note::NoteSigner;
use quorate_engine::backup::BackupError;
use quorate_engine::backup::write::{Source, Witness, Writer};
use quorate_engine::projection::proofs;
use quorate_ledger::{LogTime, Revision};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;

use super::Error;
use super::context::Context;
use super::read::ReadPath;
use super::read::event_tree::EventTree;
use super::read::projections::Projections;

const ACTION: &str = "make a backup";

const CHUNK_BYTES: usize = 1 << 20;

/// A reader that takes nothing for so long is given up: its copy keeps deleted files on the disk.
const STALLED: Duration = Duration::from_secs(300);

/// The file is complete only if this ends without an error.
pub(crate) type Chunks = Pin<Box<dyn Stream<Item = Result<Bytes, Error>> + Send>>;

/// What the schedule has achieved, for the status.
#[derive(Debug, Clone, Default)]
pub(super) struct ScheduleReport {
    /// When the newest backup was due; 0 for none.
    pub last_ms: LogTime,
    pub problem: Option<String>,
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
        self.begin(local, Some(turn), deadline).await
    }

    pub async fn scheduled(&self, deadline: Instant) -> Result<(Revision, Chunks), Error> {
        Isolated::new("a backup", pin!(self.begin(false, None, deadline))).await.map_err(Error::panicked)?
    }

    /// Takes note of how a scheduled backup went: when it was due, or what kept it from being stored.
    pub fn report(&self, result: Result<LogTime, String>) {
        let mut schedule = self.schedule.lock().unwrap_or_else(PoisonError::into_inner);
        match result {
            Ok(last_ms) => *schedule = ScheduleReport { last_ms, problem: None },
            Err(problem) => schedule.problem = Some(problem),
        }
    }

    pub(super) fn schedule(&self) -> ScheduleReport {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn begin(
        &self,
        local: bool,
        turn: Option<OwnedSemaphorePermit>,
        deadline: Instant,
    ) -> Result<(Revision, Chunks), Error> {
        let _pin = Arc::clone(&self.context.tree_pins);
        if !local {
            self.reads.linearize(deadline).await?;
        } else if self.context.progress.borrow().index.is_none() {
            return Err(Error::refused("this node has applied nothing: it has nothing to back up"));
        }
        let frozen =
            self.context.replica.freeze().await.map_err(|error| self.context.broken(ACTION, &error))?;
        let failed = |error| failure(&self.context, &BackupError::Store(error));
        let source = aside(|| Source::open(frozen)).map_err(failed)?;
        let (revision, removed_through) = (source.revision(), source.removed_through().map_err(failed)?);
        self.projections.projected(proofs::ABOUT.name, revision, deadline).await?;
        let (removed, root) =
            self.tree.with_tree(|tree| Ok((tree.edge(removed_through)?, tree.root(revision)?)))?;
        let (origin, signer) = (signed_note::origin(&self.context.cluster), Arc::clone(&self.signer));
        let writer = Writer::new(source, Witness { origin, signer, removed, root });
        let (sender, receiver) = mpsc::channel(1);
        let context = Arc::clone(&self.context);
        tokio::spawn(async move {
            let end = Isolated::new("a backup", pin!(produce(&context, writer, &sender))).await;
            let end = end.unwrap_or_else(|panicked| Some(Err(Error::panicked(panicked))));
            // Before the reader learns of the end: it may ask for the next at once.
            drop(turn);
            if let Some(end) = end {
                // A reader that has gone needs no end.
                drop(sender.send_timeout(end.map(|()| None), STALLED).await);
            }
        });
        Ok((revision, consume(receiver)))
    }
}

/// The copy shares its files with the live store, so corruption is a fault. A lack of space or descriptors for the copy
/// is not: all nodes back up at about the same time, and must not stop together.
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
