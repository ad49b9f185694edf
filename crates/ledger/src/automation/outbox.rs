//! Notifications wait in the replicated state until each of their channels has taken them, so that neither a change
//! of leader nor the compaction of events loses one.

use std::collections::BTreeSet;

use super::{Entry, EntryKey, Notice};
use crate::{LogTime, Name, Revision, State};

/// The most notifications that wait for one channel. Beyond it the oldest is dropped and counted.
pub const MAX_BACKLOG: usize = 100_000;

/// A notice that some channels have yet to take: those that it names.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct Notification {
    pub revision: Revision,
    pub time: LogTime,
    pub resolved: bool,
    pub notice: Notice,
}

/// How far a channel has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cursor {
    /// The last notification that was delivered or discarded.
    pub through: Revision,
    /// How many a full backlog has cost.
    pub dropped: u64,
}

impl State {
    /// All undelivered notifications, from a revision on.
    pub fn notifications_from(&self, revision: Revision) -> impl Iterator<Item = &Notification> {
        self.automation.notifications.range(revision..).map(|(_, notification)| notification)
    }

    /// The backlog of a channel, oldest first.
    pub fn undelivered<'a>(&'a self, channel: &Name) -> impl Iterator<Item = &'a Notification> + use<'a> {
        self.automation
            .backlogs
            .get(channel)
            .into_iter()
            .flatten()
            .map(|id| &self.automation.notifications[id])
    }

    /// Its length.
    pub fn backlog(&self, channel: &Name) -> usize {
        self.automation.backlogs.get(channel).map_or(0, BTreeSet::len)
    }

    /// Every channel that ever had a notification.
    pub fn channels(&self) -> impl Iterator<Item = (&Name, &Cursor)> {
        self.automation.cursors.iter()
    }

    pub(super) fn enqueue(&mut self, notice: &Notice, resolved: bool) {
        for channel in &notice.channels {
            if self.backlog(channel) >= MAX_BACKLOG {
                self.dequeue(channel, Revision::MAX);
                self.change_cursor(channel, |cursor| cursor.dropped += 1);
            } else if !self.automation.cursors.contains_key(channel) {
                self.change_cursor(channel, |_| {});
            }
        }
        if !notice.channels.is_empty() {
            self.put_entry(Entry::Notification(Notification {
                revision: self.revision,
                time: self.time,
                resolved,
                notice: notice.clone(),
            }));
        }
    }

    pub(super) fn advance_channel(&mut self, channel: &Name, through: Revision) {
        while self.dequeue(channel, through) {}
        self.change_cursor(channel, |cursor| cursor.through = through);
    }

    /// Takes the oldest from a backlog, if there is one up to `through`.
    fn dequeue(&mut self, channel: &Name, through: Revision) -> bool {
        let Some(mut oldest) =
            self.undelivered(channel).next().filter(|oldest| oldest.revision <= through).cloned()
        else {
            return false;
        };
        oldest.notice.channels.retain(|other| other != channel);
        if oldest.notice.channels.is_empty() {
            self.remove_entry(EntryKey::Notification(oldest.revision));
        } else {
            self.put_entry(Entry::Notification(oldest));
        }
        true
    }

    fn change_cursor(&mut self, channel: &Name, change: impl FnOnce(&mut Cursor)) {
        let mut cursors = self.automation.cursors.clone();
        change(cursors.entry(channel.clone()).or_default());
        self.put_entry(Entry::Cursors(cursors));
    }
}
