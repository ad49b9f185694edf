//! Exact sums of any amounts, which outgrow the 28 digits of a `Decimal` and need no rescaling.

use std::fmt;
use std::ops::{Add, AddAssign, Neg, Sub, SubAssign};

use ethnum::I256;
use rust_decimal::Decimal;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Amount, Digits, MAX_TOTAL};

const SCALE: u32 = Decimal::MAX_SCALE;
/// Leaves 256 bits room to add a billion of the largest.
const MAX_WHOLE_DIGITS: usize = 39;

/// Of ten.
const POWERS: [i128; SCALE as usize + 1] = {
    let (mut powers, mut at) = ([1; _], 0);
    while at < SCALE as usize {
        at += 1;
        powers[at] = powers[at - 1] * 10;
    }
    powers
};

/// A signed fixed-point number.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sum(pub(crate) I256);

impl Sum {
    pub const ZERO: Self = Self(I256::ZERO);

    /// The whole units of a resource with so many decimals.
    pub(crate) fn units(self, decimals: u8) -> i128 {
        (self.0 / POWERS[SCALE as usize - usize::from(decimals)])
            .clamp(I256::ZERO, MAX_TOTAL.into())
            .as_i128()
    }

    /// The difference, and at least zero.
    pub(crate) fn less(self, other: Self) -> Self {
        (self - other).max(Self::ZERO)
    }

    /// Takes the smaller of the two off both, and returns it.
    pub(crate) fn draw(&mut self, wanted: &mut Self) -> Self {
        let drawn = (*self).min(*wanted);
        (*self, *wanted) = (*self - drawn, *wanted - drawn);
        drawn
    }

    /// Half up.
    pub(crate) fn rounded(self, decimals: u8) -> Self {
        let unit = Self::of(1, decimals.into()).0;
        Self((self.0 + unit / 2i128).div_euclid(unit) * unit)
    }

    pub(crate) fn of(digits: i128, scale: u32) -> Self {
        // The product has 221 bits at most, and a checked one is far slower.
        Self(I256::new(digits).wrapping_mul(POWERS[(SCALE - scale) as usize].into()))
    }

    /// The arguments of [`Self::of`], with few trailing zeros; `None` beyond 128 bits.
    fn digits(self) -> Option<(i128, u32)> {
        let (mut digits, mut scale) = (i128::try_from(self.0).ok()?, SCALE);
        for zeros in [19, 9] {
            let power = POWERS[zeros as usize];
            if digits.trailing_zeros() >= zeros
                && let quotient = digits / power
                && quotient.wrapping_mul(power) == digits
            {
                (digits, scale) = (quotient, scale - zeros);
            }
        }
        Some((digits, scale))
    }

    /// Its digits and its number of decimals, with few trailing zeros.
    pub fn to_scaled(self) -> (I256, u8) {
        if self.is_zero() {
            return (I256::ZERO, 0);
        }
        let (digits, scale) = self.digits().map_or((self.0, SCALE), |(digits, scale)| (digits.into(), scale));
        (digits, u8::try_from(scale).unwrap_or(u8::MAX))
    }

    /// The reverse of [`Self::to_scaled`].
    pub fn from_scaled(digits: I256, scale: u8) -> Self {
        Self(digits.wrapping_mul(POWERS[(SCALE as usize).saturating_sub(scale.into())].into()))
    }

