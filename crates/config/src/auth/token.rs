//! A token is a prefix, by which secret scanners find it, and 256 random bits in hex. So a fast hash is enough.

use quorate_codec::access::encode_hash;
use quorate_ledger::access::TokenHash;
use sha2::{Digest, Sha256};

const PREFIX: &str = "qrt_";

/// Fits a JWT with hundreds of groups, and leaves 16 KiB of a request's headers for the others.
pub(super) const MAX_BYTES: usize = 48 << 10;

pub fn generate() -> String {
    let secret = ring::rand::generate(&ring::rand::SystemRandom::new()).expect("the system has randomness");
    format!("{PREFIX}{}", encode_hash(&secret.expose()))
}

pub fn hash(token: &str) -> TokenHash {
    Sha256::digest(token).into()
}

/// As the protocol and the configuration have it.
pub fn hash_text(token: &str) -> String {
    encode_hash(&hash(token))
}

/// Whether it has the form of an API key's token.
pub fn is_ours(token: &str) -> bool {
    token
        .strip_prefix(PREFIX)
        .is_some_and(|rest| rest.len() == 64 && rest.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The token in an `Authorization` header (RFC 6750); "" if it is malformed. `None` for another scheme, which may be
/// meant for a proxy.
pub fn bearer_token(header: &[u8]) -> Option<&str> {
    let (scheme, rest) =
        header.split_at(header.iter().position(|byte| *byte == b' ').unwrap_or(header.len()));
    let is_token = |token: &&str| {
        token.len() <= MAX_BYTES
            && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte))
    };
    scheme
        .eq_ignore_ascii_case(b"bearer")
        .then(|| str::from_utf8(rest.trim_ascii()).ok().filter(is_token).unwrap_or_default())
}
