//! Where commands wait: how many may, and how many of one actor.

use std::collections::{BTreeMap, VecDeque};
use std::iter::Sum;
use std::ops::{Add, Sub};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_codec::batch::Prepared;
use quorate_ledger::Outcome;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::retry_after::RetryPacer;
use super::speed::Speed;
use crate::{Error, ErrorKind};

/// How many commands may wait or be under way. A client that finds it full is told so at once.
pub(super) const QUEUE: usize = 65_536;

/// How many bytes they may have, as they would stand in the log if nothing was compressed there.
pub(super) const QUEUE_BYTES: usize = 64 << 20;

/// One actor may take this part of it: whatever one sends, there is room for others.
pub(super) const SHARE: usize = 2;

/// Most commands that one caller has in the queue at a time: a whole batch has a place, or nothing of it.
pub(super) const GROUP: usize = 8_192;

/// Most bytes of them, unless one alone is larger: what is sent at once waits in parts, since only this node
/// knows what the log makes of it.
pub(super) const GROUP_BYTES: usize = 8 << 20;

/// Most bytes of one command, counted like that.
pub(super) const MAX_COMMAND_BYTES: usize = 4 << 20;

/// A command that waits.
#[derive(Debug)]
pub(crate) struct Asked {
    pub prepared: Prepared,
    /// As how many small commands it counts, at least as one.
    pub effort: usize,
}

impl Asked {
    pub(super) fn load(&self) -> Load {
        Load { commands: 1, bytes: self.prepared.bytes.len(), work: self.effort }
    }
}

/// What became of a group.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Decided {
    /// Of its first commands, in order; of all of them when there is no error. An error here is that there
    /// is no room for the command: it was not tried, and those after it were.
    pub outcomes: Vec<Result<Outcome, Error>>,
    /// Why the others have no outcome. `Unavailable` means that they may be tried again.
    pub error: Option<Error>,
    /// How many of the others, the first ones, were tried: they may take effect.
    pub tried: usize,
}

impl From<Error> for Decided {
    /// Of a group that was not tried.
    fn from(error: Error) -> Self {
        Self { outcomes: Vec::new(), error: Some(error), tried: 0 }
    }
}

/// What became of a group so far. Its caller has it, too: when its deadline passes, what is decided is decided, and
/// what nobody has begun with is never tried.
#[derive(Clone, Default)]
pub(super) struct ProposalHandle(Arc<Mutex<Told>>);

#[derive(Default)]
struct Told {
    /// Of its first commands.
    outcomes: Vec<Result<Outcome, Error>>,
    /// How many were taken out to be tried, with those that are decided.
    begun: usize,
    /// Nobody waits any more.
    is_over: bool,
}

impl ProposalHandle {
    fn add(&self, outcomes: impl Iterator<Item = Result<Outcome, Error>>) {
        self.lock().outcomes.extend(outcomes);
    }

    /// What was decided, and how many more were tried. What comes later nobody waits for.
    pub(super) fn end(&self) -> (Vec<Result<Outcome, Error>>, usize) {
        let mut told = self.lock();
        told.is_over = true;
        let outcomes = std::mem::take(&mut told.outcomes);
        let tried = told.begun.saturating_sub(outcomes.len());
        (outcomes, tried)
    }

    fn lock(&self) -> MutexGuard<'_, Told> {
        self.0.lock().expect("nothing panics while it holds what became of a group")
    }
}

/// Held by the caller of a group as long as he waits.
struct Waiting(ProposalHandle);

impl Drop for Waiting {
    fn drop(&mut self) {
        // Where something has panicked everything ends.
        if let Ok(mut told) = self.0.0.lock() {
            told.is_over = true;
        }
    }
}

/// Commands of one caller that wait for their outcomes.
pub(crate) struct Pending {
    /// Those that were not taken out yet.
    pub(crate) requests: VecDeque<Arc<Asked>>,
    pub(super) handle: ProposalHandle,
    pub(super) came: Instant,
    pub(crate) deadline: Instant,
    /// Its place among the groups of its actor; none as long as it has not come there.
    pub(super) number: Option<u64>,
    /// It comes from another node that took this one for the leader, or is of use to a leader only:
    /// not to be sent on.
    pub(super) stays: bool,
    /// Told when no more outcomes will come: why not, unless there are all.
    pub(super) reply: oneshot::Sender<Option<Error>>,
    /// Its place in the queue. Whoever asked may keep it, to ask once more.
    pub(super) _place: Option<Arc<Place>>,
}

