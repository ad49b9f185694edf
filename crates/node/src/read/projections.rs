//! Keeps the projections up to date, and lets reads wait for them.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::long_work::aside_if;
use quorate_engine::projection::costs::LabelSettings;
use quorate_engine::projection::runner::{Next, Progress, Runner};
use quorate_engine::projection::seed::Seed;
use quorate_engine::projection::views::Views;
use quorate_engine::projection::{About, Journal, ProjectionError, Written};
use quorate_engine::raft::Faults;
use quorate_engine::replica::Replica;
use quorate_engine::{projection, replica};
use quorate_ledger::{Revision, State};
use quorate_store::{Batch, Read, StateStore, StoreError};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::rebuild::{Rebuild, Rebuilds};
use super::snapshot::ReadSnapshot;
use crate::archive::ArchiveReader;
use crate::context::Context;
use crate::{Error, ErrorKind};

/// How long what was folded may wait before it is written, when nobody waits for it. What is written often, like
/// the end of the event tree or a busy account, is then written once for many events; and the fewer of these
/// writes there are, the fewer commands meet one.
const WRITE_AFTER: Duration = Duration::from_secs(5);

/// How long to let more events come together before they are folded, when nobody waits for it: a few at a time
/// take longer than all of them together, and keep commands waiting more often.
const GATHER: Duration = Duration::from_millis(50);

/// How long to wait for whoever replaces everything.
const BUSY: Duration = Duration::from_millis(1);

/// The pause of upkeep when it has nothing to do.
const UPKEEP: Duration = Duration::from_secs(2);

/// Where a node has its projections take their events from.
pub fn journal(applied: &Arc<Replica>) -> Arc<dyn Journal> {
    Arc::new(Stored(Arc::clone(applied)))
}

struct Stored(Arc<Replica>);

impl Journal for Stored {
    fn generation(&self) -> u64 {
        self.0.generation()
    }

    fn head(&self) -> Revision {
        self.0.progress().borrow().revision
    }

    fn scopes(&self) -> usize {
        self.0.progress().borrow().scopes
    }

    fn with_state(&self, read: &mut dyn FnMut(&State)) {
        read(&self.0.read());
    }

    fn let_go(&self) -> Revision {
        self.0.compacted_at()
    }

    fn horizon(&self) -> Result<Revision, StoreError> {
        self.0.removed_through()
    }

    fn blocks(&self, from: Revision, visit: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), StoreError> {
        self.0.stored_blocks(from, visit)
    }

    fn fresh(&self, from: Revision, bytes: usize) -> Vec<Bytes> {
        self.0.take_fresh(from, bytes).into_iter().map(|entry| entry.block).collect()
    }

    fn write(&self, generation: u64, batch: Batch) -> Result<Written, StoreError> {
        Ok(match self.0.write_views(generation, batch)? {
            replica::Written::Done => Written::Done,
            replica::Written::Busy(batch) => Written::Busy(batch),
            replica::Written::Gone => Written::Gone,
        })
    }

    fn store(&self) -> &Arc<dyn StateStore> {
        self.0.store()
    }
}

/// The state of the runner, as of its last step.
#[derive(PartialEq)]
struct Report {
    all: Vec<Progress>,
    failed: Vec<&'static str>,
}

impl Report {
    fn of(runner: &Runner) -> Self {
        Self { all: runner.progress(), failed: runner.failed() }
    }
}

fn failure_text(name: &str) -> String {
    format!(
        "the projection {name} has panicked and stopped, see the node's log; restart the node, or send it: \
         quorate projection rebuild {name}"
    )
}

/// What the rest of the node sees of its projections.
pub(crate) struct Projections {
    pub(super) context: Arc<Context>,
    progress: watch::Receiver<Report>,
    wanted: watch::Sender<Revision>,
    pub(super) rebuilds: Rebuilds,
}

/// The side that works.
pub(crate) struct Worker {
    runner: Runner,
    progress: watch::Sender<Report>,
    wanted: watch::Receiver<Revision>,
    rebuild: mpsc::Receiver<Rebuild>,
    /// Each with a sender whose drop says that it is written.
    seeds: Vec<(Seed, oneshot::Sender<()>)>,
    events: watch::Receiver<replica::Progress>,
    faults: Faults,
    replica: Arc<Replica>,
    archive: Option<Arc<ArchiveReader>>,
    retention: projection::usage::Retention,
    prunes_tree: Option<bool>,
    tree_pins: Weak<()>,
    /// When a write is due next. Nodes that start together write in turn.
    write_turn: Instant,
}

impl Worker {
    fn next_write(&mut self) -> Instant {
        let now = Instant::now();
        while self.write_turn <= now {
            self.write_turn += WRITE_AFTER;
        }
        self.write_turn
    }

