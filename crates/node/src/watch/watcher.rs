//! One reader of the stream: how far it has seen, and what to say next.

use std::sync::Arc;

use quorate_codec::event;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use tokio::time::{Instant, timeout_at};

use super::sleepers::Sleep;
use super::tail::{Found, Head};
use super::{InitialSnapshot, NoEvents, Wanted, Watches};
use crate::Error;

/// The most events of one message.
const MOST: usize = 1_000;

/// A message ends before the event with which it would have more bytes, unless that is its first. A
/// connection that takes nothing more has one of its messages on its way.
const MOST_BYTES: usize = 256 << 10;

/// One thing to say.
#[derive(Debug, Clone, PartialEq)]
pub struct Message {
    /// Everything wanted up to here has been said, with this. Never goes back.
    pub revision: Revision,
    /// What is said.
    pub item: Item,
}

/// What a watcher says.
#[derive(Debug, Clone, PartialEq)]
pub enum Item {
    /// In order, without gap or repeat.
    Events(Vec<v1::Event>),
    /// Nothing wanted happened. What comes is not older than this.
    Bookmark(LogTime),
    /// All that was there has been said. What comes is not older than this.
    CaughtUp(LogTime),
    /// Events come faster than they are taken; the newest of this node.
    FellBehind(Revision),
    /// A part of the state.
    Snapshot(v1::Snapshot),
    /// The state is complete; its log time.
    SnapshotEnd(LogTime),
}

/// One reader. It costs nothing while nobody asks it for the next message.
pub struct Watcher {
    watches: Arc<Watches>,
    wanted: Wanted,
    /// Kept here, so that a call of `next` may be cancelled.
    sleep: Option<Sleep>,
    /// Everything up to here has been looked at.
    seen: Revision,
    /// Log time of that, as far as it is known.
    time: LogTime,
    /// Whether it takes from the tail; from the disk otherwise.
    joined: bool,
    /// When something was said last.
    spoke: Instant,
    /// The state, until all of it was said.
    opening: Option<InitialSnapshot>,
}

impl Watcher {
    pub(super) fn new(watches: Arc<Watches>, seen: Revision, wanted: Wanted) -> Self {
        Self {
            watches,
            wanted,
            sleep: None,
            seen,
            time: 0,
            joined: false,
            spoke: Instant::now(),
            opening: None,
        }
    }

    /// A watcher that tells a state first, and then what came after it.
    pub(super) fn opened(watches: Arc<Watches>, opening: InitialSnapshot, wanted: Wanted) -> Self {
        let mut watcher = Self::new(watches, opening.revision(), wanted);
        watcher.opening = Some(opening);
        watcher
    }

    /// Waits for the next thing to say. After an error there is nothing more.
    pub async fn next(&mut self) -> Result<Message, NoEvents> {
        loop {
            let head = self.wake();
            if head.stopping {
                return Err(Error::unavailable("this node is stopping; go on at another one").into());
            }
            if self.opening.is_some() {
                return self.open().await;
            }
            let said = if self.joined { self.take_from_tail(head) } else { self.read_from_disk().await? };
            if let Some(item) = said {
                return Ok(self.say(item));
            }
            let until = self.spoke + self.wanted.bookmark_interval;
            if Instant::now() >= until {
                return Ok(self.say(Item::Bookmark(self.time)));
            }
            if self.joined {
                self.sleep = self.watches.tail().sleep(self.seen, self.wanted.filter.topic());
            }
            match &mut self.sleep {
                // The next round says a bookmark after a timeout.
                Some(sleep) => drop(timeout_at(until, sleep.woken()).await),
                // Nothing of much was wanted: others shall run, and the reader hear of it in time.
                None => tokio::task::yield_now().await,
            }
        }
    }

    /// Passes over the events that came during a sleep and did not concern it.
    fn wake(&mut self) -> Head {
        let mut tail = self.watches.tail();
        if let Some(sleep) = self.sleep.take() {
            self.seen = self.seen.max(tail.wake(&sleep));
        }
        if self.joined && self.seen >= tail.head.revision {
            self.time = self.time.max(tail.head.time);
        }
        tail.head
    }

    /// The next part of the state, or its end.
    async fn open(&mut self) -> Result<Message, NoEvents> {
        let opening = self.opening.as_mut().expect("it was looked at just now");
        let (part, time) = (opening.part(&self.wanted.filter)?, opening.time());
        // A part takes a thread of the runtime for some milliseconds.
        tokio::task::yield_now().await;
        Ok(match part {
            Some(part) => self.say(Item::Snapshot(part)),
            None => {
                (self.opening, self.time) = (None, time);
                self.say(Item::SnapshotEnd(time))
            }
        })
    }

    fn say(&mut self, item: Item) -> Message {
        self.spoke = Instant::now();
        Message { revision: self.seen, item }
    }

    /// What is new in the tail; none when nothing of it is wanted.
    fn take_from_tail(&mut self, head: Head) -> Option<Item> {
        let found = {
            let mut tail = self.watches.tail();
            let found = tail.after_revision(self.seen, MOST, MOST_BYTES);
            if matches!(found, Found::Gone) {
                tail.leave();
                self.joined = false;
            }
            found
        };
        let Found::Events(found) = found else {
            return Some(Item::FellBehind(self.watches.newest().max(head.revision)));
        };
        self.look_at(found.last().map(|last| &*last.event));
        let wanted = found.iter().filter(|found| self.wanted.filter.passes(&found.event));
        let events: Vec<_> = wanted
            .map(|found| {
                if self.wanted.omit_commands {
                    event::without_commands(&found.event)
                } else {
                    v1::Event::clone(&found.event)
                }
            })
            .collect();
        (!events.is_empty()).then_some(Item::Events(events))
    }

    /// The next page from the disk, or that there is no more; none when nothing of it is wanted.
    async fn read_from_disk(&mut self) -> Result<Option<Item>, NoEvents> {
        let progress = *self.watches.context.progress.borrow();
        if self.seen >= progress.revision && self.watches.tail().join(self.seen) {
            self.joined = true;
            if self.seen == progress.revision {
                self.time = self.time.max(progress.time);
            }
            return Ok(Some(Item::CaughtUp(self.time)));
        }
        let mut events = self.watches.events_from(self.seen + 1, MOST).await?;
        self.look_at(events.last());
        events.retain(|event| self.wanted.filter.passes(event));
        if self.wanted.omit_commands {
            for event in &mut events {
                (event.command, event.batch) = (None, None);
            }
        }
        Ok((!events.is_empty()).then_some(Item::Events(events)))
    }

    fn look_at(&mut self, last: Option<&v1::Event>) {
        if let Some(last) = last {
            (self.seen, self.time) = (last.revision, last.log_time_ms);
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.wake();
        if self.joined {
            self.watches.tail().leave();
        }
    }
}
