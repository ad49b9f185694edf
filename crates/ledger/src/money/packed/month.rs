//! The sums of a customer's open month.

use serde::{Deserialize, Serialize};

use super::{Entry, Price, VALID, pack};
use crate::money::{Article, Basis, MonthSums, Size};
use crate::value::{Month, Sum, Window};
use crate::{Labels, Name};

/// Further lines of a month are summed as "other".
const MAX_LINES: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenMonth {
    pub window: Window,
    pub credits: Sum,
    /// A part of `credits`.
    pub discounts: Sum,
    /// Entries from a [`StoredArticle`] to a [`Size`], ascending by their bytes.
    lines: Box<[u8]>,
}

#[derive(Serialize, Deserialize)]
struct StoredArticle<'a> {
    adjusts: Option<u32>,
    resource: Option<&'a str>,
    labels: &'a str,
    unit_price: Option<Price>,
    per_hour: bool,
    basis: Basis,
}

impl OpenMonth {
    pub(crate) fn new(window: Window) -> Self {
        Self { window, credits: Sum::ZERO, discounts: Sum::ZERO, lines: pack(&Vec::<Entry<'_>>::new()) }
    }

    /// `None` if the lines of a row are damaged.
    pub fn parse(window: Window, credits: Sum, discounts: Sum, lines: &[u8]) -> Option<Self> {
        let is_valid =
            |(it, _): &(Article, _)| it.labels.is_valid() && it.adjusts.is_none_or(Month::is_valid);
        unpack(lines)?.iter().all(is_valid).then(|| Self { window, credits, discounts, lines: lines.into() })
    }

    pub fn lines(&self) -> &[u8] {
        &self.lines
    }

    pub(crate) fn sums(&self) -> MonthSums {
        let mut lines = unpack(&self.lines).expect(VALID);
        lines.sort_by(|one, other| one.0.order().cmp(&other.0.order()));
        MonthSums { window: self.window, lines, credits: self.credits, discounts: self.discounts }
    }

    pub(crate) fn add(&mut self, article: &Article, mut size: Size) {
        let key = &*pack(&StoredArticle {
            adjusts: article.adjusts.map(|month| month.0),
            resource: article.resource.as_ref().map(Name::as_str),
            labels: article.labels.packed(),
            unit_price: article.unit_price.map(Price),
            per_hour: article.per_hour,
            basis: article.basis,
        });
        let mut lines: Vec<Entry<'_>> = postcard::from_bytes(&self.lines).expect(VALID);
        let at = lines.partition_point(|line| line.key < key);
        if lines.get(at).is_some_and(|line| line.key == key) {
            size = size.plus(postcard::from_bytes(lines.remove(at).value).expect(VALID));
        } else if lines.len() >= MAX_LINES && article.resource.is_some() {
            return self.add(&Article::default(), Size { quantity: Sum::ZERO, ..size });
        }
        let value = &pack(&size);
        lines.insert(at, Entry { key, value });
        self.lines = pack(&lines);
    }
}

fn unpack(lines: &[u8]) -> Option<Vec<(Article, Size)>> {
    let line = |entry: &Entry<'_>| {
        let stored: StoredArticle<'_> = postcard::from_bytes(entry.key).ok()?;
        let article = Article {
            adjusts: stored.adjusts.map(Month),
            resource: stored.resource.map(Name::parse).transpose().ok()?,
            labels: Labels::from_packed(stored.labels),
            unit_price: stored.unit_price.map(|it| it.0),
            per_hour: stored.per_hour,
            basis: stored.basis,
        };
        Some((article, postcard::from_bytes(entry.value).ok()?))
    };
    postcard::from_bytes::<Vec<Entry<'_>>>(lines).ok()?.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cost_stays_exact_as_it_outgrows_128_bits() {
        for text in ["10000000000.0000000000000000000000000001", "-10000000000.5"] {
            let cost = Sum::parse(text).expect("a number");
            assert!(i128::try_from(cost.0).is_ok() && i128::try_from((cost + cost).0).is_err());
            let mut month = OpenMonth::new(Window { start: 0, end: 1 });
            for _ in 0..3 {
                month.add(&Article::default(), Size { quantity: Sum::ZERO, cost });
            }
            let loaded = OpenMonth::parse(month.window, month.credits, month.discounts, month.lines())
                .expect("valid lines");
            assert_eq!(loaded.sums().lines[0].1.cost, cost + cost + cost);
        }
    }
}