    /// The revision that all running projections show.
    fn least_written(&self) -> Revision {
        let report = self.progress.borrow();
        let running = report.all.iter().filter(|progress| !report.failed.contains(&progress.about.name));
        running.map(|progress| progress.revision).min().unwrap_or(0)
    }

    /// True if there may be more to do.
    fn upkeep(&mut self) -> Result<bool, ProjectionError> {
        let version = self.replica.shared_version().get();
        if version < projection::upkeep::SINCE {
            return Ok(false);
        }
        let has_begun = !projection::proofs::pruned_keys(&**self.replica.store())?.is_empty();
        // Without the first events in the archive, pruning would lose their proofs.
        let is_archived = || self.archive.as_ref().is_some_and(|archive| has_begun || archive.is_complete());
        let (prunes_tree, now) = (self.prunes_tree.unwrap_or_else(is_archived), self.events.borrow().time);
        self.runner.upkeep(self.retention, prunes_tree && self.tree_pins.strong_count() == 1, version, now)
    }

    fn take(&mut self, rebuild: Rebuild) {
        match rebuild {
            Rebuild::FromEvents(name) => self.runner.rebuild(name),
            Rebuild::FromSeed(seed, done) => self.seeds.push((seed, done)),
        }
    }

    fn write_seeds(&mut self) -> Result<(), ProjectionError> {
        for (seed, done) in std::mem::take(&mut self.seeds) {
            let waiting = self.runner.replace(seed)?;
            self.publish();
            self.seeds.extend(waiting.map(|seed| (seed, done)));
        }
        Ok(())
    }

    /// Says how far the projections are.
    fn publish(&self) {
        self.progress.send_if_modified(|shown| {
            let before = std::mem::replace(shown, Report::of(&self.runner));
            before != *shown
        });
    }
}

/// Takes up the projections of a node.
pub(crate) fn open(
    context: Arc<Context>,
    retention: projection::usage::Retention,
    labels: LabelSettings,
    prunes_tree: Option<bool>,
) -> Result<(Arc<Projections>, Worker), ProjectionError> {
    let runner = Runner::open(journal(&context.replica), projection::all_keeping(retention, labels.clone()))?;
    let (progress, shown) = watch::channel(Report::of(&runner));
    let (wanted, asked) = watch::channel(0);
    let (rebuild, to_rebuild) = mpsc::channel(16);
    let (events, faults) = (context.replica.progress(), context.faults.clone());
    let (replica, archive) = (Arc::clone(&context.replica), context.archive.clone());
    let tree_pins = Arc::downgrade(&context.tree_pins);
    let write_turn = Instant::now() + WRITE_AFTER / 6 * (2 * u32::try_from(context.id % 3).unwrap_or(0) + 1);
    let projections = Arc::new(Projections {
        context,
        progress: shown,
        wanted,
        rebuilds: Rebuilds::new(rebuild, retention, labels),
    });
    Ok((
        projections,
        Worker {
            runner,
            progress,
            wanted: asked,
            rebuild: to_rebuild,
            seeds: Vec::new(),
            events,
            faults,
            replica,
            archive,
            retention,
            prunes_tree,
            tree_pins,
            write_turn,
        },
    ))
}

/// Lets more events come together, unless somebody begins to wait for them or upkeep is due.
async fn gather(wanted: &mut watch::Receiver<Revision>, upkeep_due: Instant) {
    tokio::select! {
        () = sleep_until(upkeep_due.min(Instant::now() + GATHER)) => {}
        // What it says is looked at before anything else.
        _ = wanted.changed() => wanted.mark_changed(),
    }
}

/// Folds until the node is gone.
pub(crate) async fn run(mut worker: Worker) {
    // When what was folded last is to be written, if it is not written yet.
    let mut due: Option<Instant> = None;
    let (mut upkeep_due, mut has_more_upkeep) = (Instant::now() + UPKEEP, false);
    loop {
        while let Ok(rebuild) = worker.rebuild.try_recv() {
            worker.take(rebuild);
        }
        // Before anything of it is cleared.
        worker.publish();
        // Both are marked as seen before they are looked at: what comes later wakes this up.
        worker.events.mark_unchanged();
        let wanted = *worker.wanted.borrow_and_update();
        let is_due = due.is_some_and(|due| due <= Instant::now());
        let is_long = worker.runner.has_much_to_do() || !worker.seeds.is_empty();
        let is_upkeep_due = upkeep_due <= Instant::now();
        let stepped = aside_if(is_long || is_upkeep_due && has_more_upkeep, || {
            worker.write_seeds()?;
            if is_upkeep_due {
                has_more_upkeep = worker.upkeep()?;
                upkeep_due = Instant::now() + if has_more_upkeep { BUSY } else { UPKEEP };
            }
            worker.runner.step(wanted, is_due)
        });
        let next = match stepped {
            Ok(next) => next,
            Err(error) => {
                worker.faults.report(format!("fold events: {error}"));
                return;
            }
        };
        worker.publish();
        due = if next == Next::Write { due.or_else(|| Some(worker.next_write())) } else { None };
        match next {
            Next::More => tokio::task::yield_now().await,
            Next::Later => sleep(BUSY).await,
            Next::Write | Next::Idle => {
                let gone = tokio::select! {
                    changed = worker.events.changed() => {
                        if *worker.wanted.borrow() <= worker.least_written() {
                            gather(&mut worker.wanted, upkeep_due).await;
                        }
                        changed.is_err()
                    }
                    changed = worker.wanted.changed() => changed.is_err(),
                    rebuild = worker.rebuild.recv() => rebuild.map(|rebuild| worker.take(rebuild)).is_none(),
                    () = sleep_until(due.map_or(upkeep_due, |due| due.min(upkeep_due))) => false,
                };
                if gone {
                    return;
                }
            }
        }
    }
}

