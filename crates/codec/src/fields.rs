//! Reads and writes the protobuf wire format field by field, for hot paths where building a generated message would
//! cost more than processing its contents.
//!
//! The output must equal the generated encoder's: fields in ascending order, and empty fields omitted unless they have
//! explicit presence. The input may come from a newer release, so fields that the caller does not read are skipped.

use std::fmt::Display;

use prost::Message;
use prost::encoding::{WireType, decode_varint, encode_varint, encoded_len_varint};
use quorate_ledger::Amount;
use quorate_ledger::value::{Digits, number_of};
use rust_decimal::Decimal;

use super::{Corrupt, number};
use quorate_ledger::value::Sum;

/// The fields of a message, in the order in which they stand there.
///
/// [`next`](Self::next) says which comes; what it has is then asked for as what it should be, or passed over. A
/// value that could be either of several things would be put together in memory for each of them, which takes
/// longer than to read it.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    what: &'static str,
    rest: &'a [u8],
    /// Of the field whose value comes next; `READ` when a field does.
    kind: u8,
}

/// The wire types of fields.
const NUMBER: u8 = WireType::Varint as u8;
const EIGHT_BYTES: u8 = WireType::SixtyFourBit as u8;
const BYTES: u8 = WireType::LengthDelimited as u8;
const FOUR_BYTES: u8 = WireType::ThirtyTwoBit as u8;

/// No wire type: they have three bits.
const READ: u8 = 8;

/// In the place of the decimals of a compact number: it has too many digits to be one.
const NOT_COMPACT: u64 = 31;

impl<'a> Fields<'a> {
    /// Those of an encoded message; `what` names it in the error.
    pub fn new(what: &'static str, message: &'a [u8]) -> Self {
        Self { what, rest: message, kind: READ }
    }

    /// The number of the next field; `None` at the end. Passes over what nobody asked for of the one before.
    // Most fields are passed over: that is to cost next to nothing wherever they are read.
    #[inline(always)]
    #[allow(clippy::should_implement_trait, reason = "the value of each field is read between two calls")]
    pub fn next(&mut self) -> Result<Option<u32>, Corrupt> {
        if self.kind != READ {
            self.pass_over()?;
        }
        if self.rest.is_empty() {
            return Ok(None);
        }
        let key = self.varint()?;
        self.kind = (key & 7) as u8;
        match u32::try_from(key >> 3) {
            Ok(field) if field > 0 && field < 1 << 29 => Ok(Some(field)),
            _ => Err(self.corrupt("no field has such a number")),
        }
    }

    /// The number that the field has.
    #[inline(always)]
    pub fn number(&mut self) -> Result<u64, Corrupt> {
        if std::mem::replace(&mut self.kind, READ) != NUMBER {
            return Err(self.corrupt("something else stands where a number should"));
        }
        self.varint()
    }

    /// The number of 32 bits that the field has.
    #[inline]
    pub(super) fn small(&mut self) -> Result<u32, Corrupt> {
        let number = self.number()?;
        u32::try_from(number).map_err(|error| self.corrupt(error))
    }

