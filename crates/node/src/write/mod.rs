//! The write path: the commands that arrive while earlier ones are on their way to disk become one log
//! entry. No timer delays a lone command.
//!
//! Commands come in groups: what one caller sends at once stays in order, and is admitted as a whole
//! or not at all. What an entry has no room for waits for a later one. A group without commands is a *tick*: it
//! only wants log time to go on, and rides on whatever entry is next.
//!
//! | file | subject |
//! |---|---|
//! | `queue` | where commands wait, and how many may |
//! | `batcher` | when the next entry is made |
//! | `fair_queue` | which become it: actors take turns |
//! | `forward` | a follower has the leader decide them |
//! | `speed` | how fast they are decided |
//! | `retry_after` | when those who find no room should come again |
//! | `undecided` | errors for commands whose outcome is unknown |

pub(super) mod batcher;
mod fair_queue;
pub(super) mod forward;
mod queue;
mod retry_after;
mod speed;
#[cfg(test)]
mod tests;
mod undecided;

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::RaftError;
use quorate_base::long_work::aside_if;
use quorate_codec::batch;
use quorate_codec::batch::Prepared;
use quorate_engine::raft::Payload;
use quorate_ledger::Outcome;
use quorate_ledger::command::{Action, check_served};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use self::batcher::Slot;
use self::fair_queue::Part;
use self::forward::Forwarder;
pub(super) use self::queue::check_size;
use self::queue::{Asked, Decided, Pending, Queue, group_of, queue};
use self::undecided::{after_an_attempt, errors_for_undecided};
use super::Error;
use super::context::Context;
use super::disk_space::DiskSpace;
use super::retry::Retry;
use super::time::LeaderClock;

/// Most commands in one log entry, where one that is about much counts as several. Whoever comes behind them waits
/// until all are decided and applied; with fewer, what each entry costs by itself would be felt.
const MAX_COMMANDS: usize = 4_096;

/// A log entry is closed when it has this many bytes. A command that is larger has one to itself.
const MAX_BYTES: usize = 1 << 20;

/// To compress so many bytes takes some tenths of a millisecond, much longer than it takes another thread to take over.
const LONG_TO_PACK: usize = 256 << 10;

/// So many scopes are looked at to find out how much work there is in commands, before others have their turn: that
/// takes some milliseconds.
const LOOKS: usize = 1 << 16;

/// How long an entry is awaited from a leader that is cut off or stalled. Its commands are then tried again, perhaps with
/// another leader. Under a sound leader an entry may take until its callers' deadlines: a repeat would queue behind it.
const ATTEMPT: Duration = Duration::from_secs(3);

/// Admits commands and has them decided, by this node or through the leader.
pub(super) struct WritePath {
    context: Arc<Context>,
    clock: Arc<LeaderClock>,
    disk: Arc<DiskSpace>,
    proposals: Queue,
}

impl WritePath {
    /// How many commands wait, and their bytes.
    pub(super) fn queued(&self) -> (usize, usize) {
        let all = queue::lock(&self.proposals.taken).all;
        (all.commands, all.bytes)
    }

    /// Also returns the receiving end of the queue, for [`batcher::run`].
    pub(super) fn new(
        context: Arc<Context>,
        clock: Arc<LeaderClock>,
        disk: Arc<DiskSpace>,
    ) -> (Arc<Self>, mpsc::UnboundedReceiver<Pending>) {
        let (proposals, pending) = queue();
        (Arc::new(Self { context, clock, disk, proposals }), pending)
    }

    /// Has a request decided, by this node or through the leader, and returns its outcome.
    pub(super) async fn decide(&self, request: Prepared, deadline: Instant) -> Result<Outcome, Error> {
        let actor = request.request.queue_name();
        let mut results = self.decide_all(vec![request], deadline).await;
        results
            .pop()
            .expect("every request has a result")
            .map_err(|error| self.with_retry_after(&actor, error))
    }

