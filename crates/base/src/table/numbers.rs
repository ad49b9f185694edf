//! A column of numbers, as spreadsheets write them.

/// Sums of larger values could overflow.
const LARGEST: f64 = 1e100;

const MISSING: [&str; 13] =
    ["", "-", "–", "—", "na", "n/a", "#n/a", "nan", "null", "undefined", "none", "no data", "--"];

pub(super) fn is_missing(cell: &str) -> bool {
    MISSING.iter().any(|missing| cell.eq_ignore_ascii_case(missing))
}

/// Stricter than [`Written::parse`], which takes the name `EC2` for an amount of a currency.
pub(super) fn is_number(cell: &str) -> bool {
    let is_name = cell.starts_with(char::is_alphabetic)
        && cell.chars().all(|c| c.is_alphanumeric() || "-_".contains(c));
    !is_name
        && Written::parse(cell)
            .is_some_and(|number| number.value('.').or_else(|| number.value(',')).is_some())
}

/// A number whose decimal mark is not known yet.
pub(super) struct Written {
    is_negative: bool,
    /// With points, commas and an exponent.
    digits: String,
    /// What stands before or after it: `$`, `%`, `GiB`.
    pub unit: String,
}

impl Written {
    pub(super) fn parse(cell: &str) -> Option<Self> {
        let start = cell.find(|c: char| c.is_ascii_digit() || c == '.' || c == ',')?;
        let end = cell.rfind(|c: char| c.is_ascii_digit()).filter(|end| *end >= start)? + 1;
        let (before, after) = (&cell[..start], &cell[end..]);
        let around = format!("{before}{after}");
        let is_sign = |c: char| "+-−()".contains(c);
        let digits: String =
            cell[start..end].chars().filter(|c| !c.is_whitespace() && !"'’_".contains(*c)).collect();
        let is_plain = digits.replace(['.', ','], "").parse::<f64>().is_ok();
        // "node-7" is a name, and "#DIV/0!" an error.
        let is_currency =
            before.chars().filter(|c| c.is_alphabetic()).all(char::is_uppercase) && !before.contains('#');
        (is_plain && is_currency).then(|| Self {
            // The hyphen of `GB-Mo` is no sign.
            is_negative: before.contains(['-', '−'])
                || after.trim().trim_matches(['-', '−']) != after.trim()
                || before.contains('(') && after.contains(')'),
            digits,
            unit: around.chars().filter(|c| !is_sign(*c) && !c.is_whitespace()).collect(),
        })
    }

    /// `None` if the other mark is no separator of thousands in it.
    pub(super) fn value(&self, decimal_mark: char) -> Option<f64> {
        let other = if decimal_mark == '.' { ',' } else { '.' };
        let (whole, fraction) = self.digits.split_once(decimal_mark).unwrap_or((&self.digits, ""));
        let groups: Vec<&str> = whole.split(other).collect();
        // India has groups of two before the last.
        let is_grouped = match &groups[..] {
            [first, middle @ .., last] => {
                (1..=3).contains(&first.len())
                    && !first.starts_with('0')
                    && middle.iter().all(|group| matches!(group.len(), 2 | 3))
                    && last.len() == 3
            }
            _ => true,
        };
        let point = if fraction.is_empty() { "" } else { "." };
        let value: f64 = format!("{}{point}{fraction}", groups.concat()).parse().ok()?;
        (is_grouped && value <= LARGEST).then_some(if self.is_negative { -value } else { value })
    }

    /// The decimal mark that this one leaves no doubt of.
    pub(super) fn decimal_mark(&self) -> Option<char> {
        match (self.value('.'), self.value(',')) {
            (Some(_), None) => Some('.'),
            (None, Some(_)) => Some(','),
            _ => None,
        }
    }

    pub(super) fn has(&self, mark: char) -> bool {
        self.digits.contains(mark)
    }
}
