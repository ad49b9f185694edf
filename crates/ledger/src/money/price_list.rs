//! The prices of one budget at one scope that depend on the labels of a request.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use super::{COST, Money, PriceKey, PriceStep};
use crate::tree::{ScopeId, Tree};
use crate::{Labels, LogTime, ResourceId};

/// Most label sets of one list.
pub(crate) const MAX_ENTRIES: usize = 16_384;

/// Most combinations of label keys in one list: a spend makes one lookup for each.
pub(crate) const MAX_SHAPES: usize = 16;

/// The prices for requests with some labels. Without labels it says whether a price is required, by a step with
/// an amount, or optional.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PriceEntry {
    pub labels: Labels,
    pub steps: Vec<PriceStep>,
}

impl PriceEntry {
    /// The start of its first price and the end of its last one.
    fn span(&self) -> Option<(LogTime, LogTime)> {
        let first = self.steps.iter().find(|step| step.amount.is_some())?;
        let last = self.steps.iter().rposition(|step| step.amount.is_some())?;
        Some((first.from, self.steps.get(last + 1).map_or(LogTime::MAX, |step| step.from)))
    }
}

/// The entries with the same label keys, by their values.
#[derive(Debug, Clone)]
struct Shape {
    keys: Vec<String>,
    positions: BTreeMap<Vec<u8>, usize>,
    /// The entries of rival shapes: their values for these keys, the end of their price, and their position.
    rivals: BTreeSet<(Vec<u8>, LogTime, usize)>,
}

impl Shape {
    fn is_of(&self, labels: &Labels) -> bool {
        self.keys.iter().eq(labels.iter().map(|(key, _)| key))
    }

    /// Whether the labels have as many keys, but others.
    fn is_rival_of(&self, labels: &Labels) -> bool {
        self.keys.len() == labels.iter().count() && !self.is_of(labels)
    }

