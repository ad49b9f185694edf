//! The verbs of insight, and those on a series in a file. `quotas` and `recommend` ask a cluster.

mod quotas;
pub(crate) mod recommend;

use std::fs::File;
use std::io;
use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use quorate_base::text_file;
use quorate_describe::{span_text, utc};
use quorate_insight::series::Series;
use quorate_insight::statistics::rounded;
use quorate_insight::{anomalies, forecast, series, table as csv};
use serde_json::json;

use self::quotas::{Span, Target};
use crate::args::times::span;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::plan::document::renaming;
use crate::render::output::{Output, fields, table};

const MOST_MIB: u64 = 64;

/// A forecast learns from so many of the last steps: five weeks of minutes.
const MOST_STEPS: usize = 50_400;

#[derive(Debug, Subcommand)]
pub enum InsightCommand {
    /// Predict the usage of quotas and when they run out, or a series in a file
    Forecast(Box<ForecastArgs>),
    /// Find the usage of quotas, or the values in a file, that are unlike their past
    Anomalies(Box<AnomaliesArgs>),
    /// Show whether the usage of quotas rises or falls
    Trends(quotas::TrendsArgs),
    /// Suggest tiers, limits and holds to release, with evidence and plans
    Recommend(recommend::RecommendArgs),
    /// Decide the recorded requests again under the limits of a plan
    WhatIf(super::what_if::WhatIf),
}

#[derive(Debug, Args)]
pub struct ForecastArgs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    source: Option<Source>,
    /// How many steps ahead; a step of a quota is an hour
    #[arg(long, value_name = "N", default_value_t = 48, value_parser = clap::value_parser!(u16).range(1..=10_080))]
    horizon: u16,
    /// Average the values over this time, like 1h [default: the usual time between rows]
    #[arg(long, value_name = "DURATION", value_parser = span, requires = "csv", conflicts_with = "scope")]
    step: Option<u64>,
    /// Also say when the values reach this one
    #[arg(long, value_name = "NUMBER", value_parser = finite, allow_negative_numbers = true, requires = "csv", conflicts_with = "scope")]
    limit: Option<f64>,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("times").args(["from", "until"]).multiple(true).conflicts_with_all(["csv", "threshold"]))]
pub struct AnomaliesArgs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    source: Option<Source>,
    /// The least score that is shown, between 0 and 1
    #[arg(long, value_name = "SCORE", default_value_t = anomalies::THRESHOLD, value_parser = score, requires = "csv", conflicts_with = "scope")]
    threshold: f64,
    #[command(flatten)]
    span: Span,
}

