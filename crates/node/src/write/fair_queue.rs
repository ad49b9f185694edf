//! Whose commands come next.
//!
//! Actors take turns by start-time fair queueing. Each has a line of its own, and a turn that moves on by the work
//! that is taken from it; who has the earliest goes first. So who sends much waits for itself, and who sends little
//! does not wait for it. A group that has no room in an entry goes on with a later one, and others have their turn in
//! between.
//!
//! A turn does not help a command that arrives while long entries are in flight. So a long batch gets only short entries
//! while another actor is making short calls.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::queue::{Asked, Load, Pending};
use super::{MAX_BYTES, MAX_COMMANDS};
use crate::Error;

/// The work of a short entry. A group with more commands is a long batch.
pub(super) const SHORT_ENTRY: usize = 64;

/// For so long after a short call, its actor is expected to send another.
pub(super) const STILL_ACTIVE: Duration = Duration::from_secs(1);

/// What is decided next of a group. Whatever else it has waits until that is done.
pub(crate) struct Part {
    pub(crate) group: Pending,
    /// Nothing, when the group is there for the entry alone.
    pub(crate) requests: VecDeque<Arc<Asked>>,
}

impl Part {
    /// How much its first commands are.
    pub(crate) fn load_of(&self, commands: usize) -> Load {
        self.requests.iter().take(commands).map(|request| request.load()).sum()
    }

    /// Says that nothing of it was tried, and why.
    pub(crate) fn answer_untried(self, error: Error) {
        self.group.were_not_tried(self.requests.len());
        self.group.answer(Some(error));
    }
}

/// What an actor has waiting, in its order.
struct Line {
    actor: Arc<str>,
    groups: VecDeque<Pending>,
}

/// The last two actors that made a short call, so that each actor finds one other than itself.
#[derive(Default)]
struct LightActors([Option<(Arc<str>, Instant)>; 2]);

impl LightActors {
    fn note(&mut self, actor: &Arc<str>, time: Instant) {
        if self.0[0].as_ref().is_some_and(|(last, _)| last != actor) {
            self.0.swap(0, 1);
        }
        self.0[0] = Some((Arc::clone(actor), time));
    }

    fn has_other_than(&self, actor: &Arc<str>, time: Instant) -> bool {
        self.0.iter().flatten().any(|(other, seen)| other != actor && time - *seen < STILL_ACTIVE)
    }
}

/// All that wait for an entry.
#[derive(Default)]
pub(super) struct FairQueue {
    /// By turn; of those that have the same who came first.
    lines: BTreeMap<(u64, u64), Line>,
    /// Where the line of an actor is.
    places: BTreeMap<Arc<str>, (u64, u64)>,
    /// The turns of actors for whom nothing waits, if they are still to come.
    ends: BTreeMap<Arc<str>, u64>,
    /// Groups that only want an entry.
    ticks: Vec<Pending>,
    /// The last turn that has come.
    now: u64,
    /// How many lines were begun, and groups came.
    came: u64,
    commands: usize,
    light: LightActors,
}

impl FairQueue {
    /// How many commands wait.
    pub(super) fn commands(&self) -> usize {
        self.commands
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.ticks.is_empty()
    }

    pub(super) fn push(&mut self, mut group: Pending) {
        let Some(first) = group.requests.front() else {
            self.ticks.push(group);
            return;
        };
        self.commands += group.requests.len();
        self.came += 1;
        let actor = first.prepared.request.queue_name();
        let line = match self.places.get(&actor) {
            Some(place) => self.lines.get_mut(place).expect("an actor who has a place has a line"),
            None => {
                let place = (self.ends.remove(&actor).unwrap_or(0).max(self.now), self.came);
                self.places.insert(Arc::clone(&actor), place);
                self.lines.entry(place).or_insert(Line { actor, groups: VecDeque::new() })
            }
        };
        // One of which a part was decided goes on where it was.
        let number = *group.number.get_or_insert(self.came);
        let place = line.groups.partition_point(|other| other.number < Some(number));
        line.groups.insert(place, group);
    }

    /// Takes out what an entry has room for. Those for whom it is too late, when that takes so long until it is
    /// answered, are told so.
    pub(super) fn next(&mut self, entry: Duration) -> Vec<Part> {
        let time = Instant::now();
        let tick = |group| Part { group, requests: VecDeque::new() };
        let mut parts: Vec<_> = self.ticks.drain(..).map(tick).collect();
        let mut room = EntryFill::default();
        while !room.is_full
            && let Some(((mut turn, came), mut line)) = self.lines.pop_first()
        {
            // Also when there is no room for it, so that nobody who comes later is before it.
            self.now = self.now.max(turn);
            let next = self.lines.first_key_value().map(|(place, _)| *place);
            while next.is_none_or(|next| (turn, came) < next)
                && let Some(mut group) = line.groups.pop_front()
            {
                self.commands -= group.requests.len();
                if let Some(refusal) = group.refusal(time, entry) {
                    group.answer(Some(refusal));
                    continue;
                }
                let (count, after) = room.with(&group, self.longest_entry(&line.actor, &group, time));
                if count > 0 {
                    let Some(requests) = group.take_out(count) else { continue };
                    turn += (after.work - room.work) as u64;
                    parts.push(Part { group, requests });
                } else {
                    self.commands += group.requests.len();
                    line.groups.push_front(group);
                }
                room = after;
                if room.is_full {
                    break;
                }
            }
            if line.groups.is_empty() {
                self.places.remove(&line.actor);
                self.ends.insert(line.actor, turn);
            } else {
                self.places.insert(Arc::clone(&line.actor), (turn, came));
                self.lines.insert((turn, came), line);
            }
        }
        // Whoever waits gets on with what is done, or actors who come for the first time would always be before them.
        self.now += (room.work / (self.lines.len() + 1)) as u64;
        let (now, nobody_waits) = (self.now, self.lines.is_empty());
        // Turns are for those who wait together: nobody pays for what was before.
        self.ends.retain(|_, end| !nobody_waits && *end > now);
        parts
    }

    /// Up to how much work a group may fill the entry.
    fn longest_entry(&mut self, actor: &Arc<str>, group: &Pending, time: Instant) -> usize {
        if group.requests.len() > SHORT_ENTRY {
            // Each entry takes a round trip, which may be long.
            let has_time = time - group.came < group.deadline - time;
            return if has_time && self.light.has_other_than(actor, time) {
                SHORT_ENTRY
            } else {
                MAX_COMMANDS
            };
        }
        // The end of a long batch does not count.
        if !group.is_begun() {
            self.light.note(actor, time);
        }
        MAX_COMMANDS
    }
}

/// How much of an entry is taken.
#[derive(Clone, Copy, Default)]
struct EntryFill {
    work: usize,
    bytes: usize,
    is_full: bool,
}

impl EntryFill {
    /// How many commands of a group there is room for, and what is taken then.
    fn with(&self, group: &Pending, most: usize) -> (usize, Self) {
        let (mut count, mut after) = (0, *self);
        for request in &group.requests {
            let (work, bytes) = (after.work + request.effort, after.bytes + request.prepared.bytes.len());
            // One that is larger has an entry to itself.
            after.is_full = after.work > 0 && (work > most || bytes > MAX_BYTES);
            if after.is_full {
                break;
            }
            (after.work, after.bytes, count) = (work, bytes, count + 1);
        }
        (count, after)
    }
}
