//! Times as spreadsheets and monitoring tools write them. One without an offset is in UTC.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

const EPOCH: Date = date(1970, 1, 1);
/// The day of 1970-01-01 in spreadsheets.
const SERIAL_EPOCH: f64 = 25_569.0;
/// The last moment of 9999.
const LAST_MS: i64 = 253_402_300_799_999;

/// Of a date like 01/02/2024.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    DayFirst,
    MonthFirst,
}

/// A time as far as its own cell tells.
#[derive(Debug, Clone, Copy)]
pub enum Written {
    /// In milliseconds since 1970.
    At(i64),
    /// The day and the month, in either order.
    Open { year: i16, pair: [i8; 2], since_midnight_ms: i64 },
}

/// Reads a zone as its offset in minutes.
type Offset = fn(&str) -> Option<i64>;

impl Written {
    /// A time from 1970 on, in any form.
    pub fn parse(cell: &str) -> Option<Self> {
        if is_number(cell) {
            return of_number(cell);
        }
        Self::of_text(&cell.to_lowercase(), offset_minutes).filter(|time| !matches!(time, Self::At(..0)))
    }

    /// Stricter than [`Self::parse`], for text that may be no date at all: it has no zone, and is either like
    /// `1/31/26` or has a month's name and a whole year.
    pub fn parse_local(cell: &str) -> Option<Self> {
        let text = cell.to_lowercase();
        let words = || text.split(|c: char| !c.is_ascii_alphanumeric());
        let is_joined = text.split(' ').next()?.matches(['/', '.', '-']).count() == 2;
        let is_spelled = words().any(|word| month(word).is_some())
            && words().any(|word| word.len() == 4 && is_number(word));
        if is_joined || is_spelled { Self::of_text(&text, |zone| zone.is_empty().then_some(0)) } else { None }
    }

    fn of_text(text: &str, offset: Offset) -> Option<Self> {
        let (day, since_midnight_ms) = match text.find(':') {
            Some(colon) => {
                let day = text[..colon].trim_end_matches(|c: char| c.is_ascii_digit());
                (day.strip_suffix('t').unwrap_or(day), clock(&text[day.len()..], offset)?)
            }
            None => (text, 0),
        };
        of_date(day, since_midnight_ms)
    }

    /// The order that this one leaves no doubt of.
    pub fn order(self) -> Option<DateOrder> {
        match self {
            Self::Open { pair: [13..=i8::MAX, _], .. } => Some(DateOrder::DayFirst),
            Self::Open { pair: [_, 13..=i8::MAX], .. } => Some(DateOrder::MonthFirst),
            _ => None,
        }
    }

    pub fn needs_order(self) -> bool {
        matches!(self, Self::Open { pair: [first, second], .. } if first != second)
    }

    /// Since 1970. `None` if there is no such day, or it is earlier.
    pub fn ms(self, order: DateOrder) -> Option<u64> {
        self.signed_ms(order)?.try_into().ok()
    }

    /// `None` if there is no such day.
    pub fn civil(self, order: DateOrder) -> Option<DateTime> {
        DateTime::from(EPOCH).checked_add(SignedDuration::from_millis(self.signed_ms(order)?)).ok()
    }

    fn signed_ms(self, order: DateOrder) -> Option<i64> {
        match (self, order) {
            (Self::At(ms), _) => Some(ms),
            (Self::Open { year, pair: [day, month], since_midnight_ms }, DateOrder::DayFirst)
            | (Self::Open { year, pair: [month, day], since_midnight_ms }, DateOrder::MonthFirst) => {
                let days = Date::new(year, month, day).ok()?.duration_since(EPOCH);
                Some(days.as_secs() * 1_000 + since_midnight_ms).filter(|ms| *ms <= LAST_MS)
            }
        }
    }

    fn on(year: i16, month: i8, day: i8, since_midnight_ms: i64) -> Option<Self> {
        Self::Open { year, pair: [day, month], since_midnight_ms }
            .signed_ms(DateOrder::DayFirst)
            .map(Self::At)
    }
}

