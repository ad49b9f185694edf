//! The periods by which costs are summed, and the fewest of them that make up a span.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_ledger::value::{Calendar, Every};

use super::MINUTE;

/// Every time zone starts its days at a quarter hour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// The sums themselves, with all their tags. The other levels are aggregates of them.
    Minute,
    Quarter,
    Hour,
    Day,
    Month,
}

impl Level {
    pub(super) const ALL: [Self; 5] = [Self::Minute, Self::Quarter, Self::Hour, Self::Day, Self::Month];

    pub(super) fn coarser(self) -> Option<Self> {
        Self::ALL.get(self as usize + 1).copied()
    }

    /// The minutes of its period with a minute, in UTC.
    pub(super) fn period(self, minute: u64) -> Range<u64> {
        let length = match self {
            Self::Minute => 1,
            Self::Quarter => 15,
            Self::Hour => 60,
            Self::Day => 24 * 60,
            Self::Month => {
                let month = Calendar::new(Every::Month, None, None).period_at(minute * MINUTE);
                return month.start / MINUTE..month.end / MINUTE;
            }
        };
        minute - minute % length..minute - minute % length + length
    }
}

/// The place of a sum among those of its scope. Slots sort as their encodings do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    pub level: Level,
    /// Says which tags an aggregate has: see `aggregate`.
    pub family: u64,
    /// The first of its period.
    pub minute: u64,
}

impl Slot {
    pub(super) fn at(minute: u64) -> Self {
        Self { level: Level::Minute, family: 0, minute }
    }

    /// The minute, 8 bytes of which the first is 0. An aggregate has its level and its family, 8 bytes, before that.
    pub(super) fn encode(self, into: &mut Vec<u8>) {
        if self.level != Level::Minute {
            into.push(self.level as u8);
            into.extend(self.family.to_be_bytes());
        }
        into.extend(self.minute.to_be_bytes());
    }

    /// Returns the rest of the bytes too.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let level = *Level::ALL.get(usize::from(*bytes.first()?))?;
        let (family, rest) =
            if level == Level::Minute { (&[0; 8], bytes) } else { bytes[1..].split_first_chunk()? };
        let (minute, rest) = rest.split_first_chunk()?;
        Some((Self { level, family: u64::from_be_bytes(*family), minute: u64::from_be_bytes(*minute) }, rest))
    }
}

/// The periods that add up to some minutes, by level and first minute; `true` for one that is subtracted. A month in
/// Tokyo is the month in UTC, plus nine hours, less nine hours.
pub(super) fn cover(minutes: &Range<u64>) -> BTreeMap<(Level, u64), bool> {
    let (mut periods, mut start, mut end) = (BTreeMap::new(), minutes.start, minutes.end);
    for level in Level::ALL {
        let mut add = |from: u64, to: u64| {
            let starts = std::iter::successors(Some(from.min(to)), |minute| Some(level.period(*minute).end));
            periods.extend(
                starts.take_while(|minute| *minute < from.max(to)).map(|minute| ((level, minute), to < from)),
            );
        };
        let nearest = |minute: u64| {
            let period = level.coarser()?.period(minute);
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

    const DAY: u64 = 24 * 60;

    proptest::proptest! {
        #[test]
        fn a_cover_counts_each_minute_of_its_span_once(start in 0..90 * DAY, length in 0..90 * DAY, shift in 0..17) {
            let span = start..start + (length >> shift);
            let mut steps = BTreeMap::<u64, i32>::new();
            let periods = cover(&span).into_iter().map(|((level, minute), is_negative)| (level.period(minute), is_negative));
            for (period, is_negative) in periods.chain([(span, true)]) {
                let sign = if is_negative { -1 } else { 1 };
                *steps.entry(period.start).or_default() += sign;
                *steps.entry(period.end).or_default() -= sign;
            }
            assert!(steps.values().all(|step| *step == 0), "{steps:?}");
        }
    }

    #[test]
    fn a_month_has_fewer_periods_than_three_days_in_any_zone() {
        let count =
            |days: Range<u64>, ahead| cover(&(days.start * DAY - ahead..days.end * DAY - ahead)).len();
        let counts = [0, 9 * 60, 5 * 60 + 45].map(|ahead| [count(31..59, ahead), count(44..47, ahead)]);
        assert_eq!(counts, [[1, 3], [19, 21], [15, 17]]);
    }
}
