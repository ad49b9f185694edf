//! Budgets, from their spend per hour: when one runs out, and what a period needs.

use super::forecast::Point;
use super::series::HOUR_MS;
use super::statistics::{mean, tail};

/// The recent pace is that of so many hours.
const RECENT_HOURS: usize = 72;

/// The pace of an hour is even, so its further periods would go as these did.
const MOST_TURNS_PER_HOUR: usize = 4;

/// A budget at one time.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    pub now_ms: u64,
    pub available: f64,
    /// Of each later period.
    pub limit: f64,
    /// The most that a period leaves to the next.
    pub rollover: f64,
    /// The part of `available` that is spent last, and outlasts the period.
    pub credits: f64,
}

impl Budget {
    /// When it runs out at the earliest, and likely. `period_end` gives the end of the period with a time.
    pub fn runs_out(
        self,
        past: &[f64],
        points: &[Point],
        period_end: impl Fn(u64) -> u64,
    ) -> [Option<u64>; 2] {
        // A forecast is a median, and a sum of medians misses rare large spends.
        let predicted: Vec<f64> = points.iter().map(|point| point.value).collect();
        let missed = (mean(tail(past, RECENT_HOURS)) - mean(&predicted)).max(0.0);
        [
            self.spend(points, |point| point.high.max(point.value + missed), &period_end),
            self.spend(points, |point| point.value + missed, &period_end),
        ]
    }

    fn spend(
        self,
        points: &[Point],
        pace: impl Fn(&Point) -> f64,
        period_end: &impl Fn(u64) -> u64,
    ) -> Option<u64> {
        let (mut left, mut turn) = (self.available, period_end(self.now_ms));
        let mut credits = self.credits;
        for point in points {
            let (mut at, end) = (point.time_ms.max(self.now_ms), point.time_ms + HOUR_MS);
            for _ in 0..MOST_TURNS_PER_HOUR {
                if at >= end {
                    break;
                }
                if at >= turn {
                    credits = credits.min(left);
                    (left, turn) =
                        (self.limit + (left - credits).min(self.rollover) + credits, period_end(at));
                }
                let span = turn.min(end).saturating_sub(at);
                let spent = pace(point) * span as f64 / HOUR_MS as f64;
                if spent > left {
                    #[expect(
                        clippy::cast_possible_truncation,
                        clippy::cast_sign_loss,
                        reason = "it is 0 to `span`"
                    )]
                    let lasts = (span as f64 * left / spent) as u64;
                    return Some(at + lasts);
                }
                (left, at) = (left - spent, at + span);
            }
        }
        None
    }
}

/// The most that was spent within the length of a period. A shorter history is extrapolated, as at least a day.
pub fn most_per_period(hours: &[f64], period_ms: u64) -> f64 {
    let length = usize::try_from(period_ms.div_ceil(HOUR_MS)).unwrap_or(usize::MAX).max(1);
    let (mut sum, mut most) = (0.0, 0.0_f64);
    for (at, spend) in hours.iter().enumerate() {
        sum += spend - at.checked_sub(length).map_or(0.0, |gone| hours[gone]);
        most = most.max(sum);
    }
    most * (period_ms as f64 / HOUR_MS as f64) / length.min(hours.len().max(24)) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::DAY_MS;

    /// The hour in which a budget likely runs out, from noon of the first day.
    fn hour([available, limit, rollover]: [f64; 3], period_ms: u64, past: &[f64], value: f64) -> Option<u64> {
        let point = |hour: u64| Point { time_ms: hour * HOUR_MS, value, low: value, high: value };
        let points: Vec<_> = (12..72).map(point).collect();
        let budget = Budget { now_ms: 12 * HOUR_MS, available, limit, rollover, credits: 0.0 };
        let [_, likely] = budget.runs_out(past, &points, |time| (time / period_ms + 1) * period_ms);
        likely.map(|time| time / HOUR_MS)
    }

    #[test]
    fn a_budget_starts_anew_with_each_period() {
        assert_eq!(hour([155.0, 250.0, 0.0], u64::MAX, &[], 10.0), Some(27));
        assert_eq!(hour([155.0, 250.0, 0.0], DAY_MS, &[], 10.0), None);
        assert_eq!(hour([155.0, 205.0, 0.0], DAY_MS, &[], 10.0), Some(44));
        assert_eq!(hour([155.0, 205.0, 20.0], DAY_MS, &[], 10.0), Some(46));
        assert_eq!(hour([2.0, 2.0, 0.0], 1_000, &[], 3_600.0), None);
        assert_eq!(hour([2.0, 2.0, 0.0], 1_000, &[], 9_000.0), Some(12));
    }

    #[test]
    fn credits_outlast_periods_and_are_spent_once() {
        let point = |hour: u64| Point { time_ms: hour * HOUR_MS, value: 10.0, low: 10.0, high: 10.0 };
        let points: Vec<_> = (0..72).map(point).collect();
        let budget = Budget { now_ms: 0, available: 400.0, limit: 100.0, rollover: 0.0, credits: 300.0 };
        let [_, likely] = budget.runs_out(&[], &points, |time| (time / DAY_MS + 1) * DAY_MS);
        assert_eq!(likely, Some(60 * HOUR_MS));
    }

    #[test]
    fn rare_large_spends_count_though_their_median_is_zero() {
        assert_eq!(hour([55.0, 100.0, 0.0], u64::MAX, &[0.0, 0.0, 40.0, 0.0], 0.0), Some(17));
    }

    #[test]
    fn a_period_needs_its_busiest_stretch_or_the_pace_so_far() {
        let mut hours = vec![1.0; 48];
        hours[30] = 13.0;
        let needs =
            [HOUR_MS / 2, DAY_MS, 4 * DAY_MS].map(|period| most_per_period(&hours, period).to_string());
        assert_eq!(needs, ["6.5", "36", "120"]);
    }
}
