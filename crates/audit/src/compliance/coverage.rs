//! The evidence that an export has for a window, and the retention check.

use quorate_describe::utc;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use quorate_proto::v1::event::Body;

use super::report::{Check, Finding, Findings, Window};
use super::{Query, is_within};

pub(super) struct Coverage<'a> {
    query: &'a Query,
    window: Window,
    /// Of the first event of the export; 0 before it.
    first_revision: Revision,
    first_time: LogTime,
    last_time: LogTime,
    names_scope: bool,
    has_moved: bool,
    was_restored: bool,
    /// Of a signed state from before the window: whether decisions are replayed on it.
    resumed: Option<bool>,
}

impl<'a> Coverage<'a> {
    pub(super) fn new(query: &'a Query) -> Self {
        Self {
            query,
            window: Window { from_ms: query.from, until_ms: query.until, ..Window::default() },
            first_revision: 0,
            first_time: 0,
            last_time: 0,
            names_scope: query.root.is_none(),
            has_moved: false,
            was_restored: false,
            resumed: None,
        }
    }

    /// Whether the state can be rebuilt.
    pub(super) fn has_state(&self) -> bool {
        self.first_revision == 1 || self.resumed.is_some()
    }

    pub(super) fn resume(&mut self, time: LogTime, is_replayed: bool) {
        (self.last_time, self.resumed) = (time, Some(is_replayed));
    }

    pub(super) fn take(&mut self, event: &v1::Event, findings: &mut Findings) {
        let (query, time) = (self.query, event.log_time_ms);
        if self.first_revision == 0 {
            (self.first_revision, self.first_time) = (event.revision, time);
        }
        if query.includes(time) {
            self.window.first_revision.get_or_insert(event.revision);
        }
        if time < query.end() {
            self.window.last_revision = Some(event.revision);
        }
        self.names_scope = self.names_scope || event.touched.iter().any(|quota| query.contains(&quota.scope));
        match &event.body {
            Some(Body::ScopeCreated(created)) => self.names_scope |= query.contains(&created.path),
            Some(Body::ScopeMoved(moved)) if query.includes(time) => {
                self.has_moved |=
                    is_within(query.scope(), &moved.from) || is_within(query.scope(), &moved.to);
            }
            // The one that cut this export counts, whenever it was.
            Some(Body::EventsCompacted(compacted))
                if query.includes(time)
                    || !self.has_state()
                        && compacted.through_revision.saturating_add(1) == self.first_revision =>
            {
                let detail = format!("the events up to {} were removed", compacted.through_revision);
                findings.add(Check::Retention, Finding::of(event, "events_compacted", "", detail));
            }
            Some(Body::EpochStarted(_)) if query.overlaps(self.last_time, time) => {
                self.was_restored = true;
                let detail = format!(
                    "the ledger was restored or recovered; any events after revision {} of the old cluster are lost",
                    event.revision - 1
                );
                findings.add(Check::Retention, Finding::of(event, "epoch_started", "", detail));
            }
            _ => {}
        }
        self.last_time = time;
    }

    /// Marks the checks that lack evidence. Returns the window and the notes for the reader.
    pub(super) fn finish(mut self, findings: &mut Findings) -> (Window, Vec<String>) {
        for check in Check::ALL {
            if let Some(why) = self.missing(check) {
                findings.lack_evidence(check, why);
            }
        }
        let mut notes = Vec::new();
        self.window.ends_after_checkpoint = self.query.until.unwrap_or(self.query.start()) > self.last_time;
        if self.window.ends_after_checkpoint {
            notes.push(format!(
                "The window ends after the checkpoint. The verdicts say nothing of the time after {}.",
                utc(self.last_time)
            ));
        }
        if !self.has_state() {
            notes.push(format!(
                "The export begins with event {} at {}; earlier events were compacted or left out. Its hashes and \
                 signature were verified, but the state could not be rebuilt.",
                self.first_revision,
                utc(self.first_time)
            ));
        }
        if let Some(is_replayed) = self.resumed {
            notes.push(format!(
                "The report begins with the signed state after event {}, and cites that event for the start of older \
                 conditions. Later events were {}.",
                self.first_revision - 1,
                if is_replayed { "verified and decided again" } else { "verified by hashes and signature, and not decided again" },
            ));
        }
        if self.has_moved {
            notes.push(format!(
                "{} or a scope above it was moved in the window; see the changes of limits. Time spent under \
                 another path is in the report on that path.",
                self.query.scope()
            ));
        }
        (self.window, notes)
    }

    fn missing(&self, check: Check) -> Option<&'static str> {
        let is_cut = !self.has_state();
        let gaps = [
            (self.query.start() > self.last_time, "the window begins after the checkpoint"),
            (
                self.first_revision == 1 && self.query.end() <= self.first_time,
                "the window ends before the first event",
            ),
            // A removed event may have the same time as the first one that is left.
            (
                is_cut && self.query.start() <= self.first_time,
                "the export does not reach back to the start of the window",
            ),
            (is_cut && check.needs_state(), "the state depends on events that are not in the export"),
            (
                is_cut && !self.names_scope && check != Check::Retention,
                "the export does not show that the scope existed",
            ),
            (self.was_restored, "a restore or recovery may have lost events of the window"),
        ];
        gaps.into_iter().find_map(|(applies, why)| applies.then_some(why))
    }
}
