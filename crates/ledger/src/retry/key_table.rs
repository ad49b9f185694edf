//! The outcomes under idempotency keys, in the order in which they expire.
//!
//! Rows are appended and removed from the front, so checkpoints write them sequentially. Only the index by hash is
//! in random order, and it is not stored.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU64;

use super::key_shares::{Shares, TenantTag};
use super::{KeyFingerprint, KeyHash, weight};
use crate::outcome::Verdict;
use crate::value::Fill;
use crate::{Grant, Granted, HoldId, LogTime, Revision};

/// The span over which the rate of new keys is measured.
const RATE_SECONDS: u64 = 300;

const POSITION_BITS: u32 = 24;
const LAST_SECOND: u64 = u64::MAX >> POSITION_BITS;

/// Names a row: the second of log time at which it expires, then 24 bits of position among those of that second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct KeySlot(pub u64);

impl KeySlot {
    fn new(second: u64, position: usize) -> Self {
        Self(second << POSITION_BITS | position as u64)
    }

    fn second(self) -> u64 {
        self.0 >> POSITION_BITS
    }

    fn position(self) -> usize {
        usize::try_from(self.0 % (1 << POSITION_BITS)).expect("24 bits fit")
    }
}

/// What was decided under a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyOutcome {
    /// Of the key.
    pub hash: KeyHash,
    /// Of the command.
    pub fingerprint: KeyFingerprint,
    /// Of its last event.
    pub revision: Revision,
    /// What the client was told.
    pub verdict: Verdict,
    /// Whether the command reserved the hold in the verdict.
    pub made_hold: bool,
}

impl KeyOutcome {
    pub fn from_fields(
        hash: KeyHash,
        fingerprint: KeyFingerprint,
        revision: Revision,
        verdict: Verdict,
        made_hold: bool,
    ) -> Self {
        Self { hash, fingerprint, revision, verdict, made_hold }
    }
}

/// How much of the table is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyUsage {
    /// How many keys there are.
    pub keys: u64,
    /// What they count against the capacity: large outcomes count for more than one.
    pub weight: u64,
}

/// A [`KeyOutcome`] in 48 bytes.
#[derive(Debug, Clone)]
struct Entry {
    hash: KeyHash,
    fingerprint: KeyFingerprint,
    revision: Revision,
    verdict: Packed,
}

#[derive(Debug, Clone)]
enum Packed {
    Hold { made_hold: bool, expires_at: [u8; 6], hold: HoldId },
    Version(u64),
    Done,
    Large { made_hold: bool, verdict: Box<Verdict> },
}

impl Entry {
    fn pack(KeyOutcome { hash, fingerprint, revision, verdict, made_hold }: KeyOutcome) -> Self {
        let plain = verdict.as_ref().ok().filter(|grant| grant.is_plain()).map(|grant| grant.what);
        let verdict = match plain {
            Some(Granted::Hold { hold, expires_at })
                if let [0, 0, expires_at @ ..] = expires_at.map_or(0, NonZeroU64::get).to_be_bytes() =>
            {
                Packed::Hold { made_hold, expires_at, hold }
            }
            Some(Granted::Version(version)) if !made_hold => Packed::Version(version),
            Some(Granted::Done) if !made_hold => Packed::Done,
            _ => Packed::Large { made_hold, verdict: Box::new(verdict) },
        };
        Self { hash, fingerprint, revision, verdict }
    }

    fn unpack(&self) -> KeyOutcome {
        let (made_hold, verdict) = match &self.verdict {
            Packed::Hold { made_hold, expires_at, hold } => {
                let expires_at =
                    NonZeroU64::new(expires_at.iter().fold(0, |ms, byte| ms << 8 | u64::from(*byte)));
                (*made_hold, Ok(Grant::plain(Granted::Hold { hold: *hold, expires_at })))
            }
            Packed::Version(version) => (false, Ok(Grant::plain(Granted::Version(*version)))),
            Packed::Done => (false, Ok(Grant::plain(Granted::Done))),
            Packed::Large { made_hold, verdict } => (*made_hold, (**verdict).clone()),
        };
        KeyOutcome {
            hash: self.hash,
            fingerprint: self.fingerprint,
            revision: self.revision,
            verdict,
            made_hold,
        }
    }