#[derive(Debug, Args)]
struct Source {
    /// In place of a cluster, a file with a time and a value in each row; - is standard input
    #[arg(long, value_name = "FILE", required = false, conflicts_with = "scope")]
    csv: PathBuf,
    /// Its heading, or its number from 1 [default: the first with a time]
    #[arg(long, value_name = "COLUMN", requires = "csv", conflicts_with = "scope")]
    time_column: Option<String>,
    /// Its heading, or its number from 1 [default: the only one with numbers, or "value"]
    #[arg(long, value_name = "COLUMN", requires = "csv", conflicts_with = "scope")]
    value_column: Option<String>,
    /// Read a column as the time or the value, like 'GPUs used=value'; may be repeated
    #[arg(long = "column", value_name = "THEIRS=OURS", value_parser = renaming, requires = "csv", conflicts_with = "scope")]
    renamed: Vec<(String, String)>,
    /// Leave this column out; may be repeated
    #[arg(long = "ignore", value_name = "COLUMN", requires = "csv", conflicts_with = "scope")]
    ignored: Vec<String>,
    /// Read only this series: a heading, a label of rows, or COLUMN=LABEL; may be repeated
    #[arg(long, value_name = "NAME", requires = "csv", conflicts_with = "scope")]
    series: Vec<String>,
    /// Add up the series at each time
    #[arg(long, requires = "csv", conflicts_with_all = ["scope", "mean"])]
    sum: bool,
    /// Average the series at each time
    #[arg(long, requires = "csv", conflicts_with = "scope")]
    mean: bool,
    /// Of dates like 01/02/2026, where the file leaves it open
    #[arg(long, value_name = "ORDER", requires = "csv", conflicts_with = "scope")]
    date_order: Option<DateOrder>,
    /// Of numbers like 1,500, where the file leaves it open
    #[arg(long, value_name = "MARK", requires = "csv", conflicts_with = "scope")]
    decimal_mark: Option<DecimalMark>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum DateOrder {
    Dmy,
    Mdy,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum DecimalMark {
    Point,
    Comma,
}

fn finite(text: &str) -> Result<f64, String> {
    text.parse()
        .ok()
        .filter(|number: &f64| number.is_finite())
        .ok_or_else(|| "write a number like 1500".to_owned())
}

fn score(text: &str) -> Result<f64, String> {
    let score = text.parse().ok().filter(|score| 0.0 < *score && *score < 1.0);
    score.ok_or_else(|| "write a number between 0 and 1, like 0.8".to_owned())
}

impl Source {
    fn failure(&self, problem: impl Into<String>) -> Failure {
        Failure::file(&self.csv, &io::Error::new(io::ErrorKind::InvalidData, problem.into()))
    }

    fn text(&self) -> io::Result<String> {
        if self.csv.as_os_str() == "-" {
            text_file::read(io::stdin(), MOST_MIB)
        } else {
            text_file::read(File::open(&self.csv)?, MOST_MIB)
        }
    }

    fn read(&self) -> Result<csv::Table, Failure> {
        let (mut time_column, mut value_column) = (self.time_column.clone(), self.value_column.clone());
        for (theirs, ours) in &self.renamed {
            match ours.to_lowercase().as_str() {
                "time" if time_column.is_none() => time_column = Some(theirs.clone()),
                "value" if value_column.is_none() => value_column = Some(theirs.clone()),
                _ => {
                    return Err(Failure::Usage(format!(
                        "--column {theirs}={ours}: a series has one time and one value"
                    )));
                }
            }
        }
        let options = csv::Options {
            time_column,
            value_column,
            ignored: self.ignored.clone(),
            series: self.series.clone(),
            combine: self.sum.then_some(csv::Combine::Sum).or(self.mean.then_some(csv::Combine::Mean)),
            date_order: self.date_order.map(|order| match order {
                DateOrder::Dmy => csv::DateOrder::DayFirst,
                DateOrder::Mdy => csv::DateOrder::MonthFirst,
            }),
            decimal_mark: self.decimal_mark.map(|mark| match mark {
                DecimalMark::Point => '.',
                DecimalMark::Comma => ',',
            }),
        };
        let text = self.text().map_err(|error| Failure::file(&self.csv, &error))?;
        csv::read(&text, &options).map_err(|problem| self.failure(problem))
    }
}

/// RFC 3339 in UTC; a time beyond the year 9999 is its last moment.
fn rfc_3339(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}

fn warn(output: &Output, warnings: &[String]) {
    warnings.iter().for_each(|warning| output.note(&format!("warning: {warning}")));
}

impl InsightCommand {
    /// `None` if it needs a cluster.
    pub(crate) fn run_on_file(&self, output: &mut Output) -> Option<Result<(), Failure>> {
        match self {
            Self::Forecast(arguments) => Some(arguments.run(arguments.source.as_ref()?, output)),
            Self::Anomalies(arguments) => Some(arguments.run(arguments.source.as_ref()?, output)),
            Self::Trends(_) | Self::Recommend(_) | Self::WhatIf(_) => None,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Forecast(arguments) => arguments.target.forecast(arguments.horizon, context).await,
            Self::Anomalies(arguments) => arguments.target.anomalies(arguments.span, context).await,
            Self::Trends(arguments) => arguments.run(context).await,
            Self::Recommend(arguments) => arguments.run(context).await,
            Self::WhatIf(arguments) => Box::pin(arguments.run(context)).await,
        }
    }
}

impl ForecastArgs {
    fn run(&self, source: &Source, output: &mut Output) -> Result<(), Failure> {
        let csv::Table { samples, unit, mut warnings } = source.read()?;
        let step_ms = self.step.or_else(|| series::usual_step_ms(&samples)).unwrap_or(1).max(1);
        let series = Series::resample(&samples, step_ms, MOST_STEPS);
        let (steps, least) = (series.values.len() - series.interpolated, forecast::LEAST_VALUES);
        let made =
            forecast::forecast(&series, self.horizon.into()).filter(|_| steps >= least).ok_or_else(|| {
                source.failure(format!(
                    "the history is too short: a forecast takes {least} steps, and it has {steps}"
                ))
            })?;
        warnings.extend(
            (series.interpolated > 0)
                .then(|| format!("steps without a value are interpolated: {}", series.interpolated)),
        );
        warnings.extend(made.warnings.iter().cloned());
        let reaches = self.limit.map(|limit| made.reaches(limit));
        if output.is_json() {
            let point = |point: &forecast::Point| json!({"time": rfc_3339(point.time_ms), "value": point.value, "low": point.low, "high": point.high});
            let answer = json!({
                "method": made.method,
                "step_ms": step_ms,
                "unit": unit,
                "coverage": forecast::COVERAGE,
                "back_test": {"mean_absolute_error": made.error, "seasonal_naive_error": made.naive_error},
                "reaches_limit": reaches.map(|[earliest, likely]| json!({"earliest": earliest.map(rfc_3339), "likely": likely.map(rfc_3339)})),
                "points": made.points.iter().map(point).collect::<Vec<_>>(),
                "warnings": warnings,
            });
            return Ok(output.line(&answer.to_string())?);
        }
        let mut about = vec![
            ("method", made.method.clone()),
            ("step", span_text(step_ms)),
            (
                "back-test",
                format!(
                    "mean absolute error {}; seasonal naive has {}",
                    rounded(made.error),
                    rounded(made.naive_error)
                ),
            ),
        ];
        about.extend((!unit.is_empty()).then_some(("unit", unit)));
        about.extend(reaches.map(|reaches| {
            let [earliest, likely] =
                reaches.map(|time| time.map_or_else(|| "not within the horizon".to_owned(), utc));
            ("reaches the limit", format!("likely {likely}; at the earliest {earliest}"))
        }));
        let row = |point: &forecast::Point| {
            let numbers = [point.value, point.low, point.high].map(|number| rounded(number).to_string());
            [utc(point.time_ms)].into_iter().chain(numbers).collect()
        };
        let points = table(&["time", "#value", "#low", "#high"], made.points.iter().map(row));
        output.line(&format!("{}\n{points}", fields(&about)))?;
        warn(output, &warnings);
        Ok(())
    }
}

impl AnomaliesArgs {
    fn run(&self, source: &Source, output: &mut Output) -> Result<(), Failure> {
        let csv::Table { samples, unit, mut warnings } = source.read()?;
        warnings.extend(anomalies::too_short(&samples));
        let found = anomalies::find(&samples, self.threshold);
        if output.is_json() {
            let anomaly = |anomalies::Anomaly { sample, score, reason }: &anomalies::Anomaly| json!({"time": rfc_3339(sample.time_ms), "value": sample.value, "score": score, "reason": reason});
            let all: Vec<_> = found.iter().map(anomaly).collect();
            return Ok(output.line(
                &json!({"threshold": self.threshold, "unit": unit, "anomalies": all, "warnings": warnings})
                    .to_string(),
            )?);
        }
        let row = |found: &anomalies::Anomaly| {
            vec![utc(found.sample.time_ms), format!("{:.2}", found.score), found.reason.clone()]
        };
        output.line(&match found.is_empty() {
            true => format!("no anomaly among {} values", samples.len()),
            false => table(&["time", "#score", "reason"], found.iter().map(row)),
        })?;
        warn(output, &warnings);
        Ok(())
    }
}
