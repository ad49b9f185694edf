//! What can come of a call besides an answer, and what in a gRPC status tells one from the other.
//!
//! Knows nothing of retrying or of how an error is shown.

use std::time::Duration;

use prost::Message;
use quorate_base::reason;
use quorate_proto::v1::rejection::Reason;
use quorate_proto::v1::{ERROR_DOMAIN as DOMAIN, Rejection};
use thiserror::Error;
use tonic::{Code, Status};
use tonic_types::pb;
use uuid::Uuid;

/// The reasons of a node that had too much to do to try it, and of one where its turn did not come in time.
const UNTRIED: [&str; 2] = [reason::OVERLOADED, reason::NOT_TRIED];

/// The end of the type URL under which a rejection lies in the details of a status.
const REJECTION_TYPE: &str = "/quorate.v1.Rejection";
const ERROR_INFO_TYPE: &str = "/google.rpc.ErrorInfo";
const RETRY_INFO_TYPE: &str = "/google.rpc.RetryInfo";

/// Why a call brought no answer.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The cluster decided against it; asking again with the same request_id brings the same. Without a
    /// rejection nothing was decided, and what stood in the way may pass: a disk that is nearly full.
    #[error("{}: {}", code_name(status.code()), status.message())]
    Rejected {
        /// As the node sent it.
        status: Status,
        /// The reason, when the ledger gave one.
        rejection: Option<Box<Rejection>>,
    },

    /// Time ran out after a node may have received the command, or what came back does not
    /// say what became of it: it may have happened, or may yet. A repeat with the same request_id
    /// tells.
    #[error("the outcome is unknown: {last}")]
    Unknown {
        /// The retry identity; absent for a stream, whose commands have their own, and for changes
        /// of the cluster, which have none and whose outcome `Cluster.Status` shows.
        request_id: Option<Uuid>,
        /// What the last node asked said or failed with.
        last: String,
    },

    /// No node did it and nothing was changed by this call: it was a read, or the command never left this machine or
    /// was not tried.
    #[error("no node answered: {last}")]
    Unavailable {
        /// What the last node asked said or failed with.
        last: String,
    },

    /// Something given to the client is not well formed.
    #[error("{what} {text:?}: {problem}")]
    Invalid {
        /// What was given: "endpoint", "actor".
        what: String,
        /// As it was given.
        text: String,
        /// What is wrong with it and what to write.
        problem: String,
    },
}

impl ClientError {
    /// Whether this is the rejection of an earlier attempt. Only a new key or request id is decided anew.
    pub fn is_replayed(&self) -> bool {
        matches!(self, Self::Rejected { status, .. } if Details::of(status).is_replayed)
    }

    /// The ledger's reason, if it rejected the call.
    pub fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Rejected { rejection: Some(rejection), .. } => rejection.reason.as_ref(),
            _ => None,
        }
    }
}

/// The rejection in the details of a status, if there is one.
pub fn rejection_of(status: &Status) -> Option<Rejection> {
    Details::of(status).rejection
}

/// What a node of Quorate says in the details of a status.
pub(super) struct Details {
    pub(super) rejection: Option<Rejection>,
    /// For programs.
    reason: Option<String>,
    /// When to come again.
    pause: Duration,
    is_replayed: bool,
}

impl Details {
    /// Details that cannot be read leave the code and the message, which say the same in less detail:
    /// nothing is gained by hiding those behind an error of decoding.
    pub(super) fn of(status: &Status) -> Self {
        let all = pb::Status::decode(status.details()).map(|status| status.details).unwrap_or_default();
        let info = each::<pb::ErrorInfo>(&all, ERROR_INFO_TYPE).find(|info| info.domain == DOMAIN);
        let pause = each::<pb::RetryInfo>(&all, RETRY_INFO_TYPE).find_map(|retry| retry.retry_delay);
        Self {
            rejection: each(&all, REJECTION_TYPE).next(),
            is_replayed: info
                .as_ref()
                .and_then(|info| info.metadata.get("replayed"))
                .is_some_and(|it| it == "true"),
            reason: info.map(|info| info.reason),
            pause: pause.and_then(|pause| pause.try_into().ok()).unwrap_or_default(),
        }
    }

    /// Whether a node of Quorate says it about the call, and not a proxy, or this side of the connection
    /// about the answer: a status has a code in either case, but only the first has these details.
    pub(super) fn are_told_by_quorate(&self) -> bool {
        self.rejection.is_some() || self.reason.is_some()
    }

    /// When to come again, if a node says that it has not tried it and never will.
    pub(super) fn pause_of_untried(&self) -> Option<Duration> {
        UNTRIED.contains(&self.reason.as_deref()?).then_some(self.pause)
    }

    /// Whether a bug has failed a read or a dry run, as it would on any node.
    pub(super) fn say_panicked(&self) -> bool {
        self.reason.as_deref() == Some(reason::PANICKED)
    }

    /// Whether a node had too much to do to try it.
    pub(super) fn say_overloaded(&self) -> bool {
        self.reason.as_deref() == Some(reason::OVERLOADED)
    }
}

/// Those details of a type that can be read.
fn each<T: Message + Default>(details: &[prost_types::Any], type_name: &str) -> impl Iterator<Item = T> {
    let of_the_type = details.iter().filter(move |any| any.type_url.ends_with(type_name));
    of_the_type.filter_map(|any| T::decode(&*any.value).ok())
}

/// The name of a gRPC code as the specification writes it: "RESOURCE_EXHAUSTED".
pub fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => reason::PERMISSION_DENIED,
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => reason::UNIMPLEMENTED,
        Code::Internal => "INTERNAL",
        Code::Unavailable => reason::UNAVAILABLE,
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => reason::UNAUTHENTICATED,
    }
}
