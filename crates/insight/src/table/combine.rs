//! One series from the values that share a time.

use std::collections::BTreeMap;

use super::layout::{Layout, Row};
use super::listed;
use super::selection::Selection;
use crate::series::{Sample, usual_step_ms};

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

/// Aligns series that are scraped at different offsets or intervals: each gets one value, its mean, per round of the
/// longest interval. `None` for any other values.
fn aligned<'a>(selection: &Selection<'_>, values: &Values<'a>) -> Option<Vec<(&'a Row, Sample)>> {
    const DAY_MS: u64 = 86_400_000;
    let series = |row: &'a Row| selection.labels.iter().map(|column| row.cell(*column)).collect::<Vec<_>>();
    let mut all = BTreeMap::<_, Vec<Sample>>::new();
    values.iter().for_each(|(row, sample)| all.entry(series(row)).or_default().push(*sample));
    let (mut steps, mut regular) = (BTreeMap::new(), 0);
    for (name, samples) in all.iter().filter(|(_, samples)| samples.len() > 2) {
        let step = usual_step_ms(samples)?;
        regular += 1 + samples
            .windows(2)
            .filter(|it| (it[1].time_ms - it[0].time_ms).abs_diff(step) <= step / 10)
            .count();
        steps.insert(name, step);
    }
    let longest = *steps.values().max()?;
    // Dates are never staggered, although a label such as the weekday repeats as regularly.
    let is_offset = |pair: &Values<'_>| {
        (1..DAY_MS.min(longest / 2 + 1)).contains(&(pair[1].1.time_ms - pair[0].1.time_ms))
    };
    if steps.len() < 2
        || longest > DAY_MS
        || regular * 4 < values.len() * 3
        || !values.windows(2).any(is_offset)
    {
        return None;
    }
    let (mut aligned, mut rest) = (Vec::new(), values.iter().peekable());
    while let Some(time_ms) = rest.peek().map(|(_, first)| first.time_ms) {
        let mut round = BTreeMap::<_, (&Row, f64, f64)>::new();
        // With jitter, the next sample of a slow series comes just before the round ends.
        let is_slow =
            |row: &'a Row| steps.get(&series(row)).is_some_and(|step| *step > longest - longest / 10);
        while let Some((row, sample)) = rest.next_if(|(row, it)| {
            it.time_ms - time_ms < longest && !(is_slow(row) && round.contains_key(&series(row)))
        }) {
            let (_, sum, count) = round.entry(series(row)).or_insert((*row, 0.0, 0.0));
            (*sum, *count) = (*sum + sample.value, *count + 1.0);
        }
        aligned.extend(
            round.into_values().map(|(row, sum, count)| (row, Sample { time_ms, value: sum / count })),
        );
    }
    Some(aligned)
}

impl Combine {
    pub(super) fn apply(
        self,
        layout: &Layout,
        selection: &Selection<'_>,
        values: &Values<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Sample>, String> {
        let aligned = (selection.columns.len() == 1 && !selection.labels.is_empty())
            .then(|| aligned(selection, values))
            .flatten();
        warnings.extend(aligned.as_ref().map(|_| {
            "the series are sampled at different moments, and are aligned at their longest interval"
                .to_owned()
        }));
        let values = aligned.as_deref().unwrap_or(values);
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
