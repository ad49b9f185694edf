//! The cost report.

mod calendar;
pub(in crate::service) mod charges;
mod invoice;
mod names;
mod sheet;
pub(in crate::service) mod statements;
mod table;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_codec::command;
use quorate_engine::projection::costs::{self, Figures};
use quorate_ledger::value::Sum;
use quorate_ledger::{Labels, LogTime, Malformed, ResourceId, State};
use quorate_proto::v1;

use self::calendar::LocalCalendar;
use self::invoice::Page;
use self::names::Names;
use self::table::{Column, Key, Row, Table};
use super::cost_projection::CostPeriod;
use crate::service::call::size;
use crate::service::{Caller, Failure, Service};

const MOST_ROWS: usize = 10_000;

pub(in crate::service) fn sum(costs: &[(String, Sum)]) -> Sum {
    costs.iter().map(|(_, cost)| *cost).sum()
}

/// The resources by their names, the most expensive first.
pub(in crate::service) fn ranked(
    state: &State,
    costs: BTreeMap<Option<ResourceId>, Sum>,
) -> Vec<(String, Sum)> {
    let mut named: Vec<_> =
        costs.into_iter().map(|(id, cost)| (names::resource_name(state, id), cost)).collect();
    named.sort_by_key(|(_, cost)| Reverse(*cost));
    named
}

fn calls(figures: &Figures) -> u64 {
    figures.calls.total(0).and_then(|calls| calls.units().try_into().ok()).unwrap_or(0)
}

fn reported_cost(figures: &Figures) -> Option<String> {
    (!figures.reported_cost.is_zero()).then(|| figures.reported_cost.to_string())
}

/// The rows of a report by one group, the most expensive first.
fn ranking(
    mut all: Vec<(Key<String>, Row)>,
    names: &Names<'_>,
    is_by_scope: bool,
) -> v1::GetCostReportResponse {
    // A ranking does not show the payments of credits.
    all.retain(|(_, row)| !Figures { credits_paid: Sum::ZERO, ..row.figures }.is_zero());
    all.sort_by_key(|(_, row)| Reverse((row.figures.cost, row.figures.calls, row.figures.quantity)));
    let message = |((groups, _), row): &(Key<String>, Row)| v1::CostRow {
        group: groups.concat(),
        cost: row.figures.cost.to_string(),
        calls: calls(&row.figures),
        quantities: names.quantities(&row.quantities),
        reported_cost: reported_cost(&row.figures),
        former: is_by_scope && !names.exists(&groups.concat()),
    };
    let mut rows: Vec<_> = all.iter().take(MOST_ROWS).map(message).collect();
    rows.truncate(size::fitting(&rows, size::MAX_LIST_BYTES));
    let (omitted, mut total) = (&all[rows.len()..], Figures::default());
    all.iter().for_each(|(_, row)| total += row.figures);
    let omitted_cost: Sum = omitted.iter().map(|(_, row)| row.figures.cost).sum();
    v1::GetCostReportResponse {
        rows,
        total: total.cost.to_string(),
        reported_cost: reported_cost(&total),
        omitted_cost: (!omitted.is_empty()).then(|| omitted_cost.to_string()),
        ..Default::default()
    }
}

fn ranking_column(by: &str) -> Result<Column, Malformed> {
    Column::parse(by).filter(|column| !matches!(column, Column::Day | Column::Month)).ok_or_else(|| {
        Malformed::new(
            "by",
            "must be scope, resource, consumer or label:KEY, or in an invoice (group_by) day or month",
        )
    })
}

fn filter(labels: &BTreeMap<String, String>) -> Result<Vec<(String, String)>, Malformed> {
    let mut pairs: Vec<_> = labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let checked = Labels::from_pairs("labels", &mut pairs)?;
    Ok(checked.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

impl Service {
    pub(in crate::service) async fn get_cost_report(
        &self,
        caller: &Caller,
        request: v1::GetCostReportRequest,
    ) -> Result<v1::GetCostReportResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let calendar = LocalCalendar::of(&request.tz)?;
        let from = calendar.bound(request.from_ms, "from_date", &request.from_date)?;
        let to = calendar.bound(request.to_ms, "to_date", &request.to_date)?;
        if to != 0 && to < from {
            return Err(Malformed::new("to_ms", "is before from_ms").into());
        }
        let is_invoice =
            !request.group_by.is_empty() || request.page_size > 0 || !request.page_token.is_empty();
        let table = Table {
            columns: if is_invoice {
                invoice::columns(&request)?
            } else {
                vec![ranking_column(&request.by)?]
            },
            filter: filter(&request.labels)?,
            calendar,
            by_price: is_invoice,
            shows_reported_cost: caller.sight.confined().is_none(),
        };
        let page = is_invoice.then(|| Page::of(&request)).transpose()?;
        let wanted = self.wanted(caller, request.read).await?;
        let now = self.now_ms();
        let period = CostPeriod::of(&self.node.state(), &path, now, |_| true)?;
        let names = Names { node: &self.node, scope: (period.scope, &path) };
        let read = |store: &_| {
            let report = costs::Report::new(store, period.scope);
            let tally = table.tally(&report, from..if to == 0 { LogTime::MAX } else { to })?;
            let rows = names.rows(&report, tally.rows)?;
            let content = match &page {
                Some(page) => page.content(&rows, &names, table.has(&Column::Resource)),
                None => ranking(rows, &names, table.has(&Column::Scope)),
            };
            Ok(v1::GetCostReportResponse {
                from_ms: report.rounded(from)?,
                to_ms: report.rounded(to)?,
                period: Some(period.project(store)?),
                approximate_until_ms: tally.approximate_until,
                labels_expired_until_ms: tally.labels_expired_until,
                migrated_until_ms: Some(report.migrated_until()?).filter(|until| from < *until).unwrap_or(0),
                ..content
            })
        };
        let (mut report, revision) = self.read_views(costs::ABOUT, wanted, read).await?;
        for (date, midnight, rounded) in
            [(&request.from_date, from, report.from_ms), (&request.to_date, to, report.to_ms)]
        {
            if !date.is_empty() && midnight - rounded >= costs::MINUTE {
                report.approximate_until_ms = report.approximate_until_ms.max(midnight);
            }
        }
        Ok(v1::GetCostReportResponse { revision, ..report })
    }
}
