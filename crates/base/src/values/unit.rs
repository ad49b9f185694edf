//! What the suffix of an amount means, given the unit of its resource.
//!
//! A resource's unit is free text. Sizes, data rates and times are recognised; anything else counts things.

const BYTE: u128 = 8;
const HOUR_MS: u128 = 3_600_000;

/// The prefixes of the powers of 1000 and of 1024, from the first on: letter, decimal name, binary name.
const PREFIXES: [(&str, &str, &str); 6] = [
    ("k", "kilo", "kibi"),
    ("m", "mega", "mebi"),
    ("g", "giga", "gibi"),
    ("t", "tera", "tebi"),
    ("p", "peta", "pebi"),
    ("e", "exa", "exbi"),
];

/// Units in which `5m` is commonly five million.
const CURRENCIES: [&str; 10] = ["usd", "eur", "gbp", "jpy", "chf", "cny", "$", "€", "dollar", "euro"];

/// How many of the resource's unit one of the suffix is.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ratio {
    pub over: u128,
    pub under: u128,
}

const SAME: Ratio = Ratio { over: 1, under: 1 };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Measure {
    /// In bits.
    Size(u128),
    /// In bits per second.
    Rate(u128),
    /// In milliseconds.
    Time(u128),
    /// `Gb`: the standard says bits, and most who write it mean bytes.
    BitsOrBytes,
}

/// Refuses a suffix that is ambiguous or measures something else, and says what to write.
pub(super) fn ratio(suffix: &str, unit: &str) -> Result<Ratio, String> {
    if suffix.is_empty() || suffix == unit {
        return Ok(SAME);
    }
    let counted = measure(unit).or_else(|| per_time(unit));
    match (measure(suffix), counted) {
        (Some(Measure::Size(over)), Some(Measure::Size(under)))
        | (Some(Measure::Rate(over)), Some(Measure::Rate(under)))
        | (Some(Measure::Time(over)), Some(Measure::Time(under))) => Ok(Ratio { over, under }),
        (Some(Measure::BitsOrBytes), Some(Measure::Size(_) | Measure::Rate(_))) => {
            Err(format!("{suffix:?} may mean bits or bytes; write B for bytes, or bit"))
        }
        (_, Some(Measure::Size(under))) => bytes(suffix, unit).map(|over| Ratio { over, under }),
        (_, Some(Measure::Rate(_))) => Err(format!(
            "{suffix:?} is not a data rate; write a bare number, or one like 500Mbit/s or 1Gbit/s"
        )),
        _ if singular(suffix) == singular(unit) && suffix.len() > 1 => Ok(SAME),
        (_, Some(Measure::Time(_))) if suffix == "m" => {
            Err("\"m\" may mean minutes or thousandths; write min, or a bare number".to_owned())
        }
        _ => multiple(suffix, unit),
    }
}

/// A prefix alone means bytes, as in Kubernetes. In bits.
fn bytes(suffix: &str, unit: &str) -> Result<u128, String> {
    let upper = suffix.to_ascii_uppercase();
    match (decimal_prefix(suffix), suffix) {
        (Some(_), _) if singular(unit).ends_with("bit") => {
            Err(format!("{suffix:?} may mean bits or bytes; write {suffix}B or {suffix}bit"))
        }
        (Some(factor), _) => Ok(factor * BYTE),
        (_, "m") => {
            Err("\"m\" means thousandths of a byte to Kubernetes and mebibytes to Docker; write MB or \
                         MiB, or a bare number"
                .to_owned())
        }
        (_, "g" | "t" | "p") => Err(format!("{suffix:?} may mean {upper}B or {upper}iB; write one of those")),
        _ => Err(format!("{suffix:?} is not a size; write a bare number, or one like 512Mi, 3Gi or 16GB")),
    }
}

