//! Notifications wait in the replicated state until each of their channels has taken them, so that neither a change
//! of leader nor the compaction of events loses one.

use std::collections::BTreeSet;

use super::{Automation, Notice};
use crate::{LogTime, Name, Revision};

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

impl Automation {
    pub(crate) fn notifications_from(&self, revision: Revision) -> impl Iterator<Item = &Notification> {
        self.notifications.range(revision..).map(|(_, notification)| notification)
    }

    pub(crate) fn undelivered<'a>(
        &'a self,
        channel: &Name,
    ) -> impl Iterator<Item = &'a Notification> + use<'a> {
        self.backlogs.get(channel).into_iter().flatten().map(|id| &self.notifications[id])
    }

    pub(crate) fn backlog(&self, channel: &Name) -> usize {
        self.backlogs.get(channel).map_or(0, BTreeSet::len)
    }

    pub(crate) fn channels(&self) -> impl Iterator<Item = (&Name, &Cursor)> {
        self.cursors.iter()
    }
}
