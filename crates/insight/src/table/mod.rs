//! Samples from a CSV file of times and values. What is ambiguous is settled by its whole column, or by an option,
//! and never guessed.

mod combine;
mod layout;
mod selection;
#[cfg(test)]
mod tests;
mod units;

pub use quorate_base::table::times::DateOrder;
use quorate_base::table::{numbers, times};

pub use self::combine::Combine;
use self::layout::{Layout, Row};
use self::selection::Selection;
use self::units::Conversion;
use super::series::Sample;

#[derive(Debug, Clone, Default)]
pub struct Options {
    /// A heading, or a number from 1.
    pub time_column: Option<String>,
    pub value_column: Option<String>,
    pub ignored: Vec<String>,
    /// Headings of columns, or labels of rows as `LABEL` or `COLUMN=LABEL`; all series if empty.
    pub series: Vec<String>,
    pub combine: Option<Combine>,
    pub date_order: Option<DateOrder>,
    pub decimal_mark: Option<char>,
}

#[derive(Debug)]
pub struct Table {
    /// Ascending; at least one.
    pub samples: Vec<Sample>,
    /// Empty for plain numbers.
    pub unit: String,
    /// Of values that were left out, converted or combined.
    pub warnings: Vec<String>,
}

struct Cells<'a> {
    row: &'a Row,
    time: times::Written,
    value: numbers::Written<'a>,
    unit: String,
    text: &'a str,
}

const MOST_LISTED: usize = 20;

fn listed(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut names = names.into_iter();
    let first: Vec<_> = names.by_ref().take(MOST_LISTED).map(|name| format!("{:?}", name.as_ref())).collect();
    first.join(", ") + if names.next().is_some() { ", …" } else { "" }
}

fn left_out(layout: &Layout, what: &str, rows: &[&Row]) -> Option<String> {
    Some(format!("{what} are left out: {}, the first at {}", rows.len(), layout.place(rows.first()?)))
}

pub fn read(text: &str, options: &Options) -> Result<Table, String> {
    let layout = Layout::find(text, options)?;
    let mut warnings = Vec::new();
    let selection = Selection::of(&layout, timed_rows(&layout, &mut warnings), options, &mut warnings)?;
    let all = cells(&layout, &selection, &mut warnings)?;
    let order = options.date_order.map_or_else(|| date_order(&layout, &all), Ok)?;
    let mark = options.decimal_mark.map_or_else(|| decimal_mark(&layout, &all), Ok)?;
    let Conversion { unit, factors } = conversion(&layout, &all, mark)?;
    if factors.len() > 1 {
        warnings.push(format!(
            "the unit changes; all values are converted to {}",
            if unit.is_empty() { "plain numbers" } else { unit }
        ));
    }
    let mut values = Vec::with_capacity(all.len());
    for Cells { row, time, value, unit, text } in &all {
        let time_ms = time.ms(order).ok_or_else(|| {
            layout.problem(row, &layout.time_of(row), "is not a date in the order of the others")
        })?;
        let number = value.value(mark).ok_or_else(|| {
            layout.problem(row, text, &format!("is not a number up to 1e100 with the decimal mark '{mark}'"))
        })?;
        values.push((*row, Sample { time_ms, value: number * factors.get(unit.as_str()).unwrap_or(&1.0) }));
    }
    values.sort_by_key(|(_, sample)| sample.time_ms);
    let samples = match options.combine {
        Some(combine) => combine.apply(&layout, &selection, &values, &mut warnings)?,
        None => combine::single(&layout, &selection, &values, &mut warnings)?,
    };
    Ok(Table { samples, unit: unit.to_owned(), warnings })
}

/// The rows without the footer, subtotals and repeated headers.
fn timed_rows<'a>(layout: &'a Layout, warnings: &mut Vec<String>) -> Vec<&'a Row> {
    let has_digits = |row: &Row| layout.time_of(row).contains(|c: char| c.is_ascii_digit());
    let (rows, footer) =
        layout.rows.split_at(layout.rows.iter().rposition(has_digits).map_or(0, |last| last + 1));
    warnings.extend(
        footer
            .first()
            .map(|row| format!("the rows from {} on have no time, and are left out", layout.place(row))),
    );
    let (totals, rows): (Vec<_>, Vec<_>) = rows
        .iter()
        .filter(|row| !layout.is_header(row))
        .partition(|row| row.is_total() && times::Written::parse(&layout.time_of(row)).is_none());
    warnings.extend(left_out(layout, "totals", &totals));
    rows
}

/// At least one.
fn cells<'a>(
    layout: &Layout,
    selection: &Selection<'a>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Cells<'a>>, String> {
    let (mut all, mut missing) = (Vec::new(), Vec::new());
    for &row in &selection.rows {
        let mut texts = selection
            .columns
            .iter()
            .map(|column| row.cell(*column))
            .filter(|text| !numbers::is_missing(text))
            .peekable();
        if texts.peek().is_none() {
            missing.push(row);
            continue;
        }
        let time = layout.time_of(row);
        let time = times::Written::parse(&time).ok_or_else(|| {
            layout.problem(row, &time, "is not a time; write one like 2026-01-31T12:00:00Z")
        })?;
        for text in texts {
            let value =
                numbers::Written::parse(text).ok_or_else(|| layout.problem(row, text, "is not a number"))?;
            all.push(Cells { row, time, value, unit: value.unit(), text });
        }
    }
    warnings.extend(left_out(layout, "rows without a value", &missing));
    if all.is_empty() { Err("no row has a value".to_owned()) } else { Ok(all) }
}

fn conversion<'a>(layout: &Layout, all: &'a [Cells<'_>], mark: char) -> Result<Conversion<'a>, String> {
    // Zero is the same in every unit, and dashboards write it as `0 B` or `0`.
    let sized = || all.iter().filter(|cells| cells.value.value(mark) != Some(0.0));
    Conversion::of(sized().map(|cells| cells.unit.as_str())).map_err(|unit| {
        let Cells { row, text, .. } = sized().find(|cells| cells.unit == unit).expect("a cell has it");
        layout.problem(
            row,
            text,
            "has another unit than the values before it, and none converts; export plain numbers",
        )
    })
}

fn date_order(layout: &Layout, all: &[Cells<'_>]) -> Result<DateOrder, String> {
    match (all.iter().find_map(|cells| cells.time.order()), all.iter().find(|cells| cells.time.needs_order()))
    {
        (None, Some(Cells { row, .. })) => Err(layout.problem(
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
        (None, Some(Cells { row, text, .. })) => Err(layout.problem(
            row,
            text,
            "may have thousands or decimals; give --decimal-mark point or comma",
        )),
        (mark, _) => Ok(mark.unwrap_or('.')),
    }
}
