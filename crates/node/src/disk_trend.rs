//! The forecast of free disk space.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

const SAMPLE: Duration = Duration::from_secs(60);
const MIN_SAMPLES: usize = 10;
const MAX_SAMPLES: usize = 360;

/// A later end is noise.
const HORIZON_MS: u128 = 366 * 86_400_000;

#[derive(Default)]
pub(crate) struct DiskTrend(VecDeque<(Instant, u64)>);

impl DiskTrend {
    pub(crate) fn note(&mut self, now: Instant, free_bytes: u64) {
        if self.0.back().is_none_or(|(last, _)| now - *last >= SAMPLE) {
            self.0.push_back((now, free_bytes));
        }
        if self.0.len() > MAX_SAMPLES {
            self.0.pop_front();
        }
    }

    /// Milliseconds until so many more bytes are taken. The median of the slopes across half the window ignores the
    /// sawtooth of compactions.
    pub(crate) fn time_to_take(&self, bytes: u64) -> Option<u64> {
        let pairs = self.0.iter().zip(self.0.iter().skip(self.0.len() / 2));
        let times = pairs.map(|(old, new)| {
            (u128::from(bytes) * (new.0 - old.0).as_millis())
                .checked_div(old.1.saturating_sub(new.1).into())
                .unwrap_or(u128::MAX)
        });
        let mut times: Vec<_> = times.collect();
        times.sort_unstable();
        let median =
            times.get(times.len() / 2).filter(|ms| self.0.len() >= MIN_SAMPLES && **ms <= HORIZON_MS)?;
        u64::try_from(*median).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_extrapolated_and_a_sawtooth_is_not() {
        let forecast = |minutes: u32, taken: fn(u64) -> u64| {
            let (mut trend, start) = (DiskTrend::default(), Instant::now());
            (0..minutes)
                .for_each(|minute| trend.note(start + SAMPLE * minute, 1_000_000 - taken(minute.into())));
            trend.time_to_take(1_000)
        };
        assert_eq!(forecast(9, |minute| 10 * minute), None);
        assert_eq!(forecast(500, |minute| 10 * minute + minute % 4 * 300), Some(6_000_000));
        assert_eq!(forecast(500, |minute| minute % 4 * 300), None);
    }
}
