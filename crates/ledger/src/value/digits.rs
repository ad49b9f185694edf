//! Decimal text, without the formatting machinery: an event has dozens of numbers.

use rust_decimal::Decimal;

/// A sign, the 39 digits of an `i128`, and a point.
const LONGEST: usize = 41;

/// The text of a number, without trailing zeros.
pub struct Digits {
    bytes: [u8; LONGEST],
    start: usize,
}

impl Digits {
    /// Of `units` / 10^`scale`, for a scale of at most 28.
    pub fn new(units: i128, mut scale: u32) -> Self {
        let (mut text, mut rest) = (Self { bytes: [0; LONGEST], start: LONGEST }, units.unsigned_abs());
        while scale > 0 {
            scale -= 1;
            let digit = pop_digit(&mut rest);
            if digit != b'0' || text.start < LONGEST {
                text.prepend(digit);
            }
        }
        if text.start < LONGEST {
            text.prepend(b'.');
        }
        text.prepend(pop_digit(&mut rest));
        while rest > 0 {
            text.prepend(pop_digit(&mut rest));
        }
        if units < 0 {
            text.prepend(b'-');
        }
        text
    }

    #[inline]
    fn prepend(&mut self, byte: u8) {
        self.start -= 1;
        self.bytes[self.start] = byte;
    }

    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    pub fn as_str(&self) -> &str {
        str::from_utf8(self.as_bytes()).expect("digits are ASCII")
    }
}

impl From<Decimal> for Digits {
    #[inline]
    fn from(number: Decimal) -> Self {
        Self::new(number.mantissa(), number.scale())
    }
}

#[inline]
fn pop_digit(number: &mut u128) -> u8 {
    // Dividing 64 bits is several times faster.
    let digit;
    (*number, digit) = match u64::try_from(*number) {
        Ok(small) => ((small / 10).into(), (small % 10) as u8),
        Err(_) => (*number / 10, (*number % 10) as u8),
    };
    b'0' + digit
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn the_text_is_that_of_a_normalized_decimal(bits: i128, shift in 32..128, zeros in 0..20u32, scale in 0..=28u32) {
            let number = Decimal::from_i128_with_scale((bits >> shift) / 10i128.pow(zeros) * 10i128.pow(zeros), scale);
            assert_eq!(Digits::from(number).as_str(), number.normalize().to_string());
        }
    }

    #[test]
    fn the_longest_number_fits() {
        assert_eq!(Digits::new(i128::MIN, 28).as_str(), "-17014118346.0469231731687303715884105728");
    }
}
