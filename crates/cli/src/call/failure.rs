//! The failure of a verb, with its exit code and its JSON.
//!
//! Knows nothing of the verb that failed.

use std::io;

use quorate_audit::AuditError;
use quorate_base::reason;
use quorate_bench::BenchError;
use quorate_client::{ClientError, code_name, v1};
use quorate_describe as describe;
use quorate_engine::backup::BackupError;
use serde_json::json;
use thiserror::Error;
use tonic::Code;
use uuid::Uuid;

use crate::render::output::json_value;

pub(crate) const ERROR: u8 = 1;
pub(crate) const USAGE: u8 = 2;
pub(crate) const DENIED: u8 = 3;
pub(crate) const CONFLICT: u8 = 4;
pub(crate) const DIFFERS: u8 = 5;
pub(crate) const REFUSED: u8 = 6;

/// Why a verb did not do what it was told.
#[derive(Debug, Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("writing the answer: {0}")]
    Output(#[from] io::Error),
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    File(String),
    /// A file is missing, or its content is wrong.
    #[error("{0}")]
    BadFile(String),
    /// A command that makes a token has no outcome.
    #[error("no answer arrived, so the token may or may not be valid ({last})")]
    UnknownToken { token: String, last: String },
    /// What was to be verified does not fit.
    #[error("it does not verify: {0}")]
    Audit(AuditError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// Of several commands some were not tried, and may be.
    #[error("not all was done: {problem}")]
    Untried { request_id: Uuid, problem: String },
    /// A plan in parts stopped after some of them.
    #[error("{cause}")]
    Interrupted { parts: u32, parts_applied: u32, changes: u32, changes_applied: u32, cause: Box<Failure> },
    #[error("hold {0} reached its deadline in the queue; nothing was granted")]
    WaitTimedOut(u64),
    #[error("hold {0} was cancelled in the queue; nothing was granted")]
    WaitCancelled(u64),
    #[error("hold {0} has ended, and holds nothing; a new request needs a new key or request id")]
    WaitEnded(u64, v1::HoldState),
    /// Nothing could be measured.
    #[error(transparent)]
    Bench(#[from] BenchError),
    /// A refusal of something that stands in a file, at `FILE:LINE`.
    #[error("{place}: {failure}")]
    Located { place: String, failure: Box<Self> },
    /// The answer was shown, and it says itself what is wrong.
    #[error("exit code {0}")]
    Answered(u8),
}

impl Failure {
    pub(crate) fn file(path: &std::path::Path, error: &io::Error) -> Self {
        use io::ErrorKind::{InvalidData, InvalidInput, IsADirectory, NotADirectory, NotFound};
        let problem = format!("{}: {error}", path.display());
        match error.kind() {
            InvalidData | InvalidInput | IsADirectory | NotADirectory | NotFound => Self::BadFile(problem),
            _ => Self::File(problem),
        }
    }

    /// Adds to a rejection the place that `find` knows for it.
    pub(crate) fn located(self, find: impl FnOnce(&v1::Rejection) -> Option<String>) -> Self {
        let Self::Client(ClientError::Rejected { rejection: Some(rejection), .. }) = &self else {
            return self;
        };
        match find(rejection) {
            Some(place) => Self::Located { place, failure: Box::new(self) },
            None => self,
        }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Client(ClientError::Rejected { status, rejection }) => {
                rejected_code(status.code(), rejection.as_deref())
            }
            Self::Client(ClientError::Unknown { .. } | ClientError::Unavailable { .. }) => ERROR,
            Self::Output(_) | Self::Audit(_) | Self::Backup(_) | Self::Untried { .. } | Self::Bench(_) => {
                ERROR
            }
            Self::File(_) | Self::BadFile(_) | Self::UnknownToken { .. } => ERROR,
            Self::Answered(code) => *code,
            Self::WaitTimedOut(_) | Self::WaitCancelled(_) | Self::WaitEnded(..) => DENIED,
            Self::Interrupted { cause, .. } => cause.exit_code(),
            Self::Located { failure, .. } => failure.exit_code(),
            Self::Client(ClientError::Invalid { .. }) | Self::Usage(_) => USAGE,
        }
    }

    /// One JSON object that says the same to scripts; none when the answer said it.
    pub(crate) fn json(&self, is_outage: bool) -> Option<String> {
        if matches!(self, Self::Answered(_)) {
            return None;
        }
        if let Self::Interrupted { parts, parts_applied, changes, changes_applied, cause } = self {
            let mut whole: serde_json::Value = serde_json::from_str(&cause.json(is_outage)?).ok()?;
            whole["error"]["progress"] = json!({
                "parts": parts, "parts_applied": parts_applied, "changes": changes, "changes_applied": changes_applied,
            });
            return Some(whole.to_string());
        }
        if let Self::Located { place, failure } = self {
            let mut json: serde_json::Value = serde_json::from_str(&failure.json(is_outage)?).ok()?;
            json["error"]["location"] = json!(place);
            return Some(json.to_string());
        }
        let mut error = json!({ "code": self.code(), "message": self.to_string(), "rejection": null });
        match self {
            Self::Client(ClientError::Rejected { rejection: Some(rejection), .. }) => {
                // Without the details there is still the code and the message.
                error["rejection"] = json_value(rejection.as_ref()).unwrap_or_default();
            }
            Self::Untried { request_id, .. }
            | Self::Client(ClientError::Unknown { request_id: Some(request_id), .. }) => {
                error["request_id"] = json!(request_id.to_string());
            }
            Self::UnknownToken { token, .. } => error["token"] = json!(token),
            _ => {}
        }
        if let Self::Client(ClientError::Rejected { status, .. }) = self {
            error["message"] = json!(match status.code() {
                Code::Unimplemented => unimplemented_text(status.message()),
                _ => status.message(),
            });
        }
        if matches!(self, Self::Client(it) if it.is_replayed()) {
            error["replayed"] = json!(true);
        }
        if is_outage {
            error["outage"] = json!(true);
        }
        Some(json!({ "error": error }).to_string())
    }

    fn code(&self) -> &'static str {
        match self {
            Self::Client(ClientError::Rejected { status, .. }) => code_name(status.code()),
            Self::Client(ClientError::Unknown { .. }) | Self::UnknownToken { .. } => reason::UNKNOWN_OUTCOME,
            Self::Client(ClientError::Unavailable { .. }) => code_name(Code::Unavailable),
            Self::Client(ClientError::Invalid { .. }) | Self::Usage(_) | Self::BadFile(_) => {
                code_name(Code::InvalidArgument)
            }
            Self::Audit(_) | Self::Backup(BackupError::Damaged(_) | BackupError::Export(_)) => {
                reason::DOES_NOT_VERIFY
            }
            Self::Backup(BackupError::Refused(_) | BackupError::AfterTarget { .. }) => {
                code_name(Code::FailedPrecondition)
            }
            Self::Untried { .. } => reason::NOT_TRIED,
            Self::WaitTimedOut(_) | Self::WaitEnded(_, v1::HoldState::Expired) => reason::WAIT_EXPIRED,
            Self::WaitCancelled(_) | Self::WaitEnded(..) => reason::HOLD_CLOSED,
            Self::Interrupted { cause, .. } => cause.code(),
            Self::Located { failure, .. } => failure.code(),
            Self::Output(_)
            | Self::File(_)
            | Self::Bench(_)
            | Self::Backup(BackupError::Store(_) | BackupError::Failed(_))
            | Self::Answered(_) => code_name(Code::Internal),
        }
    }
}

