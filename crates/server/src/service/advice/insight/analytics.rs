//! The analytics of a subtree. Each history is read once, so the work grows as the number of quotas does.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_codec::{command, number};
use quorate_engine::projection::costs;
use quorate_insight::anomalies::MEMORY_MS;
use quorate_insight::series::{DAY_MS, HOUR_MS};
use quorate_insight::statistics::rounded;
use quorate_ledger::money::COST;
use quorate_ledger::value::Every;
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, Path};
use quorate_proto::v1;

use super::history::{History, Hour, within};
use super::patterns::{Anomalies, Trends};
use super::recommend::per_month;
use super::survey::{MOST_QUOTAS, Selection, Subject, Survey, period_ms};
use super::{MOST_FINDINGS, bounded, float};
use crate::service::call::page;
use crate::service::read::money::cost;
use crate::service::read::money::cost_projection::CostPeriod;
use crate::service::{Caller, Failure, Service};

/// Fewer than for recommendations alone, since a dashboard waits for the answer.
const TRIAL_EVENTS: u64 = 20_000;

/// The mean spend per period in `length` hours; `None` without a period.
fn spend_per_period(subject: &Subject, hours: &[Hour], length: f64, now: LogTime) -> Option<f64> {
    let policy = subject.policy.as_ref()?;
    let calendar = policy.timing().calendar()?;
    let accruing = float(subject.standing.accruing.number());
    let spend = |hour: &Hour| hour.value + if now - hour.start < HOUR_MS { accruing } else { 0.0 };
    let (mut rest, mut sum, mut highest) = (hours, 0.0, 0.0_f64);
    while let Some(first) = rest.first() {
        let end = calendar.period_at(first.start).end;
        let (period, later) = rest.split_at(rest.partition_point(|hour| hour.start < end).max(1));
        let spent: f64 = period.iter().map(spend).sum();
        (rest, sum, highest) = (later, sum + spent, highest.max(spent));
    }
    let periods = length.max(1.0) * HOUR_MS as f64 / period_ms(policy, now)? as f64;
    // Without the cap, a part of a period would be extrapolated to a spend that never happened.
    Some((sum / periods).clamp(0.0, highest))
}

fn usage(subject: &Subject, hours: &[Hour], denials: u64, now: LogTime) -> v1::QuotaAnalytics {
    let (mut sum, mut length) = (0.0, 0.0_f64);
    for hour in hours {
        let passed = (now - hour.start + 1).min(HOUR_MS) as f64 / HOUR_MS as f64;
        sum += if subject.is_budget() { hour.value } else { hour.average * passed };
        length += passed;
    }
    // The first seconds of a budget are no pace.
    let average = sum / length.max(if subject.is_budget() { 1.0 } else { f64::MIN_POSITIVE });
    let standing = subject.standing;
    let load = match spend_per_period(subject, hours, length, now) {
        Some(spend) => spend,
        None if subject.is_budget() => float(standing.taken().number()),
        None => average,
    };
    v1::QuotaAnalytics {
        scope: subject.path.to_string(),
        resource: subject.resource.name.to_string(),
        unit: subject.resource.unit.clone(),
        measure: subject.measure(),
        limit: standing.limit.map(|limit| limit.to_string()),
        taken: standing.taken().to_string(),
        average: rounded(average),
        peak: hours.iter().map(|hour| hour.value).fold(0.0, f64::max),
        spent: subject.is_budget().then_some(sum),
        efficiency: standing
            .limit
            .filter(|limit| !limit.is_zero())
            .map(|limit| rounded(100.0 * load / float(limit.number()))),
        denials,
    }
}

/// That of the busiest capacity, or else budget. A limit below another counts the same use again, so only the topmost
/// ones of a resource count. Parents come first in `quotas`.
fn overall_efficiency(quotas: &[v1::QuotaAnalytics]) -> Option<f64> {
    let (mut counted, mut sums) = (BTreeSet::new(), BTreeMap::<_, (f64, f64)>::new());
    for quota @ v1::QuotaAnalytics { scope, resource, .. } in quotas {
        let limit = quota.limit.as_ref().and_then(|limit| limit.parse::<f64>().ok());
        let Some((efficiency, limit)) = quota.efficiency.zip(limit) else { continue };
        if !scope.match_indices('/').any(|(end, _)| counted.contains(&(&scope[..end], resource))) {
            counted.insert((scope.as_str(), resource));
            let (load, size) = sums.entry((quota.spent.is_none(), resource)).or_default();
            (*load, *size) = (*load + efficiency * limit, *size + limit);
        }
    }
    let has_capacity = sums.keys().any(|(is_capacity, _)| *is_capacity);
    let of_kind = sums.into_iter().filter(|((is_capacity, _), _)| *is_capacity == has_capacity);
    of_kind.map(|(_, (load, size))| rounded(load / size)).reduce(f64::max)
}

