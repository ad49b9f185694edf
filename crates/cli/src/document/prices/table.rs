//! A CSV of prices, with a row for each price or a column for each resource.

use quorate_base::text_file::closest;
use quorate_client::v1;

use super::Import;
use super::columns::{Column, HEADINGS, unit};
use crate::arguments;
use crate::document::cell_amount::Notation;
use crate::document::problem::{Position, Problem, excerpt};
use crate::document::table::{
    SEPARATORS, check_closed, check_text, declared_separator, find_header, heading, is_total, records,
};
use crate::price::unit::{MILLION, Per, cost_decimals, decimal};

const NO_HEADER: &str = "expected a header with resource and price, or with model and a column for each resource, such as input_tokens";
const NO_UNIT: &str = "the price has no unit: add --per million or --per unit, or a column \"per\"";
const NO_PRICE: [&str; 6] = ["", "-", "–", "—", "n/a", "na"];

struct Table {
    header: Vec<String>,
    /// The columns that are read, with their positions.
    columns: Vec<(usize, Column)>,
    notation: Notation,
    per: Option<Per>,
    decimals: u32,
}

pub(super) fn read(text: &str, resources: &[v1::Resource], per: Option<Per>) -> Result<Import, Problem> {
    check_text(text)?;
    let columns = |cells: &[String]| -> Vec<_> {
        cells
            .iter()
            .enumerate()
            .filter_map(|(index, cell)| Some((index, Column::of(cell, resources)?)))
            .collect()
    };
    let declared = declared_separator(text);
    let separators = if declared.is_some() { declared.as_slice() } else { &SEPARATORS };
    let (separator, start, header) = find_header(text, separators, |cells| columns(cells).len() >= 2)
        .ok_or_else(|| Position::new(1, 0).problem(NO_HEADER))?;
    let (notation, decimals) = (Notation::new(separator), cost_decimals(resources));
    let (mut table, mut import) =
        (Table { columns: columns(&header), header, notation, per, decimals }, Import::default());
    table.check_header(start, &mut import)?;
    for (_, cells) in records(text, separator).map_while(Result::ok).filter(|(at, _)| at.line > start.line) {
        let prices = table.columns.iter().filter(|(_, column)| matches!(column, Column::Price(..)));
        prices.filter_map(|(index, _)| cells.get(*index)).for_each(|cell| table.notation.observe(cell));
    }
    for record in records(text, separator) {
        let (at, cells) = record?;
        check_closed(text, at, &cells)?;
        let mut filled = cells.iter().filter(|cell| !cell.is_empty());
        if at.line < start.line {
            if filled.count() >= table.columns.len() {
                import.note("skipped the rows above the header", line(at));
            }
        } else if cells != table.header {
            match filled.next().is_some_and(|first| first.starts_with("# ") || is_total(first)) {
                true => import.note("skipped comments and totals", line(at)),
                false => table.add_row(at, &cells, &mut import)?,
            }
        }
    }
    Ok(import)
}

fn line(at: Position) -> String {
    format!("line {}", at.line)
}

fn unit_of(text: &str) -> Result<Per, String> {
    unit(text).ok_or_else(|| format!("\"{}\" is none of unit, thousand, million and hour", excerpt(text)))
}

impl Table {
    fn check_header(&self, at: Position, import: &mut Import) -> Result<(), Problem> {
        for (count, (index, column)) in self.columns.iter().enumerate() {
            if self.columns[..count].iter().any(|(_, earlier)| earlier == column) {
                return Err(at
                    .problem("is a second column of that meaning: keep one")
                    .under(&self.header[*index]));
            }
        }
        let is_read = |index| self.columns.binary_search_by_key(&index, |(index, _)| *index).is_ok();
        let missing =
            HEADINGS.into_iter().filter(|name| self.header.iter().all(|cell| heading(cell) != *name));
        let missing: Vec<_> = missing.collect();
        for (_, cell) in
            self.header.iter().enumerate().filter(|(index, cell)| !cell.is_empty() && !is_read(*index))
        {
            if let Some(name) = closest(&heading(cell), missing.iter().copied()) {
                return Err(at.problem(format!("is no known column; did you mean {name}?")).under(cell));
            }
            import.note("ignored columns", excerpt(cell));
        }
        let has = |wanted: fn(&Column) -> bool| self.columns.iter().any(|(_, column)| wanted(column));
        let is_wide = has(|column| matches!(column, Column::Price(Some(_), _)));
        let long = [
            has(|column| *column == Column::Resource),
            has(|column| matches!(column, Column::Price(None, _))),
        ];
        if long == [!is_wide; 2] { Ok(()) } else { Err(at.problem(NO_HEADER)) }
    }

