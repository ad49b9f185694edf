//! What goes wrong on the command line: its exit code, its words for people, its JSON for scripts.
//!
//! Knows nothing of the verb that failed.

use std::io;

use quorate_audit::AuditError;
use quorate_bench::BenchError;
use quorate_client::v1::rejection::Reason;
use quorate_client::{ClientError, code_name, v1};
use quorate_describe as describe;
use quorate_describe::escape;
use quorate_engine::backup::BackupError;
use serde_json::json;
use thiserror::Error;
use tonic::Code;
use uuid::Uuid;

use super::flags;
use super::output::{json_value, one_line};

pub(super) const ERROR: u8 = 1;
pub(super) const USAGE: u8 = 2;
pub(super) const DENIED: u8 = 3;
pub(super) const CONFLICT: u8 = 4;
pub(super) const DIFFERS: u8 = 5;
pub(super) const REFUSED: u8 = 6;

/// Why a verb did not do what it was told.
#[derive(Debug, Error)]
pub(super) enum Failure {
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
    #[error("no answer says whether the token is valid now ({last})")]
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
    pub(super) fn file(path: &std::path::Path, error: &io::Error) -> Self {
        use io::ErrorKind::{InvalidData, InvalidInput, IsADirectory, NotADirectory, NotFound};
        let problem = format!("{}: {error}", path.display());
        match error.kind() {
            InvalidData | InvalidInput | IsADirectory | NotADirectory | NotFound => Self::BadFile(problem),
            _ => Self::File(problem),
        }
    }

    /// Adds to a rejection the place that `find` knows for it.
    pub(super) fn located(self, find: impl FnOnce(&v1::Rejection) -> Option<String>) -> Self {
        let Self::Client(ClientError::Rejected { rejection: Some(rejection), .. }) = &self else {
            return self;
        };
        match find(rejection) {
            Some(place) => Self::Located { place, failure: Box::new(self) },
            None => self,
        }
    }

