//! Numbers as spreadsheets write them: `12,500.5`, `12.500,5`, `12 500`, `1.2E+05`, `($200.00)`.

/// Sums of larger values could overflow.
const LARGEST: f64 = 1e100;

/// These separate thousands, and never decimals.
const SPACERS: [char; 7] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’', '_'];

const MISSING: [&str; 13] =
    ["", "-", "–", "—", "na", "n/a", "#n/a", "nan", "null", "undefined", "none", "no data", "--"];

/// Whether a cell says that it has no value.
pub fn is_missing(cell: &str) -> bool {
    MISSING.iter().any(|missing| cell.eq_ignore_ascii_case(missing))
}

/// Stricter than [`Written::parse`], which takes the name `EC2` for an amount of a currency.
pub fn is_number(cell: &str) -> bool {
    let is_name = cell.starts_with(char::is_alphabetic)
        && cell.chars().all(|c| c.is_alphanumeric() || "-_".contains(c));
    !is_name
        && Written::parse(cell)
            .is_some_and(|number| number.value('.').or_else(|| number.value(',')).is_some())
}

/// A number whose decimal mark is not known yet.
#[derive(Debug, Clone, Copy)]
pub struct Written<'a> {
    /// A sign, a currency, or nothing.
    pub before: &'a str,
    /// With their separators.
    pub digits: &'a str,
    /// Such as `E+05`, or nothing.
    exponent: &'a str,
    /// A unit, a sign, or nothing.
    pub after: &'a str,
}

impl<'a> Written<'a> {
    /// `None` unless the cell has one number, with at most a sign, a currency and a unit around it.
    pub fn parse(cell: &'a str) -> Option<Self> {
        Self::find(cell).filter(|number| {
            // "node-7" is a name, and "#DIV/0!" an error.
            let is_currency = number.before.chars().filter(|c| c.is_alphabetic()).all(char::is_uppercase);
            is_currency
                && !number.before.contains('#')
                && !number.after.contains(|c: char| c.is_ascii_digit())
        })
    }

    /// The first number of a cell, whatever stands around it.
    pub fn find(cell: &'a str) -> Option<Self> {
        let is_numeric = |c: char| matches!(c, '0'..='9' | '.' | ',');
        let (before, rest) = cell.split_at(cell.find(is_numeric)?);
        let digits =
            rest.split(|c| !is_numeric(c) && !SPACERS.contains(&c)).next()?.trim_end_matches(SPACERS);
        let rest = &rest[digits.len()..];
        let power =
            rest.strip_prefix(['e', 'E']).map(|power| power.strip_prefix(['+', '-']).unwrap_or(power));
        let after = match power {
            Some(power) if power.starts_with(|c: char| c.is_ascii_digit()) => {
                power.trim_start_matches(|c: char| c.is_ascii_digit())
            }
            _ => rest,
        };
        let exponent = &rest[..rest.len() - after.len()];
        let number = Self { before: before.trim(), digits, exponent, after: after.trim() };
        digits.contains(|c: char| c.is_ascii_digit()).then_some(number)
    }

    /// Exactly, with a decimal point and without its sign; `None` if it is malformed under this decimal mark.
    pub fn decimal(&self, mark: char) -> Option<String> {
        let (whole, fraction) = self.digits.split_once(mark).unwrap_or((self.digits, ""));
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let groups: Vec<&str> =
            whole.split(whole.chars().find(|c| !c.is_ascii_digit()).unwrap_or(mark)).collect();
        let is_grouped = match &groups[..] {
            [first, middle @ .., last] => {
                // India groups by two above the thousands.
                let is_even = [2, 3].into_iter().any(|size| {
                    (1..=size).contains(&first.len()) && middle.iter().all(|group| group.len() == size)
                });
                // A number with an exponent has no thousands.
                let is_scientific = !self.exponent.is_empty() && !self.has(mark);
                is_even && last.len() == 3 && !first.starts_with('0') && !is_scientific
            }
            _ => true,
        };
        let (whole, point) = (groups.concat(), if self.has(mark) { "." } else { "" });
        (is_grouped && is_digits(&whole) && is_digits(fraction))
            .then(|| format!("{whole}{point}{fraction}{}", self.exponent))
    }

    /// With its sign; `None` if it is malformed under this decimal mark, or too large.
    pub fn value(&self, decimal_mark: char) -> Option<f64> {
        let value: f64 = self.decimal(decimal_mark)?.parse().ok()?;
        // The hyphen of `GB-Mo` is no sign.
        let is_negative = self.before.contains(['-', '−'])
            || self.after.trim_matches(['-', '−']) != self.after
            || self.before.contains('(') && self.after.contains(')');
        (value <= LARGEST).then_some(if is_negative { -value } else { value })
    }

    /// What stands around it, without a sign: `$`, `%`, `GiB`.
    pub fn unit(&self) -> String {
        let around = self.before.chars().chain(self.after.chars());
        around.filter(|c| !"+-−()".contains(*c) && !c.is_whitespace()).collect()
    }

    /// The decimal mark that this one leaves no doubt of.
    pub fn decimal_mark(&self) -> Option<char> {
        match (self.decimal('.'), self.decimal(',')) {
            (Some(_), None) => Some('.'),
            (None, Some(_)) => Some(','),
            _ => None,
        }
    }

    pub fn has(&self, mark: char) -> bool {
        self.digits.contains(mark)
    }
}
