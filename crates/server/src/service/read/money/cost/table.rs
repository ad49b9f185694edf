//! Groups and filters the sums of a cost report.

use std::collections::BTreeMap;
use std::ops::{AddAssign, Range};

use quorate_engine::projection::ProjectionError;
use quorate_engine::projection::costs::{Article, CONSUMER, Entry, Figures, Query, Report};
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, ResourceId, ScopeId};

use super::calendar::LocalCalendar;
use crate::service::call::normalize::text::nfc;

#[derive(PartialEq)]
pub(super) enum Column {
    Scope,
    Resource,
    /// Or the consumer.
    Label(String),
    Day,
    Month,
}

impl Column {
    pub(super) fn parse(name: &str) -> Option<Self> {
        match name {
            "" | "scope" => Some(Self::Scope),
            "resource" => Some(Self::Resource),
            "consumer" => Some(Self::Label(CONSUMER.to_owned())),
            "day" => Some(Self::Day),
            "month" => Some(Self::Month),
            _ => name
                .strip_prefix("label:")
                .filter(|key| !key.is_empty())
                .map(|key| Self::Label(nfc(key).into())),
        }
    }
}

/// The value of a column in a row.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Text(String),
    /// `None` for the scope of the report.
    Child(Option<ScopeId>),
    /// `None` for `cost_usd`.
    Resource(Option<ResourceId>),
}

/// The groups of a row and its unit price.
pub(super) type Key<G> = (Vec<G>, Option<Sum>);

#[derive(Default)]
pub(super) struct Row {
    /// The quantity means something only in a row of one resource.
    pub figures: Figures,
    pub quantities: BTreeMap<ResourceId, Sum>,
}

impl AddAssign for Row {
    fn add_assign(&mut self, other: Self) {
        self.figures += other.figures;
        for (resource, quantity) in other.quantities {
            *self.quantities.entry(resource).or_default() += quantity;
        }
    }
}

impl Row {
    fn add(&mut self, article: Article, figures: Figures) {
        self.figures += figures;
        if let Article::Resource(resource, _) = article {
            *self.quantities.entry(resource).or_default() += figures.quantity;
        }
    }
}

/// A checked request.
pub(super) struct Table {
    pub columns: Vec<Column>,
    /// Labels with their wanted values.
    pub filter: Vec<(String, String)>,
    pub calendar: LocalCalendar,
    /// Whether a resource gets a row for each unit price.
    pub by_price: bool,
    pub shows_reported_cost: bool,
}

#[derive(Default)]
pub(super) struct Tally {
    pub rows: BTreeMap<Key<Group>, Row>,
    pub approximate_until: LogTime,
    pub labels_expired_until: LogTime,
}

impl Table {
    pub(super) fn has(&self, column: &Column) -> bool {
        self.columns.contains(column)
    }

    pub(super) fn tally(&self, report: &Report<'_>, span: Range<LogTime>) -> Result<Tally, ProjectionError> {
        let grouped = self
            .columns
            .iter()
            .filter_map(|column| if let Column::Label(name) = column { Some(name) } else { None });
        let labels: Vec<_> =
            self.filter.iter().map(|(name, _)| name).chain(grouped).map(String::as_str).collect();
        let next_cut = |time| {
            let date = self.calendar.date(time);
            let last = [(Column::Day, date), (Column::Month, date.last_of_month())]
                .into_iter()
                .find(|(column, _)| self.has(column));
            last.and_then(|(_, last)| last.tomorrow().ok())
                .map_or(LogTime::MAX, |next| self.calendar.start(next))
        };
        let query = Query { span, labels: &labels, by_child: self.has(&Column::Scope), next_cut: &next_cut };
        let mut tally = Tally::default();
        tally.labels_expired_until = report.scan(&query, &mut |entry| self.add(&mut tally, entry))?;
        tally.rows.retain(|_, row| {
            row.quantities.retain(|_, quantity| !quantity.is_zero());
            !(row.figures.is_zero() && row.quantities.is_empty())
        });
        Ok(tally)
    }

    fn add(&self, tally: &mut Tally, entry: &Entry<'_>) {
        let (filtered, grouped) = entry.values.split_at(self.filter.len());
        if !self.filter.iter().zip(filtered).all(|((_, wanted), value)| wanted == value) {
            return;
        }
        let date = || self.calendar.date(entry.span.start);
        if self.has(&Column::Day) {
            let last = self.calendar.date(entry.span.end - 1);
            if last != date() {
                tally.approximate_until = tally.approximate_until.max(self.calendar.start(last));
            }
        }
        let mut values = grouped.iter();
        let groups = self.columns.iter().map(|column| match column {
            Column::Scope => Group::Child(entry.child),
            Column::Resource => Group::Resource(None),
            Column::Label(_) => Group::Text(values.next().copied().unwrap_or_default().to_owned()),
            Column::Day => Group::Text(date().to_string()),
            Column::Month => Group::Text(format!("{}-{:02}", date().year(), date().month())),
        });
        let mut groups: Vec<_> = groups.collect();
        let lines = entry.lines.iter().map(|&(article, figures)| {
            let reported_cost = if self.shows_reported_cost { figures.reported_cost } else { Sum::ZERO };
            (article, Figures { reported_cost, ..figures })
        });
        let Some(position) = self.columns.iter().position(|column| *column == Column::Resource) else {
            let row = tally.rows.entry((groups, None)).or_default();
            for (article, figures) in lines {
                let calls = if article == Article::AllCalls { figures.calls } else { Sum::ZERO };
                row.add(article, Figures { calls, ..figures });
            }
            return;
        };
        for (article, figures) in lines {
            let (group, price) = match article {
                Article::Direct => (Group::Resource(None), None),
                Article::Resource(resource, price) => (Group::Resource(Some(resource)), price),
                Article::Debt => (Group::Text(String::new()), None),
                Article::AllCalls => continue,
            };
            groups[position] = group;
            let price = if self.by_price { price.map(Sum::from) } else { None };
            tally.rows.entry((groups.clone(), price)).or_default().add(article, figures);
        }
    }
}
