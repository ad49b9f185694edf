//! Sums of the stored costs, at the paths that their scopes have now.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_codec::sum::Sum;
use quorate_codec::{Corrupt, local};
use quorate_ledger::{LogTime, Path, ResourceId};
use quorate_proto::storage::v1 as storage;
use quorate_store::StateStore;
use rust_decimal::Decimal;

use super::moves::Moves;
use super::{ABOUT, CURSOR, Figures, MINUTE, MOVES, SUMS, WHAT, index, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::views::{TryScan, Views};

/// What a row of a report is.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grouping {
    /// A child of the scope, or the scope itself.
    Scope,
    /// What was priced.
    Resource,
    /// Who consumed it.
    Consumer,
    /// The value of this label.
    Label(String),
}

/// What the costs of a row have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// A path, a consumer or the value of a label; empty for what has none.
    Named(String),
    /// The priced resource; `None` for what was spent directly.
    Priced(Option<ResourceId>),
}

/// One stored sum.
pub struct Entry<'a> {
    /// Its bucket.
    pub span: Range<LogTime>,
    pub unit_price: Option<Sum>,
    pub figures: Figures,
    branch: &'a str,
    tags: storage::CostSum,
}

impl Entry<'_> {
    pub fn group(&self, by: &Grouping) -> Group {
        match by {
            Grouping::Scope => Group::Named(self.branch.to_owned()),
            Grouping::Resource if self.tags.debt => Group::Named(String::new()),
            Grouping::Resource => Group::Priced(self.tags.priced_id.map(ResourceId)),
            Grouping::Consumer => Group::Named(self.tags.consumer.clone()),
            Grouping::Label(label) => Group::Named(self.tags.labels.get(label).cloned().unwrap_or_default()),
        }
    }
}

/// The costs at and below a scope.
pub struct Report<'a> {
    views: Views<'a>,
    scope: &'a str,
}

impl<'a> Report<'a> {
    /// The costs of a subtree in a store.
    pub fn open(store: &'a dyn StateStore, scope: &'a Path) -> Result<Self, ProjectionError> {
        Ok(Self { views: Views::new(store, ABOUT), scope: scope.as_str() })
    }

    /// A time, rounded down to the minute, or to the hour or day where sums are rolled up.
    #[doc(hidden)]
    pub fn rounded(&self, time: LogTime) -> Result<LogTime, ProjectionError> {
        Ok(index::bucket(&self.views.message(&[CURSOR])?.unwrap_or_default(), time / MINUTE).start * MINUTE)
    }

    /// The scope itself or the child of it that a path lies in; `None` for a path outside it.
    fn branch<'p>(&self, path: &'p str) -> Option<&'p str> {
        match path.strip_prefix(self.scope)? {
            "" => Some(path),
            rest => {
                let name = rest.strip_prefix('/')?.split('/').next()?;
                Some(&path[..self.scope.len() + 1 + name.len()])
            }
        }
    }

    /// The groups that cost something in a span, whose times are rounded down to their buckets; to 28 digits.
    pub fn sums(
        &self,
        by: &Grouping,
        span: (LogTime, LogTime),
    ) -> Result<BTreeMap<Group, Decimal>, ProjectionError> {
        Ok(self.exact_sums(by, span)?.into_iter().map(|(group, sum)| (group, sum.approximate())).collect())
    }

    #[doc(hidden)]
    pub fn exact_sums(
        &self,
        by: &Grouping,
        span: (LogTime, LogTime),
    ) -> Result<BTreeMap<Group, Sum>, ProjectionError> {
        let mut sums = self.fold(span, |sums: &mut BTreeMap<Group, Sum>, entry| {
            *sums.entry(entry.group(by)).or_default() += entry.figures.cost;
        })?;
        sums.retain(|_, cost| !cost.is_zero());
        Ok(sums)
    }

    /// Visits the sums of a span in one snapshot, in no order.
    #[doc(hidden)]
    pub fn fold<T: Default>(
        &self,
        (from, to): (LogTime, LogTime),
        visit: impl Fn(&mut T, &Entry<'_>),
    ) -> Result<T, ProjectionError> {
        self.views.consistently(|scan| {
            let (mut cursor, mut moves) = (storage::UpkeepCursor::default(), Moves::default());
            scan(&[CURSOR], &[CURSOR + 1], &mut |_, value| {
                cursor = local::message(WHAT, value)?;
                Ok(false)
            })?;
            scan(&[MOVES], &[MOVES + 1], &mut |key, value| moves.add(key, value).map(|()| true))?;
            let minutes =
                index::bucket(&cursor, from / MINUTE).start..index::bucket(&cursor, to / MINUTE).start;
            let mut folded = T::default();
            let mut add = |minute, mut tags: storage::CostSum, figures, since| -> Result<(), Corrupt> {
                let path = moves.heir(std::mem::take(&mut tags.scope), since);
                let Some(branch) = path.as_deref().and_then(|path| self.branch(path)) else { return Ok(()) };
                let unit_price = match tags.unit_price.as_str() {
                    "" => None,
                    text => Some(Sum::parse(text).ok_or_else(|| Corrupt::new(WHAT, "a price is no number"))?),
                };
                let Range { start, end } = index::bucket(&cursor, minute);
                visit(
                    &mut folded,
                    &Entry { span: start * MINUTE..end * MINUTE, unit_price, figures, branch, tags },
                );
                Ok(())
            };
            scan(&key(SUMS, &[minutes.start]), &key(SUMS, &[minutes.end]), &mut |key, value| {
                for mut sum in local::message::<storage::CostSums>(WHAT, value)?.sums {
                    let figures = Figures::take(&mut sum)?;
                    add(number_in(key, 0)?, sum, figures, number_in(key, 1)?)?;
                }
                Ok(true)
            })?;
            // A move that the index has not applied yet may lead into the subtree.
            let mut ranges: Vec<_> =
                moves.sources(cursor.revision).chain([self.scope]).map(index::subtree).collect();
            ranges.sort_by(|one, other| one.start.cmp(&other.start));
            ranges.dedup_by(|inner, outer| outer.contains(&inner.start));
            for range in ranges {
                skip_scan(scan, range, &minutes, |minute, sum, figures| {
                    add(minute, sum, figures, cursor.revision)
                })?;
            }
            Ok(folded)
        })
    }
}

/// Visits the indexed sums of some minutes, and seeks past the others of each scope.
fn skip_scan(
    scan: &TryScan<'_>,
    keys: Range<Vec<u8>>,
    minutes: &Range<u64>,
    mut visit: impl FnMut(u64, storage::CostSum, Figures) -> Result<(), Corrupt>,
) -> Result<(), ProjectionError> {
    let mut next = Some(keys.start);
    while let Some(start) = next.take() {
        scan(&start, &keys.end, &mut |key, value| {
            let (minute, sum) = index::decode(key)?;
            if minutes.contains(&minute) {
                return visit(minute, sum, Figures::decode(value)?).map(|()| true);
            }
            next = Some(if minute < minutes.start {
                index::key_at(&sum.scope, minutes.start)
            } else {
                index::prefix(&sum.scope, 1)
            });
            Ok(false)
        })?;
    }
    Ok(())
}
