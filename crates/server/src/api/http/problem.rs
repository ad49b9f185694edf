//! Failures as problem details (RFC 9457).

use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use quorate_base::panics::Panicked;
use quorate_base::reason;
use quorate_ledger::Malformed;
use quorate_node::ErrorKind;
use quorate_node::watch::NoEvents;
use quorate_proto::rest::v1 as rest;
use quorate_proto::v1;
use tonic::Code;

use super::json;
use crate::service::{ErrorDetail, Failure};

/// Of the text for people; the rejection has everything.
const DETAIL_CHARACTERS: usize = 4_096;

/// Somebody has to make room first.
const RETRY_FOR_ROOM: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Problem {
    status: StatusCode,
    retry_after: Option<Duration>,
    message: Box<rest::Problem>,
}

impl Problem {
    pub(super) fn new(status: StatusCode, reason: &str, detail: impl Into<String>) -> Self {
        let message =
            rest::Problem { reason: reason.to_owned(), detail: detail.into(), ..Default::default() };
        let retry_after = (status == StatusCode::SERVICE_UNAVAILABLE).then_some(Duration::ZERO);
        Self { status, retry_after, message: Box::new(message) }
    }

    /// `If-Match` does not hold.
    pub(super) fn stale(detail: String) -> Self {
        Self::new(StatusCode::PRECONDITION_FAILED, reason::VERSION_MISMATCH, detail)
    }

    pub(super) fn reason(&self) -> &str {
        &self.message.reason
    }

    pub(super) fn is_replayed(&self) -> bool {
        self.message.replayed()
    }

    /// The same failure, in other words.
    pub(super) fn reworded(mut self, reason: &str, detail: String) -> Self {
        (self.message.reason, self.message.detail) = (reason.to_owned(), detail);
        self
    }

    /// Adds what depends on the call that has failed.
    pub(super) fn of_call(mut self, is_command: bool, has_precondition: bool, now_ms: u64) -> Self {
        match self.reason() {
            reason::UNAVAILABLE if is_command => {
                let advice =
                    "it may have taken effect, and is safe to repeat only with the same Idempotency-Key";
                let detail = format!("{}; {advice}", self.message.detail);
                return self.reworded(reason::OUTCOME_UNKNOWN, detail);
            }
            reason::VERSION_MISMATCH | reason::TEMPLATE_VERSION_MISMATCH if has_precondition => {
                self.status = StatusCode::PRECONDITION_FAILED;
            }
            // The same request would be replayed again after any wait.
            reason::DENIED if !self.is_replayed() => {
                let fits_at = self.message.rejection.as_ref().and_then(fits_at_ms);
                self.retry_after = fits_at.map(|ms| Duration::from_millis(ms.saturating_sub(now_ms)));
            }
            _ => {}
        }
        self
    }

    /// On one line.
    pub(super) fn into_json(self) -> String {
        let mut message = self.message;
        message.r#type = format!("urn:quorate:problem:{}", message.reason.to_ascii_lowercase());
        let (first, rest) = message.reason.split_at(1);
        message.title = format!("{first}{}", rest.to_ascii_lowercase().replace('_', " "));
        message.status = self.status.as_u16().into();
        json::write::text(&*message)
    }
}

/// When a denied request fits, if that is known of every quota in its way.
fn fits_at_ms(rejection: &v1::Rejection) -> Option<u64> {
    let Some(v1::rejection::Reason::Denied(denied)) = &rejection.reason else { return None };
    let times = || denied.blocking.iter().map(|blocking| blocking.fits_at_ms);
    times().max().filter(|_| times().all(|time| time > 0))
}

fn status(code: Code, reason: &str) -> StatusCode {
    match (code, reason) {
        (_, reason::DENIED) => StatusCode::TOO_MANY_REQUESTS,
        // Not for want of the node's resources, and asking again does not help.
        (_, reason::UNBOOKABLE) => StatusCode::CONFLICT,
        (_, reason::LOCKED) => StatusCode::LOCKED,
        (_, reason::KEY_REUSED | reason::REQUEST_ID_REUSED) => StatusCode::UNPROCESSABLE_ENTITY,
        (_, reason::EVENTS_COMPACTED | reason::HISTORY_COMPACTED | reason::POSITION_LOST) => StatusCode::GONE,
        (Code::InvalidArgument, _) | (_, reason::UNCOUNTABLE) => StatusCode::BAD_REQUEST,
        (Code::NotFound, _) => StatusCode::NOT_FOUND,
        (Code::Unauthenticated, _) => StatusCode::UNAUTHORIZED,
        (Code::PermissionDenied, _) => StatusCode::FORBIDDEN,
        (Code::AlreadyExists | Code::FailedPrecondition | Code::Aborted | Code::OutOfRange, _) => {
            StatusCode::CONFLICT
        }
        (Code::Unavailable | Code::ResourceExhausted, _) => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let ErrorDetail { code, reason, message } = failure.detail(DETAIL_CHARACTERS);
        let mut problem = Self::new(
            status(code, &reason),
            if reason.is_empty() { reason::UNAVAILABLE } else { &reason },
            message,
        );
        problem.message.rejection = failure.rejection();
        match failure {
            Failure::Rejected { revision, replayed, .. } => {
                (problem.message.revision, problem.message.replayed) = (Some(revision), Some(replayed));
            }
            Failure::Failed(error) => match error.kind {
                ErrorKind::Compacted { earliest } => problem.message.resume_from = Some(earliest),
                ErrorKind::NoRoom { .. } => problem.retry_after = Some(RETRY_FOR_ROOM),
                ErrorKind::Overloaded | ErrorKind::Untried => problem.retry_after = Some(error.pause),
                _ => {}
            },
            Failure::NoEvents(NoEvents::Compacted { at }) => problem.message.resume_from = Some(at + 1),
            Failure::PositionLost { resume_from, .. } => problem.message.resume_from = Some(resume_from),
            _ => {}
        }
        problem
    }
}

impl From<Malformed> for Problem {
    fn from(error: Malformed) -> Self {
        Failure::from(error).into()
    }
}

impl From<Panicked> for Problem {
    fn from(panicked: Panicked) -> Self {
        Failure::from(panicked).into()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let (status, retry_after) = (self.status, self.retry_after);
        let mut response = json::write::with_type("application/problem+json", self.into_json());
        *response.status_mut() = status;
        if status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(
                header::WWW_AUTHENTICATE,
                header::HeaderValue::from_static("Bearer realm=\"quorate\""),
            );
        }
        if let Some(pause) = retry_after {
            let seconds = pause.as_secs() + u64::from(pause.subsec_nanos() > 0);
            response.headers_mut().insert(header::RETRY_AFTER, seconds.max(1).into());
        }
        response
    }
}
