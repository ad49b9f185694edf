//! Requests and their identity: how a command takes effect at most once, for ever, with bounded
//! memory.
//!
//! A request id is a UUIDv7, so it begins with the time at which the client made it. The table of
//! decided requests is ordered by id and therefore by that time. It forgets from the front: what
//! is older than a window of log time, and what exceeds its capacity. The greatest forgotten id is
//! the *floor*, and an id at or below the floor is refused as expired without looking at it any
//! further. So an id is either remembered, or refused, or new.
//!
//! | cluster version | forgotten | refused |
//! |---|---|---|
//! | 12 | made before the window | also every id made before the window, so all new ones once log time has run ahead |
//! | 13 | made and decided before the window, with every lesser id | up to the floor only |
//!
//! At 13 each new id therefore shields the greater ones for a window: ids from the future, made while a clock
//! was wrong, do not become the floor as long as the requests come from right clocks.
//!
//! What a full table evicts from a principal's share raises a floor of that principal alone.

use std::fmt;

use quorate_base::planted::{Bug, planted};

use super::request_shares::Shares;
use super::{Owner, Remembered, Retries};
use crate::outcome::Verdict;
use crate::value::Rising;
use crate::{LogTime, Revision};

/// How long a decided request is remembered, in milliseconds of log time.
pub const WINDOW_MS: u64 = 60 * 60 * 1000;

/// How far ahead of the log time an id may lie, in milliseconds: clocks differ. It is short,
/// because what is forgotten first is what was made first by the clocks of the clients: ids from
/// far ahead would push out those of everyone else.
pub const AHEAD_MS: u64 = 60 * 1000;

/// After the capacity was lowered, each request shrinks the table by so much: at once it would stall the log.
const SHRINK_PER_REQUEST: usize = 64;

/// The UUID version of the ids under which the requests of principals are remembered.
const OWNED: u128 = 8;

/// First 16 bytes of the SHA-256 of the command.
pub type Fingerprint = [u8; 16];

/// The identity of a command: a UUIDv7, as a number. Ordered by the time in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct RequestId(u128);

impl RequestId {
    /// From the 16 bytes of a UUID. Anything but a UUIDv7 is refused, with the reason.
    pub fn from_bytes(bytes: [u8; 16]) -> Result<Self, &'static str> {
        let id = Self(u128::from_be_bytes(bytes));
        if bytes[6] >> 4 != 7 || bytes[8] >> 6 != 0b10 {
            return Err("is not a UUID of version 7");
        }
        Ok(id)
    }

    /// From the bytes of a row: a client's UUID, or the id of a principal's request.
    pub fn from_stored(bytes: [u8; 16]) -> Result<Self, &'static str> {
        Some(Self::floor_from_bytes(bytes))
            .filter(|id| id.is_owned())
            .map_or_else(|| Self::from_bytes(bytes), Ok)
    }

    /// The id under which a principal's request is remembered. It is a UUIDv8, which no client can send.
    pub(crate) fn owned_at(time_ms: u64, hashed: u128) -> Self {
        Self(Self::made_at(time_ms, hashed).0 ^ (7 ^ OWNED) << 76)
    }

    #[inline]
    pub(crate) fn is_owned(self) -> bool {
        self.0 >> 76 & 0xF == OWNED
    }

    /// The greatest id with a time before `time_ms`; the floor that lets `time_ms` itself pass.
    pub(crate) fn just_before(time_ms: u64) -> Self {
        Self(u128::from(time_ms).saturating_mul(1 << 80).saturating_sub(1))
    }

    /// A UUIDv7 that is made at a time.
    pub fn made_at(time_ms: u64, random: u128) -> Self {
        let time = u128::from(time_ms) & ((1 << 48) - 1);
        let random = random & ((1 << 76) - 1) & !(0b11 << 62);
        Self(time << 80 | 7 << 76 | (random & ((1 << 76) - 1)) | 0b10 << 62)
    }

    /// The 16 bytes of the UUID.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    /// From the bytes of a floor, which need not be a UUID.
    pub fn floor_from_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }

    /// When the client made it, in milliseconds since the Unix epoch by the client's clock.
    pub fn time_ms(self) -> u64 {
        u64::try_from(self.0 >> 80).expect("48 bits fit")
    }
}

/// The two digits of each byte.
static HEX: [[u8; 2]; 256] = {
    let (digits, mut all, mut byte) = (b"0123456789abcdef", [[0; 2]; 256], 0);
    while byte < all.len() {
        all[byte] = [digits[byte >> 4], digits[byte & 15]];
        byte += 1;
    }
    all
};

impl RequestId {
    /// The text of the UUID.
    pub fn text(self) -> [u8; 36] {
        let mut text = [b'-'; 36];
        let places = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
        for (at, byte) in places.into_iter().zip(self.0.to_be_bytes()) {
            text[at..at + 2].copy_from_slice(&HEX[usize::from(byte)]);
        }
        text
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(std::str::from_utf8(&self.text()).map_err(|_| fmt::Error)?)
    }
}