/// The exit code of a refusal.
pub(crate) fn rejected_code(code: Code, rejection: Option<&v1::Rejection>) -> u8 {
    match code {
        _ if rejection.is_some_and(describe::is_denial) => DENIED,
        Code::InvalidArgument => USAGE,
        Code::Unauthenticated | Code::PermissionDenied => REFUSED,
        Code::Aborted | Code::AlreadyExists | Code::FailedPrecondition => CONFLICT,
        _ => ERROR,
    }
}

/// An older release says nothing with this code.
pub(crate) fn unimplemented_text(message: &str) -> &str {
    match message {
        "" => {
            "the node asked does not know this call: it runs an older release, or the address is not a client port"
        }
        message => message,
    }
}

/// Of several exit codes the one that matters most: an error hides what happened, a usage error
/// has to be repaired, a conflict needs another decision, a denial is an answer.
pub(crate) fn worst(codes: impl IntoIterator<Item = u8>) -> u8 {
    let rank =
        |code: &u8| [0, DENIED, CONFLICT, USAGE, REFUSED, ERROR].iter().position(|known| known == code);
    codes.into_iter().max_by_key(rank).unwrap_or_default()
}

#[cfg(test)]
pub(crate) mod tests {
    use quorate_client::v1::rejection::Reason;
    use tonic::Status;

