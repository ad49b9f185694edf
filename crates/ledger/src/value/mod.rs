//! Values: exact amounts, names, labels, calendars and bounds; cluster versions and their rules.

mod amount;
mod bounds;
mod calendar;
mod digits;
mod fill;
mod labels;
mod malformed;
mod month;
mod name;
mod rising;
pub mod rules;
mod settings;
mod sum;
mod text;
pub mod version;

use std::collections::BTreeMap;

pub use self::fill::Fill;
pub(crate) use self::rising::*;
pub use self::{
    amount::*, bounds::*, calendar::*, digits::*, labels::*, malformed::*, month::*, name::*, settings::*,
    sum::*, text::*,
};

/// Inserts or removes an entry, and returns the old value.
pub(crate) fn set_entry<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) -> Option<V> {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    }
}
