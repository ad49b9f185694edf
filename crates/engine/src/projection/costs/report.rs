//! Reads the sums of a scope in a span.
//!
//! A call can be in three sums, with more labels in each: see [`Cardinality`]. A report counts it once, in the first of those
//! that has the labels it needs. For example, a total says that it omits `key`, so a report by `key` skips that total and
//! reads the own sums of the scopes below.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_codec::Corrupt;
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, ResourceId, ScopeId};
use quorate_store::Read;

use super::labels::Cardinality;
use super::periods::{Expired, Grain, cover};
use super::placements::{self, Lineage};
use super::{
    ABOUT, Article, Figures, MINUTE, UNIQUE_SUMS, expired, figures, first_month, first_unmigrated_minute,
    key, number_in, sums,
};
use crate::projection::ProjectionError;
use crate::projection::views::Views;

/// What a report needs of the sums.
pub struct Query<'a> {
    /// Both ends are [rounded](Report::rounded).
    pub span: Range<LogTime>,
    pub labels: &'a [&'a str],
    pub by_child: bool,
    /// The end of the report's day or month that contains a time.
    pub next_cut: &'a dyn Fn(LogTime) -> LogTime,
}

/// One stored sum, or its negative.
pub struct Entry<'a> {
    /// The time that it counts for. It crosses a cut only if the finer sums have expired.
    pub span: Range<LogTime>,
    /// `None` for the scope itself, and in a report that is not by child.
    pub child: Option<ScopeId>,
    /// Of the query's labels; empty for one that the calls lacked.
    pub values: &'a [&'a str],
    pub lines: &'a [(Article, Figures)],
}

/// The use at and below a scope.
pub struct Report<'a> {
    views: Views<'a>,
    scope: ScopeId,
}

/// The minutes that a period counts for, and whether it is subtracted there.
type Term = (Range<u64>, bool);

impl<'a> Report<'a> {
    /// The store must not change while it is read.
    pub fn new(store: &'a dyn Read, scope: ScopeId) -> Self {
        Self { views: Views::new(store, ABOUT), scope }
    }

    /// A time, rounded down to the minute, or to the hour or day where the finer sums have expired.
    pub fn rounded(&self, time: LogTime) -> Result<LogTime, ProjectionError> {
        Ok(expired(&self.views)?.bucket(time / MINUTE).start * MINUTE)
    }

    /// Before this time, sums come from an earlier format, which had only cost and priced quantities. 0 if none do.
    pub fn migrated_until(&self) -> Result<LogTime, ProjectionError> {
        Ok(first_unmigrated_minute(&self.views)? * MINUTE)
    }

    /// The name that a scope had when it was last charged as a child of this one.
    pub fn name_of_child(&self, child: ScopeId) -> Result<String, ProjectionError> {
        let mut all = placements::all_of(&self.views, child)?.into_iter();
        let last = all.rfind(|placement| placement.lineage.ends_with(&[self.scope.0, child.0]));
        Ok(last.map(|placement| placement.name).unwrap_or_default())
    }

    /// The resources that cost something in a span. `None` is `cost_usd` that was spent directly.
    pub fn cost_by_resource(
        &self,
        span: Range<LogTime>,
    ) -> Result<BTreeMap<Option<ResourceId>, Sum>, ProjectionError> {
        let mut costs = BTreeMap::<_, Sum>::new();
        self.scan(
            &Query { span, labels: &[], by_child: false, next_cut: &|_| LogTime::MAX },
            &mut |entry| {
                for (article, figures) in entry.lines {
                    let resource =
                        if let Article::Resource(resource, _) = article { Some(*resource) } else { None };
                    *costs.entry(resource).or_default() += figures.cost;
                }
            },
        )?;
        costs.retain(|_, cost| !cost.is_zero());
        Ok(costs)
    }