    fn add_row(&self, at: Position, cells: &[String], import: &mut Import) -> Result<(), Problem> {
        // A split number pushes even an empty last cell beyond the header.
        let is_digits = |cell: &String| !cell.is_empty() && cell.bytes().all(|byte| byte.is_ascii_digit());
        let extra = cells.get(self.header.len()..).unwrap_or_default();
        let may_be_split = || cells.windows(2).any(|pair| pair.iter().all(is_digits));
        if extra.iter().any(|cell| !cell.is_empty()) || !extra.is_empty() && may_be_split() {
            return Err(at.problem(
                "the row has more cells than the header: write numbers without commas (1000, 0.5)",
            ));
        }
        let (mut row, mut per) = (v1::PlannedPrice::default(), None);
        let (mut labels, mut prices, mut lacks_label) = (Vec::new(), Vec::new(), false);
        for (index, column) in &self.columns {
            let (cell, heading) = (cells.get(*index).map_or("", String::as_str), &self.header[*index]);
            let wrong = |problem: String| at.problem(problem).under(heading);
            match column {
                Column::Price(..) if NO_PRICE.contains(&&*cell.to_lowercase()) => {
                    import.note(
                        "skipped the cells without a price",
                        format!("{} in {}", excerpt(heading), line(at)),
                    );
                }
                Column::Price(resource, per) => prices.push((heading, resource, *per, cell)),
                _ if cell.is_empty() => lacks_label |= matches!(column, Column::Label(_)),
                Column::Resource => cell.clone_into(&mut row.resource),
                Column::Scope => cell.clone_into(&mut row.scope),
                Column::Into => cell.clone_into(&mut row.into),
                Column::Per => per = Some(unit_of(cell).map_err(wrong)?),
                Column::Label(key) => labels.push((key.clone(), cell.to_owned())),
                Column::Labels => {
                    for pair in cell.split([',', ';']).filter(|pair| !pair.trim().is_empty()) {
                        let (key, value) = arguments::label(pair).map_err(wrong)?;
                        labels.push((key.trim().to_owned(), value.trim().to_owned()));
                    }
                }
                Column::Currency if ["usd", "$", "us$"].contains(&&*cell.to_lowercase()) => {}
                Column::Currency => return Err(wrong("is not USD: convert the prices".to_owned())),
            }
        }
        row.labels = arguments::labels(labels).map_err(|problem| at.problem(problem))?;
        if lacks_label && !prices.is_empty() {
            import.note("an empty label matches every request", line(at));
        }
        for (heading, resource, of_column, cell) in prices {
            let mut price = v1::PlannedPrice {
                resource: resource.as_ref().unwrap_or(&row.resource).clone(),
                ..row.clone()
            };
            self.set_amount(&mut price, cell, [of_column, per])
                .map_err(|problem| at.problem(problem).under(heading))?;
            import.prices.push((at, price));
        }
        Ok(())
    }

    /// `units` are those that the column and the row name.
    fn set_amount(
        &self,
        price: &mut v1::PlannedPrice,
        cell: &str,
        units: [Option<Per>; 2],
    ) -> Result<(), String> {
        if price.resource.is_empty() {
            return Err("the row names no resource".to_owned());
        }
        price.amount = cell.to_lowercase();
        if ["inherit", "required", "optional"].contains(&&*price.amount) {
            return Ok(());
        }
        let (number, own) = match cell.split_once('/').or_else(|| cell.split_once(" per ")) {
            Some((number, unit)) => (number.trim(), Some(unit.trim())),
            None => (if price.amount == "free" { "0" } else { cell }, None),
        };
        let number = self.notation.price(number)?;
        let amount = decimal(number.strip_suffix("USD").unwrap_or(&number))
            .ok_or_else(|| format!("\"{}\" is no price like 2.50 or $2.50", excerpt(cell)))?;
        let mut named = units.into_iter().flatten().chain(own.map(unit_of).transpose()?);
        let per = match named.next().or(self.per) {
            // Tokens are quoted per million as often as not.
            None if price.resource.ends_with("tokens") && !amount.is_zero() => return Err(NO_UNIT.to_owned()),
            per => per.unwrap_or(Per::Unit),
        };
        if named.any(|other| other != per) {
            return Err("the price has two different units: keep one".to_owned());
        }
        let (amount, per) = match per {
            Per::Unit if amount.scale() > self.decimals => (amount.saturating_mul(MILLION), Per::Million),
            _ => (amount, per),
        };
        (price.amount, price.per_million) = per.convert(amount.normalize().to_string())?;
        price.per_hour = per == Per::Hour;
        Ok(())
    }
}