    use super::*;
    use crate::samples::{denied, quota, rejection};

    pub(crate) fn rejected(code: Code, rejection: Option<v1::Rejection>) -> Failure {
        Failure::Client(ClientError::Rejected {
            status: Status::new(code, "said so"),
            rejection: rejection.map(Box::new),
        })
    }

    #[test]
    fn denied_and_locked_exit_with_3() {
        assert_eq!(rejected(Code::ResourceExhausted, Some(denied())).exit_code(), 3);
        let locked = rejection(Reason::Locked(v1::rejection::Locked { locks: vec![] }));
        assert_eq!(rejected(Code::FailedPrecondition, Some(locked)).exit_code(), 3);
    }

    #[test]
    fn a_denial_within_a_batch_is_a_denial() {
        let part = v1::rejection::PartFailed { rejection: Some(Box::new(denied())), ..Default::default() };
        let part = rejection(Reason::PartFailed(Box::new(part)));
        assert_eq!(rejected_code(Code::ResourceExhausted, Some(&part)), 3);
    }

    #[test]
    fn the_worst_of_many_is_the_one_that_says_least() {
        assert_eq!(worst([]), 0);
        assert_eq!(worst([0, 3, 0]), 3);
        assert_eq!(worst([3, 4]), 4);
        assert_eq!(worst([4, 2, 3]), 2);
        assert_eq!(worst([2, 1, 4]), 1);
    }

    #[test]
    fn an_overloaded_node_is_not_a_denial() {
        assert_eq!(rejected(Code::ResourceExhausted, None).exit_code(), 1);
    }

    #[test]
    fn conflicts_exit_with_4() {
        let mismatch = v1::rejection::VersionMismatch { quota: quota("acme"), expected: 4, actual: 5 };
        let mismatch = rejection(Reason::VersionMismatch(mismatch));
        assert_eq!(rejected(Code::Aborted, Some(mismatch)).exit_code(), 4);
        assert_eq!(rejected(Code::AlreadyExists, None).exit_code(), 4);
        assert_eq!(rejected(Code::FailedPrecondition, None).exit_code(), 4);
    }

    #[test]
    fn what_the_server_calls_malformed_is_a_usage_error() {
        assert_eq!(rejected(Code::InvalidArgument, None).exit_code(), 2);
        assert_eq!(Failure::Usage("no".into()).exit_code(), 2);
    }

    #[test]
    fn everything_else_exits_with_1() {
        assert_eq!(rejected(Code::NotFound, None).exit_code(), 1);
        assert_eq!(Failure::from(ClientError::Unavailable { last: String::new() }).exit_code(), 1);
        let unknown = ClientError::Unknown { request_id: None, last: String::new() };
        assert_eq!(Failure::from(unknown).exit_code(), 1);
        assert_eq!(Failure::from(io::Error::other("disk full")).exit_code(), 1);
    }

    #[test]
    fn a_rejection_in_json_keeps_its_details() {
        let json = rejected(Code::ResourceExhausted, Some(denied())).json(false).expect("something to say");
        let value: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
        assert_eq!(value["error"]["code"], "RESOURCE_EXHAUSTED");
        assert_eq!(value["error"]["message"], "said so");
        assert_eq!(value["error"]["rejection"]["denied"]["blocking"][0]["shortfall"], "12");
    }
}
