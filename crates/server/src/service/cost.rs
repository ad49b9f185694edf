//! The cost report.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_codec::sum::Sum;
use quorate_codec::{command, number};
use quorate_engine::projection::costs;
use quorate_engine::projection::costs::{Group, Grouping, MINUTE};
use quorate_ledger::calendar::{Calendar, Every, Window};
use quorate_ledger::price::COST;
use quorate_ledger::{Amount, LogTime, Malformed, Path, State};
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::normalize::text::nfc;
use super::{Caller, Failure, Service, page, size};

const MOST_ROWS: usize = 10_000;

fn grouping(by: &str) -> Result<Grouping, Malformed> {
    match (by, by.strip_prefix("label:")) {
        ("" | "scope", _) => Ok(Grouping::Scope),
        ("resource", _) => Ok(Grouping::Resource),
        ("consumer", _) => Ok(Grouping::Consumer),
        (_, Some(key)) if !key.is_empty() => Ok(Grouping::Label(nfc(key).to_string())),
        _ => Err(Malformed::new("by", "must be scope, resource, consumer or label:KEY")),
    }
}

/// The period that a scope's cost is projected over.
struct Period {
    window: Window,
    /// Of the scope's own quota.
    limit: Option<Amount>,
    /// What that quota counts, if the period is its own: a reset or a move changes it without a charge.
    spent: Option<Sum>,
    decimals: u8,
}

impl Period {
    fn of(state: &State, path: &Path, now: LogTime) -> Result<Self, Failure> {
        let (scope, cost) = (page::scope(state, path)?, page::resource(state, COST)?);
        let nearest = state.path_up(scope.id).find_map(|level| {
            let quota = level.quota(cost).filter(|quota| quota.policy.timing().period.is_some())?;
            quota.period_at(now).map(|period| Window { start: period.start, end: period.end })
        });
        let standing = scope.account(cost).map(|account| state.standing(scope.id, account, now));
        let has_period = scope.quota(cost).is_some_and(|quota| quota.policy.timing().period.is_some());
        Ok(Self {
            window: nearest.unwrap_or_else(|| Calendar::new(Every::Month, None, None).period_at(now)),
            limit: standing.and_then(|standing| standing.limit),
            spent: standing
                .filter(|_| has_period)
                .map(|standing| standing.used.plus(standing.accruing).into()),
            decimals: state.resource(cost).decimals,
        })
    }

    fn projection(&self, spent: Sum, now: LogTime) -> v1::CostProjection {
        let Window { start, end } = self.window;
        let (length, elapsed) = (Decimal::from(end - start), Decimal::from(now.saturating_sub(start).max(1)));
        let projected = spent.approximate().saturating_mul(length / elapsed).round_dp(self.decimals.into());
        v1::CostProjection {
            start_ms: start,
            end_ms: end,
            spent: spent.to_string(),
            projected: number::write(projected),
            limit: self.limit.map(|limit| limit.to_string()),
        }
    }
}

pub(super) fn sum(costs: &[(String, Sum)]) -> Sum {
    costs.iter().map(|(_, cost)| *cost).sum()
}

/// The groups by their names, the largest first.
pub(super) fn ranked(state: &State, sums: BTreeMap<Group, Sum>) -> Vec<(String, Sum)> {
    let name = |group| match group {
        Group::Named(name) => name,
        Group::Priced(Some(resource)) => state.resource(resource).name.to_string(),
        Group::Priced(None) => COST.to_owned(),
    };
    let mut named: Vec<_> = sums.into_iter().map(|(group, cost)| (name(group), cost)).collect();
    named.sort_by_key(|(_, cost)| Reverse(*cost));
    named
}

impl Service {
    pub(super) async fn get_cost_report(
        &self,
        caller: &Caller,
        request: v1::GetCostReportRequest,
    ) -> Result<v1::GetCostReportResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let by = grouping(&request.by)?;
        if request.to_ms != 0 && request.to_ms < request.from_ms {
            return Err(Malformed::new("to_ms", "is before from_ms").into());
        }
        let (from_ms, to_ms) = (request.from_ms / MINUTE * MINUTE, request.to_ms / MINUTE * MINUTE);
        let span = (from_ms, if request.to_ms == 0 { LogTime::MAX } else { to_ms });
        let wanted = self.wanted(caller, request.read).await?;
        let now = self.now_ms();
        let period = Period::of(&self.node.state(), &path, now)?;
        let read = |store: &_| {
            let report = costs::Report::open(store, &path)?;
            let spent = match period.spent {
                Some(spent) => spent,
                None => report
                    .exact_sums(&Grouping::Resource, (period.window.start, LogTime::MAX))?
                    .into_values()
                    .sum(),
            };
            Ok((report.exact_sums(&by, span)?, spent))
        };
        let ((sums, spent), revision) = self.read_views(costs::ABOUT, wanted, read).await?;
        let sums = ranked(&self.node.state(), sums);
        let row =
            |(group, cost): &(String, Sum)| v1::CostRow { group: group.clone(), cost: cost.to_string() };
        let mut rows: Vec<_> = sums.iter().take(MOST_ROWS).map(row).collect();
        rows.truncate(size::fitting(&rows, size::MAX_LIST_BYTES));
        let omitted = &sums[rows.len()..];
        Ok(v1::GetCostReportResponse {
            rows,
            total: sum(&sums).to_string(),
            omitted_cost: (!omitted.is_empty()).then(|| sum(omitted).to_string()),
            from_ms,
            to_ms,
            period: Some(period.projection(spent, now)),
            revision,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_projection_keeps_the_pace_to_the_end_of_the_period() {
        let period =
            Period { window: Window { start: 1_000, end: 4_000 }, limit: None, spent: None, decimals: 2 };
        let projected = |now| period.projection(Decimal::TEN.into(), now).projected;
        assert_eq!([1_000, 1_900, 2_000].map(projected), ["30000", "33.33", "30"]);
    }
}
