//! Write-behind for the per-account records of a projection.
//!
//! With a million accounts, most events touch an account that is not touched again for a long time, and a
//! read-modify-write per event would cost more than all other work of the node. So each change is appended as a *note*
//! of a few bytes to its *neighbourhood*: a bucket of 512 consecutive scopes, for one resource.
//!
//! Neighbourhoods are *settled* round-robin: the notes of each account are merged into its records in one write, and
//! deleted in the same batch. Until then, readers apply the stored notes on top of the account's records. If few
//! accounts are touched, every flush settles all of them and no note is stored.
//!
//! | key | value |
//! |---|---|
//! | 0xFF, five times; neighbourhood, 4 bytes; resource, 4 bytes; cumulative weight, 4 bytes | format byte; notes |
//!
//! The weight estimates the cost of reading a neighbourhood up to and including this record: 1 per note, 64 per record.
//! A note holds the offset of its scope in the neighbourhood (2 bytes, little-endian), its time or revision as a delta
//! from the previous note in the record (a varint), and the projection's payload.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use quorate_codec::fields::{Fields, Writer};
use quorate_codec::{Corrupt, local};
use rustc_hash::FxBuildHasher;

use super::views::{ViewBatch, Views};
use super::{Account, ProjectionError, place_among};

const WHAT: &str = "the backlog of a projection";

/// Behind all other keys of a projection.
const PREFIX: [u8; 5] = [0xFF; 5];

/// So many scopes, by their numbers, are a neighbourhood. Part of how they are stored; in tests there are several.
const NEIGHBOURS: u32 = if cfg!(test) { 2 } else { 512 };

/// A note weighs 1, and a record takes about as long as so many: one account is settled for this weight.
const RECORD: u32 = if cfg!(test) { 16 } else { 64 };

/// A neighbourhood of more weight does not wait for its turn, which comes at half of it when all are equally busy.
/// So nobody has more to read than this.
const HEAVY: u32 = 2 * RECORD * NEIGHBOURS;

/// So many accounts are settled with each write besides, so that what a busy hour has left goes away.
const LEAST: u32 = if cfg!(test) { 0 } else { NEIGHBOURS };

/// So many notes count as a record in memory: few of them lead to one.
const NOTES_PER_RECORD: usize = 4;

/// So many neighbourhoods are found without a hash.
const RECENT: usize = if cfg!(test) { 4 } else { 4_096 };

/// The notes of so many are at hand, whatever else is done between two events…
const AT_HAND: usize = if cfg!(test) { 2 } else { 64 };

/// … and of more they are sorted in so many at a time: the processor then waits for memory once for a neighbourhood, and
/// not for each note.
const MOST_UNSORTED: usize = if cfg!(test) { 5 } else { 32_768 };

/// Its number, and a resource.
type Neighbourhood = (u32, u32);

/// What the notes of one account come to.
pub(super) trait Tally: Default {
    /// What a note says.
    type Note: Default;

