//! Forecasts, anomalies and trends of a cluster's quotas.

use clap::Args;
use quorate_client::v1;
use quorate_describe::utc;
use quorate_insight::statistics::rounded;

use super::warn;
use crate::args::times::Bound;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::read::ReadArgs;
use crate::render::output::{fields, or_dash, table, text_or_dash};

#[derive(Debug, Args)]
pub(super) struct Target {
    /// The quotas at and below this scope [default: everything]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Only the scope's own quota on this resource
    #[arg(value_parser = values::wanted)]
    resource: Option<String>,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct Span {
    /// A time, or how long ago [default: 30 days before the end]
    #[arg(long, visible_alias = "since", value_name = "TIME")]
    from: Option<Bound>,
    /// A time, or how long ago [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<Bound>,
}

/// 0 stands for the default.
pub(super) fn time_ms(bound: Option<Bound>, context: &Context<'_>) -> u64 {
    bound.map_or(0, |time| time.ms(context.now_ms()).max(1))
}

#[derive(Debug, Args)]
pub struct TrendsArgs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    span: Span,
}

fn measure(measure: v1::UsageMeasure) -> String {
    if measure == v1::UsageMeasure::Spend { "spend per hour" } else { "hourly peak" }.to_owned()
}

/// Likely, and at the earliest.
fn runs_out(forecast: &v1::QuotaForecast) -> [String; 2] {
    [forecast.runs_out_at_ms, forecast.may_run_out_at_ms].map(|time| match time {
        _ if forecast.exhausted => "now".to_owned(),
        _ if forecast.back_test.is_none() => "history too short".to_owned(),
        0 => "not within the horizon".to_owned(),
        time => utc(time),
    })
}

fn details(forecast: &v1::QuotaForecast) -> String {
    let [likely, earliest] = runs_out(forecast);
    let mut about = vec![
        ("taken", forecast.taken.clone()),
        ("limit", or_dash(forecast.limit.as_ref())),
        ("runs out", likely),
        ("at the earliest", earliest),
    ];
    about.extend((forecast.period_ends_at_ms > 0).then(|| ("period ends", utc(forecast.period_ends_at_ms))));
    let Some(test) = &forecast.back_test else { return fields(&about) };
    let [error, naive] = [test.mean_absolute_error, test.seasonal_naive_error].map(rounded);
    about.extend([
        ("values", measure(forecast.measure())),
        ("method", forecast.method.clone()),
        ("back-test", format!("mean absolute error {error}; seasonal naive has {naive}")),
    ]);
    let row = |point: &v1::ForecastPoint| {
        let numbers = [point.value, point.low, point.high].map(|number| rounded(number).to_string());
        [utc(point.time_ms)].into_iter().chain(numbers).collect()
    };
    format!(
        "{}\n{}",
        fields(&about),
        table(&["time", "#value", "#low", "#high"], forecast.points.iter().map(row))
    )
}

fn overview(forecasts: &[v1::QuotaForecast]) -> String {
    let row = |it: &v1::QuotaForecast| {
        let [likely, earliest] = runs_out(it);
        let error = or_dash(it.back_test.as_ref().map(|test| rounded(test.mean_absolute_error)));
        vec![
            it.scope.clone(),
            it.resource.clone(),
            it.taken.clone(),
            or_dash(it.limit.as_ref()),
            likely,
            earliest,
            error,
            text_or_dash(&it.method),
        ]
    };
    let headers = [
        "scope",
        "resource",
        "#taken",
        "#limit",
        "runs out",
        "at the earliest",
        "#back-test error",
        "method",
    ];
    table(&headers, forecasts.iter().map(row))
}

impl Target {
    fn names(&self) -> [String; 2] {
        [&self.scope, &self.resource].map(|name| name.clone().unwrap_or_default())
    }

    pub(super) async fn forecast(&self, horizon: u16, context: &mut Context<'_>) -> Result<(), Failure> {
        let [scope, resource] = self.names();
        let message = v1::GetForecastRequest { scope, resource, horizon: horizon.into(), read: None };
        let response = self.read.client(context).get_forecast(message).await?;
        let only = response.forecasts.first().filter(|_| self.resource.is_some());
        context.output.show(&response, |response| {
            self.read.told(&only.map_or_else(|| overview(&response.forecasts), details), response.revision)
        })?;
        if let Some(forecast) = only {
            warn(context.output, &forecast.warnings);
        }
        warn(context.output, &response.warnings);
        Ok(())
    }

    pub(super) async fn anomalies(&self, span: Span, context: &mut Context<'_>) -> Result<(), Failure> {
        let [scope, resource] = self.names();
        let (start_ms, end_ms) = (time_ms(span.from, context), time_ms(span.until, context));
        let message = v1::GetAnomaliesRequest { scope, resource, start_ms, end_ms, read: None };
        let response = self.read.client(context).get_anomalies(message).await?;
        let row = |it: &v1::UsageAnomaly| {
            vec![
                utc(it.time_ms),
                it.scope.clone(),
                it.resource.clone(),
                format!("{:.2}", it.score),
                it.reason.clone(),
            ]
        };
        context.output.show(&response, |response| {
            let text = match response.anomalies.is_empty() {
                true => "no anomaly".to_owned(),
                false => table(
                    &["time", "scope", "resource", "#score", "reason"],
                    response.anomalies.iter().map(row),
                ),
            };
            self.read.told(&text, response.revision)
        })?;
        warn(context.output, &response.warnings);
        Ok(())
    }
}

impl TrendsArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let ([scope, resource], read) = (self.target.names(), self.target.read);
        let (start_ms, end_ms) = (time_ms(self.span.from, context), time_ms(self.span.until, context));
        let message = v1::GetTrendsRequest { scope, resource, start_ms, end_ms, read: None };
        let response = read.client(context).get_trends(message).await?;
        let row = |it: &v1::UsageTrend| {
            let direction = match it.direction() {
                v1::TrendDirection::Rising => "rising",
                v1::TrendDirection::Falling => "falling",
                v1::TrendDirection::Steady => "steady",
                v1::TrendDirection::Unspecified => "-",
            };
            vec![
                it.scope.clone(),
                it.resource.clone(),
                measure(it.measure()),
                direction.to_owned(),
                it.average.to_string(),
                format!("{:+}", it.change_per_day),
                format!("{:+.0}%", it.change_percent),
                it.days.to_string(),
            ]
        };
        let headers = ["scope", "resource", "values", "trend", "#average", "#per day", "#change", "#days"];
        context.output.show(&response, |response| {
            read.told(&table(&headers, response.trends.iter().map(row)), response.revision)
        })?;
        warn(context.output, &response.warnings);
        Ok(())
    }
}
