//! A line of an export in JSON.

use prost::Message as _;
use quorate_codec::json;

use super::seen;

/// Reads one.
pub fn run(bytes: &[u8]) {
    match json::record(bytes) {
        Ok(record) => seen::understood("record", &record.encode_to_vec()),
        Err(error) => seen::note(seen::problem(&error)),
    }
}