    /// The bytes that the field has: a text, bytes or a message.
    #[inline(always)]
    pub fn bytes(&mut self) -> Result<&'a [u8], Corrupt> {
        if std::mem::replace(&mut self.kind, READ) != BYTES {
            return Err(self.corrupt("something else stands where text should"));
        }
        self.counted()
    }

    /// Bytes behind their length, of no field.
    #[inline(always)]
    pub fn counted(&mut self) -> Result<&'a [u8], Corrupt> {
        let length = self.varint()?;
        self.take(length)
    }

    /// A number with its sign in the lowest bit, of no field.
    #[inline(always)]
    pub(super) fn signed(&mut self) -> Result<i64, Corrupt> {
        let number = self.varint()?;
        Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// So many bytes, of no field.
    #[inline(always)]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Corrupt> {
        Ok(self.take(N as u64)?.try_into().expect("so many were taken"))
    }

    /// What [`Writer::compact`] wrote.
    #[inline(always)]
    pub fn compact(&mut self) -> Result<Decimal, Corrupt> {
        let number = self.varint()?;
        let (digits, scale) = match number {
            NOT_COMPACT => (i128::from_le_bytes(self.array()?), u8::from_le_bytes(self.array()?)),
            _ if number & 32 == 0 => (i128::from(number >> 6), (number & 31) as u8),
            _ => (-i128::from(number >> 6), (number & 31) as u8),
        };
        let number = if u32::from(scale) <= Decimal::MAX_SCALE { number_of(digits, scale) } else { None };
        number.ok_or_else(|| self.corrupt("no number has so many digits"))
    }

    /// The text that the field has.
    #[inline]
    pub(super) fn text(&mut self) -> Result<&'a str, Corrupt> {
        let bytes = self.bytes()?;
        std::str::from_utf8(bytes).map_err(|error| self.corrupt(error))
    }

    /// The decimal number that the field has; zero when it is empty.
    #[inline]
    pub fn decimal(&mut self) -> Result<Decimal, Corrupt> {
        match self.bytes()? {
            b"" => Ok(Decimal::ZERO),
            digits => match number::whole(digits) {
                Some(whole) => Ok(whole),
                None => self.any_decimal(digits),
            },
        }
    }

    #[inline(never)]
    fn any_decimal(&self, digits: &[u8]) -> Result<Decimal, Corrupt> {
        let text = std::str::from_utf8(digits).map_err(|error| self.corrupt(error))?;
        // Only a counter has more digits than a decimal, and projections only chart counters.
        number::parse("an amount", text)
            .or_else(|error| Sum::parse(text).map(Sum::approximate).ok_or_else(|| self.corrupt(error)))
    }

    #[cold]
    #[inline(never)]
    fn corrupt(&self, problem: impl Display) -> Corrupt {
        Corrupt::new(self.what, problem)
    }

    /// What is left to be read.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    #[inline(always)]
    fn pass_over(&mut self) -> Result<(), Corrupt> {
        let length = match std::mem::replace(&mut self.kind, READ) {
            NUMBER => return self.varint().map(drop),
            BYTES => self.varint()?,
            EIGHT_BYTES => 8,
            FOUR_BYTES => 4,
            _ => return Err(self.corrupt("it has a group, or a field of no kind")),
        };
        self.take(length).map(drop)
    }

    /// A number of as many bytes as it needs: mostly one, and of lengths and the last fields two.
    #[inline(always)]
    pub fn varint(&mut self) -> Result<u64, Corrupt> {
        match *self.rest {
            [byte, ref rest @ ..] if byte < 0x80 => {
                self.rest = rest;
                Ok(u64::from(byte))
            }
            [low, high, ref rest @ ..] if high < 0x80 => {
                self.rest = rest;
                Ok(u64::from(low & 0x7F) | u64::from(high) << 7)
            }
            _ => self.long_varint(),
        }
    }

    #[inline(never)]
    fn long_varint(&mut self) -> Result<u64, Corrupt> {
        decode_varint(&mut self.rest).map_err(|error| self.corrupt(error))
    }

    /// So many bytes, of no field.
    #[inline(always)]
    pub(super) fn take(&mut self, length: u64) -> Result<&'a [u8], Corrupt> {
        let split = usize::try_from(length).ok().and_then(|length| self.rest.split_at_checked(length));
        let Some((taken, rest)) = split else {
            return Err(self.corrupt("a field is longer than what it stands in"));
        };
        self.rest = rest;
        Ok(taken)
    }
}

/// Adds fields to the bytes of a message.
#[derive(Debug)]
pub struct Writer<'a>(pub &'a mut Vec<u8>);