    /// Packs a value or its absence for each key.
    fn project<'a>(&self, value: impl Fn(&String) -> Option<&'a str>) -> Vec<u8> {
        let values = self.keys.iter().map(value);
        values
            .flat_map(|value| value.unwrap_or_default().bytes().chain([0, value.is_some().into()]))
            .collect()
    }

    fn index_rival(&mut self, position: usize, entry: &PriceEntry, is_present: bool) {
        if !self.is_rival_of(&entry.labels) {
            return;
        }
        let end = entry.span().map_or(0, |(_, end)| end);
        let key = (self.project(|key| entry.labels.get(key)), end, position);
        if is_present {
            self.rivals.insert(key);
        } else {
            self.rivals.remove(&key);
        }
    }

    fn values(&self, labels: &Labels) -> Option<SmallVec<u8, 128>> {
        let mut packed = SmallVec::new();
        for key in &self.keys {
            packed.extend_from_slice_copy(labels.get(key)?.as_bytes());
            packed.push(0);
        }
        Some(packed)
    }

    fn find(&self, labels: &Labels) -> Option<usize> {
        self.positions.get(&self.values(labels)?[..]).copied()
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct PriceList {
    /// Append-only: the position is part of the row key.
    pub(crate) entries: Vec<PriceEntry>,
    /// Most labels first.
    shapes: Vec<Shape>,
    /// The spans of the entries with labels, each with its position, so that no request scans the list.
    starts: BTreeSet<(LogTime, usize)>,
    ends: BTreeSet<(LogTime, usize)>,
}

impl PriceList {
    /// Whether a time lies between the start of its first price by label and the end of its last one.
    pub(crate) fn prices_by_label(&self, time: LogTime) -> bool {
        self.starts.first().is_some_and(|(start, _)| *start <= time)
            && self.ends.last().is_some_and(|(end, _)| time < *end)
    }

    pub(crate) fn position(&self, labels: &Labels) -> Option<usize> {
        self.shapes.iter().find(|shape| shape.is_of(labels))?.find(labels)
    }

    /// The prices whose labels a request has, most labels first.
    pub(crate) fn matching(&self, labels: &Labels) -> impl Iterator<Item = &[PriceStep]> {
        let shapes = self.shapes.iter().filter(|shape| !shape.keys.is_empty());
        shapes.filter_map(|shape| Some(&self.entries[shape.find(labels)?].steps[..]))
    }

    pub(crate) fn has_room_for(&self, labels: &Labels) -> bool {
        self.position(labels).is_some()
            || self.entries.len() < MAX_ENTRIES
                && (self.shapes.len() < MAX_SHAPES || self.shapes.iter().any(|shape| shape.is_of(labels)))
    }

    /// Entries with as many labels that one request could match as well, among them the one that ends last.
    pub(crate) fn ties(&self, labels: &Labels) -> Vec<&PriceEntry> {
        let rivals = self.shapes.iter().filter(|shape| shape.is_rival_of(labels));
        let Some(own) = self.shapes.iter().find(|shape| shape.is_of(labels)) else {
            // Only the first entry of a shape scans the list.
            let entries =
                rivals.flat_map(|shape| shape.positions.values().map(|position| &self.entries[*position]));
            let agrees = |(key, value): (&str, &str)| labels.get(key).is_none_or(|own| own == value);
            return entries.filter(|entry| entry.labels.iter().all(agrees)).collect();
        };
        let last_to_end = |rival: &Shape| {
            let shared = own.project(|key| labels.get(key).filter(|_| rival.keys.contains(key)));
            let mut ties = own.rivals.range((shared.clone(), 0, 0)..=(shared, LogTime::MAX, usize::MAX));
            ties.next_back().map(|(.., position)| &self.entries[*position])
        };
        rivals.filter_map(last_to_end).collect()
    }

    fn index(&mut self, position: usize, is_present: bool) {
        for shape in &mut self.shapes {
            shape.index_rival(position, &self.entries[position], is_present);
        }
        let entry = &self.entries[position];
        if !entry.labels.is_empty()
            && let Some((start, end)) = entry.span()
        {
            for (index, time) in [(&mut self.starts, start), (&mut self.ends, end)] {
                if is_present {
                    index.insert((time, position));
                } else {
                    index.remove(&(time, position));
                }
            }
        }
    }

    fn put(&mut self, position: usize, entry: PriceEntry) {
        if position >= self.entries.len() {
            return self.push(entry);
        }
        self.index(position, false);
        self.entries[position] = entry;
        self.index(position, true);
    }

    fn push(&mut self, entry: PriceEntry) {
        let keys: Vec<String> = entry.labels.iter().map(|(key, _)| key.to_owned()).collect();
        let found =
            self.shapes.binary_search_by(|shape| (keys.len(), &keys).cmp(&(shape.keys.len(), &shape.keys)));
        let at = found.unwrap_or_else(|at| {
            let mut shape = Shape { keys, positions: BTreeMap::new(), rivals: BTreeSet::new() };
            for (position, other) in self.entries.iter().enumerate() {
                shape.index_rival(position, other, true);
            }
            self.shapes.insert(at, shape);
            at
        });
        let values = self.shapes[at].values(&entry.labels).expect("it has the keys of its shape");
        self.shapes[at].positions.insert(values.to_vec(), self.entries.len());
        self.entries.push(entry);
        self.index(self.entries.len() - 1, true);
    }

    fn pop(&mut self) {
        let Some(last) = self.entries.len().checked_sub(1) else { return };
        self.index(last, false);
        let PriceEntry { labels, .. } = self.entries.remove(last);
        self.shapes.retain_mut(|shape| {
            if let Some(values) = shape.values(&labels).filter(|_| shape.is_of(&labels)) {
                shape.positions.remove(&values[..]);
            }
            !shape.positions.is_empty()
        });
    }
}

/// A position in a list as it stands in a row key.
pub(crate) fn row_number(position: usize) -> u32 {
    position.try_into().expect("a list has fewer than 2^32 rows")
}

impl Money {
    /// In the order in which they were first set. [`Self::prices_from`] has each key with entries, if need be
    /// without steps.
    pub(crate) fn price_entries(&self, key: PriceKey) -> &[PriceEntry] {
        self.price_lists.get(&key).map_or(&[], |list| &list.entries)
    }

    /// The steps of an entry, or without labels those of the plain price.
    pub(crate) fn price_steps(&self, key: PriceKey, entry: Option<&Labels>) -> &[PriceStep] {
        let steps = match entry {
            Some(labels) => {
                self.price_lists.get(&key).and_then(|list| Some(&list.entries[list.position(labels)?].steps))
            }
            None => self.prices.get(&key),
        };
        steps.map_or(&[], Vec::as_slice)
    }

    pub(crate) fn has_price_list(&self, resource: ResourceId) -> bool {
        let first = PriceKey { resource, scope: None, budget: ResourceId(0) };
        self.price_lists.range(first..).next().is_some_and(|(key, _)| key.resource == resource)
    }

    /// The labels of a request by which the prices at a scope select. One that the request lacks is empty.
    pub(crate) fn pricing_labels(
        &self,
        tree: &Tree,
        scope: ScopeId,
        resource: ResourceId,
        all: impl FnOnce() -> Labels,
    ) -> Labels {
        let Some(budget) = tree.last_resource(COST).filter(|_| self.has_price_list(resource)) else {
            return Labels::default();
        };
        let scopes = tree.path_up(scope).map(|above| Some(above.id)).chain([None]);
        let lists = scopes.filter_map(|scope| self.price_list(PriceKey { resource, scope, budget }));
        let mut keys = SmallVec::<&str, 4>::new();
        lists.flat_map(|list| &list.shapes).flat_map(|shape| &shape.keys).for_each(|key| keys.push(key));
        keys.sort_unstable();
        keys.dedup();
        let all = all();
        if all.iter().map(|(key, _)| key).eq(keys.iter().copied()) {
            return all;
        }
        let mut pairs: Vec<_> = keys.iter().map(|key| (*key, all.get(key).unwrap_or_default())).collect();
        // With more keys than labels can have, all those of the request stand in.
        Labels::from_pairs("labels", &mut pairs).unwrap_or_else(|_| all.clone())
    }

    pub(crate) fn put_price_entry(&mut self, key: PriceKey, number: u32, entry: PriceEntry) {
        self.price_lists.entry(key).or_default().put(number as usize, entry);
    }

    pub(crate) fn pop_price_entry(&mut self, key: PriceKey) {
        self.price_lists.entry(key).or_default().pop();
        if self.price_entries(key).is_empty() {
            self.price_lists.remove(&key);
        }
    }

    pub(crate) fn has_price_lists(&self) -> bool {
        !self.price_lists.is_empty()
    }

    pub(crate) fn price_list(&self, key: PriceKey) -> Option<&PriceList> {
        self.price_lists.get(&key)
    }

    /// The position that an entry has, or would get.
    pub(crate) fn entry_position(&self, key: PriceKey, labels: &Labels) -> usize {
        self.price_list(key).map_or(0, |list| list.position(labels).unwrap_or(list.entries.len()))
    }
}
