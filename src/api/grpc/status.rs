//! Failures as gRPC statuses.
//!
//! Every rejection carries three details: `google.rpc.ErrorInfo` (a reason for programs, with the
//! revision when the ledger decided it), the `google.rpc` message its code asks for, and
//! `quorate.v1.Rejection` with everything there is to say.

use std::collections::HashMap;
use std::time::Duration;

use prost::Message as _;
use prost::bytes::Bytes;
use tonic::Status;
use tonic_types::ErrorDetails;
use tonic_types::StatusExt as _;

use crate::codec::rejection::encode_blocking;
use crate::codec::rejection::shorten;
use crate::describe;
use crate::ledger::Malformed;
use crate::ledger::Rejection;
use crate::ledger::rejection::Blocking;
use crate::node::Error;
use crate::node::ErrorKind;
use crate::node::watch::NoEvents;
use crate::proto::unreadable;
use crate::proto::v1::ERROR_DOMAIN as DOMAIN;
use crate::service::ErrorDetail;
use crate::service::Failure;
use crate::service::truncate;

const REJECTION: &str = "type.googleapis.com/quorate.v1.Rejection";

/// Bounds of what an answer says. It travels in HTTP/2 headers, of which clients take as little as
/// 8 KiB, in base64.
const MAX_REJECTION: usize = 2_048;
const MAX_VIOLATIONS: usize = 3;
const MAX_TEXT: usize = 512;

/// When a client without an answer should ask again, at the earliest.
const RETRY: Duration = Duration::from_millis(100);

/// … and one for which there was no room: somebody has to make it.
const RETRY_FOR_ROOM: Duration = Duration::from_secs(10);

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        match &failure {
            Failure::Malformed(error) => with_rejection(&failure, bad_request(error), HashMap::new()),
            Failure::Rejected { rejection, revision, replayed, .. } => {
                let details = match innermost(rejection) {
                    Rejection::Denied(blocking) => quota_failure(blocking),
                    Rejection::Malformed(error) => bad_request(error),
                    _ => ErrorDetails::new(),
                };
                let metadata = HashMap::from([
                    ("revision".to_owned(), revision.to_string()),
                    ("replayed".to_owned(), replayed.to_string()),
                ]);
                with_rejection(&failure, details, metadata)
            }
            Failure::Failed(error) | Failure::NoEvents(NoEvents::Failed(error)) => {
                without_rejection(&failure, metadata(error.kind), retry_after(error))
            }
            Failure::NoEvents(NoEvents::Compacted { at }) => {
                without_rejection(&failure, [("compacted_at".to_owned(), at.to_string())].into(), None)
            }
            Failure::NoEvents(NoEvents::NotReached { newest, .. }) => {
                without_rejection(&failure, [("newest".to_owned(), newest.to_string())].into(), None)
            }
            Failure::Undecodable(error) => unreadable(error.clone()),
            Failure::Interrupted => {
                let ErrorDetail { code, message, .. } = failure.detail(usize::MAX);
                Status::new(code, message)
            }
        }
    }
}

fn bad_request(error: &Malformed) -> ErrorDetails {
    ErrorDetails::with_bad_request_violation(&error.field, truncate(&error.problem, MAX_TEXT))
}

fn retry_after(error: &Error) -> Option<Duration> {
    match error.kind {
        ErrorKind::Unavailable => Some(RETRY),
        ErrorKind::Overloaded | ErrorKind::Untried => Some(RETRY.max(error.pause)),
        ErrorKind::NoRoom { .. } => Some(RETRY_FOR_ROOM),
        _ => None,
    }
}

fn without_rejection(
    failure: &Failure,
    metadata: HashMap<String, String>,
    retry: Option<Duration>,
) -> Status {
    let ErrorDetail { code, reason, message } = failure.detail(usize::MAX);
    let mut details = ErrorDetails::new();
    if !reason.is_empty() {
        details.set_error_info(reason, DOMAIN, metadata);
    }
    if retry.is_some() {
        details.set_retry_info(retry);
    }
    Status::with_error_details(code, message, details)
}

fn metadata(kind: ErrorKind) -> HashMap<String, String> {
    match kind {
        ErrorKind::Compacted { earliest } => [("earliest_revision".to_owned(), earliest.to_string())].into(),
        ErrorKind::NoRoom { node, free_bytes } => HashMap::from([
            ("node_id".to_owned(), node.to_string()),
            ("free_bytes".to_owned(), free_bytes.to_string()),
        ]),
        _ => HashMap::new(),
    }
}

fn with_rejection(failure: &Failure, mut details: ErrorDetails, metadata: HashMap<String, String>) -> Status {
    let ErrorDetail { code, reason, message } = failure.detail(MAX_TEXT);
    details.set_error_info(reason, DOMAIN, metadata);
    let standard = Status::with_error_details(code, message, details);
    let mut full =
        tonic_types::pb::Status::decode(standard.details()).expect("the details were encoded one line above");
    // The message stands in the status already.
    full.message.clear();
    let mut rejection = failure.rejection().expect("only what was rejected comes here");
    shorten(&mut rejection, MAX_REJECTION);
    full.details.push(prost_types::Any { type_url: REJECTION.to_owned(), value: rejection.encode_to_vec() });
    Status::with_details(code, standard.message(), Bytes::from(full.encode_to_vec()))
}

/// The first blocking quotas; all of them are in the event.
fn quota_failure(blocking: &[Blocking]) -> ErrorDetails {
    let mut details = ErrorDetails::new();
    for blocking in blocking.iter().take(MAX_VIOLATIONS) {
        let subject = format!("{}:{}", blocking.quota.scope, blocking.quota.resource);
        let description = truncate(&describe::blocking_text(&encode_blocking(blocking), None), MAX_TEXT);
        details.add_quota_failure_violation(truncate(&subject, MAX_TEXT), description);
    }
    details
}

/// What really stood in the way: of several commands, that of the one that failed.
fn innermost(rejection: &Rejection) -> &Rejection {
    match rejection {
        Rejection::PartFailed { rejection, .. } => innermost(rejection),
        rejection => rejection,
    }
}
