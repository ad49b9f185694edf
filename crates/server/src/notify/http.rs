//! Posts JSON, and signs it as Standard Webhooks specifies.

use std::error::Error;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use jiff::fmt::rfc2822::DateTimeParser;
use quorate_config::is_secure_url;
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, Url};
use ring::hmac;

use super::transport::SendError;

const MIN_KEY_BYTES: usize = 24;

type Headers = Vec<(&'static str, String)>;

pub(super) struct Endpoint {
    client: Client,
    url: Url,
}

impl Endpoint {
    pub(super) fn new(url: &str, ca: Option<&[u8]>) -> Result<Self, String> {
        let url = Url::parse(url).ok().filter(|url| is_secure_url(url.as_str()));
        let url = url.ok_or("url must be an https:// URL; http:// is for loopback only")?;
        let mut client = Client::builder()
            .redirect(Policy::none())
            .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")));
        if url.scheme() == "http" {
            client = client.no_proxy().tls_certs_only(Vec::new());
        } else if let Some(pem) = ca {
            let roots = Certificate::from_pem_bundle(pem).ok().filter(|roots| !roots.is_empty());
            client = client.tls_certs_merge(roots.ok_or("ca is not a certificate in PEM")?);
        }
        let client = client.build().map_err(|error| format!("make its client: {}", root_cause(&error)))?;
        Ok(Self { client, url })
    }

    pub(super) async fn post(&self, headers: Headers, body: String, now_ms: u64) -> Result<(), SendError> {
        let mut request = self.client.post(self.url.clone()).header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let response = request.body(body).send().await.map_err(|error| self.failure(error))?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let asked =
            response.headers().get("retry-after").and_then(|value| retry_after(value.to_str().ok()?, now_ms));
        Err(SendError {
            problem: format!("HTTP {status}"),
            is_refusal: matches!(status.as_u16(), 400 | 413 | 422),
            is_gone: status.as_u16() == 410,
            retry_after: asked.unwrap_or_default(),
        })
    }

    fn failure(&self, error: reqwest::Error) -> SendError {
        let cause = root_cause(&error.without_url());
        // An error about a certificate names the host.
        SendError::new(match self.url.host_str() {
            Some(host) => cause.replace(host, "<host>"),
            None => cause,
        })
    }
}

fn root_cause(error: &dyn Error) -> String {
    match error.source() {
        Some(source) => root_cause(source),
        None => error.to_string(),
    }
}

/// Reads a number of seconds, or a date.
fn retry_after(value: &str, now_ms: u64) -> Option<Duration> {
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let at_ms = u64::try_from(DateTimeParser::new().parse_timestamp(value).ok()?.as_millisecond()).ok()?;
    Some(Duration::from_millis(at_ms.saturating_sub(now_ms)))
}

/// Has several keys during a rotation.
pub(super) struct Signer(Vec<hmac::Key>);

impl Signer {
    pub(super) fn new(secrets: &str) -> Result<Self, String> {
        let key = |secret: &str| {
            let encoded = secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('=');
            let bytes = STANDARD_NO_PAD.decode(encoded).ok().filter(|bytes| bytes.len() >= MIN_KEY_BYTES)?;
            Some(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
        };
        let keys: Option<Vec<_>> = secrets.split_whitespace().map(key).collect();
        keys.map(Self)
            .ok_or_else(|| format!("secret must be whsec_ and at least {MIN_KEY_BYTES} bytes in base64"))
    }

    pub(super) fn headers(&self, id: String, timestamp: u64, body: &str) -> Headers {
        let content = format!("{id}.{timestamp}.{body}");
        let sign = |key: &hmac::Key| format!("v1,{}", STANDARD.encode(hmac::sign(key, content.as_bytes())));
        let signatures: Vec<_> = self.0.iter().map(sign).collect();
        vec![
            ("webhook-id", id),
            ("webhook-timestamp", timestamp.to_string()),
            ("webhook-signature", signatures.join(" ")),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let seconds = |value| retry_after(value, 60_000).map(|wait| wait.as_secs());
        assert_eq!(seconds("7"), Some(7));
        assert_eq!(seconds("Thu, 01 Jan 1970 00:01:30 GMT"), Some(30));
        assert_eq!(seconds("Thu, 01 Jan 1970 00:00:30 GMT"), Some(0));
        assert_eq!(seconds("soon"), None);
    }
}