    /// Has requests decided in their order, together as far as possible; returns one result for
    /// each. The first that is not decided is the last that was tried, except that a request which
    /// can never be decided, or for which there is no room, does not stand in the way of those after
    /// it.
    pub(super) async fn decide_all(
        &self,
        requests: Vec<Prepared>,
        deadline: Instant,
    ) -> Vec<Result<Outcome, Error>> {
        let count = requests.len();
        // A stalled follower still forwards. A stalled leader may never learn of its successor.
        if let Some(stall) = self.context.local_stall().filter(|_| self.context.raft.is_leader()) {
            return vec![Err(Error::stalled(&stall)); count];
        }
        if let Some(refusal) = self.version_refusal(&requests) {
            return vec![Ok(refusal); count];
        }
        let mut refused = BTreeMap::new();
        let mut left = VecDeque::with_capacity(count);
        let mut looks = LOOKS;
        for (position, request) in requests.into_iter().enumerate() {
            match check_size(&request.bytes) {
                Ok(()) => left.push_back(self.asked(request, &mut looks).await),
                Err(error) => drop(refused.insert(position, error)),
            }
        }
        let mut outcomes = Vec::with_capacity(left.len());
        let mut retry = Retry::until(deadline, &self.context);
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
                    let first = group_of(&left);
                    match self.proposals.take_place(left.iter().take(first)) {
                        Ok(place) => (first, place),
                        Err(error) => break Some(error),
                    }
                }
            };
            // What is sent again has the same ids, and what was decided is not sent again.
            let group: VecDeque<_> = left.iter().take(waiting).cloned().collect();
            let Decided { outcomes: decided, error, tried: tried_now } =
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
                None => retry = Retry::until(deadline, &self.context),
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

    /// Below the oldest version that is served, only an upgrade enters the log.
    fn version_refusal(&self, requests: &[Prepared]) -> Option<Outcome> {
        let rejection = check_served(self.context.replica.version()).err()?;
        if let [only] = requests
            && matches!(only.request.command.action, Action::UpgradeCluster(_))
        {
            return None;
        }
        Some(Outcome {
            revision: self.context.state().revision(),
            replayed: false,
            verdict: Err(Box::new(rejection)),
        })
    }

    /// Advances log time, by an empty entry if no other is due. Fails unless this node leads.
    pub(super) async fn tick(&self, deadline: Instant) -> Result<(), Error> {
        self.proposals.tick(deadline).await
    }

    /// Has what was gathered decided: by this node when it leads, and by the leader otherwise. What comes later may
    /// follow when `slot` is given back.
    async fn carry(&self, parts: Vec<Part>, slot: Slot) {
        let begin = Instant::now();
        if self.context.leading_term().is_none() {
            // A relayed command that finds no leader here goes back: it is never sent on.
            let (staying, own): (Vec<_>, _) = parts.into_iter().partition(|part| part.group.stays);
            staying.into_iter().for_each(|part| part.answer_untried(self.context.no_leader()));
            if !own.is_empty() {
                Forwarder { context: &self.context, proposals: &self.proposals }.forward(own, slot).await;
            }
            return;
        }
        // Some group may be there for the entry alone.
        let has_tick = parts.iter().any(|part| part.requests.is_empty());
        let requests = parts.iter().flat_map(|part| &part.requests).cloned().collect();
        let decided = self.propose_admitted(requests, has_tick, last_deadline(&parts)).await;
        if decided.is_ok() {
            self.proposals.speed.decided(parts.iter().map(|part| part.load_of(usize::MAX)).sum(), begin);
        }
        hand_out(parts, decided).into_iter().for_each(|rest| self.proposals.put_back(rest));
    }

    /// Whether one more command of an actor is likely to be decided in time, by how long its caller waits in all and
    /// has waited. Else it is refused before it costs anything.
    pub(super) fn has_time(&self, actor: &str, timeout: Duration, waited: Duration) -> Result<(), Error> {
        self.proposals.has_time(actor, timeout, waited).map_err(|error| self.with_retry_after(actor, error))
    }

    /// Whether so many commands of an actor may find a place in the queue. Else they are refused before they are read.
    pub(super) fn has_room(&self, actor: &str, commands: usize) -> Result<(), Error> {
        self.proposals.has_room(actor, commands).map_err(|error| self.with_retry_after(actor, error))
    }

    /// What a whole call of an actor ends with: a refusal for too much work says when to come again.
    pub(super) fn with_retry_after(&self, actor: &str, error: Error) -> Error {
        self.proposals.with_retry_after(actor, error)
    }

    /// A command, with how much work it is. That is an estimate. `looks` are left to whoever makes many.
    async fn asked(&self, prepared: Prepared, looks: &mut usize) -> Arc<Asked> {
        let command = &prepared.request.command;
        let effort = if command.is_small() {
            // Most are, and whoever reads the state may have to wait for it.
            1
        } else {
            if *looks < LOOKS / 2 {
                yield_now().await;
                *looks = LOOKS;
            }
            self.context.state().effort(command, MAX_COMMANDS, looks)
        };
        let effort = effort.max(prepared.bytes.len() * MAX_COMMANDS / MAX_BYTES);
        Arc::new(Asked { prepared, effort })
    }

    /// Proposes those of the commands for which there is room.
    async fn propose_admitted(
        &self,
        requests: Vec<Arc<Asked>>,
        has_tick: bool,
        deadline: Instant,
    ) -> Result<Vec<Result<Outcome, Error>>, Error> {
        let refusals =
            || self.disk.refusals(&self.context, requests.iter().map(|asked| &asked.prepared.request));
        let mut refusals = match refusals() {
            none if none.is_empty() => none,
            // What seems new may repeat what is in the log and not yet applied: of that it is not said that nothing
            // was decided.
            _ if self.context.apply_the_log(Instant::now() + ATTEMPT).await => refusals(),
            _ => return Err(Error::unavailable("what is in the log was not applied in time")),
        };
        let count = requests.len();
        let mut admitted = requests;
        if !refusals.is_empty() {
            let mut position = 0..;
            admitted.retain(|_| position.next().is_some_and(|position| !refusals.contains_key(&position)));
        }
        let decided = if admitted.is_empty() && !has_tick {
            Vec::new()
        } else {
            self.propose_entry(&admitted, deadline).await?
        };
        assert_eq!(decided.len(), admitted.len(), "each command of an entry has one outcome");
        let mut decided = decided.into_iter();
        let result = |position| match refusals.remove(&position) {
            Some(error) => Err(error),
            None => Ok(decided.next().expect("counted above")),
        };
        Ok((0..count).map(result).collect())
    }

    async fn propose_entry(&self, requests: &[Arc<Asked>], deadline: Instant) -> Result<Vec<Outcome>, Error> {
        let newest_id_ms = requests.iter().map(|asked| asked.prepared.request.id.time_ms()).max();
        let stamp =
            self.clock.stamp(newest_id_ms.unwrap_or(0)).await.ok_or_else(|| self.context.no_leader())?;
        let mut payload = batch::join(&stamp, requests.iter().map(|asked| asked.prepared.bytes.as_slice()));
        if self.context.replica.epochs().get().is_pending() {
            batch::add_epoch_clock(&mut payload, self.context.clock_ms());
        }
        let payload = Payload(aside_if(payload.len() > LONG_TO_PACK, || batch::pack(payload)));
        let (began, mut written) = (Instant::now(), pin!(self.context.raft.client_write(payload)));
        let answer = loop {
            match timeout(ATTEMPT, &mut written).await {
                Err(_) if Instant::now() < deadline && self.is_sound_leader() => {}
                answer => break answer,
            }
        };
        // Whether an entry without an answer will be committed is not known: asking again will tell.
        let error = match answer {
            Ok(Ok(response)) => return Ok(response.data.outcomes),
            Ok(Err(RaftError::Fatal(fatal))) => Error::unavailable(format!("this node is stopping: {fatal}")),
            Ok(Err(error)) => {
                Error::not_leading(error.forward_to_leader().and_then(|forward| forward.leader_id))
            }
            Err(_) => {
                let seconds = began.elapsed().as_secs();
                Error::unavailable(format!("no majority of nodes stored the command within {seconds}s"))
            }
        };
        self.clock.stamp_lost(&stamp).await;
        Err(error)
    }

    /// Whether a quorum answers the heartbeats of this node, which is not stalled.
    fn is_sound_leader(&self) -> bool {
        let acknowledged = self.context.raft.metrics().borrow_watched().last_quorum_acked;
        acknowledged.is_some_and(|at| at.elapsed() < ATTEMPT / 2) && self.context.local_stall().is_none()
    }

    /// Decides what one caller sent to another node, which relayed it to this one as the leader.
    pub(super) async fn decide_relayed(&self, requests: Vec<Prepared>, deadline: Instant) -> Decided {
        let mut looks = LOOKS;
        let mut waiting = VecDeque::with_capacity(requests.len());
        for prepared in requests {
            waiting.push_back(self.asked(prepared, &mut looks).await);
        }
        match self.proposals.take_place(waiting.iter()) {
            Ok(place) => self.proposals.propose(waiting, &place, deadline, true).await,
            Err(error) => error.into(),
        }
    }
}

fn last_deadline(parts: &[Part]) -> Instant {
    parts.iter().map(|part| part.group.deadline).max().unwrap_or_else(Instant::now)
}

/// Gives all groups of an entry what became of their commands, and answers those that have no more. Returns the one
/// that has.
fn hand_out(parts: Vec<Part>, decided: Result<Vec<Result<Outcome, Error>>, Error>) -> Option<Pending> {
    let mut outcomes = match decided {
        Ok(outcomes) => outcomes.into_iter(),
        Err(error) => {
            parts.into_iter().for_each(|part| part.group.answer(Some(error.clone())));
            return None;
        }
    };
    let commands: usize = parts.iter().map(|part| part.requests.len()).sum();
    assert_eq!(outcomes.len(), commands, "each command of an entry has one outcome");
    let go_on = |Part { group, requests }: Part| group.go_on(outcomes.by_ref().take(requests.len()), None);
    // An entry ends where a group has more than it has room for.
    parts.into_iter().filter_map(go_on).last()
}
