//! Sums of the stored costs, at the paths that their scopes have now.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_codec::{Corrupt, local};
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, Path, ResourceId};
use quorate_proto::storage::v1 as storage;
use quorate_store::Read;

use super::aggregate::{BASE, CONSUMER, family_for};
use super::moves::Moves;
use super::slot::{Level, Slot, cover};
use super::{ABOUT, CURSOR, Figures, MINUTE, MOVES, SUMS, WHAT, index, key, number_in, record};
use crate::projection::ProjectionError;
use crate::projection::views::Views;

/// What a row of a report is.
#[derive(Debug, Clone, PartialEq, Eq)]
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

impl Grouping {
    fn tag(&self) -> Option<&str> {
        match self {
            Self::Scope | Self::Resource => None,
            Self::Consumer => Some(CONSUMER),
            Self::Label(label) => Some(label),
        }
    }
}

/// What the costs of a row have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// A path, a consumer or the value of a label; empty for what has none.
    Named(String),
    /// The priced resource; `None` for what was spent directly.
    Priced(Option<ResourceId>),
}

/// One stored sum, or its negative.
pub struct Entry<'a> {
    /// The minutes that it counts for. They cross a cut only if they are one rolled-up bucket.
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
    store: &'a dyn Read,
    scope: &'a str,
}

impl<'a> Report<'a> {
    /// The costs of a subtree in a store, which must not change while they are read.
    pub fn new(store: &'a dyn Read, scope: &'a Path) -> Self {
        Self { store, scope: scope.as_str() }
    }

