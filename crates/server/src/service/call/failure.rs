//! Why a call fails, and the code, reason and message that every transport reports for it.
//!
//! Codes are those of `google.rpc.Code`, which results within a batch carry too.

use quorate_base::panics::Panicked;
use quorate_base::reason;
use quorate_codec::rejection;
use quorate_describe as describe;
use quorate_ledger::{Malformed, Rejection, Revision};
use quorate_node as node;
use quorate_node::ErrorKind;
use quorate_node::watch::NoEvents;
use quorate_proto::v1;
use tonic::Code;

#[derive(Debug)]
pub(crate) enum Failure {
    /// Bad input, found before the log.
    Malformed(Malformed),
    /// The ledger decided against it, or does not have what a query names.
    Rejected {
        rejection: Box<Rejection>,
        /// Of a denial, when they were asked for: per blocking quota.
        holders: Vec<Explanation>,
        revision: Revision,
        replayed: bool,
    },
    /// Not done, or not known to be.
    Failed(node::Error),
    /// The events that a reader wants are not there.
    NoEvents(NoEvents),
    /// A reader has seen events that a restore or a recovery has lost, or may have.
    PositionLost { resume_from: Revision, problem: String },
    /// A batch, or a command of a stream, is not valid protobuf.
    Undecodable(prost::DecodeError),
    /// A stream of commands ends because one of them has no outcome.
    Interrupted,
}

/// What the state adds to one quota of a denial; no event has it.
#[derive(Debug, Default)]
pub(crate) struct Explanation {
    pub holders: Vec<v1::Holder>,
    pub period_ends_at_ms: u64,
    /// Of a cap.
    pub window: String,
    pub selector: String,
    /// When bookings are in the way, and which.
    pub booked: (u64, Vec<u64>),
}

impl From<Malformed> for Failure {
    fn from(error: Malformed) -> Self {
        Self::Malformed(error)
    }
}

