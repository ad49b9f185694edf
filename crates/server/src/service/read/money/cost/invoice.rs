//! The pages of a cost report by several groups, with unit prices and credit payments.

use quorate_engine::projection::costs::Figures;
use quorate_ledger::Malformed;
use quorate_ledger::value::Sum;
use quorate_proto::v1;

use super::names::Names;
use super::table::{Column, Key, Row};
use super::{calls, reported_cost};
use crate::service::Failure;
use crate::service::call::{page, size};

const MAX_COLUMNS: usize = 8;

/// Leaves room for the page token, which repeats the groups of a line.
const PAGE_BYTES: usize = size::MAX_LIST_BYTES - (64 << 10);

fn token((groups, price): &Key<String>) -> String {
    serde_json::json!([groups, price.map(|price| price.to_string())]).to_string()
}

fn parse_token(token: &str) -> Option<Key<String>> {
    match serde_json::from_str::<(Vec<String>, Option<String>)>(token).ok()? {
        (groups, Some(price)) => Some((groups, Some(Sum::parse(&price)?))),
        (groups, None) => Some((groups, None)),
    }
}

pub(super) fn columns(request: &v1::GetCostReportRequest) -> Result<Vec<Column>, Malformed> {
    let refusal = |problem: &str| Malformed::new("group_by", problem);
    if !request.by.is_empty() {
        return Err(refusal("is given together with by: keep one"));
    }
    if !(1..=MAX_COLUMNS).contains(&request.group_by.len()) {
        return Err(refusal(&format!("must have 1 to {MAX_COLUMNS} groups")));
    }
    let mut columns = Vec::new();
    for name in &request.group_by {
        let column = Column::parse(name)
            .ok_or_else(|| refusal("must be scope, resource, consumer, label:KEY, day or month"))?;
        if columns.contains(&column) {
            return Err(refusal("names a group twice"));
        }
        columns.push(column);
    }
    Ok(columns)
}

/// The page that a request asks for.
pub(super) struct Page {
    after: Option<Key<String>>,
    size: usize,
}

impl Page {
    pub(super) fn of(request: &v1::GetCostReportRequest) -> Result<Self, Failure> {
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(
                parse_token(token)
                    .filter(|key| key.0.len() == request.group_by.len())
                    .ok_or_else(page::strange_token)?,
            ),
        };
        Ok(Self { after, size: if request.page_size == 0 { usize::MAX } else { request.page_size as usize } })
    }

    pub(super) fn content(
        &self,
        rows: &[(Key<String>, Row)],
        names: &Names<'_>,
        is_by_resource: bool,
    ) -> v1::GetCostReportResponse {
        let line = |((groups, price), row): &(Key<String>, Row)| v1::CostLine {
            groups: groups.clone(),
            quantity: (price.is_some() || is_by_resource && !row.quantities.is_empty())
                .then(|| row.figures.quantity.to_string()),
            unit_price: price.map(|price| price.to_string()),
            cost: row.figures.cost.to_string(),
            credits_paid: row.figures.credits_paid.to_string(),
            calls: calls(&row.figures),
            quantities: names.quantities(&row.quantities),
            reported_cost: reported_cost(&row.figures),
        };
        let mut total = Figures::default();
        rows.iter().for_each(|(_, row)| total += row.figures);
        let (earlier, rest) =
            rows.split_at(rows.partition_point(|(key, _)| Some(key) <= self.after.as_ref()));
        let mut bytes = 0;
        let fits = |line: &v1::CostLine| {
            bytes += size::of(line);
            bytes <= PAGE_BYTES
        };
        let lines: Vec<_> = rest.iter().take(self.size).map(line).take_while(fits).collect();
        let (shown, later) = rest.split_at(lines.len());
        let omitted: Sum = earlier.iter().chain(later).map(|(_, row)| row.figures.cost).sum();
        v1::GetCostReportResponse {
            lines,
            total: total.cost.to_string(),
            credits_paid: total.credits_paid.to_string(),
            reported_cost: reported_cost(&total),
            omitted_cost: (shown.len() < rows.len()).then(|| omitted.to_string()),
            next_page_token: later.first().and(shown.last()).map(|(key, _)| token(key)).unwrap_or_default(),
            ..Default::default()
        }
    }
}
