//! Points in time, for people.

use quorate_describe::{distance, utc};

/// A point in time with how far away it is.
pub(crate) fn utc_and_distance(ms: u64, now_ms: u64) -> String {
    format!("{} ({})", utc(ms), distance(ms, now_ms))
}
