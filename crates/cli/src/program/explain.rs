//! A failure in words, in terms of the command line that caused it.

use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{ClientError, v1};
use quorate_describe as describe;
use quorate_describe::escape;
use quorate_engine::backup::BackupError;
use tonic::Code;
use uuid::Uuid;

use super::flags;
use crate::call::failure::{Failure, unimplemented_text};
use crate::render::output::{one_line, quoted};

fn explain(rejection: &v1::Rejection, invocation: &[String], now_ms: u64) -> String {
    let prefix = describe::prefix(rejection).unwrap_or("error");
    if let Some(Reason::Malformed(malformed)) = &rejection.reason
        && let Some(text) = flags::malformed_text(invocation, malformed)
    {
        return format!("{prefix}: {}\n", one_line(&text));
    }
    // An indented line adds detail to the line above it.
    let line = |reason: &String| match reason.starts_with(' ') {
        // The advice that follows names the flag.
        true => format!("{}\n", one_line(reason.trim_end_matches(", but a preemptible request would fit"))),
        false => format!("{prefix}: {}\n", one_line(reason)),
    };
    let text: String = describe::reasons_at(rejection, Some(now_ms)).iter().map(line).collect();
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
        Reason::PreconditionFailed(failed) if failed.reason == reason::UNKNOWN_HOLD_KEY => {
            "a key finds only your own holds; for the hold of another principal, give its id, or reserve with --name"
        }
        Reason::UnknownQuotas(_) if has("reserve") || has("consume") || has("run") => {
            "to set one, which may be unlimited: quorate quota set SCOPE RESOURCE LIMIT"
        }
        Reason::HasChildren(_) if has("delete") => "to delete the child scopes too, add --recursive",
        _ => return None,
    })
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

impl Failure {
    /// For standard error: what is wrong, and what can be done. Ends with a line break, unless there
    /// is nothing left to say.
    pub(crate) fn explain(&self, invocation: &[String], now_ms: u64) -> String {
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
                    "unknown: no answer arrived, so the command may have taken effect, or may still do so \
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
                    "unknown: no answer arrived, so the change may have taken effect, or may still do so \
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
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;
    use crate::call::failure::tests::rejected;
    use crate::samples::denied;

    fn words(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_denial_is_said_once() {
        assert_eq!(
            rejected(Code::ResourceExhausted, Some(denied())).explain(&[], 0),
            "denied: acme/ml  memory_gb  hard limit 20, used 0, held 16, requested 16: short by 12; \
             waiting can help\n"
        );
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
