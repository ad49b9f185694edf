//! Packs sums into sorted pages, because one record in the store costs as much as several dozen sums.
//!
//! A page is a `HolderAmounts`, stored under an inclusive upper bound of its keys: it holds the sums with
//! `previous page's key < key <= this page's key`. A seek to a sum's key therefore lands on its page. Older releases
//! stored each sum under its own key; such a record is a valid page with one sum.

use std::borrow::Cow;
use std::iter::Peekable;

use quorate_codec::fields::{Fields, Writer};
use quorate_codec::{Corrupt, local};

use super::{Amounts, WHAT};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// The key of the last page, behind that of any sum, and one behind that.
const LAST: &[u8] = &[0xFF; 5];
const END: &[u8] = &[0xFF; 6];

/// A page of twice as many bytes is cut into some of so many; one of less than half joins the next.
const PAGE: usize = if cfg!(test) { 32 } else { 768 };

/// To pass so many pages takes as long as to look for one.
const PASSED: usize = if cfg!(test) { 1 } else { 8 };

/// The field of a page with its sums.
const SUMS: u32 = 3;

/// Visits the sums from a key on, ascending, until `visit` returns false.
pub(super) fn scan(
    views: &Views<'_>,
    from: &[u8],
    mut visit: impl FnMut(&[u8], Amounts) -> Result<bool, Corrupt>,
) -> Result<(), ProjectionError> {
    let mut key = Vec::new();
    views.try_scan(from, END, |bound, record| {
        let sums = sums_of(bound, record)?;
        let mut sums = Fields::new(WHAT, &sums);
        while let Some(amounts) = next_sum(&mut sums, &mut key)? {
            if *key >= *from && !visit(&key, amounts)? {
                return Ok(false);
            }
        }
        Ok(true)
    })
}

/// Adds changes, which come in the order of their keys. A sum that comes to nothing is removed.
pub(super) fn add<'a>(
    views: &Views<'_>,
    batch: &mut ViewBatch<'_>,
    changes: impl Iterator<Item = (&'a [u8], Amounts)>,
) -> Result<(), ProjectionError> {
    let (mut changes, mut page) = (changes.peekable(), Page::default());
    while let Some(&(from, _)) = changes.peek() {
        let mut passed = 0;
        views.try_scan(from, END, |bound, record| {
            let is_changed = changes.peek().is_some_and(|(key, _)| *key <= bound);
            if !is_changed && page.sums.is_empty() {
                passed += 1;
                return Ok(passed <= PASSED);
            }
            passed = 0;
            page.merge(&sums_of(bound, record)?, &mut changes, bound)?;
            // Not on and on: a change writes two records at most, however many small ones follow.
            if page.sums.is_empty() || (page.sums.len() < PAGE / 2 && is_changed && bound != LAST) {
                batch.delete(bound);
            } else {
                page.write(batch, bound)?;
            }
            Ok(changes.peek().is_some() || !page.sums.is_empty())
        })?;
        if passed <= PASSED {
            // What is left lies behind all pages.
            page.merge(&[], &mut changes, LAST)?;
            return Ok(page.write(batch, LAST)?);
        }
    }
    Ok(())
}

/// A page that is put together.
#[derive(Default)]
struct Page {
    sums: Vec<u8>,
    /// The key of the last of them.
    last: Vec<u8>,
}

impl Page {
    /// Goes on with stored sums, and with the changes up to a key.
    fn merge<'a>(
        &mut self,
        stored: &[u8],
        changes: &mut Peekable<impl Iterator<Item = (&'a [u8], Amounts)>>,
        bound: &[u8],
    ) -> Result<(), Corrupt> {
        let (mut stored, mut key) = (Fields::new(WHAT, stored), Vec::with_capacity(64));
        let mut next = next_sum(&mut stored, &mut key)?;
        while let Some((changed, mut sum)) = changes.next_if(|(key, _)| *key <= bound) {
            while let Some((_, more)) = changes.next_if(|(key, _)| *key == changed) {
                sum.add(more);
            }
            while let Some(amounts) = next {
                match key.as_slice().cmp(changed) {
                    std::cmp::Ordering::Less => self.push(&key, amounts),
                    std::cmp::Ordering::Equal => sum.add(amounts),
                    std::cmp::Ordering::Greater => break,
                }
                next = next_sum(&mut stored, &mut key)?;
            }
            if !sum.is_nothing() {
                self.push(changed, sum);
            }
        }
        while let Some(amounts) = next {
            self.push(&key, amounts);
            next = next_sum(&mut stored, &mut key)?;
        }
        Ok(())
    }

    #[inline]
    fn push(&mut self, key: &[u8], amounts: Amounts) {
        let alike = if self.sums.is_empty() { 0 } else { alike(&self.last, key) };
        let mut bytes = Writer(&mut self.sums);
        bytes.varint(alike as u64);
        bytes.counted(&key[alike..]);
        bytes.compact(amounts.used);
        bytes.compact(amounts.held);
        self.last.clear();
        self.last.extend_from_slice(key);
    }