    pub(super) fn exit_code(&self) -> u8 {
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

    /// For standard error: what is wrong, and what can be done. Ends with a line break, unless there
    /// is nothing left to say.
    pub(super) fn explain(&self, invocation: &[String], now_ms: u64) -> String {
        match self {
            Self::Answered(_) => String::new(),
            Self::WaitTimedOut(_) | Self::WaitCancelled(_) | Self::WaitEnded(..) => {
                format!("denied: {self}\n")
            }
            Self::UnknownToken { token, .. } => format!(
                "unknown: {self}\ntoken: {token}\nto learn the outcome, run with that token: quorate auth whoami\n"
            ),
            Self::Interrupted { parts, parts_applied, changes, changes_applied, cause } => format!(
                "{}stopped after {parts_applied} of {parts} parts, with {changes_applied} of {changes} changes confirmed; \
                 repeat the command to apply the rest\n",
                cause.explain(invocation, now_ms)
            ),
            Self::Backup(BackupError::Refused(lines)) => format!("error: {lines}\n"),
            Self::Located { place, failure } => {
                failure.explain(invocation, now_ms).replacen(": ", &format!(": {}: ", one_line(place)), 1)
            }
            Self::Client(error @ ClientError::Rejected { rejection: Some(rejection), .. }) => {
                match describe::replayed_denial(rejection).filter(|_| error.is_replayed()) {
                    Some(lines) => {
                        lines.iter().map(|line| one_line(line)).collect::<Vec<_>>().join("\n  ") + "\n"
                    }
                    None => explain(rejection, invocation, now_ms),
                }
            }
            Self::Client(ClientError::Rejected { status, .. }) if status.code() == Code::Unimplemented => {
                format!("error: {}\n", unimplemented_text(status.message()))
            }
            Self::Client(ClientError::Unknown { request_id: Some(request_id), last }) => {
                let input = input(invocation);
                format!(
                    "unknown: no answer says what became of the command; it may have happened or may yet \
                     ({last})\n\
                     request id: {request_id}\n\
                     to learn the outcome, repeat the command{input}; it takes effect at most once:\n  {}\n",
                    repeat(invocation, *request_id)
                )
            }
            Self::Client(ClientError::Unknown { request_id: None, last }) => {
                let of = if invocation.iter().any(|word| word == "projection") {
                    "projection list"
                } else if invocation.iter().any(|word| word == "reconcile") {
                    "reconcile, with the same arguments; nothing is repaired twice"
                } else {
                    "cluster status"
                };
                format!(
                    "unknown: no answer says what became of the change; it may have happened or may yet \
                     ({last})\n\
                     to learn the outcome: quorate {of}\n"
                )
            }
            Self::Untried { request_id, .. } => {
                let input = input(invocation);
                format!(
                    "error: {self}\n\
                     request id: {request_id}\n\
                     to have the rest done, repeat the command{input}; nothing is done twice:\n  {}\n",
                    repeat(invocation, *request_id)
                )
            }
            Self::Client(ClientError::Unavailable { .. }) => {
                if self.to_string().contains("quorate cluster ") {
                    // A node has said what to do.
                    return format!("error: {self}\n");
                }
                if self.to_string().contains("TLS handshake") {
                    return format!(
                        "error: {self}\ncheck --ca-cert, and that the nodes speak TLS under this name\n"
                    );
                }
                if self.to_string().contains("received fatal alert") {
                    return format!(
                        "error: {self}\nthe node refused the TLS handshake: check --client-cert\n"
                    );
                }
                format!("error: {self}\ncheck that the cluster runs, or name its nodes with --endpoints\n")
            }
            // It may end with the log of a node.
            Self::Bench(error) => format!("error: {error}\n"),
            other => format!("error: {}\n", escape::message(&other.to_string())),
        }
    }

    /// One JSON object that says the same to scripts; none when the answer said it.
    pub(super) fn json(&self, is_outage: bool) -> Option<String> {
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
            Self::Client(ClientError::Unknown { .. }) | Self::UnknownToken { .. } => "UNKNOWN_OUTCOME",
            Self::Client(ClientError::Unavailable { .. }) => code_name(Code::Unavailable),
            Self::Client(ClientError::Invalid { .. }) | Self::Usage(_) | Self::BadFile(_) => {
                code_name(Code::InvalidArgument)
            }
            Self::Audit(_) | Self::Backup(BackupError::Damaged(_) | BackupError::Export(_)) => {
                "DOES_NOT_VERIFY"
            }
            Self::Backup(BackupError::Refused(_)) => code_name(Code::FailedPrecondition),
            Self::Untried { .. } => "NOT_TRIED",
            Self::WaitTimedOut(_) | Self::WaitEnded(_, v1::HoldState::Expired) => "WAIT_EXPIRED",
            Self::WaitCancelled(_) | Self::WaitEnded(..) => "HOLD_CLOSED",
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
pub(super) fn rejected_code(code: Code, rejection: Option<&v1::Rejection>) -> u8 {
    match code {
        _ if rejection.is_some_and(describe::is_denial) => DENIED,
        Code::InvalidArgument => USAGE,
        Code::Unauthenticated | Code::PermissionDenied => REFUSED,
        Code::Aborted | Code::AlreadyExists | Code::FailedPrecondition => CONFLICT,
        _ => ERROR,
    }
}

/// An older release says nothing with this code.
fn unimplemented_text(message: &str) -> &str {
    match message {
        "" => {
            "the node asked does not know this call: it runs an older release, or the address is not a client port"
        }
        message => message,
    }
}

fn explain(rejection: &v1::Rejection, invocation: &[String], now_ms: u64) -> String {
    let label = describe::label(rejection);
    if let Some(Reason::Malformed(malformed)) = &rejection.reason
        && let Some(text) = flags::malformed_text(invocation, malformed)
    {
        return format!("{label}: {}\n", one_line(&text));
    }
    let reasons = describe::reasons_at(rejection, Some(now_ms));
    let reasons: Vec<String> = reasons.iter().map(|reason| one_line(reason)).collect();
    let text = match &rejection.reason {
        Some(Reason::Denied(denied)) => {
            let lines: String = reasons.iter().map(|reason| format!("  {reason}\n")).collect();
            format!("{label}: {}\n{lines}", one_line(&describe::denial_headline(denied)))
        }
        _ => reasons.iter().map(|reason| format!("{label}: {reason}\n")).collect(),
    };
    match rejection.reason.as_ref().and_then(|reason| hint(reason, invocation)) {
        Some(hint) => format!("{text}{hint}\n"),
        None => text,
    }
}

fn hint(reason: &Reason, invocation: &[String]) -> Option<&'static str> {
    let has = |word: &str| invocation.iter().any(|given| given == word);
    let is_lease = has("lease") && (has("report") || has("close"));
    Some(match reason {
        Reason::HoldClosed(_) if is_lease => {
            "this use was not recorded; a lease that expired was charged in full, see: quorate history hold ID"
        }
        Reason::Denied(_) if is_lease => {
            "the rest of the lease does not fit at the current price; close it before it expires, or it is charged in full"
        }
        Reason::Locked(_) if is_lease => "close the lease before it expires, or it is charged in full",
        Reason::HoldClosed(closed)
            if closed.state() == v1::HoldState::Expired && has("commit") && !has("--actual") =>
        {
            "to record budget that was used all the same, commit its lines with --actual"
        }
        Reason::PreconditionFailed(failed) if failed.reason == "UNKNOWN_HOLD_KEY" => {
            "keys are per principal: name another's hold by its id, or reserve with --name"
        }
        _ => return None,
    })
}

/// Of several exit codes the one that matters most: an error hides what happened, a usage error
/// has to be repaired, a conflict needs another decision, a denial is an answer.
pub(super) fn worst(codes: impl IntoIterator<Item = u8>) -> u8 {
    let rank =
        |code: &u8| [0, DENIED, CONFLICT, USAGE, REFUSED, ERROR].iter().position(|known| known == code);
    codes.into_iter().max_by_key(rank).unwrap_or_default()
}

/// The command line that repeats this one under the same request id.
fn repeat(invocation: &[String], request_id: Uuid) -> String {
    let given = invocation.iter().any(|word| word == "--request-id" || word.starts_with("--request-id="));
    let mut words = vec!["quorate".to_owned()];
    if !given {
        // In front, where no `--` can turn it into an argument of the verb.
        words.push(format!("--request-id {request_id}"));
    }
    words.extend(invocation.iter().map(|word| quoted(word)));
    words.join(" ")
}

/// What must be given again besides the command line.
fn input(invocation: &[String]) -> &'static str {
    if reads_input(invocation) { " with the same input" } else { "" }
}

/// Whether the command read standard input, which is gone: the line alone does not repeat it.
fn reads_input(invocation: &[String]) -> bool {
    let names = invocation.iter().zip(invocation.iter().skip(1));
    names.into_iter().any(|(name, file)| ["-f", "--file"].contains(&name.as_str()) && file == "-")
        || invocation.iter().any(|word| ["-f-", "-f=-", "--file=-"].contains(&word.as_str()))
}

/// A word as a POSIX shell reads it back.
fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@,+%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    if word.contains(escape::is_unprintable) {
        let bytes = word.bytes().map(|byte| match byte {
            b' '..=b'~' if !matches!(byte, b'\'' | b'\\') => char::from(byte).to_string(),
            _ => format!("\\{byte:03o}"),
        });
        return format!("$'{}'", bytes.collect::<String>());
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;
    use crate::samples::{denied, quota, rejection};

    fn rejected(code: Code, rejection: Option<v1::Rejection>) -> Failure {
        Failure::Client(ClientError::Rejected {
            status: Status::new(code, "said so"),
            rejection: rejection.map(Box::new),
        })
    }

    fn words(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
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
    fn a_denial_explains_itself_line_by_line() {
        assert_eq!(
            rejected(Code::ResourceExhausted, Some(denied())).explain(&[], 0),
            "denied: acme/ml has no room for 16 memory_gb; nothing was done\n  \
             acme/ml  memory_gb  hard limit 20, used 0, held 16, requested 16: short by 12; \
             waiting can help\n"
        );
    }

    #[test]
    fn a_rejection_in_json_keeps_its_details() {
        let json = rejected(Code::ResourceExhausted, Some(denied())).json(false).expect("something to say");
        let value: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
        assert_eq!(value["error"]["code"], "RESOURCE_EXHAUSTED");
        assert_eq!(value["error"]["message"], "said so");
        assert_eq!(value["error"]["rejection"]["denied"]["blocking"][0]["shortfall"], "12");
    }

    #[test]
    fn an_unknown_outcome_says_how_to_repeat_the_command() {
        let request_id = quorate_client::new_request_id();
        let unknown = ClientError::Unknown { request_id: Some(request_id), last: "silence".into() };
        let text = Failure::from(unknown).explain(&words("quota lock acme gpu --reason it's"), 0);
        let line = format!("  quorate --request-id {request_id} quota lock acme gpu --reason 'it'\\''s'\n");
        assert!(text.contains(&format!("request id: {request_id}\n")) && text.ends_with(&line), "{text}");
    }

    #[test]
    fn a_repeat_of_what_was_read_from_standard_input_says_that_it_needs_it() {
        let unknown = ClientError::Unknown { request_id: Some(Uuid::nil()), last: "silence".into() };
        let failure = Failure::from(unknown);
        for line in ["batch -f -", "apply --file - --timeout 1s", "batch -f-", "apply --file=-"] {
            assert!(failure.explain(&words(line), 0).contains("repeat the command with the same input;"));
        }
        assert!(failure.explain(&words("batch -f file"), 0).contains("repeat the command;"));
    }

    #[test]
    fn a_repeated_word_keeps_its_value_and_has_nothing_unprintable() {
        assert_eq!(quoted("org/oidc|Müller:gpu=1"), "'org/oidc|Müller:gpu=1'");
        assert_eq!(quoted("it's\n\u{202e}1"), r"$'it\047s\012\342\200\2561'");
    }

    #[test]
    fn a_repeat_of_a_repeat_has_one_request_id() {
        let request_id = quorate_client::new_request_id();
        let invocation = words(&format!("--request-id={request_id} commit 3"));
        assert_eq!(repeat(&invocation, request_id), format!("quorate --request-id={request_id} commit 3"));
    }
}
