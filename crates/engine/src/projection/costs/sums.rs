//! The keys of the sums, and the increments that are not written yet.
//!
//! | part of a key | encoding |
//! |---|---|
//! | series | a [`Grain`], or [`UNIQUE_SUMS`] |
//! | period | its first minute, 8 bytes |
//! | layer | the depth of the scope for a total, or [`OWN`] |
//! | lineage | the ids from the root down to the scope, 4 bytes each; then [`END`] |
//! | labels | for each its [`Cardinality`], its name and its value; the value is empty if the sum omits the label |
//!
//! The period comes first, so one range deletion expires a period for all scopes.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use quorate_codec::Corrupt;
use quorate_codec::fields::{Fields, Writer};
use quorate_ledger::ScopeId;
use quorate_store::counters;
use rustc_hash::FxHashMap;

use super::labels::{Cardinality, Label};
use super::periods::{Expired, Grain};
use super::{UNIQUE_SUMS, WHAT, key};
use crate::projection::views::ViewBatch;

/// The layer of the sums that count only the use of their own scope, and not that below it.
pub(super) const OWN: u8 = 0;

const END: u32 = u32::MAX;

/// The increments of one sum are added up in memory when they have grown by so many bytes.
const SLACK: usize = 2_048;

/// The layer of the totals of the scopes at a depth. A root has the depth 1.
pub(super) fn totals(depth: usize) -> u8 {
    u8::try_from(depth).expect("a tree is shallow")
}

/// What follows the period in the keys of a layer at and below a lineage.
pub(super) fn prefix(layer: u8, lineage: &[ScopeId]) -> Vec<u8> {
    let mut prefix = Vec::with_capacity(128);
    prefix.push(layer);
    prefix.extend(lineage.iter().flat_map(|scope| scope.0.to_be_bytes()));
    prefix
}

fn malformed() -> Corrupt {
    Corrupt::new(WHAT, "the key of a sum is malformed")
}

/// Reads what follows a [`prefix`] in a key: the next scope of the lineage if there is one, and the labels.
pub(super) fn read_rest(rest: &[u8]) -> Result<(Option<ScopeId>, Vec<Label<'_>>), Corrupt> {
    let scopes = rest.as_chunks().0;
    let length = scopes.iter().position(|scope| u32::from_be_bytes(*scope) == END).ok_or_else(malformed)?;
    let (mut fields, mut labels) = (Fields::new(WHAT, &rest[4 * (length + 1)..]), Vec::new());
    while !fields.rest().is_empty() {
        let cardinality = Cardinality::ALL.get(usize::from(fields.array::<1>()?[0])).ok_or_else(malformed)?;
        let mut text = || str::from_utf8(fields.counted()?).map_err(|error| Corrupt::new(WHAT, error));
        labels.push(Label { name: text()?, value: text()?, cardinality: *cardinality });
    }
    Ok((scopes[..length].first().map(|scope| ScopeId(u32::from_be_bytes(*scope))), labels))
}

/// The keys of some periods of a series.
pub(super) fn range(series: u8, minutes: &Range<u64>) -> (Vec<u8>, Vec<u8>) {
    (key(series, &[minutes.start]), key(series, &[minutes.end]))
}

/// Rows of counters, among which a name may repeat.
struct Increment {
    rows: Vec<u8>,
    /// The length of `rows` when no name last repeated.
    compact_length: usize,
}

impl Increment {
    fn compact(&mut self) {
        if self.rows.len() > self.compact_length {
            self.rows = counters::add([&self.rows[..]]).expect("the rows were encoded by this program");
            self.compact_length = self.rows.len();
        }
    }
}

/// By what follows the period in the key.
type ByKey = FxHashMap<Box<[u8]>, Increment>;

/// By minute, and by whether the sums have the unique labels.
#[derive(Default)]
pub(super) struct Increments {
    minutes: BTreeMap<(u64, bool), ByKey>,
    count: usize,
}

impl Increments {
    pub(super) fn records(&self) -> usize {
        self.count
    }

    /// Adds the use of one scope to every sum that counts it.
    pub(super) fn add(&mut self, minute: u64, lineage: &[ScopeId], labels: &[Label<'_>], rows: &[u8]) {
        for depth in 1..=lineage.len() {
            self.increment(minute, prefix(totals(depth), &lineage[..depth]), labels, Cardinality::Few, rows);
        }
        for kept in [Cardinality::Many, Cardinality::Unique] {
            if labels.iter().any(|label| label.cardinality == kept) {
                self.increment(minute, prefix(OWN, lineage), labels, kept, rows);
            }
        }
    }

    fn increment(
        &mut self,
        minute: u64,
        mut key: Vec<u8>,
        labels: &[Label<'_>],
        kept: Cardinality,
        rows: &[u8],
    ) {
        key.extend(END.to_be_bytes());
        for label in labels {
            key.push(label.cardinality as u8);
            let mut fields = Writer(&mut key);
            fields.counted(label.name.as_bytes());
            fields.counted(if label.cardinality <= kept { label.value.as_bytes() } else { &[] });
        }
        let sums = self.minutes.entry((minute, kept == Cardinality::Unique)).or_default();
        if let Some(increment) = sums.get_mut(&key[..]) {
            increment.rows.extend_from_slice(rows);
            if increment.rows.len() > 2 * increment.compact_length + SLACK {
                increment.compact();
            }
        } else {
            sums.insert(key[..].into(), Increment { rows: rows.to_vec(), compact_length: rows.len() });
            self.count += 1;
        }
    }

    /// Backdated use leaves out the sums that have expired.
    pub(super) fn write(self, batch: &mut ViewBatch<'_>, expired: Expired) {
        for ((minute, is_unique), sums) in self.minutes {
            let finish = |(rest, mut increment): (_, Increment)| {
                increment.compact();
                (rest, Bytes::from(increment.rows))
            };
            let mut sums: Vec<_> = sums.into_iter().map(finish).collect();
            // The memtable takes ascending keys faster.
            sums.sort_unstable_by(|one, other| one.0.cmp(&other.0));
            let mut add = |period: Vec<u8>| {
                sums.iter().for_each(|(rest, rows)| batch.add([&period, rest], rows.clone()));
            };
            if !is_unique {
                for grain in Grain::ALL.into_iter().filter(|grain| !expired.includes(*grain, minute)) {
                    add(key(grain as u8, &[grain.period(minute).start]));
                }
            } else if minute >= expired.minutes_before {
                add(key(UNIQUE_SUMS, &[minute]));
            }
        }
    }
}