pub fn is_number(cell: &str) -> bool {
    !cell.is_empty() && cell.replacen(['.', ','], "", 1).bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a cell is a time of day without a date.
pub fn is_clock(cell: &str) -> bool {
    clock(&cell.to_lowercase(), offset_minutes).is_some()
}

/// 20240131 with hours, minutes and seconds or without; a spreadsheet's serial day; Unix time in any unit.
fn of_number(cell: &str) -> Option<Written> {
    if matches!(cell.len(), 8 | 12 | 14) && cell.starts_with("20") && !cell.contains(['.', ',']) {
        let all = format!("{cell:0<14}");
        let time = clock(&format!("{}:{}:{}", &all[8..10], &all[10..12], &all[12..]), offset_minutes)?;
        return Written::on(all[..4].parse().ok()?, all[4..6].parse().ok()?, all[6..8].parse().ok()?, time);
    }
    let number: f64 = cell.replace(',', ".").parse().ok()?;
    let ms = match number {
        // A serial day has too few digits for milliseconds.
        30_000.0..80_000.0 => ((number - SERIAL_EPOCH) * 86_400.0).round() * 1e3,
        1e8..1e11 => number * 1e3,
        1e11..1e14 => number,
        1e14..1e17 => number / 1e3,
        1e17..1e20 => number / 1e6,
        _ => return None,
    };
    #[expect(clippy::cast_possible_truncation, reason = "it is 0 to 10^14")]
    Some(Written::At(ms.round() as i64))
}

/// Whether a word is a name, or at least three letters of it.
fn is_name(word: &str, name: &str) -> bool {
    word.len() >= 3 && name.starts_with(word)
}

fn month(word: &str) -> Option<i8> {
    (1..).zip(MONTHS).find(|(_, name)| is_name(word, name)).map(|(month, _)| month)
}

fn of_date(text: &str, since_midnight_ms: i64) -> Option<Written> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let words = words
        .filter(|word| !matches!(*word, "" | "at" | "a") && !WEEKDAYS.iter().any(|name| is_name(word, name)));
    let [first, second, third] = words.collect::<Vec<_>>()[..] else { return None };
    let small = |word: &str| word.trim_end_matches(['s', 't', 'n', 'd', 'r', 'h']).parse::<i8>().ok();
    if first.len() == 4
        && let Ok(year) = first.parse()
    {
        return Written::on(year, month(second).or_else(|| small(second))?, small(third)?, since_midnight_ms);
    }
    let year = match (third.len(), third.parse::<i16>().ok()?) {
        (4, year) => year,
        (2, year) => year + if year < 70 { 2000 } else { 1900 },
        _ => return None,
    };
    match (month(first), month(second)) {
        (Some(month), _) => Written::on(year, month, small(second)?, since_midnight_ms),
        (_, Some(month)) => Written::on(year, month, small(first)?, since_midnight_ms),
        // Where dates have dots, the day comes first.
        _ if text.contains('.') => Written::on(year, small(second)?, small(first)?, since_midnight_ms),
        _ => Some(Written::Open { year, pair: [small(first)?, small(second)?], since_midnight_ms }),
    }
}

/// `13:05`, `1:05:09.5 pm`, `13:05:09+09:00`: milliseconds since midnight in UTC, which may lie outside the day.
fn clock(text: &str, offset: Offset) -> Option<i64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c)).unwrap_or(text.len());
    let (hour, rest) = text[..end].split_once(':')?;
    let time: Time = format!("00:{rest}").parse().ok()?;
    let (hour, rest) = (hour.parse::<u8>().ok()?, text[end..].replace('.', ""));
    let rest = rest.trim();
    let (hour, zone) = match (rest.strip_prefix("am"), rest.strip_prefix("pm")) {
        (None, None) if hour <= 24 => (hour, rest),
        (Some(zone), _) if hour <= 12 => (hour % 12, zone),
        (_, Some(zone)) if hour <= 12 => (hour % 12 + 12, zone),
        _ => return None,
    };
    let minutes = i64::from(hour) * 60 - offset(zone)?;
    Some(minutes * 60_000 + i64::try_from(time.duration_since(Time::midnight()).as_millis()).ok()?)
}

/// A name alone, such as CST, means different things to different people.
fn offset_minutes(zone: &str) -> Option<i64> {
    let zone = zone.trim();
    let zone = ["utc", "gmt", "z"].iter().find_map(|name| zone.strip_prefix(name)).unwrap_or(zone).trim();
    let Some(digits) = zone.strip_prefix(['+', '-']) else { return zone.is_empty().then_some(0) };
    let digits = digits.split([' ', '[']).next()?.replace(':', "");
    let number = i64::from(digits.parse::<u16>().ok()?);
    let (hours, minutes) = if digits.len() > 2 { (number / 100, number % 100) } else { (number, 0) };
    (hours < 24 && minutes < 60)
        .then_some((hours * 60 + minutes) * if zone.starts_with('-') { -1 } else { 1 })
}
