//! Counts the values of each label in each tree, to decide which sums have the label.
//!
//! Every sum records the cardinality that its labels had at the time. A label can therefore outgrow its class at any
//! moment, and no stored sum changes.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::hash::BuildHasher as _;

use quorate_codec::keys;
use quorate_ledger::ScopeId;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::{LABEL_COUNTS, LABEL_VALUES, key};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// The consumer is summed like a label of this name, which no label can have.
pub const CONSUMER: &str = "";

/// Reports by these are the most common, so they stay in the totals with any number of values.
const ALWAYS_FEW: [&str; 2] = ["model", "model_group"];

const FEW_VALUES: u64 = if cfg!(test) { 4 } else { 100 };
const MANY_VALUES: u64 = if cfg!(test) { 20 } else { 10_000 };

/// A label such as an API key has a few values for each user.
const VALUES_PER_SCOPE: u64 = 3;

/// Stored in place of the count of a unique label.
const UNCOUNTED: u64 = u64::MAX;

const MOST_CACHED_VALUES: usize = if cfg!(test) { 8 } else { 1 << 20 };
const MOST_CACHED_COUNTS: usize = MOST_CACHED_VALUES / 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cardinality {
    /// In the totals of the scope and of each ancestor.
    Few,
    /// Only in the sums of the scope that was charged.
    Many,
    /// Only in one sum by the minute, which expires.
    Unique,
}

impl Cardinality {
    pub(super) const ALL: [Self; 3] = [Self::Few, Self::Many, Self::Unique];
}

pub(super) struct Label<'a> {
    pub name: &'a str,
    pub value: &'a str,
    pub cardinality: Cardinality,
}

/// The operator's exceptions. The name `consumer` stands for the consumer too.
#[derive(Debug, Clone, Default)]
pub struct LabelSettings {
    /// Never treated as unique.
    pub kept: Vec<String>,
    /// Treated as unique from their first value on.
    pub dropped: Vec<String>,
}

fn lists(names: &[String], name: &str) -> bool {
    names.iter().any(|listed| listed == if name == CONSUMER { "consumer" } else { name })
}

impl LabelSettings {
    pub(super) fn drops(&self, name: &str) -> bool {
        lists(&self.dropped, name)
    }
}

#[derive(Default)]
pub(super) struct Census {
    pub settings: LabelSettings,
    /// Caches of the records. They are emptied only when everything is written.
    counts: FxHashMap<Vec<u8>, u64>,
    value_hashes: FxHashSet<u64>,
    unwritten: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Census {
    pub(super) fn new(settings: LabelSettings) -> Self {
        Self { settings, ..Self::default() }
    }

    pub(super) fn records(&self) -> usize {
        self.unwritten.len()
    }

    /// Counts a value, and returns the cardinality of its label. The ledger has about so many `scopes`.
    pub(super) fn count(
        &mut self,
        views: &Views<'_>,
        (tree, scopes): (ScopeId, u64),
        (name, value): (&str, &str),
    ) -> Result<Cardinality, ProjectionError> {
        if self.settings.drops(name) {
            return Ok(Cardinality::Unique);
        }
        if ALWAYS_FEW.contains(&name) {
            return Ok(Cardinality::Few);
        }
        let is_kept = lists(&self.settings.kept, name);
        let label_key = |kind| [&key(kind, &[tree.0.into()]), name.as_bytes()].concat();
        let count = match self.counts.entry(label_key(LABEL_COUNTS)) {
            Entry::Occupied(cached) => cached.into_mut(),
            Entry::Vacant(missing) => {
                let stored = views.get(missing.key())?;
                missing.insert(stored.and_then(|bytes| keys::number(&bytes)).unwrap_or(0))
            }
        };
        let is_settled = *count == UNCOUNTED || is_kept && *count > FEW_VALUES;
        if !is_settled && self.value_hashes.insert(FxBuildHasher.hash_one((tree, name, value))) {
            let value_key = [&label_key(LABEL_VALUES), &[0][..], value.as_bytes()].concat();
            if views.get(&value_key)?.is_none() {
                *count =
                    if *count < MANY_VALUES + VALUES_PER_SCOPE * scopes { *count + 1 } else { UNCOUNTED };
                if *count == UNCOUNTED {
                    let label = if name == CONSUMER { "consumer" } else { name };
                    tracing::warn!(
                        label,
                        "this label has so many values that cost reports keep them only as long as the events; to keep \
                         them permanently, add the label to costs.keep_labels"
                    );
                }
                self.unwritten.insert(value_key, Vec::new());
                self.unwritten.insert(label_key(LABEL_COUNTS), count.to_be_bytes().into());
            }
        }
        Ok(match *count {
            ..=FEW_VALUES => Cardinality::Few,
            UNCOUNTED if !is_kept => Cardinality::Unique,
            _ => Cardinality::Many,
        })
    }

    pub(super) fn write(&mut self, batch: &mut ViewBatch<'_>) {
        std::mem::take(&mut self.unwritten).into_iter().for_each(|(key, value)| batch.put(&key, value));
        if self.value_hashes.len() > MOST_CACHED_VALUES || self.counts.len() > MOST_CACHED_COUNTS {
            (self.counts, self.value_hashes) = Default::default();
        }
    }
}
