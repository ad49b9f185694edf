//! The periods by which use is summed, the fewest of them that make up a span, and which of them are kept.
//!
//! Times are minutes since the Unix epoch, and periods are in UTC.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_ledger::value::{Calendar, Every};
use quorate_proto::storage::v1::UpkeepCursor;

use super::MINUTE;

const HOUR: u64 = 60;
const DAY: u64 = 24 * HOUR;

/// The bounds of UTC offsets.
const MOST_BEHIND: u64 = 12 * HOUR;
const MOST_AHEAD: u64 = 14 * HOUR;

/// Its number is the first byte of the keys of its sums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grain {
    Minute,
    Hour,
    Day,
    Month,
}

fn aligned(minute: u64, length: u64) -> Range<u64> {
    let start = minute - minute % length;
    start..start + length
}

impl Grain {
    pub(super) const ALL: [Self; 4] = [Self::Minute, Self::Hour, Self::Day, Self::Month];

    fn coarser(self) -> Option<Self> {
        Self::ALL.get(self as usize + 1).copied()
    }

    /// The period that contains a minute.
    pub(super) fn period(self, minute: u64) -> Range<u64> {
        match self {
            Self::Minute => aligned(minute, 1),
            Self::Hour => aligned(minute, HOUR),
            Self::Day => aligned(minute, DAY),
            Self::Month => {
                let month = Calendar::new(Every::Month, None, None).period_at(minute * MINUTE);
                month.start / MINUTE..month.end / MINUTE
            }
        }
    }

    /// The part of a month whose sums of this grain can expire. The rest keeps months exact in every time zone.
    fn expiring_part(self, minute: u64) -> Range<u64> {
        let month = Self::Month.period(minute);
        match self {
            Self::Minute => month.start + MOST_BEHIND..month.end - MOST_AHEAD,
            Self::Hour => month.start + DAY..month.end - DAY,
            Self::Day | Self::Month => month.start..month.start,
        }
    }

    /// The parts of a span whose sums of this grain can expire.
    pub(super) fn expiring(self, span: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let months = std::iter::successors(Some(span.start), |minute| Some(Self::Month.period(*minute).end));
        months
            .take_while(move |minute| *minute < span.end)
            .map(move |minute| {
                let part = self.expiring_part(minute);
                part.start.max(minute)..part.end.min(span.end)
            })
            .filter(|part| !part.is_empty())
    }
}

/// How far the finer sums have expired.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Expired {
    /// A whole hour.
    pub minutes_before: u64,
    /// A whole day, and no later than `minutes_before`.
    pub hours_before: u64,
}

impl From<UpkeepCursor> for Expired {
    fn from(cursor: UpkeepCursor) -> Self {
        Self { minutes_before: cursor.hours_before_ms / MINUTE, hours_before: cursor.days_before_ms / MINUTE }
    }
}

impl From<Expired> for UpkeepCursor {
    fn from(expired: Expired) -> Self {
        Self {
            hours_before_ms: expired.minutes_before * MINUTE,
            days_before_ms: expired.hours_before * MINUTE,
            ..Self::default()
        }
    }
}

impl Expired {
    pub(super) fn before(self, grain: Grain) -> u64 {
        match grain {
            Grain::Minute => self.minutes_before,
            Grain::Hour => self.hours_before,
            Grain::Day | Grain::Month => 0,
        }
    }

    pub(super) fn includes(self, grain: Grain, minute: u64) -> bool {
        minute < self.before(grain) && grain.expiring_part(minute).contains(&minute)
    }

    /// The shortest span around a minute that a report can tell apart. No month starts inside it in any time zone.
    pub(super) fn bucket(self, minute: u64) -> Range<u64> {
        if minute >= self.minutes_before {
            return aligned(minute, 1);
        }
        let part = Grain::Minute.expiring_part(minute);
        if !part.contains(&minute) {
            // Migrated sums have no finer date, and every time zone starts its days at a quarter hour.
            return aligned(minute, 15);
        }
        let whole = aligned(minute, if minute < self.hours_before { DAY } else { HOUR });
        whole.start.max(part.start)..whole.end.min(part.end)
    }
}

/// The periods that add up to a span, by grain and first minute; `true` for one that is subtracted. For example, a month
/// in Tokyo is the month in UTC, plus nine hours, less nine hours.
pub(super) fn cover(span: &Range<u64>) -> BTreeMap<(Grain, u64), bool> {
    let (mut periods, mut start, mut end) = (BTreeMap::new(), span.start, span.end);
    for grain in Grain::ALL {
        let mut add = |from: u64, to: u64| {
            let starts = std::iter::successors(Some(from.min(to)), |minute| Some(grain.period(*minute).end));
            periods.extend(
                starts.take_while(|minute| *minute < from.max(to)).map(|minute| ((grain, minute), to < from)),
            );
        };
        let nearest = |minute: u64| {
            let period = grain.coarser()?.period(minute);
            Some(if minute - period.start <= period.end - minute { period.start } else { period.end })
        };
        match nearest(start).zip(nearest(end)) {
            Some((from, to)) if start.abs_diff(from) + end.abs_diff(to) < end - start => {
                add(start, from);
                add(to, end);
                (start, end) = (from, to);
            }
            _ => {
                add(start, end);
                break;
            }
        }
    }
    periods
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_cover_counts_each_minute_of_its_span_once(start in 0..90 * DAY, length in 0..90 * DAY, shift in 0..17) {
            let span = start..start + (length >> shift);
            let mut steps = BTreeMap::<u64, i32>::new();
            let periods = cover(&span).into_iter().map(|((grain, minute), is_negative)| (grain.period(minute), is_negative));
            for (period, is_negative) in periods.chain([(span, true)]) {
                let sign = if is_negative { -1 } else { 1 };
                *steps.entry(period.start).or_default() += sign;
                *steps.entry(period.end).or_default() -= sign;
            }
            assert!(steps.values().all(|step| *step == 0), "{steps:?}");
        }

        #[test]
        fn whole_buckets_need_no_expired_sum(
            start in 27 * DAY..35 * DAY, length in 0..40 * DAY, shift in 0..12, days in 26..36u64, hours in 0..99u64,
        ) {
            let expired = Expired { hours_before: days * DAY, minutes_before: days * DAY + hours * HOUR };
            let span = expired.bucket(start).start..expired.bucket(start + (length >> shift)).start;
            assert!(cover(&span).into_keys().all(|(grain, minute)| !expired.includes(grain, minute)), "{span:?}");
        }
    }

    #[test]
    fn a_month_takes_few_periods_in_any_zone() {
        let count = |ahead| cover(&(31 * DAY - ahead..59 * DAY - ahead)).len();
        assert_eq!([0, 9 * 60, 5 * 60 + 45].map(count), [1, 19, 43]);
    }
}
