//! Values over time.

use super::statistics::mean;

pub const HOUR_MS: u64 = 60 * 60 * 1000;
pub const DAY_MS: u64 = 24 * HOUR_MS;

/// One measurement. Its value is finite.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sample {
    /// Since the Unix epoch.
    pub time_ms: u64,
    pub value: f64,
}

/// Values at even steps.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    /// Of the last value.
    pub end_ms: u64,
    /// At least 1.
    pub step_ms: u64,
    pub values: Vec<f64>,
    /// How many of them fill gaps.
    pub interpolated: usize,
}

/// The median time between ascending samples; `None` for fewer than two times.
pub fn usual_step_ms(samples: &[Sample]) -> Option<u64> {
    let steps = samples.windows(2).map(|pair| pair[1].time_ms - pair[0].time_ms);
    let mut steps: Vec<u64> = steps.filter(|step| *step > 0).collect();
    let middle = steps.len().checked_sub(1)? / 2;
    Some(*steps.select_nth_unstable(middle).1)
}

/// How many steps make a span, to the nearest.
pub(super) fn steps_in(span_ms: u64, step_ms: u64) -> usize {
    usize::try_from(span_ms.saturating_add(step_ms / 2) / step_ms).unwrap_or(usize::MAX)
}

impl Series {
    /// The last `most` steps of ascending samples. Those of one step are averaged, and gaps are interpolated.
    pub fn resample(samples: &[Sample], step_ms: u64, most: usize) -> Self {
        let end_ms = samples.last().map_or(0, |last| last.time_ms);
        // Samples may come a little early or late.
        let slack_ms = usual_step_ms(samples).unwrap_or(0).min(step_ms) / 2;
        let age = |sample: &Sample| {
            usize::try_from((end_ms - sample.time_ms + slack_ms) / step_ms).unwrap_or(usize::MAX)
        };
        let kept = &samples[samples.partition_point(|sample| age(sample) >= most)..];
        let mut values: Vec<f64> = Vec::new();
        let (mut last_age, mut interpolated) = (None, 0);
        for step in kept.chunk_by(|one, next| age(one) == age(next)) {
            let value = mean(&step.iter().map(|sample| sample.value).collect::<Vec<_>>());
            if let Some((&before, last_age)) = values.last().zip(last_age) {
                let gap: usize = last_age - age(&step[0]);
                interpolated += gap - 1;
                values.extend((1..gap).map(|at| before + (value - before) * at as f64 / gap as f64));
            }
            values.push(value);
            last_age = Some(age(&step[0]));
        }
        Self { end_ms, step_ms, values, interpolated }
    }
}
