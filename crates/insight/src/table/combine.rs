//! One series from the values that share a time.

use std::collections::{HashMap, HashSet};

use super::layout::{Layout, Row};
use super::listed;
use super::selection::Selection;
use crate::series::Sample;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Combine {
    Sum,
    Mean,
}

/// Ascending by time, and then by row.
type Values<'a> = [(&'a Row, Sample)];

fn series_in(layout: &Layout, selection: &Selection<'_>, column: usize) -> String {
    format!("{:?} has several values: {}", layout.name(column), listed(selection.labels_in(column)))
}

/// Refuses values that are several series, and warns of those that may be.
pub(super) fn single(
    layout: &Layout,
    selection: &Selection<'_>,
    values: &Values<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Sample>, String> {
    if selection.columns.len() > 1 {
        return Err("several series are chosen; give --sum or --mean".to_owned());
    }
    let repeats = || values.windows(2).filter(|pair| pair[0].1.time_ms == pair[1].1.time_ms);
    for &column in &selection.labels {
        if repeats().any(|pair| pair[0].0.cell(column) != pair[1].0.cell(column)) {
            return Err(format!(
                "rows share a time, and the column {}; add the series up with --sum, average them with --mean, or choose one with --series",
                series_in(layout, selection, column)
            ));
        }
        // Series that are sampled at different moments never share a time.
        if (2..=values.len() / 2).contains(&selection.labels_in(column).len()) {
            warnings.push(format!(
                "all rows are taken for one series, though the column {}; --series chooses one",
                series_in(layout, selection, column)
            ));
        }
    }
    if let repeated @ 1.. = repeats().count() {
        warnings.push(format!(
            "rows that have the time of another: {repeated}; all are taken for one series, and a forecast averages them; --sum adds them up"
        ));
    }
    Ok(values.iter().map(|(_, sample)| *sample).collect())
}

/// Groups series that are scraped at one interval but at different offsets. `None` for any other values.
fn rounds<'v, 'a>(selection: &Selection<'_>, values: &'v Values<'a>) -> Option<Vec<&'v Values<'a>>> {
    const DAY_MS: u64 = 86_400_000;
    let series = |row: &'a Row| selection.labels.iter().map(|column| row.cell(*column)).collect::<Vec<_>>();
    let mut last = HashMap::new();
    let mut steps: Vec<_> = values
        .iter()
        .filter_map(|(row, it)| Some(it.time_ms - last.insert(series(row), it.time_ms)?))
        .collect();
    steps.sort_unstable();
    let step = *steps.get(steps.len() / 2)?;
    let slack = step / 10;
    let is_regular = steps.iter().filter(|it| it.abs_diff(step) <= slack).count() * 4 >= steps.len() * 3;
    // Dates are never staggered, although a label such as the weekday repeats as regularly.
    let is_offset =
        |pair: &Values<'_>| (1..DAY_MS.min(step / 2 + 1)).contains(&(pair[1].1.time_ms - pair[0].1.time_ms));
    if last.len() < 2 || !is_regular || !values.windows(2).any(is_offset) {
        return None;
    }
    let (mut rounds, mut rest) = (Vec::new(), values);
    while let [(_, first), ..] = rest {
        let mut seen = HashSet::new();
        let round = rest
            .iter()
            .take_while(|(row, it)| it.time_ms - first.time_ms < step && seen.insert(series(row)))
            .count();
        rounds.extend(rest.split_off(..round));
    }
    Some(rounds)
}

impl Combine {
    pub(super) fn apply(
        self,
        layout: &Layout,
        selection: &Selection<'_>,
        values: &Values<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Sample>, String> {
        let mut groups: Vec<_> = values.chunk_by(|one, next| one.1.time_ms == next.1.time_ms).collect();
        let verb = if self == Self::Sum { "added up" } else { "averaged" };
        if selection.columns.len() > 1 {
            let names = layout.names(selection.columns.iter().copied());
            let rows: Vec<_> = values.chunk_by(|one, next| one.0.line == next.0.line).collect();
            // The end of daylight saving time repeats a few rows. With more, the columns are measures or ids.
            let repeated = rows.len() - groups.len();
            if repeated * 10 > rows.len() {
                return Err(format!(
                    "rows share a time, and several columns have numbers: {names}; choose one with --value-column"
                ));
            }
            warnings.push(format!("these columns are {verb}: {names}"));
            warnings.extend((repeated > 0).then(|| {
                format!("rows that have the time of another: {repeated}; a forecast averages them")
            }));
            groups = rows;
        } else if let Some(rounds) = rounds(selection, values) {
            warnings.push(format!(
                "the series are sampled at different moments; the values of each round are {verb}"
            ));
            groups = rounds;
        }
        for &column in &selection.labels {
            let name = layout.name(column).to_lowercase();
            if (name.contains("currency") || name == "unit") && selection.labels_in(column).len() > 1 {
                warnings.push(format!(
                    "rows are {verb} without conversion, though the column {}",
                    series_in(layout, selection, column)
                ));
            }
        }
        let most = groups.iter().map(|group| group.len()).max().unwrap_or(0);
        if most == 1 {
            warnings.push(format!("no values share a time, so none are {verb}"));
        }
        if let partial @ 1.. = groups.iter().filter(|group| group.len() < most).count() {
            warnings.push(format!(
                "times with fewer than {most} values: {partial}; those that are present are {verb}"
            ));
        }
        let sample = |group: &Values<'_>| {
            let sum: f64 = group.iter().map(|(_, sample)| sample.value).sum();
            Sample { value: if self == Self::Sum { sum } else { sum / group.len() as f64 }, ..group[0].1 }
        };
        Ok(groups.into_iter().map(sample).collect())
    }
}
