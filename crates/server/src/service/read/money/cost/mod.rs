//! The cost report.

mod calendar;
pub(in crate::service) mod charges;
mod invoice;
mod sheet;
pub(in crate::service) mod statements;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_codec::command;
use quorate_engine::projection::costs;
use quorate_engine::projection::costs::{Group, Grouping};
use quorate_ledger::money::COST;
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, Malformed, State};
use quorate_proto::v1;

use self::calendar::LocalCalendar;
use self::invoice::{Invoice, Tally};
use super::cost_projection::CostPeriod;
use crate::service::call::normalize::text::nfc;
use crate::service::call::size;
use crate::service::{Caller, Failure, Service};

const MOST_ROWS: usize = 10_000;

fn grouping(by: &str) -> Option<Grouping> {
    match by {
        "" | "scope" => Some(Grouping::Scope),
        "resource" => Some(Grouping::Resource),
        "consumer" => Some(Grouping::Consumer),
        _ => by
            .strip_prefix("label:")
            .filter(|key| !key.is_empty())
            .map(|key| Grouping::Label(nfc(key).to_string())),
    }
}

pub(in crate::service) fn sum(costs: &[(String, Sum)]) -> Sum {
    costs.iter().map(|(_, cost)| *cost).sum()
}

fn name(state: &State, group: Group) -> String {
    match group {
        Group::Named(name) => name,
        Group::Priced(Some(resource)) => state.resource(resource).name.to_string(),
        Group::Priced(None) => COST.to_owned(),
    }
}

/// The groups by their names, the largest first.
pub(in crate::service) fn ranked(state: &State, sums: BTreeMap<Group, Sum>) -> Vec<(String, Sum)> {
    let mut named: Vec<_> = sums.into_iter().map(|(group, cost)| (name(state, group), cost)).collect();
    named.sort_by_key(|(_, cost)| Reverse(*cost));
    named
}

fn ranking(sums: &[(String, Sum)]) -> v1::GetCostReportResponse {
    let row = |(group, cost): &(String, Sum)| v1::CostRow { group: group.clone(), cost: cost.to_string() };
    let mut rows: Vec<_> = sums.iter().take(MOST_ROWS).map(row).collect();
    rows.truncate(size::fitting(&rows, size::MAX_LIST_BYTES));
    let omitted = &sums[rows.len()..];
    v1::GetCostReportResponse {
        rows,
        total: sum(sums).to_string(),
        omitted_cost: (!omitted.is_empty()).then(|| sum(omitted).to_string()),
        ..Default::default()
    }
}

impl Service {
    pub(in crate::service) async fn get_cost_report(
        &self,
        caller: &Caller,
        request: v1::GetCostReportRequest,
    ) -> Result<v1::GetCostReportResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let by = grouping(&request.by).ok_or_else(|| {
            Malformed::new(
                "by",
                "must be scope, resource, consumer or label:KEY, or in an invoice (group_by) day or month",
            )
        })?;
        let calendar = LocalCalendar::of(&request.tz)?;
        let from = calendar.bound(request.from_ms, "from_date", &request.from_date)?;
        let to = calendar.bound(request.to_ms, "to_date", &request.to_date)?;
        if to != 0 && to < from {
            return Err(Malformed::new("to_ms", "is before from_ms").into());
        }
        let span = (from, if to == 0 { LogTime::MAX } else { to });
        let is_invoice =
            !request.group_by.is_empty() || request.page_size > 0 || !request.page_token.is_empty();
        let invoice = is_invoice.then(|| Invoice::of(&request, calendar)).transpose()?;
        let wanted = self.wanted(caller, request.read).await?;
        let now = self.now_ms();
        let period = CostPeriod::of(&self.node.state(), &path, now, |_| true)?;
        let read = |store: &_| {
            let report = costs::Report::new(store, &path);
            let (sums, tally) = match &invoice {
                Some(invoice) => (BTreeMap::new(), invoice.tally(&report, span)?),
                None => (report.sums(&by, span)?, Tally::default()),
            };
            Ok((sums, tally, period.project(&report)?, report.rounded(from)?, report.rounded(to)?))
        };
        let ((sums, tally, projection, from_ms, to_ms), revision) =
            self.read_views(costs::ABOUT, wanted, read).await?;
        // The ledger must not wait while a large invoice is sorted.
        let mut resources = BTreeMap::new();
        let cached_name = |group| match group {
            Group::Named(name) => name,
            Group::Priced(id) => {
                resources.entry(id).or_insert_with(|| name(&self.node.state(), Group::Priced(id))).clone()
            }
        };
        let sums = ranked(&self.node.state(), sums);
        let mut content = invoice.map_or_else(|| ranking(&sums), |invoice| invoice.page(tally, cached_name));
        for (date, midnight, rounded) in [(&request.from_date, from, from_ms), (&request.to_date, to, to_ms)]
        {
            if !date.is_empty() && midnight - rounded >= costs::MINUTE {
                content.approximate_until_ms = content.approximate_until_ms.max(midnight);
            }
        }
        Ok(v1::GetCostReportResponse { from_ms, to_ms, period: Some(projection), revision, ..content })
    }
}