/// A prefix alone multiplies the unit.
fn multiple(suffix: &str, unit: &str) -> Result<Ratio, String> {
    let name = singular(unit);
    let is_milli = name.starts_with("milli") || ["m", "mcpu", "mcore"].contains(&name.as_str());
    // In GB·h, `3G` could be 3 or 3,000,000,000.
    let begins_with_size = unit.split(SEPARATORS).next().is_some_and(|first| size(first).is_some());
    let fraction = |under| Ok(Ratio { over: 1, under });
    match (suffix, decimal_prefix(suffix)) {
        ("m", _) if is_milli => Ok(SAME),
        _ if is_milli || begins_with_size => Err(format!("{suffix:?} is not that unit; write a bare number")),
        ("m", _) if CURRENCIES.contains(&name.as_str()) => {
            Err("\"m\" may mean thousandths or millions; write a bare number, or M for millions".to_owned())
        }
        ("m", _) => fraction(1_000),
        ("u" | "µ" | "μ", _) => fraction(1_000_000),
        ("n", _) => fraction(1_000_000_000),
        (_, Some(over)) => Ok(Ratio { over, under: 1 }),
        _ => Err(format!("{suffix:?} is not that unit; write a bare number, or one with m, k, M or G")),
    }
}

const SEPARATORS: [char; 5] = ['·', '-', '_', ' ', '*'];

fn singular(word: &str) -> String {
    let word = word.to_ascii_lowercase();
    word.strip_suffix('s').unwrap_or(&word).to_owned()
}

/// Letter case matters here: `m` is not `M`.
fn decimal_prefix(text: &str) -> Option<u128> {
    let letters = ["K", "M", "G", "T", "P", "E"];
    let text = if text == "k" { "K" } else { text };
    (1..).zip(letters).find(|(_, letter)| *letter == text).map(|(power, _)| 1_000_u128.pow(power))
}

fn measure(text: &str) -> Option<Measure> {
    time(text).map(Measure::Time).or_else(|| rate(text)).or_else(|| size(text))
}

fn time(text: &str) -> Option<u128> {
    match (text.to_ascii_lowercase().as_str(), singular(text).as_str()) {
        ("ms", _) | (_, "millisecond") => Some(1),
        ("s", _) | (_, "sec" | "second") => Some(1_000),
        (_, "min" | "minute") => Some(60_000),
        (_, "h" | "hr" | "hour") => Some(HOUR_MS),
        (_, "d" | "day") => Some(24 * HOUR_MS),
        _ => None,
    }
}

/// `GPU·h`, `core-hours`; not `calls per hour`.
fn per_time(unit: &str) -> Option<Measure> {
    let (thing, last) = unit.rsplit_once(SEPARATORS)?;
    time(last).filter(|_| !thing.contains(SEPARATORS)).map(Measure::Time)
}

/// A prefix in lower case, which may be absent.
fn prefix(text: &str) -> Option<u128> {
    let of = |(power, (letter, decimal, binary)): (u32, (&str, &str, &str))| {
        let is_binary = text == binary || text.strip_suffix('i') == Some(letter);
        (text == letter || text == decimal)
            .then(|| 1_000_u128.pow(power))
            .or(is_binary.then(|| 1_024_u128.pow(power)))
    };
    if text.is_empty() { Some(1) } else { (1..).zip(PREFIXES).find_map(of) }
}

fn size(text: &str) -> Option<Measure> {
    let (lower, name) = (text.to_ascii_lowercase(), singular(text));
    if let Some(factor) = name.strip_suffix("bit").and_then(prefix) {
        return Some(Measure::Size(factor));
    }
    if let Some(factor) = lower.strip_suffix('b').and_then(prefix) {
        let is_clear = text.ends_with('B') || text == lower;
        return Some(if is_clear { Measure::Size(factor * BYTE) } else { Measure::BitsOrBytes });
    }
    let binary_alone = (lower.len() == 2 && lower.ends_with('i')).then_some(lower.as_str());
    name.strip_suffix("byte").or(binary_alone).and_then(prefix).map(|factor| Measure::Size(factor * BYTE))
}

fn rate(text: &str) -> Option<Measure> {
    let lower = text.to_ascii_lowercase();
    let is_bps = lower.ends_with("bps");
    if !is_bps && !lower.ends_with("/s") {
        return None;
    }
    let per_second = &text[..text.len() - 2];
    let bits = || prefix(&lower[..lower.len() - 3]).map(Measure::Rate);
    // Unlike sizes, rates are usually in bits: `Mbps`, `mbps` and `Mb/s` are.
    match size(per_second)? {
        Measure::BitsOrBytes => bits(),
        _ if per_second.ends_with('b') && is_bps => bits(),
        _ if per_second.ends_with('b') || text.ends_with("PS") => Some(Measure::BitsOrBytes),
        Measure::Size(bits) => Some(Measure::Rate(bits)),
        Measure::Rate(_) | Measure::Time(_) => None,
    }
}
