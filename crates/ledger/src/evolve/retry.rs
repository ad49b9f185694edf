//! Remembering outcomes under request ids and idempotency keys.

use crate::outcome::Verdict;
use crate::retry::{Decided, HoldKey, Key, KeyFingerprint, KeyOutcome, Remembered, WINDOW_MS};
use crate::state::RowKey;
use crate::value::{MINUTE_MS, Setting};
use crate::{Cause, Event, Grant, Granted, HoldId, Revision, State, rules};

/// How many expired keys each decided request removes. More than one, so that the table shrinks under any load.
const FORGOTTEN_PER_REQUEST: usize = 8;

impl State {
    /// Gives a new hold the key of its reservation.
    #[inline]
    pub(crate) fn add_hold_key(&mut self, hold: HoldId, event: &Event) {
        if let Cause::Keyed(cause) = &event.cause
            && event.part.is_none()
        {
            self.mark(RowKey::HoldKey(hold));
            let grant = event.verdict().expect("a reservation that made a hold was granted");
            let (key, fingerprint) = (cause.key.clone(), cause.key_fingerprint);
            self.retries
                .hold_keys
                .insert(hold, HoldKey { key, fingerprint, revision: event.revision, grant });
        }
    }

    /// The live hold that the atomic batch just folded has made, if it made no other.
    fn sole_new_hold(&self, batch: &Grant) -> Option<HoldId> {
        let parts = &batch.details().parts;
        let first_new = self.next_hold().saturating_sub(parts.len() as u64);
        // A renewal has the same answer as a reservation, but names the hold of an earlier event.
        let mut made = parts.iter().zip(first_new..).filter_map(|(part, new)| match part.what {
            Granted::Hold { hold, .. } | Granted::Lease { hold, .. } | Granted::Alternative { hold, .. } => {
                (hold == new).then_some(hold)
            }
            _ => None,
        });
        made.next().filter(|hold| made.next().is_none() && self.live_hold(*hold).is_some())
    }

    /// Remembers the outcome under a key, for the window that holds now. Its last event was just folded.
    pub(crate) fn remember_key(&mut self, key: &Key, fingerprint: KeyFingerprint, verdict: Verdict) {
        // A retry under the same key must be granted once there is capacity.
        if verdict.as_ref().is_err_and(|rejection| rejection.is_denial()) && self.has(rules::UNKEYED_DENIALS)
        {
            return;
        }
        let revision = self.revision;
        if let Ok(grant) = &verdict
            && self.has(rules::BATCH_HOLD_KEYS)
            && let Some(hold) = self.sole_new_hold(grant)
        {
            self.mark(RowKey::HoldKey(hold));
            let named = HoldKey { key: key.clone(), fingerprint, revision, grant: grant.clone() };
            self.retries.hold_keys.insert(hold, named);
        }
        let made_hold = self.retries.hold_keys.named(key.hash).is_some();
        let until = self.time.saturating_add(self.settings().get(Setting::KeyWindow));
        let slot = self
            .retries
            .keys
            .insert(until, KeyOutcome { hash: key.hash, fingerprint, revision, verdict, made_hold });
        self.changed.note(RowKey::Key(slot));
    }

    /// Removes a few keys whose window has ended. Lookups ignore them already.
    #[inline]
    fn forget_expired_keys(&mut self) {
        for _ in 0..FORGOTTEN_PER_REQUEST {
            let Some(slot) = self.retries.keys.pop_expired(self.time) else { return };
            self.changed.note(RowKey::Key(slot));
        }
    }

    /// Remembers what was decided about a request whose last event was just folded.
    pub(crate) fn remember(&mut self, Remembered { id, fingerprint }: Remembered, verdict: Verdict) {
        assert!(self.undo.is_none(), "a request is remembered when nothing is taken back any more");
        let decided = Decided { fingerprint, revision: self.revision, verdict };
        self.retries.requests.restore(self.request_floor_at(self.time));
        // Version 12 has no such minutes, and forgets however recent the decision.
        let first_recent = self.globals.recent_minutes.values().next().copied().unwrap_or(Revision::MAX);
        let capacity = usize::try_from(self.settings().get(Setting::RequestCapacity)).expect("it is bounded");
        self.forget_expired_keys();
        let (changed, floors) = (&mut self.changed, &mut self.globals.request_floors);
        changed.note(RowKey::Request(id));
        self.retries.requests.insert(id, decided, self.time, first_recent, capacity, |id, owner| {
            changed.note_forgotten(id);
            if let Some(owner) = owner {
                changed.note(RowKey::Globals);
                floors.entry(owner).and_modify(|floor| *floor = id.max(*floor)).or_insert(id);
            }
        });
    }

    /// Notes the event just folded if it is the first of its minute: revisions then tell the age of decisions.
    #[inline]
    pub(crate) fn note_minute(&mut self) {
        let minute = self.time / MINUTE_MS;
        let last = self.globals.recent_minutes.last_key_value().map(|(minute, _)| *minute);
        if last == Some(minute) || !self.has(rules::REQUEST_FLOOR) {
            return;
        }
        self.mark(RowKey::Globals);
        self.globals.request_floors.retain(|_, floor| *floor > self.retries.requests.floor());
        let minutes = &mut self.globals.recent_minutes;
        // Only an upgrade finds none. All that is remembered then counts as recent: ids from the future get a window's
        // time to be shielded.
        let first = if minutes.is_empty() { 0 } else { self.revision };
        minutes.retain(|earlier, _| minute.saturating_sub(*earlier) <= WINDOW_MS / MINUTE_MS);
        minutes.insert(minute, first);
    }
}
