//! One request to a provider, with a bounded JSON answer.

use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Refusal;

const MAX_BYTES: usize = 1 << 20;
const MAX_QUOTED_BYTES: usize = 500;

/// [`Refusal::Invalid`] means that the provider has rejected the request.
pub(super) async fn json<T: DeserializeOwned>(request: reqwest::RequestBuilder) -> Result<T, Refusal> {
    let explain = |error: reqwest::Error| {
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
        Refusal::Unavailable(causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
    };
    let mut response = request.send().await.map_err(explain)?;
    let (url, status, mut body) = (response.url().clone(), response.status(), Vec::new());
    while let Some(chunk) = response.chunk().await.map_err(explain)? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_BYTES {
            return Err(Refusal::Unavailable(format!("{url} sends more than {MAX_BYTES} bytes")));
        }
    }
    // The errors of the parser are left out: they may quote a token.
    let answer = serde_json::from_slice(&body).unwrap_or(Value::Null);
    if status.is_success() && answer["error"].is_null() {
        return serde_json::from_value(answer)
            .map_err(|_| Refusal::Unavailable(format!("{url} does not answer as an OIDC provider")));
    }
    let problem = format!("{url} answers {status}{}", quote_error(&answer));
    Err(match status {
        StatusCode::OK | StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            Refusal::Invalid(problem)
        }
        _ => Refusal::Unavailable(problem),
    })
}

/// The error fields of RFC 6749, and the `message` of Kubernetes, on one line.
fn quote_error(answer: &Value) -> String {
    let fields =
        ["error", "error_description", "message"].into_iter().filter_map(|name| answer[name].as_str());
    let text: String = fields.flat_map(|text| [": ", text]).collect();
    text[..text.floor_char_boundary(MAX_QUOTED_BYTES)].replace(char::is_control, " ")
}
