//! Buffers the deltas that the next flush adds to the sums.
//!
//! Deltas are appended in arrival order and sorted once, at the flush. Looking each one up in a map of half a million
//! keys would cost several cache misses.

use std::hint::black_box;

use quorate_codec::event::stored::Touched;
use quorate_ledger::apply::TOGETHER;
use rust_decimal::Decimal;

use super::pages::alike;
use super::{Amounts, put_key};
use crate::projection::{Account, Folded, place_among};

/// Of so many accounts it is known where their last change lies: mostly the same holder makes the next.
const RECENT: usize = if cfg!(test) { 8 } else { 2_048 };

/// A change is its amounts, the length of its key in 4 bytes, and its key.
const AMOUNTS: usize = 32;
const HEAD: usize = AMOUNTS + 4;

/// Changes by key; one key may have several.
#[derive(Debug, Default)]
pub(super) struct Changes {
    bytes: Vec<u8>,
    order: Vec<Place>,
    /// With so many bytes all keys begin alike.
    alike: usize,
    recent: Vec<Option<(Account, usize)>>,
}

/// Where a change lies, in the last 5 bytes. Before them, while they are sorted, stand some bytes of its key and how many
/// they are: numbers are compared sooner than keys that lie elsewhere.
#[derive(Debug, Clone, Copy)]
struct Place(u128);

impl Place {
    const PART: usize = 10;
    const BITS: u32 = 40;

    fn at(self) -> usize {
        usize::try_from(self.0 & ((1 << Self::BITS) - 1)).expect("it lies in memory")
    }

    fn part(self) -> u128 {
        self.0 >> Self::BITS
    }

    /// With the beginning of what is left of a key.
    #[inline]
    fn with(self, rest: &[u8]) -> Self {
        let mut part = [0; 16];
        match rest.first_chunk::<{ Self::PART }>() {
            Some(whole) => part[..Self::PART].copy_from_slice(whole),
            None => part[..rest.len()].copy_from_slice(rest),
        }
        let length = rest.len().min(Self::PART + 1) as u128;
        Self(u128::from_be_bytes(part) | length << Self::BITS | self.at() as u128)
    }

    fn goes_on(self) -> bool {
        self.part() & 0xFF > Self::PART as u128
    }
}

