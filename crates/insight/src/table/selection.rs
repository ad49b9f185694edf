//! The series of a file that are read. It has one in each column, or labels that tell its rows apart.

use std::collections::BTreeSet;

use super::layout::{Layout, Row, is_total};
use super::{Options, listed, numbers};

pub(super) struct Selection<'a> {
    /// At least one.
    pub columns: Vec<usize>,
    /// The columns with text.
    pub labels: Vec<usize>,
    pub rows: Vec<&'a Row>,
}

impl<'a> Selection<'a> {
    pub(super) fn of(
        layout: &Layout,
        rows: Vec<&'a Row>,
        options: &Options,
        warnings: &mut Vec<String>,
    ) -> Result<Self, String> {
        let (columns, labels) = layout.numbers_and_labels();
        let mut selection = Self { columns, labels, rows };
        let mut chosen =
            Vec::from_iter(options.value_column.as_ref().map(|name| layout.column(name)).transpose()?);
        let mut filters = Vec::new();
        for name in &options.series {
            match selection.columns.iter().find(|column| layout.name(**column).eq_ignore_ascii_case(name)) {
                Some(column) if chosen.contains(column) => {}
                Some(column) => chosen.push(*column),
                None => filters.push(selection.filter(layout, name)?),
            }
        }
        // Labels of one column are alternatives.
        for (column, _) in &filters {
            let labels = || filters.iter().filter(|filter| filter.0 == *column);
            selection
                .rows
                .retain(|row| labels().any(|(_, label)| row.cell(*column).eq_ignore_ascii_case(label)));
            selection.columns.retain(|other| other != column);
        }
        selection.columns =
            if chosen.is_empty() { selection.default_columns(layout, options, warnings)? } else { chosen };
        selection.labels.retain(|label| !selection.columns.contains(label));
        if options.combine.is_some() {
            selection.drop_total_rows(layout, warnings);
        }
        Ok(selection)
    }

    /// The column and the label that `LABEL` or `COLUMN=LABEL` names.
    fn filter<'n>(&self, layout: &Layout, name: &'n str) -> Result<(usize, &'n str), String> {
        let qualified =
            name.split_once('=').and_then(|(column, label)| Some((layout.column(column).ok()?, label)));
        let mut candidates = qualified.into_iter().chain(self.labels.iter().map(|column| (*column, name)));
        let occurs = |(column, label): &(usize, &str)| {
            self.rows.iter().any(|row| row.cell(*column).eq_ignore_ascii_case(label))
        };
        candidates.find(occurs).ok_or_else(|| {
            let known = match qualified.map(|(column, _)| column).or(self.labels.first().copied()) {
                Some(column) => listed(self.labels_in(column)),
                None => layout.names(self.columns.iter().copied()),
            };
            format!("there is no series {name:?}; there are {known}")
        })
    }

    pub(super) fn labels_in(&self, column: usize) -> BTreeSet<&'a str> {
        self.rows.iter().map(|row| row.cell(column)).collect()
    }

    fn default_columns(
        &self,
        layout: &Layout,
        options: &Options,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<usize>, String> {
        let mut all = self.columns.clone();
        if all.is_empty() {
            let has_number = |column: &usize| {
                self.rows.iter().any(|row| numbers::Written::parse(row.cell(*column)).is_some())
            };
            all.extend(self.labels.iter().copied().filter(has_number));
        }
        let named = all
            .iter()
            .find(|column| layout.name(**column).trim_start_matches('_').eq_ignore_ascii_case("value"));
        match (&all[..], named) {
            ([only], _) | (_, Some(only)) => return Ok(vec![*only]),
            ([], _) => return Err("no column beside the time has numbers".to_owned()),
            _ => {}
        }
        let (totals, parts): (Vec<_>, Vec<_>) =
            all.iter().partition(|column| is_total(&layout.name(**column)));
        let names = layout.names(totals.iter().copied());
        match (options.combine, &totals[..]) {
            (Some(_), _) if totals.is_empty() || parts.is_empty() => Ok(all),
            (Some(_), _) => {
                warnings.push(format!("totals are left out: {names}"));
                Ok(parts)
            }
            (None, [total]) if self.is_sum(*total, &parts) => {
                warnings
                    .push(format!("{names} is read, the sum of the other series; --series chooses another"));
                Ok(totals)
            }
            (None, _) => Err(format!(
                "several columns have numbers: {}; choose one with --value-column, or give --sum or --mean",
                layout.names(all.into_iter())
            )),
        }
    }

    /// A heading alone does not tell: "RAM Total" beside "RAM Used" is a capacity.
    fn is_sum(&self, total: usize, parts: &[usize]) -> bool {
        let adds_up = |row: &Row, mark| {
            let value = |column: &usize| match row.cell(*column) {
                cell if numbers::is_missing(cell) => Some(0.0),
                cell => numbers::Written::parse(cell)?.value(mark),
            };
            let (sum, total) = (parts.iter().map(value).sum::<Option<f64>>()?, value(&total)?);
            // Each part may be rounded to a cent.
            Some((sum - total).abs() <= 0.005 * parts.len() as f64 + 0.001 * total.abs())
        };
        ['.', ','].into_iter().any(|mark| self.rows.iter().all(|row| adds_up(row, mark) == Some(true)))
    }

    fn drop_total_rows(&mut self, layout: &Layout, warnings: &mut Vec<String>) {
        for column in &self.labels {
            let (totals, parts): (Vec<&Row>, Vec<&Row>) =
                self.rows.iter().partition(|row| is_total(row.cell(*column)));
            if !parts.is_empty() {
                warnings.extend(super::left_out(layout, "totals", &totals));
                self.rows = parts;
            }
        }
    }
}
