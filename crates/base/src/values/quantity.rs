//! Amounts: a number, perhaps with a suffix. Exact: integers only, and nothing is rounded.

use super::unit;
use super::unit::Ratio;

/// Longer than any amount that can be counted.
pub const MAX_TEXT: usize = 64;

/// The most digits, before or after the point, of an amount that can be counted.
const MAX_DIGITS: u32 = 29;

/// The most decimals that a resource may have.
const MAX_DECIMALS: u32 = 18;

const NOT_A_NUMBER: &str = "is not a number like 16, 0.25, 750m or 3Gi";
const TOO_MANY_DIGITS: &str = "has more digits than can be counted exactly";

/// An amount as it was written. An error continues a sentence that begins with the text: `"x" is not a number`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quantity<'a> {
    number: Number,
    suffix: &'a str,
}

/// What a quantity is converted into.
#[derive(Debug, Clone, Copy)]
pub struct Target<'a> {
    pub resource: &'a str,
    pub unit: &'a str,
    pub decimals: u32,
}

/// `digits` × 10^`exponent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Number {
    is_negative: bool,
    digits: u128,
    exponent: i32,
}

/// Whether a text is a decimal as the protocol has always had them: `16`, `-2.5`. It needs no conversion.
pub fn is_plain(text: &str) -> bool {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let text = text.strip_prefix('-').unwrap_or(text);
    text.split_once('.').map_or_else(|| digits(text), |(whole, fraction)| digits(whole) && digits(fraction))
}

impl<'a> Quantity<'a> {
    /// Checks the syntax. Whether the suffix suits a resource is for [`Quantity::convert`] to say.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        if text.len() > MAX_TEXT {
            return Err(format!("is longer than the {MAX_TEXT} characters that are allowed"));
        }
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let end = unsigned.find(|c| !matches!(c, '0'..='9' | '_' | '.' | ',')).unwrap_or(unsigned.len());
        let (mantissa, rest) = unsigned.split_at(end);
        if mantissa.contains(',') {
            return Err(
                "is not a number: a comma may separate thousands or decimals; write 1000 or 1_000, and a \
                        point before decimals"
                    .to_owned(),
            );
        }
        let (digits, shift) = read_mantissa(mantissa)?;
        let (exponent, rest) = read_exponent(rest)?;
        let suffix = rest.strip_prefix(' ').unwrap_or(rest);
        let is_word = suffix.starts_with(char::is_alphabetic)
            && suffix.ends_with(char::is_alphabetic)
            && suffix.chars().all(|c| c.is_alphabetic() || matches!(c, '/' | '·' | '-' | ' '));
        if !rest.is_empty() && !is_word {
            return Err(NOT_A_NUMBER.to_owned());
        }
        let number = Number { is_negative: text.starts_with('-'), digits, exponent: exponent + shift };
        Ok(Self { number, suffix })
    }

    /// Whether its meaning depends on the resource.
    pub fn has_suffix(&self) -> bool {
        !self.suffix.is_empty()
    }

    /// The number without its suffix, as a plain decimal.
    pub fn number(&self) -> Result<String, String> {
        self.number.plain()
    }

    /// As a plain decimal in the unit of a resource.
    pub fn convert(&self, target: Target<'_>) -> Result<String, String> {
        let Target { resource, unit, decimals } = target;
        let ratio = unit::ratio(self.suffix, unit)
            .map_err(|problem| format!("does not suit {resource}, which is counted in {unit}: {problem}"))?;
        let inexact = || format!("cannot be counted exactly in {unit}: write it in {unit}, rounded");
        let number = self.number.times(ratio)?.ok_or_else(inexact)?;
        let plain = number.plain()?;
        match number.decimals() {
            needed if needed <= decimals => Ok(plain),
            needed if needed > MAX_DECIMALS => Err(inexact()),
            needed => Err(format!(
                "is {plain} {unit} and has {needed} decimals, but {resource} allows {decimals}: round it, or \
                 run: quorate resource update {resource} --decimals {needed}"
            )),
        }
    }
}

/// The digits of `1_000.50`, and the power of ten that goes with them.
fn read_mantissa(text: &str) -> Result<(u128, i32), String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_grouped = |part: &str| part.is_empty() || part.split('_').all(|group| !group.is_empty());
    if whole.len() + fraction.len() == 0
        || fraction.contains('.')
        || !is_grouped(whole)
        || !is_grouped(fraction)
    {
        return Err(NOT_A_NUMBER.to_owned());
    }
    let (whole, fraction) = (whole.replace('_', ""), fraction.replace('_', ""));
    let digits = format!("0{whole}{fraction}").parse().map_err(|_| TOO_MANY_DIGITS)?;
    Ok((digits, -i32::try_from(fraction.len()).expect("the text is short")))
}

/// The exponent at the start of a text, and the rest. `E` and `Ei` without digits are suffixes.
fn read_exponent(text: &str) -> Result<(i32, &str), String> {
    let Some(signed) = text.strip_prefix(['e', 'E']) else {
        return Ok((0, text));
    };
    let unsigned = signed.strip_prefix(['+', '-']).unwrap_or(signed);
    let rest = unsigned.trim_start_matches(|c: char| c.is_ascii_digit());
    if rest.len() == unsigned.len() {
        return Ok((0, text));
    }
    let exponent: i16 = signed[..signed.len() - rest.len()].parse().map_err(|_| TOO_MANY_DIGITS)?;
    Ok((exponent.into(), rest))
}

