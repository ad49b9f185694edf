//! Which tags the aggregates of a sum have, so that a report never reads a label with a new value on each hold unless
//! it groups by that label.
//!
//! The base aggregate omits the sum's high-cardinality tags, and lists them by their number of values. Each further
//! *family* of aggregates adds the next tag of that list. A report reads the base, and in place of a record that omits
//! one of its groups, the first family that has them all. So cardinality estimates affect speed, and never a result.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use quorate_codec::sha256::sha256;
use quorate_proto::storage::v1::CostSum;

use super::SKETCHES;
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// The consumer's name among the labels, none of which is empty.
pub(super) const CONSUMER: &str = "";

pub(super) const BASE: u64 = 0;

/// From so many values on, a tag has a high cardinality.
const MANY_VALUES: usize = if cfg!(test) { 4 } else { 32 };

/// Bounds the write amplification: after so many families the last one adds all other tags.
const MAX_DEPTH: usize = 4;

fn hash(parts: &[&[u8]]) -> [u8; 8] {
    *sha256(parts).first_chunk().expect("a hash has 32 bytes")
}

fn family(omitted: &[String], depth: usize) -> u64 {
    u64::from_be_bytes(hash(&[&(depth as u64).to_be_bytes(), omitted.join("\0").as_bytes()])).max(BASE + 1)
}

/// The family that a report by these tags reads in place of a base aggregate, if that omits one of them.
pub(super) fn family_for(base: &CostSum, grouped: &[&str]) -> Option<u64> {
    let depth = base.omitted.iter().rposition(|tag| grouped.contains(&tag.as_str()))? + 1;
    Some(family(&base.omitted, if depth > MAX_DEPTH { base.omitted.len() } else { depth }))
}

/// K-minimum-values sketches of the tags of each tree: the least hashes of their values, and whether they have changed.
#[derive(Default)]
pub(super) struct Sketches(BTreeMap<Vec<u8>, (Vec<[u8; 8]>, bool)>);

impl Sketches {
    /// The tags of each aggregate of a sum, with its family.
    pub(super) fn families(
        &mut self,
        views: &Views<'_>,
        path: &str,
        mut tags: CostSum,
    ) -> Result<Vec<(u64, CostSum)>, ProjectionError> {
        let tree = path.split('/').next().unwrap_or_default();
        let consumer = Some((CONSUMER, &tags.consumer)).filter(|(_, consumer)| !consumer.is_empty());
        let mut ranked = Vec::new();
        for (tag, value) in tags.labels.iter().map(|(label, value)| (label.as_str(), value)).chain(consumer) {
            let key = [&[SKETCHES], tree.as_bytes(), &[0], tag.as_bytes()].concat();
            ranked.extend(self.add(views, key, value)?.map(|greatest| (greatest, tag.to_owned())));
        }
        // The more values a tag has, the smaller its least hashes are.
        ranked.sort();
        let omitted: Vec<_> = ranked.into_iter().rev().map(|(_, tag)| tag).collect();
        let mut families = Vec::new();
        for (position, tag) in omitted.iter().enumerate().rev() {
            if position < MAX_DEPTH || families.is_empty() {
                families.push((family(&omitted, position + 1), tags.clone()));
            }
            if tag == CONSUMER {
                tags.consumer.clear();
            }
            tags.labels.remove(tag);
        }
        families.push((BASE, CostSum { omitted, ..tags }));
        Ok(families)
    }

    /// Returns the greatest hash of a full sketch.
    fn add(
        &mut self,
        views: &Views<'_>,
        key: Vec<u8>,
        value: &str,
    ) -> Result<Option<[u8; 8]>, ProjectionError> {
        let (hashes, has_changed) = match self.0.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let stored = views.get(unknown.key())?.unwrap_or_default();
                unknown.insert((stored.as_chunks().0.to_vec(), false))
            }
        };
        let hash = hash(&[value.as_bytes()]);
        if let Err(position @ ..MANY_VALUES) = hashes.binary_search(&hash) {
            hashes.insert(position, hash);
            hashes.truncate(MANY_VALUES);
            *has_changed = true;
        }
        Ok(hashes.get(MANY_VALUES - 1).copied())
    }

    pub(super) fn write(self, batch: &mut ViewBatch<'_>) {
        for (key, (hashes, _)) in self.0.into_iter().filter(|(_, (_, has_changed))| *has_changed) {
            batch.put(&key, hashes.concat());
        }
    }
}
