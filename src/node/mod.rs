//! One node at work: it proposes commands, forwards what only the leader can do, and answers reads
//! from its own state.
//!
//! | file | subject |
//! |---|---|
//! | `propose` | many callers' commands become one log entry, or one call to the leader |
//! | `forward` | that call |
//! | `time` | what time it is: the stamp of every entry |
//! | `tick` | an entry when something is due and nobody sends a command |
//! | `read` | read index, once for all who wait |
//! | `project` | keeps the projections up to date |
//! | `proofs` | checkpoints and proofs; nodes compare what they have |
//! | `retention` | lets go of old events |
//! | `export` | events in full |
//! | `scrub` | reads what is stored, before somebody needs it |
//! | `watch/` | events as they come, for many readers |
//! | `view` | how new an answer must be, and the state that is |
//! | `past` | states of the past, and which are kept |
//! | `newcomer` | a member whose data is gone |
//! | `cluster` | status, membership, leadership |
//! | `members` | finishes changes of the members that were left in the middle |
//! | `candidacy` | a node that has just started lets others be elected |
//! | `retry` | again, until the deadline |
//! | `room` | disks that are nearly full |
//! | `relay` | what nodes ask of each other on behalf of clients |
//!
//! A request may be sent again at any time: its id makes that safe. So whatever is unclear here
//! (no leader, a leader that is going) is tried again until the caller's deadline, and then
//! reported as *unknown*, never as done or not done.

mod background;
mod compat;
pub mod deadline;
mod disk_space;
mod membership;
pub mod proofs;
mod read;
pub mod relay;
mod retry;
mod time;
pub mod watch;
mod write;

use std::collections::BTreeMap;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio::time::timeout_at;

use self::background::election_delay;
use self::background::joint_consensus;
pub(crate) use self::background::retention::Retention;
use self::background::scrub;
use self::background::tick;
#[doc(hidden)]
pub use self::compat::*;
pub(crate) use self::membership::empty_disk_check;
use self::read::consistency;
pub use self::read::consistency::Read;
pub use self::read::consistency::View;
use self::read::events;
use self::read::point_in_time;
use self::read::projections;
pub use self::read::projections::journal;
use self::read::read_index;
use self::read::read_index::ReadPoint;
use self::retry::Retry;
use crate::clock::Clock;
use crate::codec::batch;
use crate::codec::batch::Prepared;
use crate::ledger;
use crate::ledger::LogTime;
use crate::ledger::Outcome;
use crate::ledger::Rejection;
use crate::ledger::Request;
use crate::ledger::Revision;
use crate::ledger::State;
use crate::ledger::outcome::Verdict;
use crate::planted::Bug;
use crate::planted::planted;
use crate::projection::ProjectionError;
use crate::proof::signed_note::NoteSigner;
use crate::raft::Faults;
use crate::raft::Member;
use crate::raft::NodeId;
use crate::raft::Peers;
use crate::raft::Raft;
use crate::replica::Progress;
use crate::replica::Replica;
use crate::replica::StateGuard;
use crate::rng::Rng;
use crate::store::Medium;

/// The first pause before something is tried again.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// The longest such pause.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Why a node could not do what it was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}")]
pub struct Error {
    /// Of which kind it is.
    pub kind: ErrorKind,
    /// For people: what, and what to do.
    pub problem: String,
    /// To ask again sooner is in vain, as far as this node knows.
    pub pause: Duration,
}

/// Kinds of failure that are no decision of the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// Nothing was decided as far as this node knows; the same request may be sent again.
    Unavailable,
    /// Too much is waiting already: it was not tried.
    Overloaded,
    /// Its turn did not come before its deadline, or there was nobody to decide it: it was not tried, and never will
    /// be.
    Untried,
    /// The cluster is not in a state for this.
    Refused,
    /// What was asked for makes no sense.
    Invalid,
    /// The history does not go back so far.
    Compacted {
        /// The first revision that can be read.
        earliest: Revision,
    },
    /// It has not happened yet.
    NotYet,
    /// A disk is nearly full: what takes or adds was not tried.
    NoRoom {
        /// Whose disk.
        node: NodeId,
        /// What is left on it.
        free_bytes: u64,
    },
    /// This node is broken and about to stop.
    Fault,
}

impl Error {
    /// An error of a kind.
    pub fn new(kind: ErrorKind, problem: impl fmt::Display) -> Self {
        Self { kind, problem: problem.to_string(), pause: Duration::ZERO }
    }

    fn too_late() -> Self {
        let problem = "the deadline passed before it was the turn of the command, and it was not tried: much is \
                       waiting, or no majority of nodes stores what is decided";
        Self::new(ErrorKind::Untried, problem)
    }

