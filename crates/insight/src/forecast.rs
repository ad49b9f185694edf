//! Forecasts. A rolling-origin back-test chooses the method, and its errors give the prediction intervals.

use super::methods::Method;
use super::series::{DAY_MS, Series, steps_in};
use super::statistics::{mean, quantile};

/// The share of values that an interval is to cover.
pub const COVERAGE: f64 = 0.9;

/// Fewer values give no forecast.
pub const LEAST_VALUES: usize = 8;

/// Of the errors of the back-test. It is above [`COVERAGE`], because the best of several methods has had some luck.
const QUANTILE: f64 = 0.95;

/// The weight of an origin against the next.
const DISCOUNT: f64 = 0.9;

/// About so many origins a back-test has.
const ORIGINS: usize = 28;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Point {
    pub time_ms: u64,
    pub value: f64,
    pub low: f64,
    pub high: f64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Forecast {
    pub points: Vec<Point>,
    pub method: String,
    /// The mean absolute errors in the back-test: of the method, and of seasonal naive.
    pub error: f64,
    pub naive_error: f64,
    /// What the history was too short for.
    pub warnings: Vec<String>,
}

impl Forecast {
    /// When the interval first reaches a limit, and when the forecast itself does.
    pub fn reaches(&self, limit: f64) -> [Option<u64>; 2] {
        let first = |of: fn(&Point) -> f64| {
            self.points.iter().find(|point| of(point) >= limit).map(|point| point.time_ms)
        };
        [first(|point| point.high), first(|point| point.value)]
    }
}

/// The seasons of a series, in steps; one that its steps are too long for has one step.
#[derive(Clone, Copy)]
struct Seasons {
    day: usize,
    week: usize,
}

impl Seasons {
    /// The simplest first, which wins a tie. Seasonal naive is among them.
    fn candidates(self, values: usize) -> Vec<Method> {
        let Self { day, week } = self;
        let (short, usual) = ((day / 4).max(1), day.max(7));
        let mut all = vec![
            Method::Level { window: usual },
            Method::Level { window: short },
            Method::Level { window: 4 * usual },
        ];
        // With less than three weeks, a weekly method would shorten the back-test of all and win it by chance.
        for season in [day].into_iter().chain((values >= 3 * week).then_some(week)) {
            all.push(Method::SeasonalNaive { season });
            all.extend(
                [(usual, false), (short, false), (short, true)].map(|(window, has_trend)| Method::Seasonal {
                    season,
                    window,
                    has_trend,
                }),
            );
        }
        // Each must leave a third of the history to be tested on.
        all.retain(|method| method.needs() * 3 <= values * 2);
        all
    }

    fn describe(self, method: Method) -> String {
        let name = |season| if season == self.day { "daily" } else { "weekly" };
        match method {
            Method::SeasonalNaive { season: 1 } => "naive".to_owned(),
            Method::SeasonalNaive { season } => format!("seasonal naive, {}", name(season)),
            Method::Level { window } | Method::Seasonal { season: 1, window, has_trend: false } => {
                format!("median of the last {window} values")
            }
            Method::Seasonal { season: 1, .. } => "linear trend".to_owned(),
            Method::Seasonal { season, window, has_trend } => {
                let trend = if has_trend { " and a linear trend" } else { "" };
                format!("{} profile on the level of the last {window} values{trend}", name(season))
            }
        }
    }
}

/// The errors of a method from each origin, the latest first, by how far ahead they lie.
struct BackTest(Vec<Vec<f64>>);

impl BackTest {
    fn run(method: Method, values: &[f64], origins: &[usize], horizon: usize) -> Self {
        let from = |&origin: &usize| {
            let (past, future) = values.split_at(origin);
            let predicted = method.predict(past, horizon.min(future.len()));
            future.iter().zip(predicted).map(|(actual, predicted)| (actual - predicted).abs()).collect()
        };
        Self(origins.iter().map(from).collect())
    }

    fn error(&self) -> f64 {
        mean(&self.0.concat())
    }

    /// Against all methods from the same origin, so that one jump that none could foresee does not decide.
    fn relative_error(&self, all: &[Self]) -> f64 {
        let relative = |((origin, errors), weight): ((usize, &Vec<f64>), f64)| {
            let of_all: f64 = all.iter().map(|test| mean(&test.0[origin])).sum();
            weight * errors.iter().sum::<f64>() / of_all.max(f64::MIN_POSITIVE)
        };
        let weights = std::iter::successors(Some(1.0), |weight| Some(weight * DISCOUNT));
        self.0.iter().enumerate().zip(weights).map(relative).sum()
    }

    /// Half the width of the interval at each step ahead. It never narrows, and beyond the back-test it grows as that
    /// of a random walk.
    fn widths(&self, horizon: usize) -> Vec<f64> {
        let tested = self.0.iter().map(Vec::len).max().unwrap_or(1);
        let block = tested.div_ceil(2);
        let mut widths = Vec::with_capacity(horizon);
        let mut width = 0.0_f64;
        for start in (0..tested).step_by(block) {
            let errors = self.0.iter().flat_map(|errors| errors.iter().skip(start).take(block));
            width = width.max(quantile(errors.copied(), QUANTILE));
            widths.resize((start + block).min(tested), width);
        }
        widths.extend((tested..horizon).map(|ahead| width * ((ahead + 1) as f64 / tested as f64).sqrt()));
        widths
    }
}

/// The next `horizon` steps, at least one; `None` for fewer than [`LEAST_VALUES`].
pub fn forecast(series: &Series, horizon: usize) -> Option<Forecast> {
    let values = Some(&series.values[..]).filter(|values| values.len() >= LEAST_VALUES)?;
    let [day, week] = [DAY_MS, 7 * DAY_MS].map(|span| steps_in(span, series.step_ms).max(1));
    let seasons = Seasons { day, week };
    let candidates = seasons.candidates(values.len());
    let first = candidates.iter().map(|method| method.needs()).max()?.max(values.len() / 2);
    let stride = ((values.len() - first) / ORIGINS).max(1);
    let origins: Vec<usize> = (first..values.len()).rev().skip(stride - 1).step_by(stride).collect();
    let tests: Vec<_> =
        candidates.iter().map(|&method| BackTest::run(method, values, &origins, horizon)).collect();
    let (method, test) = candidates
        .into_iter()
        .zip(&tests)
        .min_by(|(_, one), (_, other)| one.relative_error(&tests).total_cmp(&other.relative_error(&tests)))?;
    let naive = Method::SeasonalNaive { season: if day <= first { day } else { 1 } };

    // What was never negative, as usage, does not become so.
    let floor = if values.iter().all(|value| *value >= 0.0) { 0.0 } else { f64::MIN };
    let predicted = method.predict(values, horizon).into_iter().zip(test.widths(horizon));
    let points = (1..).zip(predicted).map(|(ahead, (value, width))| Point {
        time_ms: series.end_ms.saturating_add(series.step_ms.saturating_mul(ahead)),
        value: value.max(floor),
        low: (value - width).max(floor),
        high: (value + width).max(floor),
    });
    Some(Forecast {
        points: points.collect(),
        method: seasons.describe(method),
        error: test.error(),
        naive_error: BackTest::run(naive, values, &origins, horizon).error(),
        warnings: warnings(seasons, values.len(), values.len() - first, horizon),
    })
}

fn warnings(Seasons { day, week }: Seasons, values: usize, tested: usize, horizon: usize) -> Vec<String> {
    let season = [(day, "daily", "3 days"), (week, "weekly", "3 weeks")];
    let short = season.into_iter().find(|(season, ..)| *season > 1 && values < 3 * season);
    let short = short.map(|(_, name, needed)| {
        format!("the history is too short to learn a {name} profile, which takes {needed}")
    });
    let far = (horizon > tested).then(|| format!("the history is too short to back-test more than {tested} steps ahead; later intervals are extrapolated"));
    short.into_iter().chain(far).collect()
}
