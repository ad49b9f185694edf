//! Samples from a CSV file of times and values. What is ambiguous is settled by its whole column, or by an option,
//! and never guessed.

mod layout;
mod numbers;
#[cfg(test)]
mod tests;
mod times;

use self::layout::{Layout, Row};
pub use self::times::DateOrder;
use super::series::Sample;

#[derive(Debug, Clone, Default)]
pub struct Options {
    /// A heading, or a number from 1.
    pub time_column: Option<String>,
    pub value_column: Option<String>,
    pub date_order: Option<DateOrder>,
    pub decimal_mark: Option<char>,
}

#[derive(Debug)]
pub struct Table {
    /// Ascending; at least one.
    pub samples: Vec<Sample>,
    /// Of rows that were left out, or that share a time.
    pub warnings: Vec<String>,
}

struct Cells<'a> {
    row: &'a Row,
    time: times::Written,
    value: numbers::Written,
}

fn problem(row: &Row, cell: &str, problem: &str) -> String {
    format!("line {}: {:?} {problem}", row.line, cell.chars().take(60).collect::<String>())
}

pub fn read(text: &str, options: &Options) -> Result<Table, String> {
    let layout = Layout::find(text, options)?;
    let mut warnings = Vec::new();
    let all = cells(&layout, &mut warnings)?;
    let order = options.date_order.map_or_else(|| date_order(&layout, &all), Ok)?;
    let mark = options.decimal_mark.map_or_else(|| decimal_mark(&layout, &all), Ok)?;
    let unit = &all.first().ok_or("no row has a value")?.value.unit;
    let sample = |Cells { row, time, value }: &Cells<'_>| {
        let of_value = |what: &str| problem(row, layout.value_of(row), what);
        if value.unit != *unit {
            return Err(of_value("has another unit than the first value; export plain numbers"));
        }
        Ok(Sample {
            time_ms: time
                .ms(order)
                .ok_or_else(|| problem(row, &layout.time_of(row), "is no date in the order of the others"))?,
            value: value.value(mark).ok_or_else(|| {
                of_value(&format!("is no number up to 1e100 with the decimal mark '{mark}'"))
            })?,
        })
    };
    let mut samples = all.iter().map(sample).collect::<Result<Vec<_>, String>>()?;
    samples.sort_by_key(|sample| sample.time_ms);
    let repeated = samples.windows(2).filter(|pair| pair[0].time_ms == pair[1].time_ms).count();
    if repeated > 0 {
        warnings
            .push(format!("rows that have the time of another: {repeated}; all are taken for one series"));
    }
    Ok(Table { samples, warnings })
}

fn cells<'a>(layout: &'a Layout, warnings: &mut Vec<String>) -> Result<Vec<Cells<'a>>, String> {
    let has_digits = |row: &Row| layout.time_of(row).contains(|c: char| c.is_ascii_digit());
    let (rows, footer) =
        layout.rows.split_at(layout.rows.iter().rposition(has_digits).map_or(0, |last| last + 1));
    warnings.extend(
        footer
            .first()
            .map(|row| format!("the rows from line {} on have no time, and are left out", row.line)),
    );
    let (missing, rows): (Vec<_>, Vec<_>) = rows
        .iter()
        .filter(|row| !layout.is_header(row))
        .partition(|row| numbers::is_missing(layout.value_of(row)));
    warnings.extend(missing.first().map(|row| {
        format!("rows without a value are left out: {}, the first at line {}", missing.len(), row.line)
    }));
    let parse = |row| {
        let (time, value) = (layout.time_of(row), layout.value_of(row));
        Ok(Cells {
            row,
            time: times::Written::parse(&time)
                .ok_or_else(|| problem(row, &time, "is no time; write one like 2026-01-31T12:00:00Z"))?,
            value: numbers::Written::parse(value).ok_or_else(|| problem(row, value, "is no number"))?,
        })
    };
    rows.into_iter().map(parse).collect()
}

fn date_order(layout: &Layout, all: &[Cells<'_>]) -> Result<DateOrder, String> {
    match (all.iter().find_map(|cells| cells.time.order()), all.iter().find(|cells| cells.time.needs_order()))
    {
        (None, Some(Cells { row, .. })) => Err(problem(
            row,
            &layout.time_of(row),
            "may have the day or the month first; give --date-order dmy or mdy",
        )),
        (order, _) => Ok(order.unwrap_or(DateOrder::DayFirst)),
    }
}

fn decimal_mark(layout: &Layout, all: &[Cells<'_>]) -> Result<char, String> {
    // Semicolons divide the cells where the comma is the decimal mark.
    let is_open =
        |cells: &&Cells<'_>| cells.value.has(',') || cells.value.has('.') && layout.separator == b';';
    match (all.iter().find_map(|cells| cells.value.decimal_mark()), all.iter().find(is_open)) {
        (None, Some(Cells { row, .. })) => Err(problem(
            row,
            layout.value_of(row),
            "may have thousands or decimals; give --decimal-mark point or comma",
        )),
        (mark, _) => Ok(mark.unwrap_or('.')),
    }
}
