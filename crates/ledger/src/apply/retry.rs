//! Answers without an event: repeats, and requests that cannot be taken.

use quorate_base::reason;

use super::Asked;
use crate::access::Asker;
use crate::command::{Action, IdempotencyKey};
use crate::decide::lines::hold_named;
use crate::money::unknown_charge;
use crate::retry::{AHEAD_MS, KeyOutcome, Remembered, TenantTag};
use crate::value::Setting;
use crate::{Command, LogTime, Outcome, Rejection, State, malformed, refusal};

impl State {
    /// Whether a command has a key that is remembered, so that it changes nothing.
    pub fn knows_key_of(&self, command: &Command) -> bool {
        command.key.as_ref().is_some_and(|keyed| self.retries.first_outcome(&keyed.key, self.time).is_some())
    }

    /// The answer to a command whose key is remembered.
    pub(crate) fn repeat_of(&self, keyed: &IdempotencyKey, now: LogTime) -> Option<Outcome> {
        let KeyOutcome { fingerprint, revision, verdict, .. } =
            self.retries.first_outcome(&keyed.key, now)?;
        if fingerprint == keyed.fingerprint {
            return Some(Outcome { revision, replayed: true, verdict });
        }
        let violation = format!(
            "the key \"{}\" was used for another command, at revision {revision}; send that command unchanged, or use \
             a new key",
            keyed.key.text
        );
        Some(Outcome {
            revision,
            replayed: false,
            verdict: Err(Box::new(refusal(reason::KEY_REUSED, violation))),
        })
    }

    /// Refuses a new key while the table is full, or the share of a tenant, unless its command gives back.
    fn check_room_for_key(&self, command: &Command, is_tenant: bool, now: LogTime) -> Result<(), Rejection> {
        let Command { key: Some(keyed), action, .. } = command else { return Ok(()) };
        let capacity = self.settings().get(Setting::KeyCapacity);
        // Its reservation may just have been refused here; remembering that it has no hold would outlast the retry.
        let lacks_hold = || matches!(action, Action::Settle(hold, _) if hold_named(self, hold, now).is_err());
        let takes = || !self.gives_back(command) || lacks_hold();
        let has_share = || {
            self.retries
                .keys
                .share_fills(TenantTag::of(keyed.key.hash), capacity, now)
                .any(|fill| fill.fits(1))
        };
        match self.retries.keys.full_until(capacity, now) {
            None if is_tenant && !has_share() && takes() => {
                let violation = "this principal has used its share of the table of idempotency keys, so nothing was \
                     done or recorded; retry when its older keys have expired";
                Err(refusal(reason::KEY_TABLE_FULL, violation.to_owned()))
            }
            Some(until) if takes() => {
                let violation = format!(
                    "the table of idempotency keys is full (capacity {capacity}), so nothing was done or recorded; \
                     retry in {}, when its oldest key expires, or make room: quorate cluster settings --key-capacity N",
                    wait_text(until - now)
                );
                Err(refusal(reason::KEY_TABLE_FULL, violation))
            }
            _ => Ok(()),
        }
    }
}

/// A wait in words, rounded up.
fn wait_text(ms: u64) -> String {
    match ms.div_ceil(1_000) {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h", seconds.div_ceil(3_600)),
    }
}

/// First in the order of precedence: a repeat gets the first outcome, and an id that cannot be
/// judged is refused. Neither is a decision, so neither is an event.
pub(super) fn answer_without_event(
    state: &State,
    now: LogTime,
    remembered: Remembered,
    asked: &Asked<'_>,
) -> Option<Outcome> {
    let request = asked.request;
    if let Some(decided) = state.decided(remembered.id) {
        let replayed = decided.fingerprint == remembered.fingerprint;
        let verdict = if replayed {
            decided.verdict.clone()
        } else {
            Err(Box::new(Rejection::RequestIdReused { first: decided.revision }))
        };
        return Some(Outcome { revision: decided.revision, replayed, verdict });
    }
    // Before the id is judged: a key outlives the id of its first attempt.
    if let Some(outcome) = request.command.key.as_ref().and_then(|keyed| state.repeat_of(keyed, now)) {
        return Some(outcome);
    }
    let floor = state.request_floor_of(remembered.owner(), now);
    let rejection = if remembered.id <= floor {
        Rejection::RequestIdExpired { oldest_accepted_ms: floor.time_ms() + 1 }
    } else if request.id.time_ms() > now.saturating_add(AHEAD_MS) {
        malformed(
            "request_id",
            format!(
                "was made at {} ms since 1970, over {AHEAD_MS} ms ahead of the ledger; check the clock of the client",
                request.id.time_ms()
            ),
        )
    } else {
        admit(state, now, asked).err()?
    };
    Some(Outcome { revision: state.revision(), replayed: false, verdict: Err(Box::new(rejection)) })
}

/// Refuses, unrecorded, what this ledger cannot take for now, or not from this principal.
#[inline]
pub(super) fn admit(state: &State, now: LogTime, asked: &Asked<'_>) -> Result<(), Rejection> {
    let Asked { request, asker } = asked;
    if let Some(asker) = asker {
        asker.permit(state, now)?.request(&request.command)?;
    }
    // Unrecorded, since the node may find the receipt at a retry.
    if let Some(named) = request.command.named_charges().find(|named| named.recorded.is_none()) {
        return Err(unknown_charge(named.id));
    }
    state.check_room_for_key(&request.command, asker.is_some_and(Asker::is_confined), now)
}
