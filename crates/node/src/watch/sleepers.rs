//! The watchers that wait for the next event, by topic. An event wakes only those whose filters it may pass, so a watcher
//! of a quiet scope costs nothing.

use std::collections::BTreeMap;

use quorate_codec::event::filter::Topic;
use quorate_ledger::Revision;
use quorate_proto::v1;
use tokio::sync::watch;

/// Each sleeper is sent the last revision that did not concern it.
#[derive(Debug, Default)]
pub(super) struct Sleepers {
    alarms: BTreeMap<(Topic, u64), watch::Sender<Revision>>,
    next_number: u64,
}

/// One watcher's place among the sleepers.
#[derive(Debug)]
pub(super) struct Sleep {
    key: (Topic, u64),
    alarm: watch::Receiver<Revision>,
}

impl Sleep {
    /// Completes once the sleeper is woken.
    pub(super) async fn woken(&mut self) {
        while self.alarm.changed().await.is_ok() {}
    }
}

impl Sleepers {
    pub(super) fn add(&mut self, topic: Topic) -> Sleep {
        self.next_number += 1;
        let (key, (sender, alarm)) = ((topic, self.next_number), watch::channel(0));
        self.alarms.insert(key, sender);
        Sleep { key, alarm }
    }

    /// Ends a sleep. Returns the last revision that did not concern it, which is the `newest` if nothing has woken it.
    pub(super) fn remove(&mut self, sleep: &Sleep, newest: Revision) -> Revision {
        if self.alarms.remove(&sleep.key).is_some() { newest } else { *sleep.alarm.borrow() }
    }

    /// Wakes the sleepers that an event may concern.
    pub(super) fn wake_for(&mut self, event: &v1::Event) {
        if self.alarms.is_empty() {
            return;
        }
        let Some(topics) = Topic::all_of(event) else { return self.wake_all(event.revision - 1) };
        for topic in topics {
            for (_, alarm) in self.alarms.extract_if((topic, 0)..=(topic, u64::MAX), |_, _| true) {
                alarm.send_replace(event.revision - 1);
            }
        }
    }

    /// Wakes all, to look at the events after a revision.
    pub(super) fn wake_all(&mut self, unconcerned: Revision) {
        for alarm in std::mem::take(&mut self.alarms).into_values() {
            alarm.send_replace(unconcerned);
        }
    }
}
