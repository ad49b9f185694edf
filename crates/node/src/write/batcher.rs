//! Adaptive group commit: when the next entry is made. A command that finds no entry in flight goes at once.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep_until, timeout};

use super::fair_queue::FairQueue;
use super::queue::Pending;
use super::{MAX_COMMANDS, WritePath};

/// How many log entries may be under way: one on its way to disk while the next is replicated.
const IN_FLIGHT: u32 = 2;

/// Held as long as what was taken keeps others from following.
pub(crate) type Slot = OwnedSemaphorePermit;

/// While an entry is under way, so many commands are worth another one: each entry costs about as much as
/// fifty of them.
const WORTH_AN_ENTRY: usize = 256;

/// How long fewer commands than that wait at most for the entry that is under way: its leader may be gone.
const LONGEST_GATHER: Duration = Duration::from_millis(10);

/// For so long after an entry was proposed, the next may linger. Under a steady load that bounds the syncs and messages.
pub(super) const LINGER: Duration = Duration::from_millis(2);

/// The entry that this node proposed last as the leader.
#[derive(Debug, Clone, Copy)]
pub(super) struct Proposed {
    pub(super) at: Instant,
    pub(super) commands: usize,
}

type Waiting = mpsc::UnboundedReceiver<Pending>;

/// Gathers and carries until the node is gone.
pub(crate) async fn run(writes: Weak<WritePath>, mut waiting: Waiting) {
    let slots = Arc::new(Semaphore::new(IN_FLIGHT as usize));
    let mut under_way = JoinSet::new();
    let mut turns = FairQueue::default();
    let mut last = None;
    loop {
        let slot = Arc::clone(&slots).acquire_owned().await.expect("nobody closes it");
        while under_way.try_join_next().is_some() {}
        if turns.is_empty() {
            match waiting.recv().await {
                Some(first) => turns.push(first),
                None => return,
            }
        }
        take_ready(&mut turns, &mut waiting).await;
        gather(&mut turns, &mut waiting, &slots, last).await;
        let Some(writes) = writes.upgrade() else {
            return;
        };
        // It is decided behind those that are under way, which are about as large.
        let ahead = IN_FLIGHT as usize * turns.commands().min(MAX_COMMANDS);
        let parts = turns.next(writes.proposals.speed.time_of(ahead));
        // All of them may have come too late.
        if !parts.is_empty() {
            let commands = parts.iter().map(|part| part.requests.len()).sum();
            // Forwarded commands linger on the leader.
            last = writes.context.leading_term().map(|_| Proposed { at: Instant::now(), commands });
            under_way.spawn(async move { writes.carry(parts, slot).await });
        }
    }
}

/// Takes what has come, and says whether there was any. How much that can be is bounded where it is admitted.
fn take_waiting(turns: &mut FairQueue, waiting: &mut Waiting) -> bool {
    let mut has_come = false;
    while let Ok(pending) = waiting.try_recv() {
        turns.push(pending);
        has_come = true;
    }
    has_come
}

/// Takes what has come, and lets those go first who are just about to send more: the answers to an entry
/// go out together, and what follows them comes together.
async fn take_ready(turns: &mut FairQueue, waiting: &mut Waiting) {
    loop {
        take_waiting(turns, waiting);
        yield_now().await;
        if !take_waiting(turns, waiting) || turns.commands() >= MAX_COMMANDS {
            return;
        }
    }
}

/// Collects further commands while another entry is in flight, and then lingers. The caller holds one of the `slots`.
pub(super) async fn gather(
    turns: &mut FairQueue,
    waiting: &mut Waiting,
    slots: &Semaphore,
    last: Option<Proposed>,
) {
    if slots.try_acquire_many(IN_FLIGHT - 1).is_ok() {
        return;
    }
    let answered = timeout(LONGEST_GATHER, slots.acquire_many(IN_FLIGHT - 1));
    take_until(turns, waiting, WORTH_AN_ENTRY, answered).await;
    if let Some(last) = last.filter(|last| last.at.elapsed() < LINGER) {
        // Callers in a closed loop send again once they are answered, and after them nobody comes.
        let enough = WORTH_AN_ENTRY.min(turns.commands() + last.commands);
        take_until(turns, waiting, enough, sleep_until(last.at + LINGER)).await;
    }
    take_waiting(turns, waiting);
}

/// Takes commands until there are `enough`, or until the `end`.
async fn take_until(turns: &mut FairQueue, waiting: &mut Waiting, enough: usize, end: impl Future) {
    let mut end = pin!(end);
    while turns.commands() < enough {
        tokio::select! {
            _ = &mut end => return,
            pending = waiting.recv() => match pending {
                Some(pending) => turns.push(pending),
                None => return,
            },
        }
    }
}