impl Number {
    /// Without trailing zeros in its digits.
    fn reduced(mut self) -> Self {
        if self.digits == 0 {
            return Self { is_negative: false, digits: 0, exponent: 0 };
        }
        while self.digits.is_multiple_of(10) {
            (self.digits, self.exponent) = (self.digits / 10, self.exponent + 1);
        }
        self
    }

    fn decimals(self) -> u32 {
        self.reduced().exponent.min(0).unsigned_abs()
    }

    /// `None` when the product has no finite decimal form.
    fn times(self, Ratio { over, under }: Ratio) -> Result<Option<Self>, String> {
        let multiplied = |number: Self, factor: u128, shift: i32| {
            let digits = number.digits.checked_mul(factor).ok_or(TOO_MANY_DIGITS)?;
            Ok::<_, String>(Self { digits, exponent: number.exponent + shift, ..number }.reduced())
        };
        let common = gcd(over, under);
        let (mut number, mut under) = (multiplied(self.reduced(), over / common, 0)?, under / common);
        let common = gcd(number.digits, under);
        (number.digits, under) = (number.digits / common, under / common);
        for prime in [10, 2, 5] {
            while under.is_multiple_of(prime) {
                (number, under) = (multiplied(number, 10 / prime, -1)?, under / prime);
            }
        }
        Ok((under == 1).then_some(number))
    }

    fn plain(self) -> Result<String, String> {
        let Self { is_negative, digits, exponent } = self.reduced();
        if exponent.unsigned_abs() > MAX_DIGITS {
            return Err(TOO_MANY_DIGITS.to_owned());
        }
        let (sign, places) = (if is_negative { "-" } else { "" }, exponent.unsigned_abs() as usize);
        if exponent >= 0 {
            return Ok(format!("{sign}{digits}{}", "0".repeat(places)));
        }
        let digits = format!("{digits:0>width$}", width = places + 1);
        let (whole, fraction) = digits.split_at(digits.len() - places);
        Ok(format!("{sign}{whole}.{fraction}"))
    }
}

fn gcd(one: u128, other: u128) -> u128 {
    if other == 0 { one } else { gcd(other, one % other) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(text: &str, unit: &str, decimals: u32) -> Result<String, String> {
        Quantity::parse(text)?.convert(Target { resource: "it", unit, decimals })
    }

    #[test]
    fn an_amount_is_converted_exactly() {
        let cases = [
            ("1e3", "GB", "1000"),
            ("1.5E-3", "GB", "0.0015"),
            ("1_000.000_5", "GB", "1000.0005"),
            (".5", "GB", "0.5"),
            ("+5.", "GB", "5"),
            ("-0Gi", "GB", "0"),
            ("750m", "vCPU", "0.75"),
            ("750m", "millicores", "750"),
            ("4 vcpus", "vCPU", "4"),
            ("2k", "call", "2000"),
            ("1E", "call", "1000000000000000000"),
            ("3Gi", "GB", "3.221225472"),
            ("-3gi", "GB", "-3.221225472"),
            ("3G", "GB", "3"),
            ("16GB", "GB", "16"),
            ("16 gb", "GB", "16"),
            ("512MiB", "GB", "0.536870912"),
            ("1Ei", "GB", "1152921504.606846976"),
            ("1B", "GB", "0.000000001"),
            ("1.5Gi", "MiB", "1536"),
            ("1GB", "MiB", "953.67431640625"),
            ("2Ki", "bytes", "2048"),
            ("1e3MB", "gigabytes", "1"),
            ("1Gbit/s", "Mbit/s", "1000"),
            ("10gbps", "Mbit/s", "10000"),
            ("1MB/s", "Mbit/s", "8"),
            ("90min", "GPU·h", "1.5"),
            ("2d", "hours", "48"),
            ("2k", "GPU·h", "2000"),
            ("5usd", "USD", "5"),
        ];
        for (text, unit, plain) in cases {
            assert_eq!(convert(text, unit, 18).as_deref(), Ok(plain), "{text} of {unit}");
            assert!(is_plain(plain) && !is_plain(text), "{text}");
        }
    }

    #[test]
    fn what_is_ambiguous_or_inexact_is_refused_with_the_cause() {
        let cases = [
            ("1,000", "GB", "comma"),
            ("16GB", "vCPU", "counted in vCPU"),
            ("16Gi", "vCPU", "counted in vCPU"),
            ("500m", "GB", "thousandths"),
            ("16g", "GB", "GB or GiB"),
            ("16Gb", "GB", "bits or bytes"),
            ("1mb/s", "Mbit/s", "bits or bytes"),
            ("1G", "Mbit/s", "Gbit/s"),
            ("1GB", "Mbit/s", "Gbit/s"),
            ("3G", "GB·h", "counted in GB·h"),
            ("30m", "GPU·h", "minutes"),
            ("5m", "USD", "millions"),
            ("10min", "GPU·h", "exactly"),
            ("3Gi", "GB", "quorate resource update it --decimals 9"),
            ("1e400", "GB", "digits"),
            ("1e-99999", "GB", "digits"),
            ("99999999999999999999999999999999999Ei", "B", "digits"),
        ];
        for (text, unit, cause) in cases {
            let problem = convert(text, unit, 3).expect_err(text);
            assert!(problem.contains(cause), "{text} of {unit}: {problem}");
        }
    }

    #[test]
    fn what_is_no_number_is_refused() {
        for text in
            ["", ".", "-", "Gi", "_1", "1_", "1__0", "1.2.3", "0x10", " 1", "1 ", "1 000", "--1", "1e+", "١"]
        {
            assert_eq!(Quantity::parse(text), Err(NOT_A_NUMBER.to_owned()), "{text}");
        }
    }
}