    /// Reads digits with an optional sign and point.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let scale = u32::try_from(fraction.len()).ok().filter(|scale| *scale <= SCALE)?;
        if whole.len() > MAX_WHOLE_DIGITS
            || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit())
        {
            return None;
        }
        let whole = whole.parse::<u64>().map(I256::from).or_else(|_| whole.parse()).ok()?;
        let sum =
            Self(whole.wrapping_mul(POWERS[SCALE as usize].into())) + Self::of(fraction.parse().ok()?, scale);
        Some(if digits.len() < text.len() { -sum } else { sum })
    }

    /// Lends its text, mostly without an allocation.
    pub fn with_text<T>(self, read: impl FnOnce(&str) -> T) -> T {
        if let Some((digits, scale)) = self.digits() {
            return read(Digits::new(digits, scale).as_str());
        }
        let (sign, digits, one) = (if self.0 < 0 { "-" } else { "" }, self.0.abs(), 10i128.pow(SCALE));
        let text = format!("{sign}{}.{:02$}", digits / one, (digits % one).as_i128(), SCALE as usize);
        read(text.trim_end_matches('0').trim_end_matches('.'))
    }

    pub fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// As a counter of a resource with so many decimals, if it is one.
    pub fn total(self, decimals: u8) -> Option<Amount> {
        let units = self.0 / 10i128.pow(SCALE.checked_sub(decimals.into())?);
        Some(Amount::zero(decimals).total(units.try_into().ok()?)).filter(|total| Self::from(*total) == self)
    }

    /// Its leading 28 digits, for estimates and charts.
    pub fn approximate(self) -> Decimal {
        self.to_string().parse().unwrap_or(if self.0 < 0 { Decimal::MIN } else { Decimal::MAX })
    }
}

impl From<Decimal> for Sum {
    fn from(number: Decimal) -> Self {
        Self::of(number.mantissa(), number.scale())
    }
}

impl From<Amount> for Sum {
    fn from(amount: Amount) -> Self {
        Self::of(amount.units(), amount.scale().into())
    }
}

impl<T: Into<Self>> AddAssign<T> for Sum {
    fn add_assign(&mut self, other: T) {
        self.0 += other.into().0;
    }
}

impl Add for Sum {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0 + other.0)
    }
}

impl Sub for Sum {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0)
    }
}

impl SubAssign for Sum {
    fn sub_assign(&mut self, other: Self) {
        self.0 -= other.0;
    }
}

impl Neg for Sum {
    type Output = Self;

    fn neg(self) -> Self {
        Self(-self.0)
    }
}

impl<T: Into<Self>> std::iter::Sum<T> for Sum {
    fn sum<I: Iterator<Item = T>>(terms: I) -> Self {
        Self(terms.map(|term| term.into().0).sum())
    }
}

/// The storage format in packed tables.
#[derive(Serialize, Deserialize)]
enum Stored {
    Digits(i128, u32),
    Text(String),
}

impl Serialize for Sum {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let digits = self.digits().map(|(digits, scale)| Stored::Digits(digits, scale));
        digits.unwrap_or_else(|| Stored::Text(self.to_string())).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Sum {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let sum = match Stored::deserialize(deserializer)? {
            Stored::Digits(digits, scale) => (scale <= SCALE).then(|| Self::of(digits, scale)),
            Stored::Text(text) => Self::parse(&text),
        };
        sum.ok_or_else(|| serde::de::Error::custom("a sum is no number"))
    }
}

impl fmt::Debug for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_text(|text| f.write_str(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_keeps_the_digits_that_a_decimal_would_round() {
        let sum: Sum =
            ["80000000000000000000", "0.000000002", "-0.000000001"].into_iter().flat_map(Sum::parse).sum();
        let exact = "80000000000000000000.000000001";
        assert_eq!(sum.to_string(), exact);
        assert_eq!(sum.total(9).map(|total| total.to_string()).as_deref(), Some(exact));
        assert_eq!((sum.total(8), sum.total(18)), (None, None));
        assert_eq!(sum.approximate().normalize().to_string(), "80000000000000000000");
    }

    #[test]
    fn only_plain_numbers_are_read() {
        for text in ["0", "100", "-0.5"] {
            assert_eq!(Sum::parse(text).map(|sum| sum.to_string()).as_deref(), Some(text));
        }
        for text in ["", "-", ".5", "5.", "+1", "--1", "1.-1", "1e3", &"9".repeat(40)] {
            assert_eq!(Sum::parse(text), None, "{text}");
        }
    }
}