    fn weight(&self) -> u64 {
        match &self.verdict {
            Packed::Large { verdict, .. } => weight(verdict) as u64,
            _ => 1,
        }
    }
}

/// The rows that expire in one second; never empty.
#[derive(Debug, Clone, Default)]
struct Second {
    /// The position of the first entry.
    first: usize,
    entries: VecDeque<Entry>,
    weight: u64,
    shares: Shares,
}

impl Second {
    fn end(&self) -> usize {
        self.first + self.entries.len()
    }
}

/// Four bytes of a hash, then a slot. Bytes, so that there is no padding.
type Pointer = ([u8; 4], [u8; 8]);

fn pointer(hash: KeyHash, slot: KeySlot) -> Pointer {
    (*hash.first_chunk().expect("a hash is longer"), slot.0.to_be_bytes())
}

fn is_expired(second: u64, now: LogTime) -> bool {
    second <= now / 1_000
}

#[derive(Debug, Clone, Default)]
pub(crate) struct KeyTable {
    seconds: BTreeMap<u64, Second>,
    /// A tree rather than a hash table: it never stops to grow.
    index: BTreeSet<Pointer>,
    weight: u64,
    shares: Shares,
}

impl KeyTable {
    fn entry(&self, slot: KeySlot) -> Option<&Entry> {
        let second = self.seconds.get(&slot.second())?;
        second.entries.get(slot.position().checked_sub(second.first)?)
    }

    pub(crate) fn at(&self, slot: KeySlot) -> Option<KeyOutcome> {
        self.entry(slot).map(Entry::unpack)
    }

    /// The outcome under a key that has not expired.
    pub(super) fn find(&self, hash: KeyHash, now: LogTime) -> Option<KeyOutcome> {
        let pointers = self.index.range(pointer(hash, KeySlot(0))..=pointer(hash, KeySlot(u64::MAX)));
        let slots = pointers.map(|(_, slot)| KeySlot(u64::from_be_bytes(*slot)));
        let mut live =
            slots.filter(|slot| !is_expired(slot.second(), now)).filter_map(|slot| self.entry(slot));
        live.find(|entry| entry.hash == hash).map(Entry::unpack)
    }

    pub(super) fn iter_from(&self, from: KeySlot) -> impl Iterator<Item = (KeySlot, KeyOutcome)> {
        self.seconds.range(from.second()..).flat_map(move |(number, second)| {
            let skipped =
                if *number == from.second() { from.position().saturating_sub(second.first) } else { 0 };
            let entries = second.entries.range(skipped.min(second.entries.len())..);
            (second.first + skipped..)
                .zip(entries)
                .map(|(at, entry)| (KeySlot::new(*number, at), entry.unpack()))
        })
    }

    /// Remembers an outcome at least until a time.
    pub(crate) fn insert(&mut self, until: LogTime, outcome: KeyOutcome) -> KeySlot {
        let end = |second| (second, self.seconds.get(&second).map_or(0, Second::end));
        let mut ends = (until.div_ceil(1_000).min(LAST_SECOND)..=LAST_SECOND).map(end);
        let (second, position) =
            ends.find(|(_, end)| *end < 1 << POSITION_BITS).expect("log time has not ended");
        let slot = KeySlot::new(second, position);
        assert!(self.load(slot, outcome), "it is the next of its second");
        slot
    }