impl Writer<'_> {
    /// A number, unless it is 0.
    #[inline]
    pub fn number(&mut self, field: u32, number: impl Into<u64>) {
        let number = number.into();
        if number != 0 {
            self.chosen(field, number);
        }
    }

    /// A number that is there also when it is 0, as one of several fields is: which of them is there says
    /// something.
    #[inline]
    pub(super) fn chosen(&mut self, field: u32, number: u64) {
        self.two(field, WireType::Varint, number);
    }

    /// What a field begins with: its key, and its value or its length. Mostly both have one byte.
    #[inline(always)]
    fn two(&mut self, field: u32, wire_type: WireType, number: u64) {
        let key = u64::from(field) << 3 | wire_type as u64;
        if key < 0x80 && number < 0x80 {
            self.0.extend_from_slice(&[(key & 0x7F) as u8, (number & 0x7F) as u8]);
        } else {
            self.varint(key);
            self.varint(number);
        }
    }

    /// A number of as many bytes as it needs, of no field.
    #[inline(always)]
    pub fn varint(&mut self, number: u64) {
        let low = (number & 0x7F) as u8;
        match number {
            0..0x80 => self.0.push(low),
            0x80..0x4000 => self.0.extend_from_slice(&[low | 0x80, (number >> 7 & 0x7F) as u8]),
            _ => self.long_varint(number),
        }
    }

    /// All of its bytes at once: room is looked for once, and nothing has to be guessed of how many they are.
    fn long_varint(&mut self, number: u64) {
        if number >= 1 << 56 {
            return encode_varint(number, self.0);
        }
        // Halves, quarters and eighths move apart, until each byte has seven bits.
        let bits = number & 0x0FFF_FFFF | (number >> 28) << 32;
        let bits = bits & 0x0000_3FFF_0000_3FFF | (bits & 0x0FFF_C000_0FFF_C000) << 2;
        let bits = bits & 0x007F_007F_007F_007F | (bits & 0x3F80_3F80_3F80_3F80) << 1;
        let unused = bits.leading_zeros() / 8;
        let goes_on = 0x0080_8080_8080_8080 >> (8 * unused);
        self.0.extend_from_slice(&(bits | goes_on).to_le_bytes());
        self.0.truncate(self.0.len() - unused as usize);
    }

    /// A number with its sign in the lowest bit, of no field.
    #[inline]
    pub(super) fn signed(&mut self, number: i64) {
        self.varint((number << 1 ^ number >> 63).cast_unsigned());
    }

    /// Bytes behind their length, of no field.
    #[inline]
    pub fn counted(&mut self, bytes: &[u8]) {
        self.varint(bytes.len() as u64);
        // To copy nothing is a call all the same.
        if !bytes.is_empty() {
            self.0.extend_from_slice(bytes);
        }
    }

    /// A decimal number, of no field: a varint of its digits, its sign (1 bit) and how many of them are decimals (5 bits).
    /// When they do not fit: 31, the digits with their sign in 16 bytes, the lowest first, and the decimals in one.
    #[inline(always)]
    pub fn compact(&mut self, number: Decimal) {
        let digits = number.mantissa();
        match u64::try_from(digits.unsigned_abs() << 6) {
            Ok(few) => self.varint(few | u64::from(digits < 0) << 5 | u64::from(number.scale())),
            Err(_) => {
                self.varint(NOT_COMPACT);
                self.0.extend_from_slice(&digits.to_le_bytes());
                self.varint(number.scale().into());
            }
        }
    }

    /// Bytes, unless there are none.
    #[inline]
    pub fn bytes(&mut self, field: u32, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.encoded(field, bytes);
        }
    }

    /// A text, unless it is empty.
    #[inline]
    pub fn text(&mut self, field: u32, text: &str) {
        self.bytes(field, text.as_bytes());
    }

    /// The entries of a map, ascending by key.
    pub fn labels<'t>(&mut self, field: u32, labels: impl Iterator<Item = (&'t str, &'t str)>) {
        for (key, value) in labels {
            self.message(field, |entry| {
                entry.text(1, key);
                entry.text(2, value);
            });
        }
    }

    /// A message that is encoded already, or bytes; it is there also when it is empty.
    #[inline(always)]
    pub(super) fn encoded(&mut self, field: u32, message: &[u8]) {
        self.two(field, WireType::LengthDelimited, message.len() as u64);
        self.0.extend_from_slice(message);
    }

    /// A message of which the fields are written; it is there also when it is empty.
    #[inline]
    pub fn message<T>(&mut self, field: u32, write: impl FnOnce(&mut Writer<'_>) -> T) -> T {
        self.varint(u64::from(field) << 3 | WireType::LengthDelimited as u64);
        self.measured(write)
    }

    /// What is written, behind its length, of no field.
    #[inline]
    pub(super) fn measured<T>(&mut self, write: impl FnOnce(&mut Writer<'_>) -> T) -> T {
        let start = self.0.len();
        self.0.push(0);
        let written = write(&mut Writer(self.0));
        let length = self.0.len() - start - 1;
        match u8::try_from(length) {
            Ok(short) if short < 0x80 => self.0[start] = short,
            _ => self.put_long_length(start, length),
        }
        written
    }

    /// What follows is moved once: else all lengths had to be known before.
    fn put_long_length(&mut self, start: usize, length: usize) {
        let (end, more) = (self.0.len(), encoded_len_varint(length as u64) - 1);
        self.0.resize(end + more, 0);
        self.0.copy_within(start + 1..end, start + 1 + more);
        encode_varint(length as u64, &mut &mut self.0[start..=start + more]);
    }

    /// A message.
    pub fn of(&mut self, field: u32, message: &impl Message) {
        prost::encoding::message::encode(field, message, self.0);
    }

    /// All fields of a message, as fields of this one.
    pub(super) fn fields(&mut self, message: &impl Message) {
        message.encode(self.0).expect("a vector has room");
    }

    /// An amount as text, also when it is nothing.
    #[inline]
    pub(super) fn amount(&mut self, field: u32, amount: Amount) {
        match i64::try_from(amount.units()) {
            // Most of them, and much faster.
            Ok(whole) if amount.scale() == 0 => self.whole(field, whole),
            _ => self.encoded(field, Digits::new(amount.units(), amount.scale().into()).as_bytes()),
        }
    }

    /// A number as text, without trailing zeros.
    #[inline(always)]
    pub fn decimal(&mut self, field: u32, number: Decimal) {
        match i64::try_from(number.mantissa()) {
            Ok(whole) if number.scale() == 0 => self.whole(field, whole),
            _ => self.encoded(field, Digits::from(number).as_bytes()),
        }
    }

    /// A sum as text.
    pub fn sum(&mut self, field: u32, sum: Sum) {
        sum.with_text(|text| self.text(field, text));
    }

    /// The same, unless it is zero.
    pub fn nonzero_sum(&mut self, field: u32, sum: Sum) {
        if !sum.is_zero() {
            self.sum(field, sum);
        }
    }

    /// A change as text, unless it is none.
    #[inline(always)]
    pub(super) fn change(&mut self, field: u32, change: Decimal) {
        if !change.is_zero() {
            self.decimal(field, change);
        }
    }

    /// A whole number as text.
    #[inline(always)]
    pub(super) fn whole(&mut self, field: u32, number: i64) {
        match u8::try_from(number) {
            // Of `used` and `held` one is mostly nothing.
            Ok(digit @ 0..10) => self.encoded(field, &[b'0' + digit]),
            _ => self.encoded(field, itoa::Buffer::new().format(number).as_bytes()),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1;

    use super::*;

    #[test]
    fn fields_are_written_as_messages_write_them() {
        for length in [0, 1, 126, 127, 128, 129, 300, 20_000] {
            let name = v1::QuotaName { scope: "s".repeat(length), resource: String::new() };
            let message = v1::rejection::LockedQuota { quota: Some(name.clone()), lock: None };
            let mut written = Vec::new();
            Writer(&mut written).message(1, |quota| {
                quota.text(1, &name.scope);
                quota.text(2, &name.resource);
            });
            assert_eq!(written, message.encode_to_vec());
            let mut again = Vec::new();
            Writer(&mut again).of(1, &name);
            assert_eq!(again, written);
            let mut encoded = Vec::new();
            Writer(&mut encoded).encoded(1, &name.encode_to_vec());
            assert_eq!(encoded, written);
        }
    }

    #[test]
    fn numbers_of_every_length_are_written_as_messages_write_them() {
        for bits in 0..64 {
            for number in [1 << bits, u64::MAX >> bits, 0x9E37_79B9_7F4A_7C15 >> bits] {
                let (mut written, mut expected) = (Vec::new(), Vec::new());
                Writer(&mut written).varint(number);
                encode_varint(number, &mut expected);
                assert_eq!(written, expected, "{number}");
                for signed in [number.cast_signed(), number.cast_signed().wrapping_neg()] {
                    written.clear();
                    Writer(&mut written).signed(signed);
                    assert_eq!(Fields::new("a number", &written).signed(), Ok(signed));
                }
            }
        }
    }

    #[test]
    fn compact_numbers_are_read_as_they_were_written() {
        let read = |bytes: &[u8]| Fields::new("a number", bytes).compact();
        for digits in (0..=96).flat_map(|bits| [(1 << bits) - 1, 1 - (1 << bits)]) {
            for scale in [0, 1, 28] {
                let (number, mut bytes) = (Decimal::from_i128_with_scale(digits, scale), Vec::new());
                Writer(&mut bytes).compact(number);
                assert_eq!(read(&bytes), Ok(number));
                assert!(read(&bytes[..bytes.len() - 1]).is_err());
            }
        }
        assert!(read(&[29]).is_err() && read(&[[31; 17].as_slice(), &[0]].concat()).is_err());
    }

    /// All fields with what they have, read as what it is.
    fn read(message: &[u8]) -> Result<Vec<(u32, Vec<u8>)>, Corrupt> {
        let mut fields = Fields::new("a message", message);
        let mut all = Vec::new();
        while let Some(field) = fields.next()? {
            let value = match fields.kind {
                NUMBER => fields.number()?.to_string().into_bytes(),
                BYTES => fields.bytes()?.to_vec(),
                _ => Vec::new(),
            };
            all.push((field, value));
        }
        Ok(all)
    }

    #[test]
    fn what_is_cut_or_of_another_kind_is_corrupt() {
        let mut message = Vec::new();
        Writer(&mut message).text(1, "text");
        Writer(&mut message).number(2, 300u64);
        assert_eq!(read(&message), Ok(vec![(1, b"text".into()), (2, b"300".into())]));
        for cut in 1..message.len() {
            // Between two fields a cut cannot be seen.
            assert_eq!(read(&message[..cut]).is_ok(), cut == 6, "cut at {cut}");
        }
        let first = |message| {
            let mut fields = Fields::new("a message", message);
            fields.next().expect("a field");
            fields
        };
        assert!(first(&message).number().is_err() && first(&message).small().is_err());
        assert!(first(&message).decimal().is_err());
        assert!(first(&message[6..]).bytes().is_err() && first(&message[6..]).text().is_err());
        assert!(first(&[0x0A, 1, 0xFF]).text().is_err() && first(&[0x0A, 1, 0xFF]).decimal().is_err());
        assert!(first(&[0x0A, 3, b'1', b'e', b'3']).decimal().is_err());
        assert!(first(&[0x08, 0x80, 0x80, 0x80, 0x80, 0x10]).small().is_err());
        // Keys that are none: a field 0 or beyond the last, groups, and kinds that there are not.
        let last = [0xF8, 0xFF, 0xFF, 0xFF, 0x0F, 1];
        assert_eq!(read(&last), Ok(vec![((1 << 29) - 1, b"1".into())]));
        let keys: [&[u8]; 6] = [&[0x00], &[0x80, 0x80, 0x80, 0x80, 0x10], &[0x0B], &[0x0C], &[0x0E], &[0x0F]];
        for key in keys {
            assert!(read(&[key, &[1]].concat()).is_err(), "{key:?}");
        }
        assert_eq!(read(&[0x08, 0x80, 0x80, 0x04]), Ok(vec![(1, b"65536".into())]));
        // Of a wire type that nothing here has.
        let fixed = [0x1D, b'a', b'b', b'c', b'd', 0x19, 1, 2, 3, 4, 5, 6, 7, 8];
        assert_eq!(read(&fixed), Ok(vec![(3, vec![]), (3, vec![])]));
        assert!(read(&fixed[..4]).is_err() && read(&fixed[..13]).is_err());
        assert!(first(&fixed).text().is_err() && first(&fixed).number().is_err());
    }

    #[test]
    fn what_nobody_asks_for_is_passed_over() {
        let mut message = Vec::new();
        let mut fields = Writer(&mut message);
        fields.number(1, 300u64);
        fields.text(2, "passed over");
        fields.text(3, "read");
        fields.number(4, 1u64);
        let mut fields = Fields::new("a message", &message);
        let mut third = None;
        while let Some(field) = fields.next().expect("a message") {
            if field == 3 {
                third = Some(fields.text().expect("a text"));
            }
        }
        assert_eq!(third, Some("read"));
        // Also when it is the last, and cut.
        let mut fields = Fields::new("a message", &message[..5]);
        assert_eq!((fields.next(), fields.next()), (Ok(Some(1)), Ok(Some(2))));
        assert!(fields.next().is_err());
    }
}