    /// Writes what it has as the page with a key, and as others before it when that is much.
    fn write(&mut self, batch: &mut ViewBatch<'_>, bound: &[u8]) -> Result<(), Corrupt> {
        if self.sums.len() > 2 * PAGE {
            let all = std::mem::take(&mut self.sums);
            let (mut rest, mut key) = (Fields::new(WHAT, &all), Vec::new());
            while let Some(amounts) = next_sum(&mut rest, &mut key)? {
                self.push(&key, amounts);
                if self.sums.len() >= PAGE && rest.rest().len() >= PAGE / 2 {
                    self.put(batch, &key);
                }
            }
        }
        self.put(batch, bound);
        Ok(())
    }

    fn put(&mut self, batch: &mut ViewBatch<'_>, bound: &[u8]) {
        if !self.sums.is_empty() {
            batch.put_fields(bound, |fields| fields.bytes(SUMS, &self.sums));
            self.sums.clear();
        }
    }
}

/// With how many bytes two keys begin alike.
#[inline]
pub(super) fn alike(one: &[u8], other: &[u8]) -> usize {
    let words = one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0);
    let at = 8 * words.take_while(|(one, other)| one == other).count();
    at + one[at..].iter().zip(&other[at..]).take_while(|(one, other)| one == other).count()
}

/// Reads the next sum; `key` is that of the one before, and its own afterwards.
#[inline(always)]
fn next_sum(sums: &mut Fields<'_>, key: &mut Vec<u8>) -> Result<Option<Amounts>, Corrupt> {
    if sums.rest().is_empty() {
        key.clear();
        return Ok(None);
    }
    match usize::try_from(sums.varint()?) {
        Ok(alike) if alike <= key.len() => key.truncate(alike),
        _ => return Err(Corrupt::new(WHAT, "a key begins with more than the one before it has")),
    }
    key.extend_from_slice(sums.counted()?);
    Ok(Some(Amounts { used: sums.compact()?, held: sums.compact()? }))
}

fn sums_of<'a>(key: &[u8], record: &'a [u8]) -> Result<Cow<'a, [u8]>, Corrupt> {
    let (mut used, mut held) = (None, None);
    let mut fields = Fields::new(WHAT, local::payload(WHAT, record)?);
    while let Some(field) = fields.next()? {
        match field {
            1 => used = Some(fields.decimal()?),
            2 => held = Some(fields.decimal()?),
            SUMS => return fields.bytes().map(Cow::Borrowed),
            _ => {}
        }
    }
    let (used, held) = used.zip(held).ok_or_else(|| Corrupt::new(WHAT, "it lacks an amount"))?;
    let mut page = Page::default();
    page.push(key, Amounts { used, held });
    Ok(Cow::Owned(page.sums))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use quorate_proto::storage::v1::HolderAmounts;
    use quorate_store::simulated::{Disk, SimulatedStore};
    use quorate_store::{Batch, Store as _};

    use super::*;
    use crate::projection::holders::{ABOUT, Changes};

    /// Many are the same, begin alike for long, or differ in zeros at their end.
    fn keys() -> impl Strategy<Value = Vec<u8>> {
        (0..4usize, vec(0..2u8, 0..5)).prop_map(|(alike, end)| [vec![7; 1 + 9 * alike], end].concat())
    }

    fn held(amount: i8) -> Amounts {
        Amounts { held: amount.into(), ..Amounts::default() }
    }

    #[test]
    fn changes_of_one_key_stay_in_their_order() {
        let mut changes = Changes::default();
        (0..100i8).for_each(|number| changes.push(held(number), |key| key.push(number.cast_unsigned() % 3)));
        assert!(changes.sorted().map(|(key, more)| (key, more.held)).is_sorted());
    }

    proptest! {
        #[test]
        fn pages_have_what_a_map_has_and_take_over_single_sums(
            earlier in vec(keys(), 0..60),
            writes in vec((vec((keys(), -1..=1i8), 0..40), keys(), 0..8), 1..20),
        ) {
            let store = SimulatedStore::new(Disk::new(1)).open()?.state;
            let (views, mut batch) = (Views::new(&*store, ABOUT), Batch::default());
            let (mut map, mut changes) = (BTreeMap::new(), Changes::default());
            for key in earlier {
                let single = HolderAmounts { used: "0".into(), held: "1".into(), sums: Vec::new() };
                ViewBatch::new(&mut batch, ABOUT).put_message(&key, &single);
                map.insert(key, 1);
            }
            store.write(batch)?;
            for (mut more, from, kind) in writes {
                if kind == 0 {
                    more = map.range(from.clone()..).map(|(key, sum)| (key.clone(), -sum)).collect();
                }
                for (key, amount) in more {
                    changes.push(held(amount), |bytes| bytes.extend(&key));
                    *map.entry(key).or_default() += amount;
                }
                map.retain(|_, sum| *sum != 0);
                let mut batch = Batch::default();
                add(&views, &mut ViewBatch::new(&mut batch, ABOUT), changes.sorted())?;
                changes.clear();
                store.write(batch)?;
                for from in [from, Vec::new()] {
                    let mut found = Vec::new();
                    scan(&views, &from, |key, amounts| {
                        found.push((key.to_vec(), amounts));
                        Ok(true)
                    })?;
                    let expected = map.range(from..).map(|(key, sum)| (key.clone(), held(*sum)));
                    prop_assert_eq!(found, expected.collect::<Vec<_>>());
                }
                views.scan(&[], END, &mut |_, page| {
                    assert!(page.len() < 3 * PAGE, "it was not cut");
                    true
                })?;
            }
        }
    }
}
