//! The hourly values of accounts, from the usage projection.

use std::ops::Range;

use quorate_base::read_pool::proceed;
use quorate_describe::utc;
use quorate_engine::projection::usage;
use quorate_engine::projection::usage::{Bucket, Period};
use quorate_insight::series::HOUR_MS;
use quorate_ledger::{LogTime, Revision};

use super::float;
use super::survey::{Subject, Survey};
use crate::service::{Failure, Service};

/// Accounts per read. A read starts again when the projection is flushed meanwhile, so it must be short.
const AT_ONCE: usize = 32;

#[derive(Debug, Clone, Copy)]
pub(super) struct Hour {
    pub start: LogTime,
    /// The peak of capacity, or the spend of a budget.
    pub value: f64,
    /// Of capacity, weighted by time; of a budget, the spend.
    pub average: f64,
}

pub(super) fn values(hours: &[Hour]) -> Vec<f64> {
    hours.iter().map(|hour| hour.value).collect()
}

/// The hours that begin in a span.
pub(super) fn within<'a>(hours: &'a [Hour], span: &Range<LogTime>) -> &'a [Hour] {
    let [from, to] = [span.start, span.end].map(|time| hours.partition_point(|hour| hour.start < time));
    &hours[from..to]
}

pub(super) struct History {
    /// From the first use on, without gaps. The last one is still running.
    pub hours: Vec<Hour>,
    /// The hour of the first use, unless that was before all that was read.
    pub first_use: Option<LogTime>,
}

impl History {
    /// The first bucket only tells what the second began with.
    fn of(subject: &Subject, buckets: &[Bucket]) -> Self {
        let unused = buckets.iter().take_while(|bucket| bucket.peak.is_zero()).count();
        let hour = |(before, bucket): (&Bucket, &Bucket)| {
            let [value, average] = match subject.is_budget() {
                true => [float(bucket.last.saturating_sub(before.last)); 2],
                false => [bucket.peak, bucket.average].map(float),
            };
            Hour { start: bucket.start, value, average }
        };
        Self {
            hours: buckets
                .iter()
                .zip(buckets.iter().skip(1))
                .skip(unused.saturating_sub(1))
                .map(hour)
                .collect(),
            first_use: buckets.get(unused).filter(|_| unused > 0).map(|bucket| bucket.start),
        }
    }

    /// The hours that are over.
    pub(super) fn whole(&self) -> &[Hour] {
        &self.hours[..self.hours.len().saturating_sub(1)]
    }
}

impl Service {
    /// How long this node keeps usage by the minute and by the hour.
    pub(crate) fn usage_kept_ms(&self) -> [u64; 2] {
        let [minutes, hours, _] = self.node.usage_retention().0;
        [minutes, hours]
    }

    /// Visits each subject with its history from `lead_ms` before `start` until now, and warns if `start` is no longer
    /// kept. Only a few histories are in memory at a time.
    pub(super) async fn each_history(
        &self,
        survey: &mut Survey,
        (start, lead_ms): (LogTime, u64),
        mut visit: impl FnMut(&Subject, &History) + Send,
    ) -> Result<Revision, Failure> {
        let (now, wanted) = (survey.now, survey.wanted);
        let span = (start.saturating_sub(lead_ms + HOUR_MS), LogTime::MAX);
        let read = |store: &_| {
            let mut kept_from = 0;
            for subjects in survey.subjects.chunks(AT_ONCE) {
                let accounts: Vec<_> = subjects.iter().map(|subject| subject.account).collect();
                let all = usage::series_of_all(store, &accounts, Period::Hour, span, now)?;
                for (subject, buckets) in subjects.iter().zip(all).take_while(|_| proceed()) {
                    kept_from = buckets.first().map_or(kept_from, |first| first.start);
                    visit(subject, &History::of(subject, &buckets));
                }
            }
            Ok(kept_from)
        };
        let (kept_from, revision) = self.read_views(usage::ABOUT, wanted, read).await?;
        if kept_from > start {
            survey.warnings.push(format!("hourly usage is kept only from {}", utc(kept_from)));
        }
        Ok(revision)
    }
}