impl From<node::Error> for Failure {
    fn from(error: node::Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Panicked> for Failure {
    fn from(panicked: Panicked) -> Self {
        Self::Failed(node::Error::panicked(panicked))
    }
}

impl From<NoEvents> for Failure {
    fn from(error: NoEvents) -> Self {
        match error {
            NoEvents::Failed(error) => Self::Failed(error),
            error => Self::NoEvents(error),
        }
    }
}

pub(crate) struct ErrorDetail {
    pub code: Code,
    /// For programs; "" when the outcome of a command is unknown.
    pub reason: String,
    /// For people.
    pub message: String,
}

impl Failure {
    pub(in crate::service) fn rejected(
        rejection: Box<Rejection>,
        revision: Revision,
        replayed: bool,
    ) -> Self {
        Self::Rejected { rejection, holders: Vec::new(), revision, replayed }
    }

    /// A query names something that is not there at a revision.
    pub(in crate::service) fn not_found(rejection: Rejection, revision: Revision) -> Self {
        Self::rejected(Box::new(rejection), revision, false)
    }

    /// Of bad input: names the field as the request of an adapter has it.
    pub(crate) fn renamed(mut self, rename: impl Fn(&str) -> Option<&str>) -> Self {
        let malformed = match &mut self {
            Self::Malformed(malformed) => Some(malformed),
            Self::Rejected { rejection, .. } => match &mut **rejection {
                Rejection::Malformed(malformed) => Some(malformed),
                _ => None,
            },
            _ => None,
        };
        if let Some(malformed) = malformed
            && let Some(field) = rename(&malformed.field)
        {
            malformed.field = field.to_owned();
        }
        self
    }

    /// Of a read that a command waits for: the command's outcome is not in doubt.
    pub(crate) fn before_command(self) -> Self {
        match self {
            Self::Failed(error) if error.kind == ErrorKind::Unavailable => {
                node::Error::new(ErrorKind::Untried, format!("it was not tried: {error}")).into()
            }
            other => other,
        }
    }

    /// The whole message of a rejection; `None` when there is none.
    pub(crate) fn rejection(&self) -> Option<v1::Rejection> {
        let (rejection, holders) = match self {
            Self::Malformed(error) => (&Rejection::Malformed(error.clone()), &[][..]),
            Self::Rejected { rejection, holders, .. } => (&**rejection, &holders[..]),
            Self::Failed(_)
            | Self::NoEvents(_)
            | Self::PositionLost { .. }
            | Self::Undecodable(_)
            | Self::Interrupted => return None,
        };
        let mut message = rejection::encode(rejection);
        if let Some(v1::rejection::Reason::Denied(denied)) = &mut message.reason {
            for (blocking, holders) in denied.blocking.iter_mut().zip(holders) {
                blocking.largest_holders.clone_from(&holders.holders);
                blocking.window.clone_from(&holders.window);
                blocking.selector.clone_from(&holders.selector);
                blocking.period_ends_at_ms = holders.period_ends_at_ms;
                (blocking.booked_at_ms, blocking.booking_ids) = holders.booked.clone();
            }
        }
        reword(&mut message);
        Some(message)
    }

    /// With a message of at most so many characters.
    pub(crate) fn detail(&self, characters: usize) -> ErrorDetail {
        let mut encoded;
        let (code, reason, message) = match self {
            Self::Malformed(error) => {
                let rejection = rejection::encode(&Rejection::Malformed(error.clone()));
                (Code::InvalidArgument, reason::MALFORMED, describe::sentence(&rejection))
            }
            Self::Rejected { rejection, holders, replayed, .. } => {
                encoded = rejection::encode(rejection);
                if let Some(v1::rejection::Reason::Denied(denied)) = &mut encoded.reason {
                    for (blocking, explanation) in denied.blocking.iter_mut().zip(holders) {
                        blocking.window.clone_from(&explanation.window);
                        blocking.selector.clone_from(&explanation.selector);
                    }
                }
                // Text is longer than the message that it describes, so the rest would be cut anyway.
                rejection::shorten(&mut encoded, characters);
                let replay = replayed.then(|| describe::replayed_denial(&encoded)).flatten();
                let text = replay.map_or_else(|| describe::sentence(&encoded), |lines| lines.join("; "));
                let reason = describe::reason_of(&encoded).unwrap_or_default();
                (reason::code(reason), reason, text)
            }
            Self::Failed(error) | Self::NoEvents(NoEvents::Failed(error)) => {
                (error.kind.code(), failure_reason(error), error.problem.clone())
            }
            Self::NoEvents(error @ NoEvents::Compacted { .. }) => {
                (Code::OutOfRange, reason::EVENTS_COMPACTED, error.to_string())
            }
            Self::NoEvents(error @ NoEvents::NotReached { .. }) => {
                (Code::OutOfRange, reason::REVISION_NOT_REACHED, error.to_string())
            }
            Self::PositionLost { problem, .. } => (Code::OutOfRange, reason::POSITION_LOST, problem.clone()),
            Self::Undecodable(error) => (Code::Internal, "", error.to_string()),
            Self::Interrupted => {
                let problem = "a command has no outcome, and those after it were not tried; send them again in \
                               another stream, under the same request ids";
                (Code::Unavailable, "", problem.to_owned())
            }
        };
        let message = truncate(&describe::escape::lines(&message), characters);
        ErrorDetail { code, reason: reason.to_owned(), message }
    }
}

/// Events keep their wording, since they must verify.
fn reword(rejection: &mut v1::Rejection) {
    match &mut rejection.reason {
        Some(v1::rejection::Reason::Malformed(it)) => {
            it.problem = describe::problem_text(&it.field, &it.problem);
        }
        Some(v1::rejection::Reason::PartFailed(part)) => {
            part.rejection.iter_mut().for_each(|it| reword(it));
        }
        _ => {}
    }
}

/// At most so many characters, and an ellipsis if there were more.
pub(crate) fn truncate(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn failure_reason(error: &node::Error) -> &'static str {
    match error.kind {
        ErrorKind::Unavailable => "",
        ErrorKind::Overloaded => reason::OVERLOADED,
        ErrorKind::Untried => reason::NOT_TRIED,
        ErrorKind::Refused => reason::REFUSED,
        ErrorKind::Invalid => reason::INVALID,
        ErrorKind::Compacted { .. } => reason::HISTORY_COMPACTED,
        ErrorKind::NotYet => reason::NOT_YET,
        ErrorKind::NoRoom { .. } => reason::DISK_NEARLY_FULL,
        ErrorKind::Fault if error.is_panic() => reason::PANICKED,
        ErrorKind::Fault => reason::FAULT,
    }
}