impl Changes {
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// As [`Projection::warm`](crate::projection::Projection::warm).
    pub(super) fn warm(&self, events: &[Folded<'_>]) {
        // Those above the last are touched all the time.
        for deepest in events.iter().filter_map(|event| event.touched.last()) {
            let account = (deepest.scope, deepest.resource);
            if let Some(&Some((last, at))) = self.recent.get(place_among(RECENT, account))
                && last == account
            {
                look_at(&self.bytes, at);
            }
        }
    }

    /// Adds to what somebody takes at an account.
    #[inline]
    pub(super) fn add(&mut self, touched: &Touched<'_>, holder: (u8, &[u8]), mut more: Amounts) {
        let account = (touched.scope, touched.resource);
        self.recent.resize(RECENT, None);
        let recent = &mut self.recent[place_among(RECENT, account)];
        if let Some((_, at)) = recent.filter(|(last, _)| *last == account)
            // Behind the resource, the path and a 0.
            && key_at(&self.bytes, at)[5 + touched.path.len()..].split_first() == Some((&holder.0, holder.1))
        {
            more.add(amounts_at(&self.bytes, at));
            return self.bytes[at..at + AMOUNTS].copy_from_slice(serialize(more).as_flattened());
        }
        *recent = Some((account, self.bytes.len()));
        self.push(more, |key| put_key(key, touched.resource, touched.path, holder));
    }

    /// Adds to the sum at a key.
    #[inline]
    pub(super) fn push(&mut self, more: Amounts, put_key: impl FnOnce(&mut Vec<u8>)) {
        let at = self.bytes.len();
        self.order.push(Place(at as u128));
        self.bytes.extend_from_slice(serialize(more).as_flattened());
        self.bytes.extend_from_slice(&[0; 4]);
        put_key(&mut self.bytes);
        let length = u32::try_from(self.bytes.len() - at - HEAD).expect("names are short");
        self.bytes[at + AMOUNTS..at + HEAD].copy_from_slice(&length.to_ne_bytes());
        let key = &self.bytes[at + HEAD..];
        self.alike = if at == 0 { key.len() } else { alike(&self.bytes[HEAD..HEAD + self.alike], key) };
    }

    /// Removes those that `takes` takes. They must not be sorted yet. Accounts may have other paths afterwards.
    pub(super) fn take_out(&mut self, mut takes: impl FnMut(&[u8], Amounts) -> bool) {
        let mut end = 0;
        self.order.retain_mut(|place| {
            let at = place.at();
            let key = key_at(&self.bytes, at);
            if takes(key, amounts_at(&self.bytes, at)) {
                return false;
            }
            let length = HEAD + key.len();
            self.bytes.copy_within(at..at + length, end);
            *place = Place(end as u128);
            end += length;
            true
        });
        self.bytes.truncate(end);
        self.recent.clear();
    }

    /// All, in the order of their keys. Those that begin alike are put in order when their turn has come: so the processor
    /// waits for them once, and for all that are looked at together.
    pub(super) fn sorted(&mut self) -> impl Iterator<Item = (&[u8], Amounts)> {
        let (bytes, alike, mut rest) = (self.bytes.as_slice(), self.alike, self.order.as_mut_slice());
        sort_by_part(bytes, rest, alike);
        let warm = move |places: &[Place]| places.iter().for_each(|place| look_at(bytes, place.at()));
        let next = move || {
            let least = rest.len().min(TOGETHER);
            let last = rest[..least].last()?.part();
            let more = rest[least..].iter().take_while(|place| place.part() == last).count();
            let places = rest.split_off_mut(..least + more)?;
            warm(&places[..places.len().min(2 * TOGETHER)]);
            sort_alike(bytes, places, alike);
            // Once more, which costs little when they are at hand: they may be too many for that.
            Some(places.chunks(2 * TOGETHER).inspect(move |places| warm(places)).flatten())
        };
        let places = std::iter::from_fn(next).flatten();
        places.map(|place| (key_at(bytes, place.at()), amounts_at(bytes, place.at())))
    }

    /// Forgets all. Room stays for about as many: the system would take longer to make it anew than they take to fill it.
    pub(super) fn clear(&mut self) {
        self.bytes.shrink_to(2 * self.bytes.len());
        self.order.shrink_to(2 * self.order.len());
        self.bytes.clear();
        self.order.clear();
        self.recent.clear();
    }
}

/// Sorts those whose keys begin with the same so many bytes, by the part that follows.
fn sort_by_part(bytes: &[u8], places: &mut [Place], alike: usize) {
    for together in places.chunks_mut(TOGETHER) {
        together.iter().for_each(|place| _ = black_box(bytes.get(place.at() + HEAD + alike).copied()));
        together.iter_mut().for_each(|place| *place = place.with(&key_at(bytes, place.at())[alike..]));
    }
    // Those of one key stay in their order: in another one they may add up to more than can be counted exactly.
    places.sort_unstable_by_key(|place| place.0);
}

/// Sorts those of them that have the same part, by all that follows.
fn sort_alike(bytes: &[u8], places: &mut [Place], alike: usize) {
    for same in places.chunk_by_mut(|one, next| one.part() == next.part()) {
        if same.len() > 1 && same[0].goes_on() {
            sort_by_part(bytes, same, alike + Place::PART);
            sort_alike(bytes, same, alike + Place::PART);
        }
    }
}

#[inline]
fn look_at(bytes: &[u8], at: usize) {
    black_box((bytes[at], bytes.get(at + 64).copied()));
}

#[inline]
fn key_at(bytes: &[u8], at: usize) -> &[u8] {
    let (length, rest) = bytes[at + AMOUNTS..].split_first_chunk().expect("a change lies there");
    &rest[..u32::from_ne_bytes(*length) as usize]
}

#[inline]
fn amounts_at(bytes: &[u8], at: usize) -> Amounts {
    let (numbers, _) = bytes[at..at + AMOUNTS].as_chunks();
    Amounts { used: Decimal::deserialize(numbers[0]), held: Decimal::deserialize(numbers[1]) }
}

#[inline]
fn serialize(amounts: Amounts) -> [[u8; 16]; 2] {
    [amounts.used.serialize(), amounts.held.serialize()]
}
