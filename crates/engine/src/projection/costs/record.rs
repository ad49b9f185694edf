//! The records of the index.
//!
//! A record has one sum, or is a *pack* of several of one scope and minute. A pack is written without a read, so its
//! sums may repeat those of other records.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message as _;
use quorate_codec::{Corrupt, local};
use quorate_proto::storage::v1::{CostPack, CostSum};

use super::slot::Slot;
use super::{Figures, INDEX, WHAT};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// Stands in a pack's key in place of the tags, which never begin with it.
const PACK: u8 = 0;

/// `end` is 0 for the scope itself, 1 for its children, and 2 for the end of both.
pub(super) fn prefix(path: &str, end: u8) -> Vec<u8> {
    let mut key = Vec::with_capacity(path.len() + 64);
    key.push(INDEX);
    key.extend(path.bytes().map(|byte| if byte == b'/' { 1 } else { byte }));
    key.push(end);
    key
}

pub(super) fn subtree(path: &str) -> Range<Vec<u8>> {
    prefix(path, 0)..prefix(path, 2)
}

fn malformed() -> Corrupt {
    Corrupt::new(WHAT, "an indexed sum is malformed")
}

/// A key up to the end of its path, its slot, and its tags.
pub(super) fn split(key: &[u8]) -> Result<(&[u8], Slot, &[u8]), Corrupt> {
    let (path, rest) = key.split_at(key.iter().position(|byte| *byte == 0).ok_or_else(malformed)?);
    Slot::decode(&rest[1..]).map(|(slot, tags)| (path, slot, tags)).ok_or_else(malformed)
}

pub(super) fn join(path: &[u8], slot: Slot, tags: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(path.len() + 18 + tags.len());
    key.extend_from_slice(path);
    key.push(0);
    slot.encode(&mut key);
    key.extend_from_slice(tags);
    key
}

/// The slot of a record, and its sum without figures.
pub(super) fn decode(key: &[u8]) -> Result<(Slot, CostSum), Corrupt> {
    let (path, slot, tags) = split(key)?;
    let decoded = || {
        let scope = str::from_utf8(path.get(1..)?).ok()?.replace('\u{1}', "/");
        Some((slot, CostSum { scope, ..CostSum::decode(tags).ok()? }))
    };
    decoded().ok_or_else(malformed)
}

/// The sums of a record, each under the key that it would have alone.
pub(super) fn sums(key: &[u8], value: &[u8]) -> Result<Vec<(Vec<u8>, Figures)>, Corrupt> {
    let (path, slot, [PACK, ..]) = split(key)? else {
        return Ok(vec![(key.to_vec(), Figures::decode(value)?)]);
    };
    let sums = local::message::<CostPack>(WHAT, value)?.sums.into_iter();
    sums.map(|sum| Ok((join(path, slot, &sum.tags), Figures::decode(&sum.figures)?))).collect()
}

/// The path and the slot of a key that this program has just made.
pub(super) fn head(key: &[u8]) -> &[u8] {
    &key[..key.len() - split(key).map_or(0, |(.., tags)| tags.len())]
}

/// No other pack with the [`head`] of the sum may have this number.
pub(super) fn pack_key(sum: &[u8], number: u64) -> Vec<u8> {
    [head(sum), &[PACK], &number.to_be_bytes()].concat()
}

/// Its key and its sums.
type Pack = (Vec<u8>, Vec<(Vec<u8>, Figures)>);

/// Merges the packs of each scope and minute into the first, since a busy scope gets one with every flush.
pub(super) fn compact(batch: &mut ViewBatch<'_>, ascending: &[Pack]) {
    for packs in ascending.chunk_by(|one, next| next.0.starts_with(head(&one.0))).filter(|it| it.len() > 1) {
        let mut merged = BTreeMap::<_, Figures>::new();
        for (key, figures) in packs.iter().flat_map(|pack| &pack.1) {
            *merged.entry(key.clone()).or_default() += *figures;
        }
        put_pack(batch, &packs[0].0, &Vec::from_iter(merged));
        packs[1..].iter().for_each(|pack| batch.delete(&pack.0));
    }
}

pub(super) fn put_pack(batch: &mut ViewBatch<'_>, key: &[u8], sums: &[(Vec<u8>, Figures)]) {
    let head = head(key);
    batch.put_fields(key, |pack| {
        for (key, figures) in sums {
            pack.message(1, |sum| {
                sum.bytes(1, &key[head.len()..]);
                sum.text(2, &figures.encode());
            });
        }
    });
}

/// Visits some slots of each scope, and seeks past the others. `wanted` gives the first wanted slot from one on.
/// `visit` gets the keys of a record and of its sum. Returns the key at which the budget of sums ran out, or else an empty one.
pub(super) fn skip_scan(
    views: &Views<'_>,
    keys: &Range<Vec<u8>>,
    wanted: impl Fn(Slot) -> Option<Slot>,
    mut budget: usize,
    mut visit: impl FnMut(&[u8], &[u8], Figures) -> Result<(), Corrupt>,
) -> Result<Vec<u8>, ProjectionError> {
    /// Stepping over so many records costs about as much as a seek.
    const STEPS: usize = 16;
    let (mut target, mut seeks, mut rest) = (keys.start.clone(), true, Vec::new());
    while std::mem::take(&mut seeks) {
        let mut steps = 0;
        views.try_scan(&target.clone(), &keys.end, |key, value| {
            if key < target.as_slice() {
                steps += 1;
                seeks = steps == STEPS;
                return Ok(!seeks);
            }
            if budget == 0 {
                rest = key.to_vec();
                return Ok(false);
            }
            (steps, budget) = (0, budget - 1);
            let (path, slot, _) = split(key)?;
            match wanted(slot) {
                Some(next) if next == slot => {
                    let sums = sums(key, value)?;
                    budget = (budget + 1).saturating_sub(sums.len());
                    sums.into_iter().try_for_each(|(sum, figures)| visit(key, &sum, figures))?;
                }
                Some(next) => target = join(path, next, &[]),
                None => target = [path, &[1]].concat(),
            }
            Ok(true)
        })?;
    }
    Ok(rest)
}
