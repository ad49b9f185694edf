//! Forecasts of quotas, and when they run out.

use quorate_base::long_work::Aside;
use quorate_describe::utc;
use quorate_insight::budget::Budget;
use quorate_insight::forecast;
use quorate_insight::forecast::Forecast;
use quorate_insight::series::{DAY_MS, HOUR_MS, Series};
use quorate_ledger::{Amount, LogTime, Malformed, Name, Path};
use quorate_proto::v1;

use super::history::{History, values};
use super::survey::{Selection, Subject};
use super::{bounded, float};
use crate::service::{Caller, Failure, Service};

/// A weekly profile with a trend takes four and a half weeks.
const HISTORY_MS: u64 = 35 * DAY_MS;

/// In hours: the default, and the least that is back-tested.
const HORIZON: u32 = 48;
const LONGEST_HORIZON: u32 = 2_160;

const MOST_FORECASTS: usize = 500;

/// A limit of 0 that nobody uses has not run out.
fn is_exhausted(subject: &Subject) -> bool {
    subject.standing.available().is_some_and(Amount::is_zero) && !subject.standing.taken().is_zero()
}

/// At the earliest, and likely.
fn runs_out(subject: &Subject, past: &[f64], made: &Forecast, now: LogTime) -> [Option<u64>; 2] {
    let (Some(policy), Some(limit)) = (&subject.policy, subject.standing.limit) else { return [None; 2] };
    if !subject.is_budget() {
        return made.reaches(float(limit.number()).max(f64::MIN_POSITIVE));
    }
    let budget = Budget {
        now_ms: now,
        credits: float(subject.credit_balance.number()),
        available: float(limit.saturating_sub(subject.standing.taken()).number()),
        limit: policy
            .effective()
            .max(subject.long_raise)
            .map_or(f64::INFINITY, |limit| float(limit.number())),
        rollover: policy.timing().rollover.map_or(0.0, |most| float(most.number())),
    };
    let calendar = policy.timing().calendar();
    budget
        .runs_out(past, &made.points, |time| calendar.as_ref().map_or(u64::MAX, |it| it.period_at(time).end))
}

fn of(
    subject: &Subject,
    history: &History,
    horizon: u32,
    has_points: bool,
    now: LogTime,
) -> v1::QuotaForecast {
    let (standing, hours) = (subject.standing, history.whole());
    let mut answer = v1::QuotaForecast {
        scope: subject.path.to_string(),
        resource: subject.resource.name.to_string(),
        unit: subject.resource.unit.clone(),
        measure: subject.measure(),
        limit: standing.limit.map(|limit| limit.to_string()),
        taken: standing.taken().to_string(),
        exhausted: is_exhausted(subject),
        period_ends_at_ms: standing
            .period
            .map(|period| period.end)
            .filter(|end| *end < LogTime::MAX)
            .unwrap_or(0),
        ..Default::default()
    };
    if has_points {
        answer.history =
            hours.iter().map(|hour| v1::HistoryPoint { time_ms: hour.start, value: hour.value }).collect();
    }
    let end_ms = hours.last().map_or(0, |last| last.start);
    let series = Series { end_ms, step_ms: HOUR_MS, values: values(hours), interpolated: 0 };
    if let Some(made) = forecast::forecast(&series, horizon.max(HORIZON) as usize) {
        let end = end_ms + (1 + u64::from(horizon)) * HOUR_MS;
        [answer.may_run_out_at_ms, answer.runs_out_at_ms] = runs_out(subject, &series.values, &made, now)
            .map(|time| time.filter(|time| *time < end).map_or(0, |time| time.max(now)));
        let point =
            |forecast::Point { time_ms, value, low, high }| v1::ForecastPoint { time_ms, value, low, high };
        if has_points {
            answer.points = made.points.into_iter().take(horizon as usize).map(point).collect();
        }
        answer.back_test = Some(v1::BackTestError {
            mean_absolute_error: made.error,
            seasonal_naive_error: made.naive_error,
        });
        (answer.method, answer.warnings) = (made.method, made.warnings);
    } else {
        let (least, known) = (forecast::LEAST_VALUES, hours.len());
        answer
            .warnings
            .push(format!("the history is too short: a forecast takes {least} hours, and it has {known}"));
    }
    if answer.exhausted {
        (answer.may_run_out_at_ms, answer.runs_out_at_ms) = (now, now);
    }
    answer
}

impl Service {
    pub(in crate::service) async fn get_forecast(
        &self,
        caller: &Caller,
        request: v1::GetForecastRequest,
    ) -> Result<v1::GetForecastResponse, Failure> {
        let horizon = match request.horizon {
            0 => HORIZON,
            hours @ 1..=LONGEST_HORIZON => hours,
            hours => {
                let problem = format!("is {hours}; at most {LONGEST_HORIZON} hours are allowed");
                return Err(Malformed::new("horizon", problem).into());
            }
        };
        let selection = Selection::Quotas { resource: &request.resource, most: MOST_FORECASTS };
        let mut survey = self.survey(caller, request.read, &request.scope, selection).await?;
        let has_points = !request.scope.is_empty() && !request.resource.is_empty();
        let (now, mut forecasts) = (survey.now, Vec::new());
        let visit = |subject: &Subject, history: &History| {
            forecasts.push(of(subject, history, horizon, has_points, now));
        };
        let revision = self.each_history(&mut survey, (now, HISTORY_MS), visit).await?;
        forecasts.sort_by_key(|it| [it.runs_out_at_ms, it.may_run_out_at_ms].map(|time| (time == 0, time)));
        let forecasts = bounded(forecasts, MOST_FORECASTS, "forecasts", &mut survey.warnings);
        Ok(v1::GetForecastResponse { forecasts, warnings: survey.warnings, revision })
    }

    /// Says so if a quota has run out, or likely does within a time of up to 90 days.
    pub(crate) async fn exhaustion(
        &self,
        scope: &Path,
        resource: &Name,
        within_ms: u64,
    ) -> Result<Option<String>, Failure> {
        let Some(mut survey) = self.survey_of_quota(scope, resource) else { return Ok(None) };
        let standing = survey.subjects[0].standing;
        let Some(limit) = standing.limit else { return Ok(None) };
        let figures = format!("{} of {limit} is taken", standing.taken());
        if is_exhausted(&survey.subjects[0]) {
            return Ok(Some(format!("{resource} at {scope} has run out: {figures}")));
        }
        let horizon = u32::try_from(within_ms.div_ceil(HOUR_MS) + 1).unwrap_or(u32::MAX).min(LONGEST_HORIZON);
        let (now, mut time) = (survey.now, 0);
        let visit = |subject: &Subject, history: &History| {
            time = of(subject, history, horizon, false, now).runs_out_at_ms;
        };
        Aside(Box::pin(self.each_history(&mut survey, (now, HISTORY_MS), visit))).await?;
        let is_soon = time > 0 && time - now <= within_ms;
        Ok(is_soon
            .then(|| format!("{resource} at {scope} is forecast to run out at {}: {figures}", utc(time))))
    }
}
