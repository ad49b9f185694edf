//! A CSV of prices, with a row for each price or a column for each resource.

use quorate_proto::v1;
use rust_decimal::Decimal;

use super::Import;
use super::columns::{Column, doubt, rank, unit};
use super::remarks::{DefaultUnit, check_currency, default_unit, names_other_money, units_in};
use super::unit::{MILLION, Per, cost_decimals, decimal};
use crate::limits::PRICES;
use crate::notation::Notation;
use crate::problem::{Position, Problem, excerpt};
use crate::sheet::{ColumnArgs, Sheet, check_text, has_word, is_amount, is_blank, is_total};
use crate::{labels, literal};

const NO_HEADER: &str = "expected a header with resource and price, or with model and a column for each resource, such as input_tokens; name others with --column THEIRS=OURS";
const NO_UNIT: &str = "the price has no unit: add --per million or --per unit, or a column \"per\"";

/// Further digits of a spreadsheet's number are floating-point noise.
const SIGNIFICANT_DIGITS: u32 = 14;

struct Table<'a> {
    resources: &'a [v1::Resource],
    options: &'a ColumnArgs,
    header: Vec<String>,
    /// The columns that are read, with their positions.
    columns: Vec<(usize, Column)>,
    unread: Vec<usize>,
    notation: Notation,
    /// Of other resources, and of tokens.
    per: [DefaultUnit; 2],
    is_per_given: bool,
    decimals: u32,
}