    /// Adds a row; false unless it follows the last one of its second.
    pub(crate) fn load(&mut self, slot: KeySlot, outcome: KeyOutcome) -> bool {
        if !self.seconds.contains_key(&slot.second())
            && let Some((_, before)) = self.seconds.range_mut(..slot.second()).next_back()
        {
            before.entries.shrink_to_fit();
        }
        let new = || Second { first: slot.position(), ..Second::default() };
        let second = self.seconds.entry(slot.second()).or_insert_with(new);
        if second.end() != slot.position() {
            return false;
        }
        let entry = Entry::pack(outcome);
        self.index.insert(pointer(entry.hash, slot));
        self.weight += entry.weight();
        second.weight += entry.weight();
        [&mut self.shares, &mut second.shares]
            .into_iter()
            .for_each(|shares| shares.add(entry.hash, entry.weight()));
        second.entries.push_back(entry);
        true
    }

    /// Removes the first row, if it has expired.
    #[inline]
    pub(crate) fn pop_expired(&mut self, now: LogTime) -> Option<KeySlot> {
        let mut first = self.seconds.first_entry().filter(|first| is_expired(*first.key(), now))?;
        let slot = KeySlot::new(*first.key(), first.get().first);
        let second = first.get_mut();
        let entry = second.entries.pop_front().expect("no second is empty");
        second.first += 1;
        second.weight -= entry.weight();
        [&mut self.shares, &mut second.shares]
            .into_iter()
            .for_each(|shares| shares.remove(entry.hash, entry.weight()));
        if second.entries.is_empty() {
            first.remove();
        }
        self.weight -= entry.weight();
        self.index.remove(&pointer(entry.hash, slot));
        Some(slot)
    }

    /// When the next key expires, if there is no room now. Rows that have expired take none.
    pub(crate) fn full_until(&self, capacity: u64, now: LogTime) -> Option<LogTime> {
        let mut weight = self.weight;
        for (number, second) in &self.seconds {
            if weight < capacity {
                break;
            }
            if !is_expired(*number, now) {
                return Some(number * 1_000);
            }
            weight -= second.weight;
        }
        None
    }

    /// A tenant's share, then the same without each second that has expired; the last counts. A tenant gets half of what
    /// the others leave.
    pub(crate) fn share_fills(
        &self,
        tenant: Option<TenantTag>,
        capacity: u64,
        now: LogTime,
    ) -> impl Iterator<Item = Fill> {
        let mut expired = self.seconds.iter().take_while(move |(second, _)| is_expired(**second, now));
        let without_next = move |&(share, weight): &(u64, u64)| {
            expired.next().map(|(_, second)| (share - second.shares.of(tenant), weight - second.weight))
        };
        std::iter::successors(Some((self.shares.of(tenant), self.weight)), without_next).map(
            move |(used, weight)| Fill { used, limit: capacity.saturating_sub(weight - used).div_ceil(2) },
        )
    }

    pub(crate) fn largest_tenant(&self, exempt: &BTreeSet<TenantTag>) -> Option<TenantTag> {
        let tenants = self.shares.iter().filter(|(tenant, _)| !exempt.contains(tenant));
        tenants.max_by_key(|(_, share)| **share).map(|(tenant, _)| *tenant)
    }

    /// The keys of `tenant` count twice, since it may take only as much as stays free.
    pub(crate) fn full_in(
        &self,
        tenant: Option<TenantTag>,
        capacity: u64,
        window_ms: u64,
        now: LogTime,
    ) -> Option<u64> {
        let (now, window) = (now / 1_000, window_ms.div_ceil(1_000));
        let (span, weight_of) =
            (window.min(RATE_SECONDS), |second: &Second| second.weight + second.shares.of(tenant));
        let recent: u64 = self
            .seconds
            .range(now + window - span + 1..=now + window)
            .map(|(_, second)| weight_of(second))
            .sum();
        if recent.saturating_mul(window) < capacity * span {
            return None;
        }
        let seconds_left = |weight: u64| (capacity.saturating_sub(weight) * span).div_ceil(recent);
        let mut weight = self.weight + self.shares.of(tenant);
        for (expiry, second) in &self.seconds {
            if now + seconds_left(weight) < *expiry {
                break;
            }
            weight -= weight_of(second);
        }
        Some(seconds_left(weight) * 1_000)
    }

