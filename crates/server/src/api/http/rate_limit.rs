//! The headers `RateLimit` and `RateLimit-Policy`, as in draft-ietf-httpapi-ratelimit-headers-10.

use std::fmt::Write as _;

use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use prost_reflect::{DynamicMessage, Value};

use crate::service::{Caller, Operation, Service};

pub(super) const STATE: HeaderName = HeaderName::from_static("ratelimit");
pub(super) const POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// Of each header: proxies accept as little as 4 KiB for all of them.
const MAX_BYTES: usize = 1_024;

/// The largest integer of a structured field (RFC 9651).
const MAX_INTEGER: u64 = 999_999_999_999_999;

pub(super) fn is_sent_for(operation: Operation) -> bool {
    matches!(operation, Operation::Reserve | Operation::Consume)
}

/// The scopes and resources that a request takes of, flat or as lines.
pub(super) fn lines_of(request: &DynamicMessage) -> Vec<(String, String)> {
    let text = |line: &DynamicMessage, field| {
        Some(line.get_field_by_name(field)?.as_str()?.to_owned()).filter(|text| !text.is_empty())
    };
    let list = request.get_field_by_name("lines");
    let lines =
        list.as_deref().and_then(Value::as_list).unwrap_or_default().iter().filter_map(Value::as_message);
    lines.chain([request]).filter_map(|line| text(line, "scope").zip(text(line, "resource"))).collect()
}

/// Tells a grant or a denial the rates on the paths of its lines, the emptiest first.
pub(super) fn add(service: &Service, caller: &Caller, lines: &[(String, String)], response: &mut Response) {
    let status = response.status();
    if lines.is_empty() || !(status.is_success() || status == StatusCode::TOO_MANY_REQUESTS) {
        return;
    }
    let lines: Vec<_> = lines.iter().map(|(scope, resource)| (scope.as_str(), resource.as_str())).collect();
    let limits = service.rate_limits(caller, &lines);
    let (mut policies, mut states) = (String::new(), String::new());
    for limit in limits {
        let name = quoted(&limit.name);
        let [q, w, r, t] = [limit.quota, limit.window_s, limit.remaining, limit.reset_s]
            .map(|number| number.min(MAX_INTEGER));
        let comma = if states.is_empty() { "" } else { ", " };
        let (policy, state) = (format!("{comma}{name};q={q};w={w}"), format!("{comma}{name};r={r};t={t}"));
        if (policies.len() + policy.len()).max(states.len() + state.len()) <= MAX_BYTES {
            policies += &policy;
            states += &state;
        }
    }
    for (name, value) in [(POLICY, policies), (STATE, states)] {
        if !value.is_empty() {
            response.headers_mut().insert(name, HeaderValue::try_from(value).expect("it is printable ASCII"));
        }
    }
}

/// A string of a structured field has only printable ASCII; the rest is percent-encoded.
fn quoted(name: &str) -> String {
    let mut quoted = String::from('"');
    for byte in name.bytes() {
        if byte.is_ascii_graphic() && !b"\"\\%".contains(&byte) {
            quoted.push(byte.into());
        } else {
            write!(quoted, "%{byte:02X}").expect("a string has room");
        }
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_string_of_printable_ascii() {
        assert_eq!(quoted("acme/ml:api_calls"), r#""acme/ml:api_calls""#);
        assert_eq!(quoted("\u{fc} \"%\\:x"), r#""%C3%BC%20%22%25%5C:x""#);
    }
}