pub(super) fn read(
    text: &str,
    resources: &[v1::Resource],
    per: Option<Per>,
    options: &ColumnArgs,
) -> Result<Import, Problem> {
    check_text(text)?;
    let sheet = Sheet::find(text, options, |cell| Column::of(cell, resources).is_some())
        .ok_or_else(|| Position::new(1, 0).problem(NO_HEADER))?;
    let (mut columns, unread) = sheet.columns(|cell| Column::of(cell, resources), rank)?;
    sheet.check_unread(&unread, |cell| doubt(cell, &columns, resources))?;
    let has = |wanted: fn(&Column) -> bool| columns.iter().any(|(_, column)| wanted(column));
    let is_wide = has(|column| matches!(column, Column::Price(Some(_), _)));
    if [has(|it| *it == Column::Resource), has(|it| matches!(it, Column::Price(None, _)))] != [!is_wide; 2] {
        return Err(sheet.at.problem(NO_HEADER));
    }
    let mut priced = Vec::new();
    for (index, column) in &mut columns {
        if let Column::Price(_, per) = column {
            // A renamed column keeps the unit of its heading.
            let named = units_in(&sheet.header[*index]).pop().map(|it| it.0).filter(|_| per.is_none());
            if options.new_name(&sheet.header[*index]).is_some() && names_other_money(&sheet.header[*index]) {
                return Err(sheet.at.problem("is not USD: convert the prices").under(&sheet.header[*index]));
            }
            let unknown = || {
                sheet.at.problem("has a unit that no price can have: convert it").under(&sheet.header[*index])
            };
            *per = named.map(|it| it.ok_or_else(unknown)).transpose()?.or(*per);
            priced.push(*index);
        }
    }
    let (mut notation, mut has_dollars) = (Notation::new(sheet.separator), true);
    for (_, cells) in sheet.body().take(PRICES) {
        for (heading, cell) in priced.iter().filter_map(|it| Some((&sheet.header[*it], cells.get(*it)?))) {
            notation.observe(cell);
            has_dollars &= !is_amount(cell) || cell == "0" || cell.contains('$') || heading.contains('$');
        }
    }
    check_currency(&sheet, has_dollars)?;
    let (is_per_given, per) =
        (per.is_some(), [default_unit(&sheet, per, false)?, default_unit(&sheet, per, true)?]);
    let mut import = Import { header: sheet.header.clone(), ..Import::default() };
    unread.iter().for_each(|index| import.note("ignored columns", excerpt(&sheet.header[*index])));
    for (unit, of) in
        per.iter().zip(["prices other than of tokens", "prices of tokens"]).filter(|_| !is_per_given)
    {
        unit.iter().flatten().for_each(|unit| {
            import.note("the title gives the default unit", format!("{of} are{}", unit.text()));
        });
    }
    let table = Table {
        resources,
        options,
        is_per_given,
        header: sheet.header.clone(),
        columns,
        unread,
        notation,
        per,
        decimals: cost_decimals(resources),
    };
    for record in sheet.rows() {
        let (at, cells) = record?;
        let mut filled = cells.iter().filter(|cell| !cell.is_empty());
        if at.line < sheet.at.line {
            if filled.count() >= table.columns.len() {
                import.note("skipped the rows above the header", line(at));
            }
        } else if filled.next().is_some_and(|first| first.starts_with("# ") || is_total(first)) {
            import.note("skipped comments and totals", line(at));
        } else {
            table.add_row(at, &cells, &mut import)?;
        }
        if import.notes.values().map(Vec::len).fold(import.prices.len(), usize::max) > PRICES {
            return Err(
                at.problem(format!("there are more prices than the limit of {PRICES}: split the file"))
            );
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

impl Table<'_> {
    fn counts_tokens(&self, resource: &str) -> bool {
        let unit = self.resources.iter().find(|known| known.name == resource).map_or("", |known| &known.unit);
        resource.contains("tokens") || has_word(unit, &["token", "tokens"])
    }

    /// Tokens of another name are per unit, as released, unless a title gives the other prices a unit.
    fn needs_unit(&self, resource: &str) -> bool {
        resource.ends_with("tokens") || self.counts_tokens(resource) && !matches!(self.per[0], Ok(None))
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
                Column::Price(..) if is_blank(cell) => {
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
                        let (key, value) = labels::label(pair).map_err(wrong)?;
                        labels.push((key.trim().to_owned(), value.trim().to_owned()));
                    }
                }
                Column::Currency if ["usd", "$", "us$"].contains(&&*cell.to_lowercase()) => {}
                Column::Currency => return Err(wrong("is not USD: convert the prices".to_owned())),
            }
        }
        row.labels = labels::labels(labels).map_err(|problem| at.problem(problem))?;
        // A row that only removes prices may name a pattern that was imported earlier.
        if prices.iter().any(|(.., cell)| !cell.eq_ignore_ascii_case("inherit")) {
            self.check_literals(&row).map_err(|problem| at.problem(problem))?;
        }
        if lacks_label && !prices.is_empty() {
            import.note("an empty label matches every request", line(at));
        }
        for (heading, resource, of_column, cell) in prices {
            let mut price = v1::PlannedPrice {
                resource: resource.as_ref().unwrap_or(&row.resource).clone(),
                ..row.clone()
            };
            let is_rounded = self
                .set_amount(&mut price, cell, [of_column, per], cells)
                .map_err(|problem| at.problem(problem).under(heading))?;
            if is_rounded {
                import
                    .note("rounded the excess decimals of", format!("{} in {}", excerpt(heading), line(at)));
            }
            import.prices.push((at, price));
        }
        Ok(())
    }

    fn check_literals(&self, row: &v1::PlannedPrice) -> Result<(), String> {
        for (key, value) in &row.labels {
            let remedy = "give each value a row and leave the cell empty for all others";
            self.options.check_literal(literal::check_label(key, value), remedy)?;
        }
        self.options.check_literal(literal::check_path(&row.scope), "name the scope above")
    }

    /// Unless an ignored cell of the row names another.
    fn default_unit(&self, resource: &str, row: &[String]) -> DefaultUnit {
        let default = self.per[usize::from(self.counts_tokens(resource))].clone()?;
        let differs = |cell: &String| {
            units_in(cell).iter().any(|(per, is_general)| {
                (per.is_none() || *per != default)
                    && (*is_general || !self.is_per_given && !cell.contains('$'))
            })
        };
        let Some(&index) = self.unread.iter().find(|index| row.get(**index).is_some_and(differs)) else {
            return Ok(default);
        };
        let (name, cell) = (excerpt(&self.header[index]), excerpt(&row[index]));
        Err(format!(
            "the price has no unit of its own, and {name} says \"{cell}\": give --column '{name}=per' or --ignore '{name}'"
        ))
    }

    /// `units` are those that the column and the row name. Returns whether the amount was rounded.
    fn set_amount(
        &self,
        price: &mut v1::PlannedPrice,
        cell: &str,
        units: [Option<Per>; 2],
        row: &[String],
    ) -> Result<bool, String> {
        if price.resource.is_empty() {
            return Err("the row names no resource".to_owned());
        }
        price.amount = cell.to_lowercase();
        if ["inherit", "required", "optional"].contains(&&*price.amount) {
            return Ok(false);
        }
        let (number, own) = match cell.split_once('/').or_else(|| cell.split_once(" per ")) {
            Some((number, unit)) => (number.trim(), Some(unit.trim())),
            None => (if price.amount == "free" { "0" } else { cell }, None),
        };
        let number = self.notation.price(number)?;
        let amount = decimal(number.strip_suffix("USD").unwrap_or(&number))
            .ok_or_else(|| format!("\"{}\" is not a price like 2.50 or $2.50", excerpt(cell)))?;
        let mut named = units.into_iter().flatten().chain(own.map(unit_of).transpose()?);
        let per = match named
            .next()
            .map_or_else(|| self.default_unit(&price.resource, row), |per| Ok(Some(per)))?
        {
            // Tokens are quoted per million as often as not.
            None if self.needs_unit(&price.resource) && !amount.is_zero() => {
                return Err(NO_UNIT.to_owned());
            }
            per => per.unwrap_or(Per::Unit),
        };
        if named.any(|other| other != per) {
            return Err("the price has two different units: keep one".to_owned());
        }
        let budget = self.resources.iter().find(|known| known.name == price.into);
        let decimals = budget.map_or(self.decimals, |budget| budget.decimals);
        let (exact, amount) = (amount, rounded(amount, per, decimals));
        let is_rounded = amount != exact;
        let (amount, per) = match per {
            Per::Unit if amount.scale() > decimals => (amount.saturating_mul(MILLION), Per::Million),
            _ => (amount, per),
        };
        (price.amount, price.per_million) = per.convert(amount.normalize().to_string())?;
        price.per_hour = per == Per::Hour;
        Ok(is_rounded)
    }
}

/// The nearest price that a budget's decimals allow. If that is noticeably another, the exact one stays, and is refused.
fn rounded(exact: Decimal, per: Per, decimals: u32) -> Decimal {
    // Prices per unit and per thousand can be stated per million.
    let places = decimals
        + match per {
            Per::Unit => 6,
            Per::Thousand => 3,
            Per::Million | Per::Hour => 0,
        };
    let amount = exact.round_sf(SIGNIFICANT_DIGITS).unwrap_or(exact).round_dp(places).normalize();
    if exact.scale() > decimals && (amount - exact).abs() <= exact / MILLION { amount } else { exact }
}