    pub(super) fn usage(&self, now: LogTime) -> KeyUsage {
        let mut usage = KeyUsage { keys: self.index.len() as u64, weight: self.weight };
        for (_, expired) in self.seconds.iter().take_while(|(second, _)| is_expired(**second, now)) {
            usage.keys -= expired.entries.len() as u64;
            usage.weight -= expired.weight;
        }
        usage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(number: u64) -> KeyOutcome {
        let hash = u128::from(number).wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835).to_be_bytes();
        let what = Granted::Hold { hold: number, expires_at: NonZeroU64::new(number << 40) };
        KeyOutcome {
            hash,
            fingerprint: [1; 8],
            revision: number,
            verdict: Ok(Grant::plain(what)),
            made_hold: true,
        }
    }

    #[test]
    fn only_a_rate_that_overfills_the_window_has_a_forecast() {
        let mut table = KeyTable::default();
        for second in 1..=600 {
            table.insert((second + 3_600) * 1_000, outcome(second));
        }
        assert_eq!(
            [500, 1_000, 3_601].map(|capacity| table.full_in(None, capacity, 3_600_000, 600_000)),
            [Some(0), Some(400_000), None]
        );
    }

    #[test]
    fn the_gauge_and_the_forecast_of_a_tenant_end_at_its_half() {
        let (mut table, identity) = (KeyTable::default(), crate::access::Identity::named("gateway"));
        for second in 1..=400 {
            let hash = crate::retry::key_shares::own(&outcome(second).hash, &identity);
            table.insert((second + 3_600) * 1_000, KeyOutcome { hash, ..outcome(second) });
        }
        let tenant = table.largest_tenant(&BTreeSet::new());
        assert_eq!(tenant, Some(TenantTag::named("gateway")));
        assert_eq!(table.share_fills(tenant, 1_000, 400_000).last(), Some(Fill { used: 400, limit: 500 }));
        assert_eq!(table.share_fills(tenant, 1_000, 3_700_000).last(), Some(Fill { used: 300, limit: 500 }));
        assert_eq!(table.full_in(tenant, 1_000, 3_600_000, 400_000), Some(100_000));
    }

    #[test]
    fn keys_whose_hashes_begin_alike_are_told_apart() {
        let mut table = KeyTable::default();
        let alike =
            |number: u8| KeyOutcome { hash: u128::from(number).to_be_bytes(), ..outcome(number.into()) };
        for number in [1, 2, 255] {
            table.insert(5_000, alike(number));
        }
        assert_eq!([2, 3].map(|number| table.find(alike(number).hash, 0)), [Some(alike(2)), None]);
    }

    #[test]
    fn one_expired_key_makes_no_room_in_a_table_far_over_its_capacity() {
        let mut table = KeyTable::default();
        for number in 1..=4 {
            table.insert(number * 1_000, outcome(number));
        }
        assert_eq!([1_000, 3_000].map(|now| table.full_until(2, now)), [Some(2_000), None]);
    }

    #[test]
    fn an_end_too_late_to_be_packed_is_kept() {
        assert_eq!(Entry::pack(outcome(256)).unpack(), outcome(256));
    }

    /// `cargo test -p quorate-ledger --lib bytes_per_key -- --nocapture` prints the figure.
    #[test]
    fn bytes_per_key_are_few() {
        const KEYS: u64 = 100_000;
        let mut table = KeyTable::default();
        let plain = |number| KeyOutcome { verdict: outcome(1).verdict, ..outcome(number) };
        // 250 a second fill the default table within the default window.
        let heap = allocation_counter::measure(|| {
            for number in 0..KEYS {
                table.insert(4 * number + 1, plain(number));
            }
        });
        let bytes = heap.bytes_current.unsigned_abs() / KEYS;
        println!("{bytes} bytes per key");
        assert!(bytes <= 72, "{bytes} bytes per key");
    }
}
