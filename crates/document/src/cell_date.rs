//! Dates as spreadsheets format them: `1/31/2026`, `31.01.2026 09:00`, `Jan 31, 2026`.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::problem::excerpt;

const DAY_FIRST: [&str; 3] = ["%d/%m/%Y", "%d/%m/%y", "%d-%m-%Y"];
const MONTH_FIRST: [&str; 3] = ["%m/%d/%Y", "%m/%d/%y", "%m-%d-%Y"];
const UNAMBIGUOUS: [&str; 11] = [
    "%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%d.%m.%Y", "%d.%m.%y", "%d-%b-%Y", "%d-%b-%y", "%d %b %Y",
    "%d %B %Y", "%b %d %Y", "%B %d %Y",
];
const TIMES: [&str; 5] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p"];

/// The orders that the dates of a column show. A single one decides `1/2/2026`.
#[derive(Clone, Copy, Default)]
pub struct DateOrder {
    has_day_first: bool,
    has_month_first: bool,
}

impl DateOrder {
    pub fn observe(&mut self, cell: &str) {
        match (read(cell, &DAY_FIRST), read(cell, &MONTH_FIRST)) {
            (Some(_), None) => self.has_day_first = true,
            (None, Some(_)) => self.has_month_first = true,
            _ => {}
        }
    }

    /// The cell in ISO 8601. One in no known format is left for the server to judge.
    pub fn iso(self, cell: &str) -> Result<String, String> {
        let time = match (read(cell, &DAY_FIRST), read(cell, &MONTH_FIRST)) {
            (Some(by_day), Some(by_month))
                if by_day != by_month && self.has_day_first == self.has_month_first =>
            {
                let (one, other) = (by_month.date(), by_day.date());
                return Err(format!("\"{}\" is ambiguous: write {one} or {other}", excerpt(cell)));
            }
            (_, Some(by_month)) if self.has_month_first => Some(by_month),
            (by_day, _) => by_day.or_else(|| read(cell, &UNAMBIGUOUS)),
        };
        Ok(time.map_or_else(|| cell.to_owned(), |time| time.to_string()))
    }
}

/// `None` also for ISO 8601, which needs no rewriting.
fn read(cell: &str, dates: &[&str]) -> Option<DateTime> {
    if cell.is_empty() || cell.parse::<DateTime>().is_ok() {
        return None;
    }
    let text = cell.replace([',', '\u{a0}', '\u{202f}'], " ");
    let formats = dates.iter().flat_map(|date| TIMES.map(|time| format!("{date}{time}")));
    // `%Y` also reads two digits.
    formats.filter_map(|format| DateTime::strptime(format, &text).ok()).find(|time| time.year() >= 1000)
}

/// Whether any reading of a date lies ahead, in UTC; `None` if the cell is no date.
pub fn is_future(cell: &str) -> Option<bool> {
    let now = Timestamp::now();
    if let Ok(time) = cell.parse::<Timestamp>() {
        return Some(time > now);
    }
    let readings =
        [cell.parse().ok(), read(cell, &DAY_FIRST), read(cell, &MONTH_FIRST), read(cell, &UNAMBIGUOUS)];
    let month = || format!("{cell}-01").parse().ok().or_else(|| read(&format!("1 {cell}"), &UNAMBIGUOUS));
    Some(readings.into_iter().flatten().max().or_else(month)? > TimeZone::UTC.to_datetime(now))
}

/// Only in this century, so that `4096` stays a count.
pub(crate) fn is_future_year(word: &str) -> bool {
    word.len() == 4 && word.starts_with("20") && is_future(&format!("{word}-01-01")) == Some(true)
}

/// `1` for `1st`; any other word stays.
pub(crate) fn cardinal(word: &str) -> &str {
    let day = ["st", "nd", "rd", "th"].into_iter().find_map(|suffix| word.strip_suffix(suffix));
    day.filter(|day| day.parse::<u8>().is_ok()).unwrap_or(word)
}