    fn write(bytes: &mut Writer<'_>, note: Self::Note);

    fn read(bytes: &mut Fields<'_>) -> Result<Self::Note, Corrupt>;

    /// Goes on with the next note.
    fn add(&mut self, at: u64, note: Self::Note);
}

/// Those of a neighbourhood since the last write.
#[derive(Debug, Default)]
struct Notes {
    bytes: Vec<u8>,
    last: u64,
    count: u32,
}

/// The notes of one projection.
#[derive(Debug, Default)]
pub(super) struct Backlog<T: Tally> {
    unwritten: IndexMap<Neighbourhood, Notes, FxBuildHasher>,
    /// Where some of them stand, if they are found there.
    recent: Vec<u32>,
    /// The latest, as they came.
    unsorted: Vec<(Account, u64, T::Note)>,
    /// How many notes there are in both.
    notes: usize,
    /// Of all that are not settled, the weight of what is stored.
    weights: BTreeMap<Neighbourhood, u32>,
    /// Turns go on from here.
    next: Neighbourhood,
}

impl<T: Tally> Backlog<T> {
    /// Takes up what is stored.
    pub(super) fn load(views: &Views<'_>) -> Result<Self, ProjectionError> {
        let (mut backlog, mut end) = (Self::default(), key((u32::MAX, u32::MAX), u32::MAX));
        while let Some((last, _)) = views.last(&PREFIX, &end)? {
            let (&[number, resource, weight], []) = last[PREFIX.len()..].as_chunks() else {
                return Err(Corrupt::new(WHAT, "its key has another length").into());
            };
            let neighbourhood = (u32::from_be_bytes(number), u32::from_be_bytes(resource));
            backlog.weights.insert(neighbourhood, u32::from_be_bytes(weight));
            end = key(neighbourhood, 0);
        }
        Ok(backlog)
    }

    /// As [`Projection::records`](super::Projection::records).
    pub(super) fn records(&self) -> usize {
        self.unwritten.len().max(self.notes / NOTES_PER_RECORD)
    }

    #[inline]
    fn guess(&self, neighbourhood: Neighbourhood) -> usize {
        self.recent.get(place_among(RECENT, neighbourhood)).map_or(0, |at| *at as usize)
    }

    #[inline(never)]
    fn find(&mut self, neighbourhood: Neighbourhood) -> &mut Notes {
        let entry = self.unwritten.entry(neighbourhood);
        self.recent.resize(RECENT, 0);
        self.recent[place_among(RECENT, neighbourhood)] = entry.index().try_into().unwrap_or(0);
        entry.or_insert_with(|| Notes { bytes: Vec::with_capacity(128), last: 0, count: 0 })
    }

    /// Notes what happened at a time, or a revision, that is not before that of the last note.
    #[inline]
    pub(super) fn note(&mut self, account: Account, at: u64, note: T::Note) {
        self.notes += 1;
        // Neighbourhoods become fewer only when all notes are sorted in: so none gets ahead of an earlier one.
        if self.unwritten.len() <= AT_HAND {
            return self.sort_in(account, at, note);
        }
        self.unsorted.push((account, at, note));
        if self.unsorted.len() == MOST_UNSORTED {
            self.sort_all_in();
        }
    }

    #[inline(never)]
    fn sort_all_in(&mut self) {
        let mut unsorted = std::mem::take(&mut self.unsorted);
        unsorted.drain(..).for_each(|(account, at, note)| self.sort_in(account, at, note));
        self.unsorted = unsorted;
    }

    #[inline(always)]
    fn sort_in(&mut self, (scope, resource): Account, at: u64, note: T::Note) {
        let neighbourhood = (scope / NEIGHBOURS, resource);
        let notes = match self.unwritten.get_index_mut(self.guess(neighbourhood)) {
            Some((found, notes)) if *found == neighbourhood => notes,
            _ => self.find(neighbourhood),
        };
        notes.bytes.extend_from_slice(&(scope % NEIGHBOURS).to_le_bytes()[..2]);
        let bytes = &mut Writer(&mut notes.bytes);
        bytes.varint(at - std::mem::replace(&mut notes.last, at));
        T::write(bytes, note);
        notes.count += 1;
    }

    /// Has `settle` write the records of the accounts whose turn it is, and stores the new notes of the others. It is given
    /// those of one neighbourhood at a time, ascending; no neighbourhood twice.
    pub(super) fn write(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        mut settle: impl FnMut(&mut ViewBatch<'_>, Vec<(Account, T)>) -> Result<(), ProjectionError>,
    ) -> Result<(), ProjectionError> {
        self.sort_all_in();
        (self.unsorted, self.notes) = (Vec::new(), 0);
        let (mut heavy, mut more) = (Vec::new(), 0);
        for (neighbourhood, notes) in &self.unwritten {
            let stored = *self.weights.entry(*neighbourhood).or_default();
            match notes.count + RECORD {
                weight if stored.saturating_add(weight) > HEAVY => heavy.push(*neighbourhood),
                weight => more += weight,
            }
        }
        for neighbourhood in heavy {
            let tallies = self.take(views, batch, neighbourhood)?;
            settle(batch, tallies)?;
        }
        let mut turns = (LEAST + more / RECORD) as usize;
        while turns > 0
            && let Some((&neighbourhood, _)) = self.weights.range(self.next..).chain(&self.weights).next()
        {
            self.next = (neighbourhood.0, neighbourhood.1.saturating_add(1));
            let tallies = self.take(views, batch, neighbourhood)?;
            turns = turns.saturating_sub(tallies.len());
            settle(batch, tallies)?;
        }
        self.unwritten.sort_unstable_keys();
        for (neighbourhood, notes) in std::mem::take(&mut self.unwritten) {
            let weight = self.weights.entry(neighbourhood).or_default();
            *weight += notes.count + RECORD;
            batch.put_fields(&key(neighbourhood, *weight), |bytes| bytes.0.extend_from_slice(&notes.bytes));
        }
        Ok(())
    }

    /// Takes out all notes of a neighbourhood.
    fn take(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        neighbourhood: Neighbourhood,
    ) -> Result<Vec<(Account, T)>, ProjectionError> {
        let (number, resource) = neighbourhood;
        let (mut places, mut tallies) = ([usize::MAX; NEIGHBOURS as usize], Vec::new());
        let mut add = |notes: &[u8]| {
            each::<T>(notes, |place, at, note| {
                let position = &mut places[place as usize];
                if *position == usize::MAX {
                    *position = tallies.len();
                    tallies.push(((number * NEIGHBOURS + place, resource), T::default()));
                }
                tallies[*position].1.add(at, note);
            })
        };
        if self.weights.remove(&neighbourhood) > Some(0) {
            stored(views, neighbourhood, |key, notes| {
                batch.delete(key);
                add(notes)
            })?;
        }
        add(&self.unwritten.swap_remove(&neighbourhood).unwrap_or_default().bytes)?;
        tallies.sort_unstable_by_key(|(account, _)| *account);
        Ok(tallies)
    }
}

/// What the stored notes of an account come to. They are later than all that is in its own records.
pub(super) fn unsettled<T: Tally>(
    views: &Views<'_>,
    (scope, resource): Account,
) -> Result<T, ProjectionError> {
    let mut tally = T::default();
    stored(views, (scope / NEIGHBOURS, resource), |_, notes| {
        each::<T>(notes, |place, at, note| {
            if place == scope % NEIGHBOURS {
                tally.add(at, note);
            }
        })
    })?;
    Ok(tally)
}

/// As [`unsettled`], of several different accounts, with one pass over each neighbourhood.
pub(super) fn unsettled_of_all<T: Tally>(
    views: &Views<'_>,
    accounts: &[Account],
) -> Result<Vec<T>, ProjectionError> {
    let mut tallies: Vec<T> = accounts.iter().map(|_| T::default()).collect();
    let mut wanted: BTreeMap<Neighbourhood, BTreeMap<u32, usize>> = BTreeMap::new();
    for (position, &(scope, resource)) in accounts.iter().enumerate() {
        wanted.entry((scope / NEIGHBOURS, resource)).or_default().insert(scope % NEIGHBOURS, position);
    }
    for (neighbourhood, positions) in wanted {
        stored(views, neighbourhood, |_, notes| {
            each::<T>(notes, |place, at, note| {
                if let Some(&position) = positions.get(&place) {
                    tallies[position].add(at, note);
                }
            })
        })?;
    }
    Ok(tallies)
}

fn key((number, resource): Neighbourhood, weight: u32) -> Vec<u8> {
    [&PREFIX, [number, resource, weight].map(u32::to_be_bytes).as_flattened()].concat()
}

/// Visits the key and the notes of each record of a neighbourhood, the oldest first.
fn stored(
    views: &Views<'_>,
    neighbourhood: Neighbourhood,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Corrupt>,
) -> Result<(), ProjectionError> {
    views.try_scan(&key(neighbourhood, 0), &key(neighbourhood, u32::MAX), |key, record| {
        visit(key, local::payload(WHAT, record)?).map(|()| true)
    })
}

#[inline]
fn each<T: Tally>(notes: &[u8], mut visit: impl FnMut(u32, u64, T::Note)) -> Result<(), Corrupt> {
    let (mut bytes, mut at) = (Fields::new(WHAT, notes), 0u64);
    while !bytes.rest().is_empty() {
        let place = u32::from(u16::from_le_bytes(bytes.array()?));
        at = match at.checked_add(bytes.varint()?) {
            Some(at) if place < NEIGHBOURS => at,
            _ => return Err(Corrupt::new(WHAT, "a note has no such place or time")),
        };
        visit(place, at, T::read(&mut bytes)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use quorate_store::simulated::{Disk, SimulatedStore};
    use quorate_store::{Batch, Store as _};

    use super::*;
    use crate::projection::usage::ABOUT;

    impl Tally for Vec<u64> {
        type Note = ();

        fn write(_: &mut Writer<'_>, (): ()) {}

        fn read(_: &mut Fields<'_>) -> Result<(), Corrupt> {
            Ok(())
        }

        fn add(&mut self, at: u64, (): ()) {
            self.push(at);
        }
    }

    /// Each write has notes of some accounts, so many of each, and may follow a restart. Returns those that wait at the end.
    fn check(writes: Vec<(Vec<(Account, u32)>, bool)>) -> Result<Vec<Account>, ProjectionError> {
        let store = SimulatedStore::new(Disk::new(1)).open()?.state;
        let views = Views::new(&*store, ABOUT);
        let (mut backlog, mut at) = (Backlog::<Vec<u64>>::default(), 0);
        let mut waiting: BTreeMap<Account, Vec<u64>> = BTreeMap::new();
        for (notes, restarts) in writes {
            if restarts {
                backlog = Backlog::load(&views)?;
            }
            for account in notes.into_iter().flat_map(|(account, times)| (0..times).map(move |_| account)) {
                at += 1;
                backlog.note(account, at, ());
                waiting.entry(account).or_default().push(at);
            }
            let mut batch = Batch::default();
            backlog.write(&views, &mut ViewBatch::new(&mut batch, ABOUT), |_, settled| {
                for (account, notes) in settled {
                    assert_eq!(Some(notes), waiting.insert(account, Vec::new()));
                }
                Ok(())
            })?;
            store.write(batch)?;
            for (account, notes) in &waiting {
                assert_eq!(&unsettled::<Vec<u64>>(&views, *account)?, notes);
                assert!(notes.len() < HEAVY as usize);
            }
        }
        Ok(waiting.into_iter().filter(|(_, notes)| !notes.is_empty()).map(|(account, _)| account).collect())
    }

    #[test]
    fn what_a_busy_time_has_left_goes_away() {
        let mut writes = vec![((0..40).map(|scope| ((scope, 0), 1)).collect(), false)];
        assert!(check(writes.clone()).expect("it is written").len() > 10);
        writes.extend(vec![(vec![((0, 0), 1)], false); 20]);
        assert_eq!(check(writes).expect("it is written"), []);
    }

    proptest! {
        #[test]
        fn each_note_is_found_until_it_is_settled_once(
            writes in vec((vec(((0..12u32, 0..2u32), 1..4u32), 0..40), any::<bool>()), 1..20),
        ) {
            check(writes)?;
        }
    }

    #[test]
    fn a_busy_account_does_not_wait_for_its_turn() {
        let notes = (0..200).map(|scope| ((scope, 0), if scope == 199 { HEAVY } else { 1 }));
        check(vec![(notes.collect(), false)]).expect("it is written");
    }

    #[test]
    fn a_note_that_is_cut_or_of_no_neighbour_is_corrupt() {
        let is_read = |notes: &[u8]| each::<Vec<u64>>(notes, |_, _, ()| {}).is_ok();
        assert_eq!([&[1, 0, 9][..], &[1, 0], &[1], &[2, 0, 9]].map(is_read), [true, false, false, false]);
    }
}
