//! The conventions that the cells of a table show, and that decide an ambiguous amount or date.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use quorate_base::table::times::DateOrder::{DayFirst, MonthFirst};
use quorate_base::table::{numbers, times};

use super::problem::{Position, Problem, excerpt};

const CURRENCIES: [(&str, &str); 5] =
    [("US$", "USD"), ("$", "USD"), ("USD", "USD"), ("€", "EUR"), ("£", "GBP")];

/// The decimal marks that the unambiguous amounts of a table show. They decide `1,000` and `1.000`.
pub struct Notation {
    separator: u8,
    has_decimal_comma: bool,
    has_decimal_point: bool,
    groups_by_comma: bool,
    groups_by_point: bool,
}

impl Notation {
    pub fn new(separator: u8) -> Self {
        Self {
            separator,
            has_decimal_comma: false,
            has_decimal_point: false,
            groups_by_comma: false,
            groups_by_point: false,
        }
    }

    pub fn observe(&mut self, cell: &str) {
        let Some((number, _)) = with_unit(cell) else { return };
        match number.decimal_mark() {
            Some('.') => {
                self.has_decimal_point = true;
                self.groups_by_comma |= number.has(',');
            }
            Some(_) => {
                self.has_decimal_comma = true;
                self.groups_by_point |= number.has('.');
            }
            None => {}
        }
    }

    /// Prices often have three decimals, so `1.125` has them if the other prices show only that decimal mark.
    pub fn price(&self, cell: &str) -> Result<String, String> {
        let mark = if self.has_decimal_comma { ',' } else { '.' };
        if self.has_decimal_comma != self.has_decimal_point
            && let Some((number, unit)) = with_unit(cell)
            && number.has(mark)
            && let Some(decimal) = number.decimal(mark)
        {
            return Ok(decimal + unit);
        }
        self.amount(Position::default(), cell).map_err(|problem| problem.text)
    }

    /// The amount as a plan has it. A currency becomes its unit, which the server checks against the resource.
    pub fn amount(&self, at: Position, cell: &str) -> Result<String, Problem> {
        let Some((number, unit)) = with_unit(cell) else { return Ok(cell.to_owned()) };
        // Spreadsheets with a decimal comma separate cells by semicolons.
        let expects_comma = self.has_decimal_comma || self.separator == b';' && !self.groups_by_comma;
        let number = match (number.decimal('.'), number.decimal(',')) {
            (Some(number), None) => number,
            (None, Some(number)) if !self.groups_by_comma => number,
            (Some(by_point), Some(by_comma)) if by_point == by_comma => by_point,
            (Some(by_point), _)
                if !expects_comma
                    && (number.has('.') || self.groups_by_comma || cell.starts_with(['$', '£'])) =>
            {
                by_point
            }
            (_, Some(by_comma)) if self.groups_by_point && !self.has_decimal_point => by_comma,
            (Some(_), Some(_)) => {
                let (whole, fraction) = number.digits.split_once(['.', ',']).expect("the readings differ");
                let (cell, shorter) = (excerpt(cell), fraction.trim_end_matches('0'));
                let decimals =
                    if shorter.len() == 3 { format!("{shorter}0") } else { format!("{shorter:0<1}") };
                return Err(at.problem(format!(
                    "\"{cell}\" is ambiguous: write {whole}{fraction} or {whole}.{decimals}"
                )));
            }
            (None, _) => {
                let problem = "write it without thousands separators, and with a point before the decimals";
                return Err(at.problem(format!("\"{}\" is not read as a number: {problem}", excerpt(cell))));
            }
        };
        Ok(number + unit)
    }
}

/// The number of a cell, and its currency or whatever follows it. `None` if anything else precedes it, such as a sign.
fn with_unit(cell: &str) -> Option<(numbers::Written<'_>, &str)> {
    let number = numbers::Written::find(cell)?;
    let currency = |text| CURRENCIES.into_iter().find(|(sign, _)| *sign == text).map(|(_, unit)| unit);
    let unit = match (number.before, number.after) {
        ("", after) => currency(after).unwrap_or(after),
        (before, "") => currency(before)?,
        _ => return None,
    };
    Some((number, unit))
}

/// The orders that the dates of a column show. A single one decides `1/2/2026`.
#[derive(Clone, Copy, Default)]
pub struct DateOrder {
    has_day_first: bool,
    has_month_first: bool,
}

impl DateOrder {
    pub fn observe(&mut self, cell: &str) {
        match date(cell).and_then(times::Written::order) {
            Some(DayFirst) => self.has_day_first = true,
            Some(MonthFirst) => self.has_month_first = true,
            None => {}
        }
    }

    /// The cell in ISO 8601. One in no known format is left for the server to judge.
    pub fn iso(self, cell: &str) -> Result<String, String> {
        let time = match readings(cell) {
            _ if cell.parse::<DateTime>().is_ok() => None,
            [Some(by_day), Some(by_month)]
                if by_day != by_month && self.has_day_first == self.has_month_first =>
            {
                let (one, other) = (by_month.date(), by_day.date());
                return Err(format!("\"{}\" is ambiguous: write {one} or {other}", excerpt(cell)));
            }
            [_, Some(by_month)] if self.has_month_first => Some(by_month),
            [by_day, _] => by_day,
        };
        Ok(time.map_or_else(|| cell.to_owned(), |time| time.to_string()))
    }
}

/// Also reads `31. 1. 2026`. It does not read `27-03-15`, where the year may come first or last.
fn date(cell: &str) -> Option<times::Written> {
    let joined: String = cell.split_inclusive(['.', '/', '-']).map(str::trim_start).collect();
    let day = joined.split(' ').next()?;
    if day.contains('-') && day.split('-').all(|part| part.len() <= 2) {
        return None;
    }
    times::Written::parse_local(&joined)
}

/// With the day first, and with the month first.
fn readings(cell: &str) -> [Option<DateTime>; 2] {
    let time = date(cell);
    [DayFirst, MonthFirst].map(|order| time?.civil(order))
}

/// Whether any reading of a date or a month lies ahead, in UTC; `None` if the cell is neither.
pub fn is_future(cell: &str) -> Option<bool> {
    let now = Timestamp::now();
    if let Ok(time) = cell.parse::<Timestamp>() {
        return Some(time > now);
    }
    let latest = |cell: &str| readings(cell).into_iter().flatten().max();
    let month = || format!("{cell}-01").parse().ok().or_else(|| latest(&format!("1 {cell}")));
    Some(cell.parse().ok().or_else(|| latest(cell)).or_else(month)? > TimeZone::UTC.to_datetime(now))
}

/// Only in this century, so that `4096` stays a count.
pub(crate) fn is_future_year(word: &str) -> bool {
    word.len() == 4 && word.starts_with("20") && is_future(&format!("{word}-01-01")) == Some(true)
}
