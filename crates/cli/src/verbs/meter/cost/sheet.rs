//! The cells of a cost report.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use quorate_client::v1;

/// The rows add up to the report's total. The header of a number starts with `#`.
pub(super) struct Sheet {
    pub headers: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

/// What a row or a line says beside its cost.
struct Usage<'a> {
    calls: u64,
    reported_cost: Option<&'a str>,
    quantities: &'a BTreeMap<String, String>,
}

fn name(group: &str) -> String {
    if group.is_empty() { "(none)" } else { group }.to_owned()
}

impl Sheet {
    pub(super) fn ranking(by: &str, report: &v1::GetCostReportResponse) -> Self {
        let rows = report.rows.iter().map(|row| vec![name(&row.group), row.cost.clone()]);
        let mut sheet = Self { headers: vec![by.to_owned(), "#cost_usd".to_owned()], rows: rows.collect() };
        let usage = report.rows.iter().map(|row| Usage {
            calls: row.calls,
            reported_cost: row.reported_cost.as_deref(),
            quantities: &row.quantities,
        });
        if by == "resource" {
            let quantity = |row: &v1::CostRow| row.quantities.values().next().cloned().unwrap_or_default();
            sheet.add_column("quantity", report.rows.iter().map(quantity));
        }
        sheet.add_usage(&Vec::from_iter(usage), by == "resource");
        if let Some(cost) = &report.omitted_cost {
            let mut rest = vec!["(others)".to_owned(), cost.clone()];
            rest.resize(sheet.headers.len(), String::new());
            sheet.rows.push(rest);
        }
        sheet
    }

    pub(super) fn invoice(by: &[String], report: &v1::GetCostReportResponse) -> Self {
        let lines = || report.lines.iter();
        let rows = lines().map(|line| line.groups.iter().map(|group| name(group)).collect());
        let mut sheet = Self { headers: by.to_vec(), rows: rows.collect() };
        let is_by_resource = by.iter().any(|group| group == "resource");
        if is_by_resource {
            sheet.add_column("quantity", lines().map(v1::CostLine::quantity));
            sheet.add_column("unit_price", lines().map(v1::CostLine::unit_price));
        }
        sheet.add_column("cost_usd", lines().map(|line| &line.cost));
        sheet.add_column("credits_paid", lines().map(|line| &line.credits_paid));
        let usage = lines().map(|line| Usage {
            calls: line.calls,
            reported_cost: line.reported_cost.as_deref(),
            quantities: &line.quantities,
        });
        sheet.add_usage(&Vec::from_iter(usage), is_by_resource);
        sheet
    }

    fn add_column(&mut self, header: &str, cells: impl Iterator<Item = impl ToString>) {
        self.headers.push(format!("#{header}"));
        self.rows.iter_mut().zip(cells).for_each(|(row, cell)| row.push(cell.to_string()));
    }

    /// Unless the rows are resources, each resource gets a column.
    fn add_usage(&mut self, usage: &[Usage<'_>], is_by_resource: bool) {
        self.add_column("calls", usage.iter().map(|row| row.calls));
        if usage.iter().any(|row| row.reported_cost.is_some()) {
            self.add_column("reported_cost", usage.iter().map(|row| row.reported_cost.unwrap_or("0")));
        }
        if !is_by_resource {
            let resources: BTreeSet<_> = usage.iter().flat_map(|row| row.quantities.keys()).collect();
            for resource in resources {
                let cells = usage.iter().map(|row| row.quantities.get(resource).map_or("0", String::as_str));
                self.add_column(resource, cells);
            }
        }
    }

    pub(super) fn csv(self) -> io::Result<Vec<u8>> {
        let text = quorate_describe::escape::csv_cell;
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(
            self.headers.iter().map(|header| text(header.strip_prefix('#').unwrap_or(header))),
        )?;
        for mut row in self.rows {
            for (cell, header) in row.iter_mut().zip(&self.headers) {
                if !header.starts_with('#') {
                    *cell = text(cell);
                }
            }
            writer.write_record(row)?;
        }
        writer.into_inner().map_err(csv::IntoInnerError::into_error)
    }
}
