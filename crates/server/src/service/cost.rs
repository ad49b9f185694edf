//! The cost report.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_codec::command;
use quorate_codec::sum::Sum;
use quorate_engine::projection::costs;
use quorate_engine::projection::costs::{Group, Grouping};
use quorate_ledger::price::COST;
use quorate_ledger::{LogTime, Malformed, State};
use quorate_proto::v1;

use super::cost_projection::CostPeriod;
use super::normalize::text::nfc;
use super::{Caller, Failure, Service, size};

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
        let span = (request.from_ms, if request.to_ms == 0 { LogTime::MAX } else { request.to_ms });
        let wanted = self.wanted(caller, request.read).await?;
        let now = self.now_ms();
        let period = CostPeriod::of(&self.node.state(), &path, now, |_| true)?;
        let read = |store: &_| {
            let report = costs::Report::open(store, &path)?;
            Ok((
                report.exact_sums(&by, span)?,
                period.project(&report)?,
                report.rounded(request.from_ms)?,
                report.rounded(request.to_ms)?,
            ))
        };
        let ((sums, projection, from_ms, to_ms), revision) =
            self.read_views(costs::ABOUT, wanted, read).await?;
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
            period: Some(projection),
            revision,
        })
    }
}
