//! Anomalies and trends of quotas.

use std::cmp::Reverse;
use std::ops::Range;

use quorate_base::long_work::Aside;
use quorate_insight::anomalies;
use quorate_insight::anomalies::MEMORY_MS;
use quorate_insight::series::{HOUR_MS, Sample};
use quorate_insight::statistics::rounded;
use quorate_insight::trend::{LEAST_DAYS, Trend};
use quorate_ledger::{LogTime, Name, Path};
use quorate_proto::v1;

use super::history::{History, values, within};
use super::survey::{MOST_QUOTAS, Selection, Subject};
use super::{MOST_FINDINGS, bounded};
use crate::service::{Caller, Failure, Service};

#[derive(Default)]
pub(super) struct Anomalies {
    found: Vec<v1::UsageAnomaly>,
    too_short: usize,
}

impl Anomalies {
    pub(super) fn add(&mut self, subject: &Subject, history: &History, span: &Range<LogTime>) {
        // The running hour is low because it is not over, so it is judged only once it is the highest.
        let whole = history.whole();
        let is_highest =
            history.hours.last().is_some_and(|last| whole.iter().all(|hour| hour.value < last.value));
        let hours = if is_highest { &history.hours[..] } else { whole };
        let hours = within(hours, &(0..span.end));
        let samples: Vec<_> =
            hours.iter().map(|hour| Sample { time_ms: hour.start, value: hour.value }).collect();
        self.too_short += usize::from(anomalies::too_short(&samples).is_some());
        let found = anomalies::find(&samples, anomalies::THRESHOLD).into_iter();
        self.found.extend(found.filter(|it| it.sample.time_ms >= span.start).map(|it| v1::UsageAnomaly {
            scope: subject.path.to_string(),
            resource: subject.resource.name.to_string(),
            time_ms: it.sample.time_ms,
            value: it.sample.value,
            score: it.score,
            reason: it.reason,
            measure: subject.measure(),
        }));
        if self.found.len() > 2 * MOST_FINDINGS {
            self.keep_newest();
        }
    }

    /// One more than is shown tells that there are more.
    fn keep_newest(&mut self) {
        self.found.sort_by_key(|anomaly| Reverse(anomaly.time_ms));
        self.found.truncate(MOST_FINDINGS + 1);
    }

    pub(super) fn finish(mut self, warnings: &mut Vec<String>) -> Vec<v1::UsageAnomaly> {
        if self.too_short > 0 {
            warnings.push(format!(
                "quotas whose history is too short for anomalies, which take a day: {}",
                self.too_short
            ));
        }
        self.keep_newest();
        bounded(self.found, MOST_FINDINGS, "anomalies", warnings)
    }
}

#[derive(Default)]
pub(super) struct Trends {
    found: Vec<v1::UsageTrend>,
    too_short: usize,
}

impl Trends {
    pub(super) fn add(&mut self, subject: &Subject, history: &History, span: &Range<LogTime>) {
        let Some(trend) = Trend::of(&values(within(history.whole(), span))) else {
            self.too_short += 1;
            return;
        };
        let direction = match (trend.is_steady(), trend.per_day > 0.0) {
            (true, _) => v1::TrendDirection::Steady,
            (false, true) => v1::TrendDirection::Rising,
            (false, false) => v1::TrendDirection::Falling,
        };
        self.found.push(v1::UsageTrend {
            scope: subject.path.to_string(),
            resource: subject.resource.name.to_string(),
            unit: subject.resource.unit.clone(),
            measure: subject.measure(),
            direction: direction.into(),
            average: rounded(trend.average),
            change_per_day: rounded(trend.per_day),
            change_percent: rounded(trend.percent),
            days: u32::try_from(trend.days).unwrap_or(u32::MAX),
        });
    }

    pub(super) fn finish(self, warnings: &mut Vec<String>) -> Vec<v1::UsageTrend> {
        if self.too_short > 0 {
            warnings.push(format!(
                "quotas whose history is too short for a trend, which takes {LEAST_DAYS} days: {}",
                self.too_short
            ));
        }
        bounded(self.found, MOST_QUOTAS, "trends", warnings)
    }
}

impl Service {
    pub(in crate::service) async fn get_anomalies(
        &self,
        caller: &Caller,
        request: v1::GetAnomaliesRequest,
    ) -> Result<v1::GetAnomaliesResponse, Failure> {
        let selection = Selection::Quotas { resource: &request.resource, most: MOST_QUOTAS };
        let mut survey = self.survey(caller, request.read, &request.scope, selection).await?;
        let span = survey.span(request.start_ms, request.end_ms)?;
        let mut found = Anomalies::default();
        let visit = |subject: &Subject, history: &History| found.add(subject, history, &span);
        let revision = self.each_history(&mut survey, (span.start, MEMORY_MS), visit).await?;
        let anomalies = found.finish(&mut survey.warnings);
        Ok(v1::GetAnomaliesResponse { anomalies, warnings: survey.warnings, revision })
    }

    pub(in crate::service) async fn get_trends(
        &self,
        caller: &Caller,
        request: v1::GetTrendsRequest,
    ) -> Result<v1::GetTrendsResponse, Failure> {
        let selection = Selection::Quotas { resource: &request.resource, most: MOST_QUOTAS };
        let mut survey = self.survey(caller, request.read, &request.scope, selection).await?;
        let span = survey.span(request.start_ms, request.end_ms)?;
        let mut found = Trends::default();
        let visit = |subject: &Subject, history: &History| found.add(subject, history, &span);
        // As far back as the analytics read, so that both take the same hour for the first use.
        let revision = self.each_history(&mut survey, (span.start, MEMORY_MS), visit).await?;
        let trends = found.finish(&mut survey.warnings);
        Ok(v1::GetTrendsResponse { trends, warnings: survey.warnings, revision })
    }

    /// The reason of a quota's latest anomaly, if its hour reaches into the last `within_ms`.
    pub(crate) async fn recent_anomaly(
        &self,
        scope: &Path,
        resource: &Name,
        within_ms: u64,
    ) -> Result<Option<String>, Failure> {
        let Some(mut survey) = self.survey_of_quota(scope, resource) else { return Ok(None) };
        let span = survey.now.saturating_sub(within_ms) / HOUR_MS * HOUR_MS..LogTime::MAX;
        let mut recent = Anomalies::default();
        let visit = |subject: &Subject, history: &History| recent.add(subject, history, &span);
        Aside(Box::pin(self.each_history(&mut survey, (span.start, MEMORY_MS), visit))).await?;
        Ok(recent.found.into_iter().max_by_key(|anomaly| anomaly.time_ms).map(|anomaly| anomaly.reason))
    }
}