impl Service {
    /// By priced resource, the largest first; `None` if money is not counted.
    pub(super) async fn cost_by_resource(
        &self,
        survey: &Survey,
        path: &Path,
        span: Range<LogTime>,
    ) -> Result<Option<Vec<(String, Sum)>>, Failure> {
        let is_counted = page::resource(&self.node.state(), COST).is_ok();
        if !is_counted {
            return Ok(None);
        }
        let scope = page::scope(&self.node.state(), path)?.id;
        let read = |store: &_| costs::Report::new(store, scope).cost_by_resource(span);
        let (sums, _) = self.read_views(costs::ABOUT, survey.wanted, read).await?;
        Ok(Some(cost::ranked(&self.node.state(), sums)))
    }

    async fn projected_month(&self, survey: &Survey, path: &Path) -> Result<String, Failure> {
        let month = CostPeriod::of(&self.node.state(), path, survey.now, |every| every == Every::Month)?;
        let read = |store: &_| month.project(store);
        Ok(self.read_views(costs::ABOUT, survey.wanted, read).await?.0.projected)
    }

    pub(in crate::service) async fn get_analytics(
        &self,
        caller: &Caller,
        request: v1::GetAnalyticsRequest,
    ) -> Result<v1::GetAnalyticsResponse, Failure> {
        let (path, sight) = (command::path("scope", &request.scope)?, &caller.sight);
        let mut survey = self.survey(caller, request.read, &request.scope, Selection::Advice).await?;
        let Range { start, end } = survey.span(request.start_ms, request.end_ms)?;
        let now = survey.now;
        // Up to now includes the running minute.
        let span = start..if end == now { LogTime::MAX } else { end };
        let mut adviser = self.adviser(sight, &survey, start).await?;
        let past_denials = match end < now {
            true => Some(self.denials_by_quota(sight, &survey, start..end).await?),
            false => None,
        };
        let (mut quotas, mut trends, mut anomalies) = (Vec::new(), Trends::default(), Anomalies::default());
        let mut first_spend = start;
        let visit = |subject: &Subject, history: &History| {
            adviser.add(subject, history);
            if subject.path == path && subject.resource.name.as_str() == COST {
                first_spend = history.first_use.unwrap_or(start).clamp(start, end);
            }
            if subject.policy.is_some() {
                let denied = past_denials.as_ref().unwrap_or(&adviser.denials).of(subject);
                quotas.push(usage(subject, within(&history.hours, &span), denied.count, now));
                trends.add(subject, history, &span);
                anomalies.add(subject, history, &span);
            }
        };
        let revision = self.each_history(&mut survey, (start, MEMORY_MS), visit).await?;
        let recommendations = self.advise(sight, &mut survey, &mut adviser, TRIAL_EVENTS).await?;
        let costs = self.cost_by_resource(&survey, &path, span).await?;
        let cost = costs.as_deref().map(cost::sum);
        let projected_monthly_cost = match cost {
            Some(_) if end == now || end > now / HOUR_MS * HOUR_MS => {
                Some(self.projected_month(&survey, &path).await?)
            }
            _ => {
                cost.map(|cost| number::write(per_month(cost.approximate(), (end - first_spend).max(DAY_MS))))
            }
        };
        let rows = costs.into_iter().flatten().map(|(group, cost)| v1::CostRow {
            group,
            cost: cost.to_string(),
            ..Default::default()
        });
        let efficiency = overall_efficiency(&quotas);
        let mut warnings = survey.warnings;
        Ok(v1::GetAnalyticsResponse {
            scope: path.to_string(),
            start_ms: start,
            end_ms: end,
            usage: bounded(quotas, MOST_QUOTAS, "quotas", &mut warnings),
            efficiency,
            cost: cost.map(|cost| cost.to_string()),
            cost_by_resource: bounded(rows.collect(), MOST_FINDINGS, "costs", &mut warnings),
            projected_monthly_cost,
            trends: trends.finish(&mut warnings),
            anomalies: anomalies.finish(&mut warnings),
            recommendations,
            warnings,
            revision,
        })
    }
}
