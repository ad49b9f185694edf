//! Failures that are no decision of the ledger, and their gRPC status.

use std::fmt;
use std::time::Duration;

use quorate_base::panics::Panicked;
use quorate_engine::raft::NodeId;
use quorate_engine::raft::stall::Stall;
use quorate_ledger::Revision;
use tonic::{Code, Status};

const NO_QUORUM: &str = "no quorum: this node cannot reach a majority of the voters; start the nodes that \
                                    are down, see: quorate cluster status";

/// Begins the message of a caught panic, which has no kind of its own because [`ErrorKind`] is public and exhaustive.
const PANICKED: &str = "a bug in Quorate";

/// Why a node could not do what it was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}")]
pub struct Error {
    /// Of which kind it is.
    pub kind: ErrorKind,
    /// For people: what, and what to do.
    pub problem: String,
    /// To ask again sooner is in vain, as far as this node knows.
    pub pause: Duration,
}

/// Kinds of failure that are no decision of the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// Nothing was decided as far as this node knows; the same request may be sent again.
    Unavailable,
    /// Too much is waiting already: it was not tried.
    Overloaded,
    /// Its turn did not come before its deadline, or there was nobody to decide it: it was not tried, and never will
    /// be.
    Untried,
    /// The cluster is not in a state for this.
    Refused,
    /// What was asked for makes no sense.
    Invalid,
    /// The history does not go back so far.
    Compacted {
        /// The first revision that can be read.
        earliest: Revision,
    },
    /// It has not happened yet.
    NotYet,
    /// A disk is nearly full: what takes or adds was not tried.
    NoRoom {
        /// Whose disk.
        node: NodeId,
        /// What is left on it.
        free_bytes: u64,
    },
    /// This node is broken and about to stop, or a bug has failed a read.
    Fault,
}

impl Error {
    /// An error of a kind.
    pub fn new(kind: ErrorKind, problem: impl fmt::Display) -> Self {
        Self { kind, problem: problem.to_string(), pause: Duration::ZERO }
    }

    /// A read has panicked. The cause stays in the log, since it may show the data of other tenants.
    pub fn panicked(_: Panicked) -> Self {
        Self::bug("this call panicked and changed nothing; the node goes on, and its log has the cause")
    }

    pub(super) fn bug(problem: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fault, format!("{PANICKED}: {problem}"))
    }

    /// Whether it comes of a caught panic, which a retry would only repeat.
    pub fn is_panic(&self) -> bool {
        self.kind == ErrorKind::Fault && self.problem.starts_with(PANICKED)
    }

    pub(super) fn too_late() -> Self {
        let problem = "the deadline passed while the command was queued (the cluster is overloaded or has no quorum); \
                       it was not tried, and can be retried";
        Self::new(ErrorKind::Untried, problem)
    }

    pub(super) fn stalled(stall: &Stall) -> Self {
        Self::new(ErrorKind::Untried, format!("this node is {stall}; ask another node"))
    }

    pub(super) fn unavailable(problem: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Unavailable, problem)
    }

    pub(super) fn refused(problem: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Refused, problem)
    }

    /// This node led, or thought so, and Raft says otherwise.
    pub(super) fn not_leading(leader: Option<NodeId>) -> Self {
        Self::unavailable(match leader {
            Some(leader) => format!("leadership has moved to node {leader}; try again"),
            None => NO_QUORUM.to_owned(),
        })
    }

    /// The consensus engine has ended.
    pub(super) fn stopping(cause: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fault, format!("this node is stopping: {cause}"))
    }

    /// The refusal of a request of which an earlier attempt had no answer: it holds for the last one alone.
    pub(super) fn after_an_attempt(self) -> Self {
        Self::unavailable(format!("whether an earlier attempt takes effect is unknown; since then {self}"))
    }
}

impl ErrorKind {
    /// How it is told to whoever called, node or client.
    pub fn code(self) -> Code {
        match self {
            Self::Unavailable | Self::Overloaded | Self::Untried => Code::Unavailable,
            Self::Refused => Code::FailedPrecondition,
            Self::Invalid => Code::InvalidArgument,
            Self::Compacted { .. } | Self::NotYet => Code::OutOfRange,
            Self::NoRoom { .. } => Code::ResourceExhausted,
            Self::Fault => Code::Internal,
        }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        Status::new(error.kind.code(), error.problem)
    }
}

/// What another node answered instead of doing it. Whatever is not an answer to the question
/// leaves it open, also that the answer was too large.
pub(super) fn answer(status: &Status) -> Error {
    let kind = match status.code() {
        Code::FailedPrecondition => ErrorKind::Refused,
        Code::InvalidArgument => ErrorKind::Invalid,
        _ => ErrorKind::Unavailable,
    };
    Error::new(kind, status.message())
}
