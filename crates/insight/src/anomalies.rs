//! Anomalies: a sample is one if some signal of the series leaves the range that it has had so far.
//!
//! Each sample is judged by its past alone. Ranges need no assumption about the distribution, so one setting serves
//! spiky and smooth series alike.

use std::collections::VecDeque;

use super::series::{DAY_MS, HOUR_MS, Sample};
use super::statistics::{mean, median, rounded};

/// The score from which a sample is reported.
pub const THRESHOLD: f64 = 0.5;

/// A range is of so much of the past.
pub const MEMORY_MS: u64 = 28 * DAY_MS;
/// No signal is judged before it has a past of a day, and of so many values.
const WARM_UP: usize = 24;
/// An anomaly is reported at its start. What follows within this time belongs to it.
const QUIET_MS: u64 = 6 * HOUR_MS;
/// An average is over an hour, but over at least and at most so many samples.
const WINDOW: usize = 3;
const LONGEST_WINDOW: usize = 360;
/// The time of day is compared with that of so many earlier days, at most.
const DAYS: u64 = 7;

#[derive(Debug, Clone, PartialEq)]
pub struct Anomaly {
    pub sample: Sample,
    /// 0 to 1.
    pub score: f64,
    pub reason: String,
}

#[derive(Debug, Clone, Copy)]
enum Signal {
    Value,
    Average,
    /// The mean change from one sample to the next.
    Volatility,
    /// The average, less that of the same time on earlier days.
    Seasonal,
}

impl Signal {
    const ALL: [Self; 4] = [Self::Value, Self::Average, Self::Volatility, Self::Seasonal];

    /// By what share of its range it must leave it to score [`THRESHOLD`].
    fn margin(self) -> f64 {
        match self {
            Self::Value => 0.05,
            Self::Average => 0.15,
            Self::Volatility => 0.3,
            Self::Seasonal => 0.15,
        }
    }

    fn reason(self, value: f64, bound: f64) -> String {
        let (direction, extreme) = if value > bound { ("above", "highest") } else { ("below", "lowest") };
        let (value, bound) = (rounded(value), rounded(bound));
        let what = match self {
            Self::Value => "the value",
            Self::Average => "the recent average",
            Self::Volatility => "the recent change from sample to sample",
            Self::Seasonal => "the difference from this time on earlier days",
        };
        format!("{what} is {value}, {direction} the {extreme} before it ({bound})")
    }
}

/// The least and the greatest of the last [`MEMORY_MS`], each in a monotonic queue.
#[derive(Default)]
struct Range {
    lows: VecDeque<Sample>,
    highs: VecDeque<Sample>,
    /// Values count only once their window has passed, or a slow rise would widen the range ahead of itself.
    pending: VecDeque<Sample>,
    count: usize,
    first_ms: Option<u64>,
}

impl Range {
    fn add(&mut self, sample: Sample, delay: usize) {
        self.pending.push_back(sample);
        while self.pending.len() > delay
            && let Some(due) = self.pending.pop_front()
        {
            self.count += 1;
            self.first_ms.get_or_insert(due.time_ms);
            for (queue, sign) in [(&mut self.lows, -1.0), (&mut self.highs, 1.0)] {
                while queue.back().is_some_and(|last| sign * last.value <= sign * due.value) {
                    queue.pop_back();
                }
                queue.push_back(due);
                while queue.front().is_some_and(|first| first.time_ms + MEMORY_MS < due.time_ms) {
                    queue.pop_front();
                }
            }
        }
    }

    /// By what share of the range a sample lies outside it, and the bound that it has passed.
    fn excess(&self, sample: Sample) -> Option<(f64, f64)> {
        let (low, high) = (self.lows.front()?.value, self.highs.front()?.value);
        let is_warm = self.count >= WARM_UP && sample.time_ms - self.first_ms? >= DAY_MS;
        let bound = sample.value.clamp(low, high);
        // Rounding errors of averages are no change, also where the range is a single value.
        let width = (high - low).max(1e-6 * bound.abs()).max(1e-9);
        is_warm.then(|| ((sample.value - bound).abs() / width, bound))
    }
}

/// The samples of the hour up to the last one.
fn window(samples: &[Sample]) -> Vec<f64> {
    let now = samples.last().map_or(0, |last| last.time_ms);
    let start = samples.partition_point(|sample| sample.time_ms + HOUR_MS <= now);
    let [earliest, latest] = [LONGEST_WINDOW, WINDOW].map(|count| samples.len().saturating_sub(count));
    samples[start.clamp(earliest, latest)..].iter().map(|sample| sample.value).collect()
}

/// The median of the averages at this time on earlier days; it takes two.
fn usual_at(averages: &[Sample], time_ms: u64) -> Option<f64> {
    let on = |days: u64| {
        let then = time_ms.checked_sub(days * DAY_MS)?;
        let found = averages[..averages.partition_point(|average| average.time_ms <= then)].last()?;
        (then - found.time_ms <= HOUR_MS).then_some(found.value)
    };
    let earlier: Vec<f64> = (1..=DAYS).filter_map(on).collect();
    (earlier.len() >= 2).then(|| median(earlier))
}

/// Says so if none of the samples can be judged.
pub fn too_short(samples: &[Sample]) -> Option<String> {
    let span_ms = samples.last().zip(samples.first()).map_or(0, |(last, first)| last.time_ms - first.time_ms);
    (samples.len() <= WARM_UP || span_ms < DAY_MS)
        .then(|| format!("the history is too short: a value is judged after a day and {WARM_UP} values"))
}

/// The anomalies among ascending samples that score at least `threshold`.
pub fn find(samples: &[Sample], threshold: f64) -> Vec<Anomaly> {
    let mut ranges: [Range; 4] = Default::default();
    let (mut averages, mut found) = (Vec::with_capacity(samples.len()), Vec::<Anomaly>::new());
    for (at, &sample) in samples.iter().enumerate() {
        let recent = window(&samples[..=at]);
        let average = mean(&recent);
        let changes: Vec<f64> = recent.windows(2).map(|pair| (pair[1] - pair[0]).abs()).collect();
        let mut worst: Option<(f64, Signal, f64, f64)> = None;
        for (signal, range) in Signal::ALL.into_iter().zip(&mut ranges) {
            let (value, delay) = match signal {
                Signal::Value => (Some(sample.value), 0),
                _ if recent.len() < WINDOW => continue,
                Signal::Average => (Some(average), recent.len()),
                Signal::Volatility => (Some(mean(&changes)), recent.len()),
                Signal::Seasonal => {
                    (usual_at(&averages, sample.time_ms).map(|usual| average - usual), recent.len())
                }
            };
            let Some(value) = value else { continue };
            if let Some((excess, bound)) = range.excess(Sample { value, ..sample }) {
                // A range of few independent values is soon left by chance.
                let doubt = 2.0 * delay.max(1) as f64 / range.count as f64;
                let score = excess / (excess + signal.margin() + doubt);
                worst = worst.filter(|(most, ..)| *most >= score).or(Some((score, signal, value, bound)));
            }
            range.add(Sample { value, ..sample }, delay);
        }
        averages.push(Sample { value: average, ..sample });
        let is_new = found.last().is_none_or(|last| sample.time_ms - last.sample.time_ms >= QUIET_MS);
        if let Some((score, signal, value, bound)) = worst.filter(|(score, ..)| is_new && *score >= threshold)
        {
            found.push(Anomaly { sample, score, reason: signal.reason(value, bound) });
        }
    }
    found
}