    fn unavailable(problem: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Unavailable, problem)
    }

    /// The refusal of a request of which an earlier attempt had no answer: it holds for the last one alone.
    fn after_an_attempt(self) -> Self {
        Self::unavailable(format!("whether an earlier attempt takes effect is unknown; since then {self}"))
    }
}

/// What a request is answered of which an earlier attempt had no answer. That its id is too old by now does not say
/// that nothing was done.
fn after_an_attempt(result: Result<Outcome, Error>) -> Result<Outcome, Error> {
    let expired = |verdict: &Verdict| {
        matches!(verdict.as_ref().map_err(|rejection| &**rejection), Err(Rejection::RequestIdExpired { .. }))
    };
    match result {
        Err(refused) => Err(refused.after_an_attempt()),
        Ok(outcome) if expired(&outcome.verdict) => {
            Err(Error::unavailable("its request id has expired").after_an_attempt())
        }
        decided => decided,
    }
}

/// What so many commands are answered that have no outcome, for what kept the first of them from having one. Those
/// that were tried may take effect; the others never will.
fn errors_for_undecided(
    error: &Error,
    tried: usize,
    commands: usize,
) -> impl Iterator<Item = Result<Outcome, Error>> + use<> {
    let of_tried = match error.kind {
        ErrorKind::Unavailable => error.clone(),
        _ => error.clone().after_an_attempt(),
    };
    let of_others = match error.kind {
        ErrorKind::Unavailable if tried > 0 => {
            Error::new(ErrorKind::Untried, "it was not tried: what became of those before it is unknown")
        }
        ErrorKind::Unavailable => Error::new(ErrorKind::Untried, format!("it was not tried: {error}")),
        _ => error.clone(),
    };
    (0..commands)
        .map(move |position| Err(if position < tried { of_tried.clone() } else { of_others.clone() }))
}

/// What a node is made of.
pub struct Parts {
    /// Its number.
    pub id: NodeId,
    /// The name of its cluster.
    pub cluster: String,
    /// Who forms the cluster with it.
    pub members: Vec<(NodeId, Member)>,
    /// The consensus engine.
    pub raft: Raft,
    /// What it has applied.
    pub applied: Arc<Replica>,
    /// Its connections.
    pub peers: Arc<Peers>,
    /// Where its faults go.
    pub faults: Faults,
    /// The time of day.
    pub clock: Arc<dyn Clock>,
    /// How far the clock may be from what time it must be, in milliseconds, to be followed.
    pub max_clock_step_ms: u64,
    /// For jitter.
    pub rng: Arc<dyn Rng>,
    /// Signs checkpoints.
    pub signer: NoteSigner,
    /// How long events are kept, as far as this node has a say.
    pub retention: Retention,
    /// What it keeps its data on.
    pub medium: Arc<dyn Medium>,
    /// With less than this free on it, what takes or adds is not decided.
    pub reserve_bytes: u64,
}

/// One node.
pub struct Node {
    parts: Parts,
    proposals: write::Queue,
    reads: read_index::Queue,
    time: time::Time,
    room: disk_space::DiskSpace,
    freshness: consistency::Freshness,
    past: point_in_time::Past,
    progress: tokio::sync::watch::Receiver<Progress>,
    watches: watch::Watches,
    exporting: events::Exporting,
    /// One preview at a time.
    previews: Semaphore,
    /// One at a time has log time pass a time: the next may find it done.
    passing: Mutex<()>,
    projections: projections::Projections,
    checkpoints: proofs::Checkpoints,
}

impl Node {
    /// Begins to work; the tasks are added to `tasks` and end when the node is dropped.
    pub fn start(parts: Parts, tasks: &mut JoinSet<()>) -> Result<Arc<Self>, ProjectionError> {
        let (proposals, proposed) = write::queue();
        let (reads, waiting) = read_index::queue();
        let (past, wanted) = point_in_time::Past::new();
        let time = time::Time::new(parts.max_clock_step_ms);
        let room = disk_space::DiskSpace::new(parts.reserve_bytes);
        let progress = parts.applied.progress();
        let watches = watch::Watches::new(*progress.borrow());
        let previews = Semaphore::new(1);
        let (projections, worker) = projections::open(&parts.applied, &parts.faults)?;
        let node = Arc::new(Self {
            parts,
            proposals,
            reads,
            time,
            room,
            freshness: consistency::Freshness::default(),
            past,
            progress,
            watches,
            exporting: Default::default(),
            previews,
            passing: Mutex::new(()),
            projections,
            checkpoints: Default::default(),
        });
        tasks.spawn(projections::run(worker));
        tasks.spawn(proofs::compare(Arc::downgrade(&node)));
        tasks.spawn(scrub::run(Arc::downgrade(&node)));
        tasks.spawn(background::retention::run(Arc::downgrade(&node)));
        tasks.spawn(write::run(Arc::downgrade(&node), proposed));
        tasks.spawn(read_index::run(Arc::downgrade(&node), waiting));
        tasks.spawn(point_in_time::run(Arc::downgrade(&node), wanted));
        tasks.spawn(tick::run(Arc::downgrade(&node)));
        tasks.spawn(election_delay::run(Arc::downgrade(&node)));
        tasks.spawn(watch::pump::run(Arc::downgrade(&node)));
        tasks.spawn(disk_space::run(Arc::downgrade(&node)));
        tasks.spawn(joint_consensus::run(Arc::downgrade(&node)));
        Ok(node)
    }

