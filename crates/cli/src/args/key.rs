//! Idempotency keys.

use quorate_codec::idempotency;

/// Reads a key.
pub(crate) fn parse(text: &str) -> Result<String, String> {
    idempotency::key("key", text).map_err(|malformed| format!("it {}", malformed.problem))?;
    Ok(text.to_owned())
}
