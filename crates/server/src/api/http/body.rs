//! Reads the body of a request, within its limits.

use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use http_body::Body as _;
use http_body_util::BodyExt as _;
use quorate_base::reason;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::Problem;
use super::json::MAX_VALUES;

/// For a whole body.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The memory of all requests in flight, from their first byte to their answer, beyond [`FREE_BYTES`] of each.
const BUDGET_BYTES: usize = 256 << 20;

/// Large uploads cannot keep ordinary requests out.
const FREE_BYTES: usize = 32 << 10;

/// About what a JSON value takes when it is decoded.
const VALUE_BYTES: usize = 128;

/// So much of a body that is too large is read and dropped: a client that is still sending would miss the answer.
const DRAINED_BYTES: usize = 64 << 20;

pub(super) struct BodyLimits {
    pub max_bytes: usize,
    budget: Semaphore,
}

impl BodyLimits {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self { max_bytes, budget: Semaphore::new(BUDGET_BYTES) }
    }

    /// Empty, or declared as JSON. The permit is its part of the budget.
    pub(super) async fn read(
        &self,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<(Vec<u8>, SemaphorePermit<'_>), Problem> {
        let is_declared_too_large = body.size_hint().lower() > self.max_bytes as u64;
        if is_declared_too_large && headers.contains_key(header::EXPECT) {
            return Err(self.too_large());
        }
        let Ok(received) = timeout(TIMEOUT, self.receive(body)).await else {
            let detail = format!("the body did not arrive within {} seconds", TIMEOUT.as_secs());
            return Err(Problem::new(StatusCode::REQUEST_TIMEOUT, reason::BODY_TOO_SLOW, detail));
        };
        let (bytes, permit) = received?;
        // A form of another site can send any text or none, but not under this type.
        if (!bytes.is_empty() || headers.contains_key(header::CONTENT_TYPE)) && !is_json(headers) {
            let detail = "a body must be JSON, with the header Content-Type: application/json";
            return Err(Problem::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                reason::UNSUPPORTED_MEDIA_TYPE,
                detail,
            ));
        }
        Ok((bytes, permit))
    }

    async fn receive(&self, mut body: Body) -> Result<(Vec<u8>, SemaphorePermit<'_>), Problem> {
        let (mut bytes, mut length, mut values) = (Vec::new(), 0, 0);
        let mut permits = self.budget.try_acquire_many(0).expect("it is never closed");
        while let Some(frame) = body.frame().await {
            let broken = |error| {
                Problem::new(StatusCode::BAD_REQUEST, reason::MALFORMED, format!("read the body: {error}"))
            };
            let Ok(data) = frame.map_err(broken)?.into_data() else { continue };
            length += data.len();
            if length > self.max_bytes + DRAINED_BYTES {
                break;
            }
            if length > self.max_bytes {
                continue;
            }
            // An upper bound: each value follows one of these.
            values += data.iter().filter(|byte| matches!(byte, b',' | b'{' | b'[')).count();
            let cost = (length + values.min(MAX_VALUES) * VALUE_BYTES).saturating_sub(FREE_BYTES);
            if cost > 0 {
                let more = u32::try_from(cost - permits.num_permits()).unwrap_or(u32::MAX);
                permits.merge(self.budget.try_acquire_many(more).map_err(|_| overloaded())?);
            }
            bytes.extend_from_slice(&data);
        }
        if length > self.max_bytes { Err(self.too_large()) } else { Ok((bytes, permits)) }
    }

    fn too_large(&self) -> Problem {
        let detail = format!(
            "the body has more than {} bytes (client.max_message_bytes); send less at once",
            self.max_bytes
        );
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, reason::BODY_TOO_LARGE, detail)
    }
}

fn overloaded() -> Problem {
    let detail =
        "this node has too many large requests in flight; the request was not tried, and can be retried";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, reason::OVERLOADED, detail)
}

fn is_json(headers: &HeaderMap) -> bool {
    let declared =
        headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let media_type = declared.split(';').next().unwrap_or_default().trim();
    ["application/json", "application/merge-patch+json"]
        .iter()
        .any(|json| json.eq_ignore_ascii_case(media_type))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::response::IntoResponse as _;
    use futures_util::{FutureExt as _, StreamExt as _, stream};

    use super::*;

    /// So many bytes, and then nothing for ever.
    fn stalling(bytes: usize) -> Body {
        Body::from_stream(stream::iter([Ok::<_, Infallible>(vec![b' '; bytes])]).chain(stream::pending()))
    }

    fn status<T>(read: Result<T, Problem>) -> u16 {
        read.map_or_else(|problem| problem.into_response().status().as_u16(), |_| 200)
    }

    #[tokio::test(start_paused = true)]
    async fn large_bodies_share_a_budget_until_they_are_answered_or_too_slow() {
        const MOST: usize = 1 << 20;
        let limits = BodyLimits { max_bytes: MOST, budget: Semaphore::new(MOST - FREE_BYTES) };
        let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, "application/json".parse().unwrap())]);
        let of = async |byte, count| status(limits.read(&headers, vec![byte; count].into()).await);
        let mut slow = Box::pin(limits.read(&headers, stalling(MOST)));
        assert!((&mut slow).now_or_never().is_none());
        assert_eq!(
            [of(b' ', FREE_BYTES).await, of(b' ', FREE_BYTES + 1).await, of(b',', 1_000).await],
            [200, 503, 503]
        );
        assert_eq!(status(slow.await), 408);
        let unanswered = limits.read(&headers, vec![b' '; MOST].into()).await;
        assert_eq!(of(b' ', MOST).await, 503);
        drop(unanswered);
        assert_eq!([of(b' ', MOST).await, of(b' ', MOST + 1).await], [200, 413]);
    }
}
