//! Tables that are the same bytes in memory and in their rows. A gateway's user has dozens of entries in each, and a
//! spend unpacks only one.
//!
//! The serialized structs are a storage format: postcard writes their fields in order, without tags.

mod lots;
mod month;

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

pub use self::{lots::PackedLots, month::OpenMonth};

const VALID: &str = "packed tables are checked when they are loaded";

#[derive(Serialize, Deserialize)]
struct Entry<'a> {
    #[serde(serialize_with = "as_bytes")]
    key: &'a [u8],
    #[serde(serialize_with = "as_bytes")]
    value: &'a [u8],
}

/// Serde would write a slice byte by byte.
fn as_bytes<S: serde::Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// Stored as its digits and scale, without trailing zeros.
#[derive(Clone, Serialize, Deserialize)]
#[serde(into = "(i128, u32)", try_from = "(i128, u32)")]
struct Price(Decimal);

impl From<Price> for (i128, u32) {
    fn from(Price(price): Price) -> Self {
        let price = price.normalize();
        (price.mantissa(), price.scale())
    }
}

impl TryFrom<(i128, u32)> for Price {
    type Error = &'static str;

    fn try_from((digits, scale): (i128, u32)) -> Result<Self, Self::Error> {
        Decimal::try_from_i128_with_scale(digits, scale)
            .ok()
            .filter(|_| digits >= 0)
            .map(Self)
            .ok_or("no price")
    }
}

fn pack(value: &impl Serialize) -> Box<[u8]> {
    let size = postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default());
    let mut bytes = vec![0; size.expect("all lengths are known")];
    postcard::to_slice(value, &mut bytes).expect("its size was measured");
    bytes.into()
}