    /// A time, rounded down to the minute, or to the hour or day where sums are rolled up.
    pub fn rounded(&self, time: LogTime) -> Result<LogTime, ProjectionError> {
        Ok(index::bucket(
            &Views::new(self.store, ABOUT).message(&[CURSOR])?.unwrap_or_default(),
            time / MINUTE,
        )
        .start
            * MINUTE)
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

    /// The groups that cost something in a span, whose times are rounded down to their buckets.
    pub fn sums(
        &self,
        by: &Grouping,
        span: (LogTime, LogTime),
    ) -> Result<BTreeMap<Group, Sum>, ProjectionError> {
        let mut sums =
            self.fold(span, &[by], &|_| LogTime::MAX, |sums: &mut BTreeMap<Group, Sum>, entry| {
                *sums.entry(entry.group(by)).or_default() += entry.figures.cost;
            })?;
        sums.retain(|_, cost| !cost.is_zero());
        Ok(sums)
    }

    /// Visits the sums of a span in one snapshot, in no order. They may lack all tags but those in `by`. `next_cut` gives
    /// the end of the report's day or month with a time.
    pub fn fold<T: Default>(
        &self,
        (from, to): (LogTime, LogTime),
        by: &[&Grouping],
        next_cut: &dyn Fn(LogTime) -> LogTime,
        visit: impl Fn(&mut T, &Entry<'_>),
    ) -> Result<T, ProjectionError> {
        let mut folded = T::default();
        self.scan(from / MINUTE..to / MINUTE, by, next_cut, &mut |entry| visit(&mut folded, entry))?;
        Ok(folded)
    }

    fn scan(
        &self,
        minutes: Range<u64>,
        by: &[&Grouping],
        next_cut: &dyn Fn(LogTime) -> LogTime,
        visit: &mut dyn FnMut(&Entry<'_>),
    ) -> Result<(), ProjectionError> {
        let views = Views::new(self.store, ABOUT);
        let (cursor, mut moves) = (views.message(&[CURSOR])?.unwrap_or_default(), Moves::default());
        views.try_scan(&[MOVES], &[MOVES + 1], |key, value| moves.add(key, value).map(|()| true))?;
        let minutes = index::bucket(&cursor, minutes.start).start..index::bucket(&cursor, minutes.end).start;
        let mut add =
            |terms: &[Term], mut tags: storage::CostSum, figures: Figures, since| -> Result<(), Corrupt> {
                let path = moves.heir(std::mem::take(&mut tags.scope), since);
                let Some(branch) = path.as_deref().and_then(|path| self.branch(path)) else { return Ok(()) };
                let unit_price = match tags.unit_price.as_str() {
                    "" => None,
                    text => Some(Sum::parse(text).ok_or_else(|| Corrupt::new(WHAT, "a price is no number"))?),
                };
                let mut entry = Entry { span: 0..0, unit_price, figures, branch, tags };
                for (minutes, is_negative) in terms {
                    entry.span = minutes.start * MINUTE..minutes.end * MINUTE;
                    entry.figures = if *is_negative { -figures } else { figures };
                    visit(&entry);
                }
                Ok(())
            };
        let alone = |minute| [(index::bucket(&cursor, minute), false)];
        views.try_scan(&key(SUMS, &[minutes.start]), &key(SUMS, &[minutes.end]), |key, value| {
            for mut sum in local::message::<storage::CostSums>(WHAT, value)?.sums {
                let figures = Figures::take(&mut sum)?;
                add(&alone(number_in(key, 0)?), sum, figures, number_in(key, 1)?)?;
            }
            Ok(true)
        })?;
        // A move that the index has not applied yet may lead into the subtree.
        let mut ranges: Vec<_> =
            moves.sources(cursor.revision).chain([self.scope]).map(record::subtree).collect();
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        ranges.dedup_by(|inner, outer| outer.contains(&inner.start));

        let grouped: Vec<_> = by.iter().filter_map(|grouping| grouping.tag()).collect();
        let (plan, aggregates) = plan(&cursor, &minutes, &grouped, next_cut).unwrap_or_default();
        let mut slots: BTreeSet<_> =
            plan.keys().map(|&(level, minute)| Slot { level, family: BASE, minute }).collect();
        let mut pending = Some(Slot::at(minutes.start.max(aggregates.watermark))..Slot::at(minutes.end));
        while !slots.is_empty() || pending.is_some() {
            let (planned, pending) = (std::mem::take(&mut slots), pending.take());
            let wanted = |slot: Slot| {
                let pending =
                    pending.iter().filter_map(|it| Some(slot.max(it.start)).filter(|next| *next < it.end));
                pending.chain(planned.range(slot..).next().copied()).min()
            };
            for keys in &ranges {
                record::skip_scan(&views, keys, wanted, usize::MAX, |key, sum, figures| {
                    let (slot, sum) = record::decode(sum)?;
                    if slot.level == Level::Minute && !index::is_aggregated(&aggregates, key, slot.minute) {
                        if minutes.contains(&slot.minute) {
                            add(&alone(slot.minute), sum, figures, cursor.revision)?;
                        }
                    } else if let Some(family) = family_for(&sum, &grouped) {
                        slots.insert(Slot { family, ..slot });
                    } else if let Some(terms) = plan.get(&(slot.level, slot.minute)) {
                        add(terms, sum, figures, cursor.revision)?;
                    }
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
}

/// The minutes that a sum counts for, and whether it is subtracted there.
type Term = (Range<u64>, bool);

/// The periods to read, each with its terms.
type Plan = BTreeMap<(Level, u64), Vec<Term>>;

/// `None` if the aggregates cannot answer.
fn plan(
    cursor: &storage::UpkeepCursor,
    minutes: &Range<u64>,
    grouped: &[&str],
    next_cut: &dyn Fn(LogTime) -> LogTime,
) -> Option<(Plan, storage::CostAggregates)> {
    let aggregates = cursor.aggregates.as_ref().filter(|it| {
        it.end_minute > 0 && !it.dropped_labels.iter().any(|label| grouped.contains(&label.as_str()))
    })?;
    let mut start = minutes.start.max(Level::Month.period(aggregates.first_minute).start);
    let end = minutes.end.min(Level::Month.period(aggregates.end_minute).end);
    let mut plan = BTreeMap::<_, Vec<_>>::new();
    while start < end {
        // A bucket across a cut stands alone.
        let cut = index::bucket(cursor, next_cut(start * MINUTE) / MINUTE).start;
        let segment = start..cut.max(index::bucket(cursor, start).end).min(end);
        for (period, is_negative) in cover(&segment) {
            plan.entry(period).or_default().push((segment.clone(), is_negative));
        }
        start = segment.end;
    }
    Some((plan, aggregates.clone()))
}
