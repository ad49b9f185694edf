//! Trends: the Theil–Sen line through daily means, which neither the time of day nor one odd day tilts.

use super::statistics::{mean, median};

pub const LEAST_DAYS: usize = 3;

/// A smaller change from the first day to the last is none.
const STEADY_PERCENT: f64 = 10.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Trend {
    pub average: f64,
    pub per_day: f64,
    /// From the first day to the last, of the average.
    pub percent: f64,
    pub days: usize,
}

impl Trend {
    /// Of the last whole days of hourly values; `None` for fewer than [`LEAST_DAYS`].
    pub fn of(hours: &[f64]) -> Option<Self> {
        let means: Vec<f64> = hours[hours.len() % 24..].chunks(24).map(mean).collect();
        let days = Some(means.len()).filter(|days| *days >= LEAST_DAYS)?;
        let pairs = (0..days).flat_map(|late| (0..late).map(move |early| (early, late)));
        let per_day = median(pairs.map(|(early, late)| (means[late] - means[early]) / (late - early) as f64));
        let average = mean(&means);
        let percent = if average > 0.0 { 100.0 * per_day * (days - 1) as f64 / average } else { 0.0 };
        Some(Self { average, per_day, percent, days })
    }

    pub fn is_steady(&self) -> bool {
        self.percent.abs() < STEADY_PERCENT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_daily_season_nor_a_spike_is_a_trend() {
        let mut hours: Vec<f64> = (0..250).map(|hour| f64::from(hour % 24)).collect();
        hours[245] = 900.0;
        assert!(Trend::of(&hours).unwrap().is_steady());
        assert_eq!(Trend::of(&hours[..71]), None);
    }

    #[test]
    fn a_slope_is_given_per_day_and_in_percent() {
        let hours: Vec<f64> = (0..120).map(|hour| f64::from(14 - 2 * (hour / 24))).collect();
        assert_eq!(Trend::of(&hours), Some(Trend { average: 10.0, per_day: -2.0, percent: -80.0, days: 5 }));
    }
}
