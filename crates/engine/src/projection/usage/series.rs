//! Usage as it is asked for: all periods of a time, without gaps.

use quorate_ledger::{LogTime, ResourceId, ScopeId};
use quorate_store::Read;
use rust_decimal::Decimal;

use super::{ABOUT, Head, Kept, Minutes, Over, Period, Periods, add, read_head, read_segment};
use crate::projection::views::Views;
use crate::projection::{Account, ProjectionError, backlog};

/// What was taken in one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bucket {
    /// When it began.
    pub start: LogTime,
    /// What was taken at its end, or is now.
    pub last: Decimal,
    /// The most that was taken.
    pub peak: Decimal,
    /// Over the time that has passed of it.
    pub average: Decimal,
}

/// What was taken of an account in all periods that begin in a time, without gaps, up to now. `now` is
/// not before the last event.
pub fn series(
    store: &dyn Read,
    account: (ScopeId, ResourceId),
    period: Period,
    span: (LogTime, LogTime),
    now: LogTime,
) -> Result<Vec<Bucket>, ProjectionError> {
    let views = Views::new(store, ABOUT);
    let account = (account.0.0, account.1.0);
    buckets(&views, account, backlog::unsettled(&views, account)?, period, span, now)
}

/// The [`series`] of each of several different accounts. Neighbours share one pass over their backlog.
pub fn series_of_all(
    store: &dyn Read,
    accounts: &[(ScopeId, ResourceId)],
    period: Period,
    span: (LogTime, LogTime),
    now: LogTime,
) -> Result<Vec<Vec<Bucket>>, ProjectionError> {
    let views = Views::new(store, ABOUT);
    let accounts: Vec<Account> = accounts.iter().map(|(scope, resource)| (scope.0, resource.0)).collect();
    let unsettled = backlog::unsettled_of_all::<Minutes>(&views, &accounts)?;
    let all = accounts.into_iter().zip(unsettled);
    all.map(|(account, minutes)| buckets(&views, account, minutes, period, span, now)).collect()
}

fn buckets(
    views: &Views<'_>,
    account: Account,
    unsettled: Minutes,
    period: Period,
    (from, to): (LogTime, LogTime),
    now: LogTime,
) -> Result<Vec<Bucket>, ProjectionError> {
    let (head, mut kept) = latest(views, account, unsettled, period)?;
    let length = period.length();
    // What is no longer kept is not shown.
    let first = from.max(Kept::read(views, period)?.first(now)) / length;
    let end = to.min(now.saturating_add(1)).div_ceil(length);
    if first >= end {
        return Ok(Vec::new());
    }
    let (first_segment, last_segment) = (first / period.per_segment(), end / period.per_segment());
    // There may be segments between these and those that are read.
    let beyond = kept.split_off(&period.first_of(last_segment + 1));
    for segment in first_segment..=last_segment {
        kept.extend(read_segment(views, period, segment, account)?);
    }
    // What was taken before the first period: what the first one that is kept began with, or what has
    // been taken since.
    let mut taken = match kept.range(first..).next() {
        Some((_, next)) => next.opening,
        None => opening_after(views, period, last_segment, account, head, &beyond)?,
    };
    let mut buckets = Vec::new();
    for number in first..end {
        let start = number * length;
        let mut passed = length.min(now.saturating_sub(start).saturating_add(1));
        let (peak, area) = match kept.get(&number) {
            Some(period) => {
                taken = period.last;
                // An event may have come since `now` was looked at.
                passed = passed.max(period.until);
                (period.peak, add(period.area, period.last, passed.saturating_sub(period.until)))
            }
            None => (taken, add(Decimal::ZERO, taken, passed)),
        };
        let average = area.checked_div(Decimal::from(passed)).unwrap_or_default();
        buckets.push(Bucket { start, last: taken, peak, average });
    }
    Ok(buckets)
}

/// What was taken before everything that happened after a segment.
fn opening_after(
    views: &Views<'_>,
    period: Period,
    segment: u64,
    account: Account,
    head: Option<Head>,
    beyond: &Periods,
) -> Result<Decimal, ProjectionError> {
    let Some(head) = head else {
        return Ok(Decimal::ZERO);
    };
    for later in segment + 1..=period.segment(head.at) {
        if let Some((_, taken)) = read_segment(views, period, later, account)?.first_key_value() {
            return Ok(taken.opening);
        }
    }
    Ok(beyond.first_key_value().map_or(head.taken, |(_, taken)| taken.opening))
}

/// What was last taken of an account, and its periods that are in no segment yet.
fn latest(
    views: &Views<'_>,
    account: Account,
    unsettled: Minutes,
    period: Period,
) -> Result<(Option<Head>, Periods), ProjectionError> {
    let written = read_head(views, account)?;
    let unsettled = unsettled.after(written);
    let Some((head, open, over)) = unsettled.or(written.map(|(head, open)| (head, open, Over::default())))
    else {
        return Ok((None, Periods::new()));
    };
    Ok((Some(head), over[period.position()].iter().copied().chain(open[period.position()]).collect()))
}