    /// Its number.
    pub fn id(&self) -> NodeId {
        self.parts.id
    }

    /// Reads the state as this node has it. Nothing may be awaited while the guard lives.
    pub fn state(&self) -> StateGuard<'_> {
        self.parts.applied.read()
    }

    /// What a request would lead to now, after everything that was acknowledged anywhere before the
    /// call, at the time that the leader believes. `look` sees the state after it, what was
    /// decided and the revision there is; then everything is as it was before.
    pub async fn preview_with<T>(
        &self,
        request: &Request,
        deadline: Instant,
        look: impl FnOnce(&State, &ledger::Applied, Revision) -> T,
    ) -> Result<T, Error> {
        // What it could not do is no answer to what it would do.
        write::check_size(&batch::encoded(request))?;
        let time = self.linearize(deadline).await?;
        // While one is looked at nothing is applied on this node: they take turns, so that entries
        // come in between.
        let turn = self.previews.acquire();
        let Ok(Ok(_turn)) = timeout_at(deadline, turn).await else {
            return Err(Error::unavailable(
                "too many previews are waiting; try again later, or another node",
            ));
        };
        Ok(self.parts.applied.preview_with(time, request, look))
    }

    /// Has a request decided, by this node or through the leader, and returns its outcome.
    pub async fn decide(&self, request: Prepared, deadline: Instant) -> Result<Outcome, Error> {
        let actor = Arc::clone(&request.request.actor);
        let mut results = self.decide_all(vec![request], deadline).await;
        results.pop().expect("every request has a result").map_err(|error| self.put_off(&actor, error))
    }

    /// Has requests decided in their order, together as far as possible; returns one result for
    /// each. The first that is not decided is the last that was tried, except that a request which
    /// can never be decided, or for which there is no room, does not stand in the way of those after
    /// it.
    pub async fn decide_all(
        &self,
        requests: Vec<Prepared>,
        deadline: Instant,
    ) -> Vec<Result<Outcome, Error>> {
        let count = requests.len();
        let mut refused = BTreeMap::new();
        let mut left = VecDeque::with_capacity(count);
        let mut looks = write::LOOKS;
        for (position, request) in requests.into_iter().enumerate() {
            match write::check_size(&request.bytes) {
                Ok(()) => left.push_back(self.asked(request, &mut looks).await),
                Err(error) => drop(refused.insert(position, error)),
            }
        }
        let mut outcomes = Vec::with_capacity(left.len());
        let mut retry = Retry::until(deadline, self);
        // How many at the front have a place in the queue, and that place. They keep it until all of them are
        // decided: without a leader there would be no end of those who wait.
        let mut admitted = None;
        // How many at the front were tried and have no outcome yet.
        let mut tried = 0;
        let undecided = loop {
            if left.is_empty() {
                break None;
            }
            let (waiting, place) = match admitted.take() {
                Some(admitted) => admitted,
                None => {
                    let first = write::group_of(&left);
                    match self.proposals.take_place(left.iter().take(first)) {
                        Ok(place) => (first, place),
                        Err(error) => break Some(error),
                    }
                }
            };
            // What is sent again has the same ids, and what was decided is not sent again.
            let group: VecDeque<_> = left.iter().take(waiting).cloned().collect();
            let write::Decided { outcomes: decided, error, tried: tried_now } =
                self.proposals.propose(group, &place, deadline, false).await;
            let done = decided.len();
            left.drain(..done);
            outcomes.extend(decided.into_iter().enumerate().map(|(position, result)| match result {
                result if position < tried => after_an_attempt(result),
                result => result,
            }));
            admitted = (waiting > done).then_some((waiting - done, place));
            tried = tried.saturating_sub(done).max(tried_now);
            match error {
                None => retry = Retry::until(deadline, self),
                Some(error) => {
                    if let Err(error) = retry.pause(error).await {
                        break Some(error);
                    }
                }
            }
        };
        if outcomes.len() == count {
            return outcomes;
        }
        let open = undecided.map(|error| errors_for_undecided(&error, tried, left.len()));
        let mut outcomes = outcomes.into_iter().chain(open.into_iter().flatten());
        let result = |position| match refused.remove(&position) {
            Some(error) => Err(error),
            None => outcomes.next().expect("each has an outcome, or none"),
        };
        (0..count).map(result).collect()
    }

    /// Waits until this node's state shows everything that was acknowledged anywhere before the
    /// call. Returns what the leader believed the time to be.
    pub async fn linearize(&self, deadline: Instant) -> Result<LogTime, Error> {
        if planted(Bug::ReadWithoutReadIndex) {
            return Ok(self.parts.applied.log_time());
        }
        let ReadPoint { index, time, asked } =
            self.until(deadline, || self.reads.read_index(deadline, false)).await?;
        let is_applied =
            |progress: &Progress| progress.index >= Some(index) || planted(Bug::ReadBeforeApplied);
        self.wait_for(is_applied, deadline, |progress| {
            let here = progress.index.map_or_else(|| "nothing".to_owned(), |index| index.to_string());
            format!(
                "this node has applied {here} and not log index {index} in time; ask another node or try again"
            )
        })
        .await?;
        self.freshness.note(if planted(Bug::FreshnessFromAnswer) { Instant::now() } else { asked });
        Ok(time)
    }

    /// Tries until it works, the deadline passes, or trying again makes no sense.
    async fn until<T, F: Future<Output = Result<T, Error>>>(
        &self,
        deadline: Instant,
        attempt: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut retry = Retry::until(deadline, self);
        loop {
            match attempt().await {
                Ok(done) => return Ok(done),
                Err(error) => retry.pause(error).await?,
            }
        }
    }

    /// The leader this node knows of.
    fn leader(&self) -> Option<(NodeId, Member)> {
        // Whoever is woken by another leader finds it here: these come before those that change with every
        // entry.
        let metrics = self.parts.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader?;
        let member = metrics.membership_config.get_node(&leader)?.clone();
        Some((leader, member))
    }

    /// The leader, which must not be this node.
    fn other_leader(&self) -> Result<(NodeId, Member), Error> {
        match self.leader() {
            Some((leader, member)) if leader != self.parts.id => Ok((leader, member)),
            _ => Err(self.no_leader()),
        }
    }

    /// Why there is nobody to decide anything, and what to do about it.
    fn no_leader(&self) -> Error {
        let formed = {
            let metrics = self.parts.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.nodes().next().is_some()
        };
        Error::unavailable(if formed {
            "there is no leader at the moment; one is elected as soon as a majority of nodes is up"
        } else {
            "this node belongs to no cluster yet; when all members run, form it with: quorate cluster init"
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Grant;
    use crate::ledger::Granted;

    #[test]
    fn only_what_was_tried_is_of_unknown_outcome() {
        use ErrorKind::Overloaded;
        use ErrorKind::Unavailable;
        use ErrorKind::Untried;
        for (kind, tried, told) in [
            (Unavailable, 2, [Unavailable, Unavailable, Untried]),
            (Unavailable, 0, [Untried; 3]),
            (Overloaded, 1, [Unavailable, Overloaded, Overloaded]),
            (Untried, 0, [Untried; 3]),
        ] {
            let error = Error::new(kind, "something is in the way");
            let kinds = errors_for_undecided(&error, tried, 3)
                .map(|result| result.expect_err("it has no outcome").kind);
            assert_eq!(kinds.collect::<Vec<_>>(), told, "{kind:?}, {tried} tried");
        }
    }

    #[test]
    fn after_an_attempt_without_an_answer_no_refusal_says_that_nothing_was_done() {
        let decided = |verdict| Ok(Outcome { revision: 7, replayed: false, verdict });
        let expired = Rejection::RequestIdExpired { oldest_accepted_ms: 1 };
        let no_room = Error::new(ErrorKind::NoRoom { node: 1, free_bytes: 0 }, "no room");
        for refused in [decided(Err(Box::new(expired))), Err(no_room)] {
            let told = after_an_attempt(refused).expect_err("nobody knows");
            assert_eq!(told.kind, ErrorKind::Unavailable);
            assert!(told.problem.contains("is unknown"), "{told}");
        }
        for known in [Ok(Grant::plain(Granted::Done)), Err(Box::new(Rejection::UnknownHold(3)))] {
            assert_eq!(after_an_attempt(decided(known.clone())), decided(known));
        }
    }
}
