//! A cost report by several groups, with quantities, unit prices and credit payments, in pages.

use std::collections::BTreeMap;

use quorate_engine::projection::ProjectionError;
use quorate_engine::projection::costs::{Entry, Figures, Group, Grouping, Report};
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, Malformed};
use quorate_proto::v1;

use super::calendar::LocalCalendar;
use super::grouping;
use crate::service::Failure;
use crate::service::call::{page, size};

const MAX_COLUMNS: usize = 8;

/// Leaves room for the page token, which repeats the groups of a line.
const PAGE_BYTES: usize = size::MAX_LIST_BYTES - (64 << 10);

#[derive(PartialEq)]
enum Column {
    Of(Grouping),
    Day,
    Month,
}

/// The groups of a line and its unit price.
type Key<G> = (Vec<G>, Option<Sum>);

fn token((groups, price): &Key<String>) -> String {
    serde_json::json!([groups, price.map(|price| price.to_string())]).to_string()
}

fn parse_token(token: &str) -> Option<Key<String>> {
    match serde_json::from_str::<(Vec<String>, Option<String>)>(token).ok()? {
        (groups, Some(price)) => Some((groups, Some(Sum::parse(&price)?))),
        (groups, None) => Some((groups, None)),
    }
}

/// A checked request.
pub(super) struct Invoice {
    columns: Vec<Column>,
    calendar: LocalCalendar,
    after: Option<Key<String>>,
    page_size: usize,
}

#[derive(Default)]
pub(super) struct Tally {
    lines: BTreeMap<Key<Group>, Figures>,
    approximate_until: LogTime,
}

impl Invoice {
    pub(super) fn of(request: &v1::GetCostReportRequest, calendar: LocalCalendar) -> Result<Self, Failure> {
        let refusal = |problem: String| Failure::from(Malformed::new("group_by", problem));
        if !request.by.is_empty() {
            return Err(refusal("is given beside by: keep one".to_owned()));
        }
        if !(1..=MAX_COLUMNS).contains(&request.group_by.len()) {
            return Err(refusal(format!("must have 1 to {MAX_COLUMNS} groups")));
        }
        let mut columns = Vec::new();
        for name in &request.group_by {
            let column = match (name.as_str(), grouping(name)) {
                ("day", _) => Column::Day,
                ("month", _) => Column::Month,
                (_, Some(grouping)) => Column::Of(grouping),
                _ => {
                    return Err(refusal(
                        "must be scope, resource, consumer, label:KEY, day or month".to_owned(),
                    ));
                }
            };
            if columns.contains(&column) {
                return Err(refusal("names a group twice".to_owned()));
            }
            columns.push(column);
        }
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(
                parse_token(token)
                    .filter(|key| key.0.len() == columns.len())
                    .ok_or_else(page::strange_token)?,
            ),
        };
        let page_size = if request.page_size == 0 { usize::MAX } else { request.page_size as usize };
        Ok(Self { columns, calendar, after, page_size })
    }

    pub(super) fn tally(
        &self,
        report: &Report<'_>,
        span: (LogTime, LogTime),
    ) -> Result<Tally, ProjectionError> {
        let by = self
            .columns
            .iter()
            .filter_map(|column| if let Column::Of(grouping) = column { Some(grouping) } else { None });
        let next_cut = |time| {
            let date = self.calendar.date(time);
            let last = [(Column::Day, date), (Column::Month, date.last_of_month())]
                .into_iter()
                .find(|(column, _)| self.columns.contains(column));
            last.and_then(|(_, last)| last.tomorrow().ok())
                .map_or(LogTime::MAX, |next| self.calendar.start(next))
        };
        report.fold(span, &Vec::from_iter(by), &next_cut, |tally, entry| self.add(tally, entry))
    }

    fn add(&self, tally: &mut Tally, entry: &Entry<'_>) {
        let date = self.calendar.date(entry.span.start);
        if self.columns.contains(&Column::Day) {
            let last = self.calendar.date(entry.span.end - 1);
            if last != date {
                tally.approximate_until = tally.approximate_until.max(self.calendar.start(last));
            }
        }
        let groups = self.columns.iter().map(|column| match column {
            Column::Of(grouping) => entry.group(grouping),
            Column::Day => Group::Named(date.to_string()),
            Column::Month => Group::Named(format!("{}-{:02}", date.year(), date.month())),
        });
        // Quantities of different resources cannot be added.
        let price = entry.unit_price.filter(|_| self.columns.contains(&Column::Of(Grouping::Resource)));
        let quantity = if price.is_some() { entry.figures.quantity } else { Sum::default() };
        *tally.lines.entry((groups.collect(), price)).or_default() += Figures { quantity, ..entry.figures };
    }

    pub(super) fn page(
        &self,
        tally: Tally,
        mut name: impl FnMut(Group) -> String,
    ) -> v1::GetCostReportResponse {
        let (mut named, mut total) = (BTreeMap::<Key<String>, Figures>::new(), Figures::default());
        for ((groups, price), figures) in tally.lines.into_iter().filter(|(_, figures)| !figures.is_zero()) {
            *named.entry((groups.into_iter().map(&mut name).collect(), price)).or_default() += figures;
            total += figures;
        }
        let named: Vec<_> = named.into_iter().collect();
        let (earlier, rest) =
            named.split_at(named.partition_point(|(key, _)| Some(key) <= self.after.as_ref()));
        let mut bytes = 0;
        let fits = |line: &v1::CostLine| {
            bytes += size::of(line);
            bytes <= PAGE_BYTES
        };
        let lines: Vec<_> = rest.iter().take(self.page_size).map(line).take_while(fits).collect();
        let (shown, later) = rest.split_at(lines.len());
        let omitted: Sum = earlier.iter().chain(later).map(|(_, figures)| figures.cost).sum();
        v1::GetCostReportResponse {
            lines,
            total: total.cost.to_string(),
            credits_paid: total.credits_paid.to_string(),
            omitted_cost: (shown.len() < named.len()).then(|| omitted.to_string()),
            next_page_token: later.first().and(shown.last()).map(|(key, _)| token(key)).unwrap_or_default(),
            approximate_until_ms: tally.approximate_until,
            ..Default::default()
        }
    }
}

fn line(((groups, price), figures): &(Key<String>, Figures)) -> v1::CostLine {
    v1::CostLine {
        groups: groups.clone(),
        quantity: price.map(|_| figures.quantity.to_string()),
        unit_price: price.map(|price| price.to_string()),
        cost: figures.cost.to_string(),
        credits_paid: figures.credits_paid.to_string(),
    }
}
