//! Failures as gRPC statuses.
//!
//! Every rejection carries three details: `google.rpc.ErrorInfo` (a reason for programs, with the
//! revision when the ledger decided it), the `google.rpc` message its code asks for, and
//! `quorate.v1.Rejection` with everything there is to say. The details repeat the code and the message, which
//! clients check or show.

use std::collections::HashMap;
use std::time::Duration;

use prost::Message as _;
use prost::bytes::Bytes;
use quorate_codec::rejection::encode_blocking;
use quorate_describe as describe;
use quorate_ledger::outcome::Blocking;
use quorate_ledger::{Malformed, Rejection};
use quorate_node::watch::NoEvents;
use quorate_node::{Error, ErrorKind};
use quorate_proto::unreadable;
use quorate_proto::v1::ERROR_DOMAIN as DOMAIN;
use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::service::{ErrorDetail, Failure, abbreviate, truncate};

const REJECTION: &str = "type.googleapis.com/quorate.v1.Rejection";

/// A status travels in HTTP/2 headers, of which clients accept as little as 8 KiB. The rest is for the other headers,
/// and for those of proxies.
const MAX_STATUS_BYTES: usize = 7 << 10;

/// Bounds of the parts of a status.
#[derive(Clone, Copy)]
struct Budget {
    /// Of each text for people.
    characters: usize,
    /// Of `QuotaFailure`.
    violations: usize,
    /// Of the list in the rejection, and of each of its texts.
    list_bytes: usize,
    text_bytes: usize,
}

/// Tried in turn until a status fits. The last fits whatever there is to say.
const BUDGETS: [Budget; 3] = [
    Budget { characters: 512, violations: 3, list_bytes: 2_048, text_bytes: usize::MAX },
    Budget { characters: 256, violations: 1, list_bytes: 1_024, text_bytes: 1_024 },
    Budget { characters: 128, violations: 1, list_bytes: 0, text_bytes: 256 },
];

/// When a client without an answer should ask again, at the earliest.
const RETRY: Duration = Duration::from_millis(100);

/// … and one for which there was no room: somebody has to make it.
const RETRY_FOR_ROOM: Duration = Duration::from_secs(10);

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        let [larger @ .., smallest] = BUDGETS;
        // Other messages than those of rejections stand nowhere else, so they are cut only if they must be.
        let uncut = Budget { characters: usize::MAX, ..smallest };
        let is_rejection = matches!(failure, Failure::Malformed(_) | Failure::Rejected { .. });
        let budgets = (!is_rejection).then_some(uncut).into_iter().chain(larger);
        let fitting = budgets.map(|budget| status(&failure, budget)).find(fits);
        fitting.unwrap_or_else(|| status(&failure, smallest))
    }
}

/// The message is percent-encoded, and the details, which repeat it, are in Base64.
fn fits(status: &Status) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/.,:;-_()".contains(&byte);
    let message: usize = status.message().bytes().map(|byte| if is_plain(byte) { 1 } else { 3 }).sum();
    message + status.details().len().div_ceil(3) * 4 <= MAX_STATUS_BYTES
}

fn status(failure: &Failure, budget: Budget) -> Status {
    let plain = |metadata, retry| without_rejection(failure, metadata, retry, budget);
    match failure {
        Failure::Malformed(error) => {
            with_rejection(failure, bad_request(error, budget), HashMap::new(), budget)
        }
        Failure::Rejected { rejection, revision, replayed, .. } => {
            let details = match innermost(rejection) {
                Rejection::Denied(blocking) => quota_failure(blocking, budget),
                Rejection::Malformed(error) => bad_request(error, budget),
                _ => ErrorDetails::new(),
            };
            let metadata = HashMap::from([
                ("revision".to_owned(), revision.to_string()),
                ("replayed".to_owned(), replayed.to_string()),
            ]);
            with_rejection(failure, details, metadata, budget)
        }
        Failure::Failed(error) | Failure::NoEvents(NoEvents::Failed(error)) => {
            plain(metadata(error.kind), retry_after(error))
        }
        Failure::NoEvents(NoEvents::Compacted { at }) => {
            plain([("compacted_at".to_owned(), at.to_string())].into(), None)
        }
        Failure::NoEvents(NoEvents::NotReached { newest, .. }) => {
            plain([("newest".to_owned(), newest.to_string())].into(), None)
        }
        Failure::PositionLost { resume_from, .. } => {
            plain([("resume_from".to_owned(), resume_from.to_string())].into(), None)
        }
        Failure::Undecodable(error) => unreadable(error.clone()),
        Failure::Interrupted => {
            let ErrorDetail { code, message, .. } = failure.detail(budget.characters);
            Status::new(code, message)
        }
    }
}

fn bad_request(error: &Malformed, budget: Budget) -> ErrorDetails {
    let problem = quorate_describe::problem_text(&error.field, &error.problem);
    ErrorDetails::with_bad_request_violation(&error.field, truncate(&problem, budget.characters))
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
    budget: Budget,
) -> Status {
    let ErrorDetail { code, reason, message } = failure.detail(budget.characters);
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

fn with_rejection(
    failure: &Failure,
    mut details: ErrorDetails,
    metadata: HashMap<String, String>,
    budget: Budget,
) -> Status {
    let ErrorDetail { code, reason, message } = failure.detail(budget.characters);
    details.set_error_info(reason, DOMAIN, metadata);
    let standard = Status::with_error_details(code, message, details);
    let mut full =
        tonic_types::pb::Status::decode(standard.details()).expect("the details were encoded one line above");
    let mut rejection = failure.rejection().expect("only what was rejected comes here");
    abbreviate::rejection(&mut rejection, budget.list_bytes, budget.text_bytes);
    full.details.push(prost_types::Any { type_url: REJECTION.to_owned(), value: rejection.encode_to_vec() });
    Status::with_details(code, standard.message(), Bytes::from(full.encode_to_vec()))
}

/// The first blocking quotas; all of them are in the event.
fn quota_failure(blocking: &[Blocking], budget: Budget) -> ErrorDetails {
    let mut details = ErrorDetails::new();
    for blocking in blocking.iter().take(budget.violations) {
        let subject = format!("{}:{}", blocking.quota.scope, blocking.quota.resource);
        let description =
            truncate(&describe::blocking_text(&encode_blocking(blocking), None), budget.characters);
        details.add_quota_failure_violation(truncate(&subject, budget.characters), description);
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