    /// Visits the sums in no order. If the values of a label of the query have expired, returns the time up to which they
    /// have, and else 0.
    pub fn scan(
        &self,
        query: &Query<'_>,
        visit: &mut dyn FnMut(&Entry<'_>),
    ) -> Result<LogTime, ProjectionError> {
        let months = Grain::Month as u8;
        let Some((first, (last, _))) =
            first_month(&self.views)?.zip(self.views.last(&[months], &[months + 1])?)
        else {
            return Ok(0);
        };
        let expired = expired(&self.views)?;
        let start = expired.bucket(query.span.start / MINUTE).start.max(first);
        let end =
            expired.bucket(query.span.end / MINUTE).start.min(Grain::Month.period(number_in(&last, 0)?).end);
        let placements = placements::all_of(&self.views, self.scope)?;
        let lineages: BTreeSet<_> = placements.iter().map(placements::lineage_of).collect();

        let cut = if query.labels.is_empty() { 0 } else { expired.minutes_before };
        let mut lacks_values = false;
        for (minutes, has_unique_sums) in [(start..end.min(cut), false), (start.max(cut)..end, true)] {
            let plan = plan(expired, &minutes, query.next_cut);
            for lineage in &lineages {
                let mut scan = Scan {
                    views: &self.views,
                    query,
                    lineage,
                    has_unique_sums,
                    has_unique_labels: false,
                    visit,
                };
                plan.iter().try_for_each(|(&(grain, start), terms)| scan.period(grain, start, terms))?;
                if scan.has_unique_labels && has_unique_sums {
                    scan.unique_sums(&minutes)?;
                }
                lacks_values |= scan.has_unique_labels && !has_unique_sums;
            }
        }
        Ok(if lacks_values { cut * MINUTE } else { 0 })
    }
}

/// The periods to read for a span of whole buckets.
fn plan(
    expired: Expired,
    minutes: &Range<u64>,
    next_cut: &dyn Fn(LogTime) -> LogTime,
) -> BTreeMap<(Grain, u64), Vec<Term>> {
    let (mut plan, mut start) = (BTreeMap::<_, Vec<_>>::new(), minutes.start);
    while start < minutes.end {
        // A bucket across a cut stands alone.
        let cut = expired.bucket(next_cut(start * MINUTE) / MINUTE).start;
        let segment = start..cut.max(expired.bucket(start).end).min(minutes.end);
        for (period, is_negative) in cover(&segment) {
            plan.entry(period).or_default().push((segment.clone(), is_negative));
        }
        start = segment.end;
    }
    plan
}

/// Reads the sums of one placement of the scope.
struct Scan<'a> {
    views: &'a Views<'a>,
    query: &'a Query<'a>,
    lineage: &'a Lineage,
    /// Where those have expired, a call counts as if it lacked its unique labels.
    has_unique_sums: bool,
    /// Whether a label of the query was unique in some sum.
    has_unique_labels: bool,
    visit: &'a mut dyn FnMut(&Entry<'_>),
}

impl Scan<'_> {
    fn period(&mut self, grain: Grain, start: u64, terms: &[Term]) -> Result<(), ProjectionError> {
        let (period, depth) = (key(grain as u8, &[start]), self.lineage.len());
        let needs_own_sums = self.layer(&period, sums::totals(depth), Cardinality::Few, terms)?;
        if self.query.by_child {
            self.layer(&period, sums::totals(depth + 1), Cardinality::Few, terms)?;
        }
        if needs_own_sums {
            self.layer(&period, sums::OWN, Cardinality::Many, terms)?;
        }
        Ok(())
    }

    fn unique_sums(&mut self, minutes: &Range<u64>) -> Result<(), ProjectionError> {
        let mut next = Some(minutes.start);
        while let Some(start) = next.take() {
            let ((from, to), mut found) = (sums::range(UNIQUE_SUMS, &(start..minutes.end)), None);
            self.views.try_scan(&from, &to, |key, _| {
                found = Some(number_in(key, 0)?);
                Ok(false)
            })?;
            if let Some(minute) = found {
                let terms = [(minute..minute + 1, false)];
                self.layer(&key(UNIQUE_SUMS, &[minute]), sums::OWN, Cardinality::Unique, &terms)?;
                next = Some(minute + 1);
            }
        }
        Ok(())
    }

    /// Visits the sums of a layer, whose labels go up to `kept`. Returns whether some of its calls need the own sums.
    fn layer(
        &mut self,
        period: &[u8],
        layer: u8,
        kept: Cardinality,
        terms: &[Term],
    ) -> Result<bool, ProjectionError> {
        let from = [period, &sums::prefix(layer, self.lineage)].concat();
        let (to, mut needs_own_sums) = ([&from[..], &[u8::MAX; 5]].concat(), false);
        self.views.try_scan(&from, &to, |key, value| {
            needs_own_sums |= self.sum(&key[from.len()..], value, kept, terms)? == Cardinality::Many;
            Ok(true)
        })?;
        Ok(needs_own_sums)
    }

    /// Visits a sum if it is the one in which its calls count. Returns which one that is.
    fn sum(
        &mut self,
        rest: &[u8],
        value: &[u8],
        kept: Cardinality,
        terms: &[Term],
    ) -> Result<Cardinality, Corrupt> {
        let (child, labels) = sums::read_rest(rest)?;
        let (mut needed, mut values) = (Cardinality::Few, Vec::with_capacity(self.query.labels.len()));
        for name in self.query.labels {
            let label = labels.iter().find(|label| label.name == *name);
            let cardinality = label.map_or(Cardinality::Few, |label| label.cardinality);
            self.has_unique_labels |= cardinality == Cardinality::Unique;
            if cardinality < Cardinality::Unique || self.has_unique_sums {
                needed = needed.max(cardinality);
            }
            values.push(label.map_or("", |label| label.value));
        }
        if needed != kept {
            return Ok(needed);
        }
        let (lines, child) = (figures::decode(value)?, child.filter(|_| self.query.by_child));
        let negated: Vec<_> = lines.iter().map(|(article, figures)| (*article, -*figures)).collect();
        for (minutes, is_negative) in terms {
            let (added, taken) = if *is_negative { (&negated, &lines) } else { (&lines, &negated) };
            let span = minutes.start * MINUTE..minutes.end * MINUTE;
            (self.visit)(&Entry { span: span.clone(), child, values: &values, lines: added });
            // The use of the scope itself is its total, less those of its children.
            if child.is_some() && kept == Cardinality::Few {
                (self.visit)(&Entry { span, child: None, values: &values, lines: taken });
            }
        }
        Ok(needed)
    }
}
