//! The methods that a forecast chooses from.

use super::statistics::{median, tail};

/// A profile is the median of so many of the last seasons.
const SEASONS: usize = 7;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// The last season again.
    SeasonalNaive { season: usize },
    /// The median of the last values.
    Level { window: usize },
    /// The usual profile of a season, on the level of the last `window` values; it may follow the trend.
    Seasonal { season: usize, window: usize, has_trend: bool },
}

impl Method {
    /// How many values it needs.
    pub(super) fn needs(self) -> usize {
        match self {
            Self::SeasonalNaive { season } => season,
            Self::Level { .. } => 1,
            Self::Seasonal { season, has_trend, .. } => season * if has_trend { 3 } else { 2 },
        }
    }

    /// The next `horizon` values after as many as it needs.
    pub(super) fn predict(self, past: &[f64], horizon: usize) -> Vec<f64> {
        match self {
            Self::SeasonalNaive { season } => {
                tail(past, season).iter().copied().cycle().take(horizon).collect()
            }
            Self::Level { window } => vec![median(tail(past, window).iter().copied()); horizon],
            Self::Seasonal { season, window, has_trend } => {
                let past = tail(past, (past.len() / season).min(SEASONS) * season);
                let slope = if has_trend { slope(past, season) } else { 0.0 };
                let flat: Vec<f64> =
                    past.iter().enumerate().map(|(at, value)| value - slope * at as f64).collect();
                let profile = profile(&flat, season);
                let adjusted: Vec<f64> =
                    flat.iter().zip(profile.iter().cycle()).map(|(value, usual)| value - usual).collect();
                let level = median(tail(&adjusted, window).iter().copied());
                let times = past.len()..past.len() + horizon;
                times.map(|at| level + slope * at as f64 + profile[at % season]).collect()
            }
        }
    }
}

/// Per step: the median change from one season to the next, which a jump of the level does not move.
fn slope(past: &[f64], season: usize) -> f64 {
    median(past.iter().zip(&past[season..]).map(|(before, after)| after - before)) / season as f64
}

/// How far each step of whole seasons usually lies from the level of its season.
fn profile(past: &[f64], season: usize) -> Vec<f64> {
    let levels: Vec<f64> = past.chunks(season).map(|one| median(one.iter().copied())).collect();
    let at = |step: usize| median(past.chunks(season).zip(&levels).map(|(one, level)| one[step] - level));
    (0..season).map(at).collect()
}
