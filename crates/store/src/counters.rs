//! Values that the store can add up, so that a writer increments them without a read ([`Op::Add`](crate::Op::Add)).
//!
//! A value is a list of rows. A row is a name with [`COLUMNS`] decimal numbers, and rows of the same name add up.
//!
//! | part of a row | encoding |
//! |---|---|
//! | name | its length, 1 byte; its bytes |
//! | columns | 1 byte, with a bit for each number that is not 0 |
//! | each of those numbers | its scale, 1 byte; the length of its digits, 1 byte; the digits, zigzag and little-endian |

use std::ops::AddAssign;

use ethnum::{I256, U256};

pub const COLUMNS: usize = 5;

const MAX_SCALE: u8 = 28;

/// `digits` / 10^`scale`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Number {
    pub digits: I256,
    /// At most 28.
    pub scale: u8,
}

impl Number {
    fn digits_at(self, scale: u8) -> I256 {
        if scale == self.scale || self.digits == 0 {
            return self.digits;
        }
        self.digits.wrapping_mul(10i128.pow((scale - self.scale).into()).into())
    }

    fn write(self, into: &mut Vec<u8>) {
        let bytes = ((self.digits << 1u32) ^ (self.digits >> 255u32)).to_le_bytes();
        let length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        into.extend([self.scale, u8::try_from(length).expect("a number has 32 bytes")]);
        into.extend_from_slice(&bytes[..length]);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let scale = from.split_off_first().copied().filter(|scale| *scale <= MAX_SCALE)?;
        let (stored, mut bytes) = (read_counted(from)?, [0; 32]);
        bytes.get_mut(..stored.len())?.copy_from_slice(stored);
        let zigzag = U256::from_le_bytes(bytes);
        Some(Self { digits: (zigzag >> 1u32).as_i256() ^ -I256::from(bytes[0] & 1), scale })
    }
}

impl AddAssign for Number {
    fn add_assign(&mut self, other: Self) {
        let scale = self.scale.max(other.scale);
        *self = Self { digits: self.digits_at(scale).wrapping_add(other.digits_at(scale)), scale };
    }
}

pub type Numbers = [Number; COLUMNS];

fn read_counted<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::from(*from.split_off_first()?);
    from.split_off(..length)
}

/// Appends a row to a value. The name has at most 255 bytes.
pub fn write_row(into: &mut Vec<u8>, name: &[u8], numbers: &Numbers) {
    into.push(u8::try_from(name.len()).expect("the name of a row is short"));
    into.extend_from_slice(name);
    let columns = into.len();
    into.push(0);
    for (column, number) in numbers.iter().enumerate().filter(|(_, number)| number.digits != 0) {
        into[columns] |= 1 << column;
        number.write(into);
    }
}

/// Takes the first row off a value; `None` if the row is malformed.
pub fn read_row<'a>(from: &mut &'a [u8]) -> Option<(&'a [u8], Numbers)> {
    let (name, columns) = (read_counted(from)?, *from.split_off_first()?);
    let mut numbers = Numbers::default();
    for column in (0..COLUMNS).filter(|column| columns & 1 << column != 0) {
        numbers[column] = Number::read(from)?;
    }
    Some((name, numbers))
}

/// The sum of some values, with one row for each name; `None` if a value is malformed.
pub fn add<'a>(values: impl IntoIterator<Item = &'a [u8]>) -> Option<Vec<u8>> {
    let mut rows = Vec::<(&[u8], Numbers)>::new();
    for mut value in values {
        while !value.is_empty() {
            let (name, numbers) = read_row(&mut value)?;
            match rows.binary_search_by_key(&name, |row| row.0) {
                Ok(found) => rows[found].1.iter_mut().zip(numbers).for_each(|(sum, number)| *sum += number),
                Err(place) => rows.insert(place, (name, numbers)),
            }
        }
    }
    let mut sum = Vec::with_capacity(32 * rows.len());
    rows.iter().for_each(|(name, numbers)| write_row(&mut sum, name, numbers));
    Some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(rows: &[(&str, I256, u8)]) -> Vec<u8> {
        let mut value = Vec::new();
        for &(name, digits, scale) in rows {
            let mut numbers = Numbers::default();
            numbers[COLUMNS - 1] = Number { digits, scale };
            write_row(&mut value, name.as_bytes(), &numbers);
        }
        value
    }

    #[test]
    fn rows_of_one_name_add_up_exactly_whatever_their_signs_and_scales() {
        let large = I256::new(10).pow(40);
        let one = value(&[("b", 15.into(), 1), ("a", large, 0), ("c", 7.into(), 0)]);
        let other = value(&[("a", (-1).into(), 28), ("b", (-2).into(), 0), ("c", (-7).into(), 0)]);
        let sum = value(&[("a", large * 10i128.pow(28) - 1, 28), ("b", (-5).into(), 1), ("c", 0.into(), 0)]);
        assert_eq!(add([&one[..], &other]), Some(sum));
    }

    #[test]
    fn a_value_that_is_cut_short_has_no_sum() {
        let whole = value(&[("tokens", 70_000.into(), 0)]);
        assert!((1..whole.len()).all(|length| add([&whole[..length]]).is_none()));
    }
}
