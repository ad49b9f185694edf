//! Amounts as spreadsheets format them: `12,500.5`, `12.500,5`, `12 500`, `$200.00`.

use super::problem::{Position, Problem, excerpt};

const CURRENCIES: [(&str, &str); 5] =
    [("US$", "USD"), ("$", "USD"), ("USD", "USD"), ("€", "EUR"), ("£", "GBP")];

/// These separate thousands, and never decimals.
const SPACERS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];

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
        let (number, _) = split(cell);
        match (plain(number, '.'), plain(number, ',')) {
            (Some(_), None) => {
                self.has_decimal_point = true;
                self.groups_by_comma |= number.contains(',');
            }
            (None, Some(_)) => {
                self.has_decimal_comma = true;
                self.groups_by_point |= number.contains('.');
            }
            _ => {}
        }
    }

    /// Prices often have three decimals, so `1.125` has them if the other prices show only that decimal mark.
    pub fn price(&self, cell: &str) -> Result<String, String> {
        let ((number, unit), mark) = (split(cell), if self.has_decimal_comma { ',' } else { '.' });
        match plain(number, mark) {
            Some(plain) if self.has_decimal_comma != self.has_decimal_point && number.contains(mark) => {
                Ok(plain + unit)
            }
            _ => self.amount(Position::default(), cell).map_err(|problem| problem.text),
        }
    }

    /// The amount as a plan has it. A currency becomes its unit, which the server checks against the resource.
    pub fn amount(&self, at: Position, cell: &str) -> Result<String, Problem> {
        let (number, unit) = split(cell);
        if number.is_empty() {
            return Ok(cell.to_owned());
        }
        // Spreadsheets with a decimal comma separate cells by semicolons.
        let expects_comma = self.has_decimal_comma || self.separator == b';' && !self.groups_by_comma;
        let number = match (plain(number, '.'), plain(number, ',')) {
            (Some(number), None) => number,
            (None, Some(number)) if !self.groups_by_comma => number,
            (Some(by_point), Some(by_comma)) if by_point == by_comma => by_point,
            (Some(by_point), _)
                if !expects_comma
                    && (number.contains('.') || self.groups_by_comma || cell.starts_with(['$', '£'])) =>
            {
                by_point
            }
            (_, Some(by_comma)) if self.groups_by_point && !self.has_decimal_point => by_comma,
            (Some(_), Some(_)) => {
                let (whole, fraction) = number.split_once(['.', ',']).expect("the readings differ");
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

/// The digits of a cell with their separators, and the rest.
fn split(cell: &str) -> (&str, &str) {
    let is_numeric = |c: char| matches!(c, '0'..='9' | '.' | ',') || SPACERS.contains(&c);
    let money = CURRENCIES.into_iter().find_map(|(sign, unit)| {
        let number = cell.strip_prefix(sign).or_else(|| cell.strip_suffix(sign))?;
        number.chars().all(is_numeric).then_some((number, unit))
    });
    let (number, rest) =
        money.unwrap_or_else(|| cell.split_at(cell.find(|c| !is_numeric(c)).unwrap_or(cell.len())));
    (number.trim(), rest)
}

/// A number as a plain decimal, if it is well-formed under this decimal mark.
fn plain(number: &str, mark: char) -> Option<String> {
    let (whole, fraction) = number.split_once(mark).unwrap_or((number, ""));
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let groups: Vec<&str> =
        whole.split(whole.chars().find(|c| !c.is_ascii_digit()).unwrap_or(mark)).collect();
    let is_grouped = match &groups[..] {
        [first, middle @ .., last] => {
            // India groups by two above the thousands.
            let is_even = [2, 3].into_iter().any(|size| {
                (1..=size).contains(&first.len()) && middle.iter().all(|group| group.len() == size)
            });
            is_even && last.len() == 3 && !first.starts_with('0')
        }
        _ => true,
    };
    let (whole, point) = (groups.concat(), if number.contains(mark) { "." } else { "" });
    (is_grouped && is_digits(&whole) && is_digits(fraction)).then(|| format!("{whole}{point}{fraction}"))
}
