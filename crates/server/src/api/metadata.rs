//! The credentials, the actor, the reason and the trace of a call. Plain gRPC metadata is ASCII, so a text has a
//! binary twin for UTF-8.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use quorate_config::auth::token::bearer_token;
use quorate_ledger::Malformed;
use quorate_proto::v1;
use tonic::codegen::http;
use tonic::codegen::http::HeaderMap;

use crate::service::{Presented, Trace};

pub(super) fn actor(headers: &HeaderMap) -> Result<Cow<'_, [u8]>, Malformed> {
    value(headers, v1::ACTOR_KEY, v1::ACTOR_BIN_KEY)
}

pub(super) fn reason(headers: &HeaderMap) -> Result<Cow<'_, [u8]>, Malformed> {
    value(headers, v1::REASON_KEY, v1::REASON_BIN_KEY)
}

pub(super) fn trace(headers: &HeaderMap) -> Option<Trace> {
    Trace::parse(headers.get("traceparent")?.as_bytes())
}

/// For HTTP, whose plain headers can carry UTF-8.
pub(super) fn utf8<'a>(
    headers: &'a HeaderMap,
    key: &str,
    binary_key: &str,
) -> Result<Cow<'a, [u8]>, Malformed> {
    match headers.get(key).filter(|_| !headers.contains_key(binary_key)) {
        Some(plain) => Ok(plain.as_bytes().into()),
        None => value(headers, key, binary_key),
    }
}

fn value<'a>(headers: &'a HeaderMap, key: &str, binary_key: &str) -> Result<Cow<'a, [u8]>, Malformed> {
    if let Some(value) = headers.get(binary_key) {
        // Padding is optional in gRPC.
        let unpadded = value.to_str().unwrap_or("?").trim_end_matches('=');
        let decoded = BASE64_STANDARD_NO_PAD.decode(unpadded);
        return decoded.map(Cow::Owned).map_err(|_| Malformed::new(binary_key, "is not Base64"));
    }
    match headers.get(key).map_or(&[][..], |value| value.as_bytes()) {
        bytes if bytes.is_ascii() => Ok(bytes.into()),
        _ => Err(Malformed::new(
            key,
            format!("has characters that are not printable ASCII; send UTF-8 as {binary_key}"),
        )),
    }
}

/// The credentials of a call.
pub(super) fn presented<'a>(headers: &'a HeaderMap, extensions: &'a http::Extensions) -> Presented<'a> {
    let token = headers.get(http::header::AUTHORIZATION).and_then(|header| bearer_token(header.as_bytes()));
    Presented { token, origin: extensions.get() }
}