impl Projections {
    /// How far the projections of this node are.
    pub(crate) fn progress(&self) -> Vec<Progress> {
        let mut all = self.progress.borrow().all.clone();
        all.iter_mut()
            .for_each(|progress| progress.is_catching_up |= self.rebuilds.is_running(progress.about.name));
        all
    }

    /// Describes the failed projections, for the status.
    pub(crate) fn problem(&self) -> Option<String> {
        let texts: Vec<_> = self
            .progress
            .borrow()
            .failed
            .iter()
            .copied()
            .map(failure_text)
            .chain(self.rebuilds.failures())
            .collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    }

    /// Waits until a projection shows an event, or has failed. Returns the revision that it shows.
    pub(crate) async fn projected(
        &self,
        name: &'static str,
        revision: Revision,
        deadline: Instant,
    ) -> Result<Revision, Error> {
        self.wanted.send_if_modified(|wanted| {
            let more = revision > *wanted;
            *wanted = revision.max(*wanted);
            more
        });
        let mut progress = self.progress.clone();
        let find = |report: &Report| report.all.iter().find(|progress| progress.about.name == name).copied();
        let reached = |report: &Report| {
            report.failed.contains(&name)
                || find(report)
                    .is_some_and(|progress| progress.revision >= revision && !progress.is_catching_up)
        };
        match timeout_at(deadline, progress.wait_for(reached)).await {
            Ok(Ok(shown)) if shown.failed.contains(&name) => {
                Err(Error::bug(format!("on node {}, {}", self.context.id, failure_text(name))))
            }
            Ok(Ok(shown)) => Ok(find(&shown).map_or(revision, |progress| progress.revision)),
            Ok(Err(_)) => Err(Error::new(ErrorKind::Fault, "this node is stopping")),
            Err(_) => {
                let at = find(&self.progress.borrow()).map_or(0, |progress| progress.revision);
                let problem = format!(
                    "the projection {name} of this node has come to revision {at} and not yet to {revision}; \
                     ask another node or try again"
                );
                Err(Error::unavailable(problem))
            }
        }
    }

    /// Reads what a projection has written, as of one revision, which is at least this one; returns that,
    /// too. What cannot be read is a fault.
    pub(crate) async fn read_views<T>(
        &self,
        about: About,
        least: Revision,
        deadline: Instant,
        read: impl FnOnce(&dyn Read) -> Result<T, ProjectionError>,
    ) -> Result<(T, Revision), Error> {
        let late = || {
            Error::unavailable(format!(
                "the projection {} was not read in time; ask for less, or allow more time",
                about.name
            ))
        };
        loop {
            self.projected(about.name, least, deadline).await?;
            let (replica, generation) = (&self.context.replica, self.context.replica.generation());
            let snapshot = ReadSnapshot::of(replica.store(), deadline)
                .map_err(|error| self.context.broken("read a projection", &error))?;
            let failure = |error: ProjectionError| {
                let is_excused = snapshot.is_cancelled()
                    || replica.is_replaced_since(generation)
                    || self.is_catching_up(about.name);
                if is_excused { late() } else { self.context.broken("read a projection", &error) }
            };
            let written = || Views::new(&snapshot, about).revision().map_err(failure);
            if let Some(revision) =
                written()?.filter(|revision| *revision >= least && !replica.is_replaced_since(generation))
            {
                let seen = read(&snapshot).map_err(failure)?;
                // Only a store without snapshots can have changed.
                return if written()? == Some(revision) { Ok((seen, revision)) } else { Err(late()) };
            }
            // A rebuild or a Raft snapshot came in between.
            sleep(BUSY).await;
        }
    }

    /// Whether a projection is being made.
    pub(crate) fn is_catching_up(&self, name: &str) -> bool {
        let progress = self.progress.borrow();
        progress.all.iter().any(|progress| progress.about.name == name && progress.is_catching_up)
    }

    pub(super) fn has_failed(&self, name: &str) -> bool {
        self.progress.borrow().failed.contains(&name)
    }
}