impl Pending {
    /// Why it is not worth to be tried now, when an entry takes so long until it is answered. To decide what nobody waits
    /// for any more keeps those behind it waiting until the same is true of them.
    pub(super) fn refusal(&self, now: Instant, entry: Duration) -> Option<Error> {
        let (waited, left) = (now - self.came, self.deadline.saturating_duration_since(now));
        if left.is_zero() {
            return Some(Error::too_late());
        }
        // How long an entry takes may be known from a slow moment: who has most of his time before him is not refused for that.
        (left < entry.min(waited)).then(|| {
            let problem = format!(
                "it would be too late: the command has waited for {} ms, and to decide it takes about {} ms more; send \
                 less at once, or try again later",
                waited.as_millis(),
                entry.as_millis()
            );
            Error::new(ErrorKind::Overloaded, problem)
        })
    }

    pub(super) fn is_begun(&self) -> bool {
        self.handle.lock().begun > 0
    }

    /// Takes out the next commands to be tried. Nothing when nobody waits for them any more: then they must not be.
    pub(crate) fn take_out(&mut self, commands: usize) -> Option<VecDeque<Arc<Asked>>> {
        let mut told = self.handle.lock();
        if told.is_over {
            return None;
        }
        told.begun += commands;
        let rest = self.requests.split_off(commands);
        Some(std::mem::replace(&mut self.requests, rest))
    }

    /// Takes what became of those that were taken out, and why the last ones have no outcome. Gives itself back when
    /// there are more: what comes after a command without an outcome must not be decided before it.
    pub(crate) fn go_on(
        self,
        outcomes: impl Iterator<Item = Result<Outcome, Error>>,
        error: Option<Error>,
    ) -> Option<Self> {
        self.handle.add(outcomes);
        if error.is_none() && !self.requests.is_empty() {
            return Some(self);
        }
        self.answer(error);
        None
    }

    /// Notes that the last commands that were taken out were not tried after all.
    pub(crate) fn were_not_tried(&self, commands: usize) {
        self.handle.lock().begun -= commands;
    }

    /// Says what was decided, and why the others were not.
    pub(crate) fn answer(self, error: Option<Error>) {
        assert!(error.is_some() || self.requests.is_empty(), "every command of a group has an outcome");
        // A caller whose deadline has passed no longer listens.
        drop(self.reply.send(error));
    }
}

/// How much some commands are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(super) commands: usize,
    pub(super) bytes: usize,
    /// As how many small commands they count.
    pub(super) work: usize,
}

impl Add for Load {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            commands: self.commands + other.commands,
            bytes: self.bytes + other.bytes,
            work: self.work + other.work,
        }
    }
}

impl Sub for Load {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            commands: self.commands - other.commands,
            bytes: self.bytes - other.bytes,
            work: self.work - other.work,
        }
    }
}

impl Sum for Load {
    fn sum<I: Iterator<Item = Self>>(loads: I) -> Self {
        loads.fold(Self::default(), Self::add)
    }
}

/// What is taken of the queue.
#[derive(Debug, Default)]
pub(super) struct Taken {
    pub(super) all: Load,
    /// In so many places.
    places: u32,
    /// Of each actor that has some.
    by_actor: BTreeMap<Arc<str>, Load>,
}

impl Taken {
    fn of(&self, actor: &str) -> Load {
        self.by_actor.get(actor).copied().unwrap_or_default()
    }

    fn check_room(&self, actor: &str, more: Load) -> Result<(), Error> {
        let waiting = |whose: &str, Load { commands, bytes, .. }: Load| {
            let kilobytes = bytes >> 10;
            Error::new(
                ErrorKind::Overloaded,
                format!(
                    "{commands} commands{whose} of {kilobytes} kB are waiting; this node is overloaded: \
                     send less at once, or try again later"
                ),
            )
        };
        let fits = |load: Load, part| load.commands <= QUEUE / part && load.bytes <= QUEUE_BYTES / part;
        if !fits(self.all + more, 1) {
            return Err(waiting("", self.all));
        }
        let own = self.of(actor);
        if !fits(own + more, SHARE) {
            return Err(waiting(&format!(" of actor {actor:?}"), own));
        }
        Ok(())
    }
}