/// What was decided about a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decided {
    /// Of the command.
    pub fingerprint: Fingerprint,
    /// Of the event.
    pub revision: Revision,
    /// What the client was told.
    pub verdict: Verdict,
}

impl Decided {
    #[inline]
    fn owner(&self, id: RequestId) -> Option<Owner> {
        Remembered { id, fingerprint: self.fingerprint }.owner()
    }

    fn weight(&self) -> usize {
        weight(&self.verdict)
    }
}

/// What an outcome counts against the capacity of a table.
#[inline]
pub(crate) fn weight(verdict: &Verdict) -> usize {
    match verdict {
        Ok(grant) => 1 + grant.items(),
        Err(rejection) => 2 + rejection.items(),
    }
}

/// The decided requests that are remembered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RequestTable {
    /// Entries are large, and one that comes late or goes first moves those after it in its chunk.
    decided: Rising<RequestId, Decided, 32>,
    weight: usize,
    pub(super) floor: RequestId,
    shares: Shares,
}

impl RequestTable {
    pub(crate) fn floor(&self) -> RequestId {
        self.floor
    }

    pub(crate) fn restore(&mut self, floor: RequestId) {
        self.floor = floor;
    }

    /// Remembers a decision without forgetting others: for restoring.
    pub(crate) fn load(&mut self, id: RequestId, decided: Decided) {
        self.weight += decided.weight();
        if let Some(owner) = decided.owner(id) {
            self.shares.add(owner, id, decided.weight());
        }
        let before = self.decided.insert(id, decided);
        assert!(before.is_none(), "a request is decided once");
    }

    /// Remembers a decision and forgets what is too old or too much; the forgotten ids are handed
    /// to `forgotten`, with the principal whose own floor each is to raise.
    pub(crate) fn insert(
        &mut self,
        id: RequestId,
        decided: Decided,
        now: LogTime,
        first_recent: Revision,
        capacity: usize,
        mut forgotten: impl FnMut(RequestId, Option<Owner>),
    ) {
        let capacity = capacity.max(self.weight.saturating_sub(SHRINK_PER_REQUEST));
        self.load(id, decided);
        let old = before_window(now);
        let is_early = |id| {
            planted(Bug::RequestsForgottenEarly) && id <= RequestId::just_before(now.saturating_sub(500))
        };
        while let Some((oldest, decided)) = self.decided.first() {
            let is_old = oldest <= old && decided.revision < first_recent;
            let is_full = self.weight > capacity;
            if !is_old
                && is_full
                && let Some((owner, evicted)) = self.shares.next_evicted(self.weight)
            {
                self.remove(evicted);
                forgotten(evicted, Some(owner));
                continue;
            }
            if is_old || is_full {
                self.floor = self.floor.max(oldest);
            } else if !is_early(oldest) {
                break;
            }
            self.remove(oldest);
            forgotten(oldest, None);
        }
    }

    #[inline]
    fn remove(&mut self, id: RequestId) {
        let decided = self.decided.remove(id).expect("it was found just now");
        self.weight -= decided.weight();
        if let Some(owner) = decided.owner(id) {
            self.shares.remove(owner, id, decided.weight());
        }
    }
}

/// The greatest id that was made before the window.
#[inline]
pub(crate) fn before_window(now: LogTime) -> RequestId {
    RequestId::just_before(now.saturating_sub(WINDOW_MS))
}

impl Retries {
    /// The first millisecond of which no id is at or below the floor.
    pub(crate) fn above_request_floor_ms(&self) -> u64 {
        self.requests.floor.time_ms() + 1
    }

    /// What the remembered requests count against the capacity.
    pub(crate) fn request_table_used(&self) -> u64 {
        self.requests.weight as u64
    }

    pub(crate) fn decided(&self, id: RequestId) -> Option<&Decided> {
        self.requests.decided.get(id)
    }

    pub(crate) fn decided_from(&self, id: RequestId) -> impl Iterator<Item = (RequestId, &Decided)> {
        self.requests.decided.iter_from(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::CAPACITY;
    use crate::{Name, Rejection};

    #[test]
    fn what_names_much_takes_the_room_of_many() {
        let name = Name::parse("nothing").expect("a name");
        let rejection = Rejection::UnknownResources(vec![name; 62]);
        let verdict: Verdict = Err(Box::new(rejection));
        let mut table = RequestTable::default();
        let mut forgotten = 0;
        let kept = CAPACITY / 64;
        for revision in 1..=kept as u64 + 10 {
            let decided = Decided { fingerprint: [0; 16], revision, verdict: verdict.clone() };
            table.insert(RequestId(u128::from(revision) << 80), decided, 0, 0, CAPACITY, |_, _| {
                forgotten += 1;
            });
        }
        assert_eq!((table.decided.len(), forgotten), (kept, 10));
        assert_eq!(table.weight, kept * 64);
    }
}