/// A place in the queue for commands of one caller, given back when nobody has it any more. It stays as large as it
/// was until all of them are decided.
#[derive(Debug)]
pub(crate) struct Place {
    actor: Arc<str>,
    load: Load,
    /// What had one before.
    behind: Load,
    taken: Arc<Mutex<Taken>>,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = lock(&self.taken);
        taken.all = taken.all - self.load;
        taken.places -= 1;
        if let Some(own) = taken.by_actor.get_mut(&self.actor) {
            *own = *own - self.load;
            if own.commands == 0 {
                taken.by_actor.remove(&self.actor);
            }
        }
    }
}

pub(super) fn lock(taken: &Mutex<Taken>) -> MutexGuard<'_, Taken> {
    taken.lock().expect("nothing panics while it counts")
}

/// Where commands wait.
pub(crate) struct Queue {
    groups: mpsc::UnboundedSender<Pending>,
    pub(super) taken: Arc<Mutex<Taken>>,
    pub(crate) speed: Speed,
    refused: Mutex<RetryPacer>,
}

pub(crate) fn queue() -> (Queue, mpsc::UnboundedReceiver<Pending>) {
    let (groups, receiver) = mpsc::unbounded_channel();
    (Queue { groups, taken: Arc::default(), speed: Speed::default(), refused: Mutex::default() }, receiver)
}

/// Refuses a command that no log entry has room for.
pub(crate) fn check_size(request: &[u8]) -> Result<(), Error> {
    match request.len() {
        size if size <= MAX_COMMAND_BYTES => Ok(()),
        size => Err(Error::new(
            ErrorKind::Invalid,
            format!(
                "the command takes {size} bytes; a log entry has room for {MAX_COMMAND_BYTES}, \
                 so divide it into several"
            ),
        )),
    }
}

/// How many of these commands, at least one, have a place together.
pub(crate) fn group_of(requests: &VecDeque<Arc<Asked>>) -> usize {
    let mut bytes = 0;
    let fitting = requests.iter().take(GROUP).take_while(|request| {
        bytes += request.prepared.bytes.len();
        bytes <= GROUP_BYTES
    });
    fitting.count().max(1)
}

impl Queue {
    /// Has commands proposed once, in order. `place` is theirs.
    pub(crate) async fn propose(
        &self,
        requests: VecDeque<Arc<Asked>>,
        place: &Arc<Place>,
        deadline: Instant,
        relayed: bool,
    ) -> Decided {
        let Some(first) = requests.front() else {
            return Decided { outcomes: Vec::new(), error: None, tried: 0 };
        };
        let (id, lone) = (first.prepared.request.id, requests.len() == 1);
        self.enqueue(requests, deadline, relayed, Some(Arc::clone(place)), || {
            let which = if lone { format!(" {id}") } else { String::new() };
            format!(
                "no decision in time: whether the command takes effect is unknown; repeat it with the \
                 same request_id{which} to find out"
            )
        })
        .await
    }

    /// Has a group go on of which a part was decided.
    pub(crate) fn put_back(&self, group: Pending) {
        // Whoever waits for it is told when nobody takes it any more.
        drop(self.groups.send(group));
    }

    /// Has log time go on, on a leader. No queue is too full for it: there is one at a time.
    pub(crate) async fn tick(&self, deadline: Instant) -> Result<(), Error> {
        let why = || "no majority of nodes stored the tick in time".to_owned();
        let decided = self.enqueue(VecDeque::new(), deadline, true, None, why).await;
        decided.error.map_or(Ok(()), Err)
    }

    async fn enqueue(
        &self,
        requests: VecDeque<Arc<Asked>>,
        deadline: Instant,
        stays: bool,
        place: Option<Arc<Place>>,
        too_late: impl FnOnce() -> String,
    ) -> Decided {
        let count = requests.len();
        let (began, behind) = (Instant::now(), place.as_ref().map_or(Load::default(), |place| place.behind));
        let (reply, decided) = oneshot::channel();
        let handle = ProposalHandle::default();
        let pending = Pending {
            requests,
            handle: handle.clone(),
            came: began,
            deadline,
            number: None,
            stays,
            reply,
            _place: place,
        };
        // When nobody takes it, nobody answers either.
        drop(self.groups.send(pending));
        // Who goes away before there is an answer no longer waits, either.
        let handle = Waiting(handle);
        let answered = timeout_at(deadline, decided).await;
        if answered.is_err() {
            self.speed.missed(behind, began.elapsed());
        }
        let (outcomes, tried) = handle.0.end();
        let error = match answered {
            Ok(Ok(error)) => error,
            Ok(Err(_)) => Some(Error::unavailable("this node is stopping")),
            Err(_) if count > 0 && tried == 0 => Some(Error::too_late()),
            Err(_) => Some(Error::unavailable(too_late())),
        };
        // The last one may have come with the deadline.
        let has_all = count > 0 && outcomes.len() == count;
        Decided { outcomes, error: error.filter(|_| !has_all), tried }
    }

    /// A place for commands of one caller, or why there is none.
    pub(crate) fn take_place<'a>(
        &self,
        requests: impl Iterator<Item = &'a Arc<Asked>> + Clone,
    ) -> Result<Arc<Place>, Error> {
        let actor = requests
            .clone()
            .next()
            .map_or_else(|| Arc::from(""), |first| first.prepared.request.queue_name());
        self.admit(&actor, requests.map(|request| request.load()).sum()).map(Arc::new)
    }

    /// Whether so many commands of an actor would have a place now, if they are small.
    pub(crate) fn has_room(&self, actor: &str, commands: usize) -> Result<(), Error> {
        lock(&self.taken).check_room(actor, Load { commands, ..Load::default() })
    }

    /// Whether one more command of an actor is likely to be decided in time. If not, it is better told so at once:
    /// else all that come would wait until it is nearly too late, and nobody would have an answer in time.
    pub(crate) fn has_time(&self, actor: &str, timeout: Duration, waited: Duration) -> Result<(), Error> {
        let before = {
            let taken = lock(&self.taken);
            // Actors take turns.
            taken.all.work.min(taken.of(actor).work * taken.by_actor.len())
        };
        let expected = self.speed.time_of(before);
        // A quarter is for the way here and back.
        if waited + expected <= timeout * 3 / 4 {
            return Ok(());
        }
        let problem = format!(
            "it would be too late: this call has waited for {} ms, and the commands before it take about {} ms; send \
             less at once, or try again later",
            waited.as_millis(),
            expected.as_millis()
        );
        Err(Error::new(ErrorKind::Overloaded, problem))
    }

    /// The error that a call ends with. If it is refused for too much work, that says when to come again; the call is
    /// taken to be like those that wait, since most are refused unread.
    pub(crate) fn with_retry_after(&self, actor: &str, error: Error) -> Error {
        if error.kind != ErrorKind::Overloaded {
            return error;
        }
        let (work, places) = {
            let taken = lock(&self.taken);
            (taken.all.work, taken.places)
        };
        let call = self.speed.time_of(work) / places.max(1);
        Error {
            pause: self.refused.lock().expect("nothing panics while it counts").add(actor, call),
            ..error
        }
    }

    /// Room for all of a group, or for nothing of it.
    pub(super) fn admit(&self, actor: &Arc<str>, load: Load) -> Result<Place, Error> {
        let Load { commands, bytes, .. } = load;
        let (most, most_bytes) = (QUEUE / SHARE, QUEUE_BYTES / SHARE);
        if commands > most || bytes > most_bytes {
            return Err(Error::new(
                ErrorKind::Invalid,
                format!(
                    "{commands} commands of {bytes} bytes are too much at once; send at most {most} \
                     of {most_bytes} bytes together"
                ),
            ));
        }
        let mut taken = lock(&self.taken);
        taken.check_room(actor, load)?;
        let (all, own) = (taken.all, taken.of(actor));
        taken.all = all + load;
        taken.places += 1;
        taken.by_actor.insert(Arc::clone(actor), own + load);
        Ok(Place { actor: Arc::clone(actor), load, behind: all, taken: Arc::clone(&self.taken) })
    }
}
