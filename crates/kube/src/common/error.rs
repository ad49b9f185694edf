//! Why an object could not be counted.

use quorate_base::reason;
use quorate_client::ClientError;
use quorate_client::v1::rejection::Reason;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the ledger: {0}")]
    Ledger(#[from] ClientError),
    #[error("the API server: {0}")]
    Api(String),
    #[error("{0} already exists")]
    AlreadyExists(String),
    /// The objects that fill their owner's window.
    #[error(
        "{0} were admitted and have not appeared yet; a ResourceQuota or another webhook may refuse them"
    )]
    Throttled(String),
    /// An object or a setting is at fault.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Later(&'static str),
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Self {
        if let kube::Error::Api(status) = &error {
            return Self::Api(format!("{}: {:.500}", status.code, status.message));
        }
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |&cause| cause.source());
        let (text, cause) = (first_line(&error), causes.last().map(first_line).unwrap_or_default());
        Self::Api(if text.contains(&cause) { text } else { format!("{text}: {cause}") })
    }
}

impl Error {
    /// Whether trying again soon may help.
    pub(crate) fn is_transient(&self) -> bool {
        !matches!(
            self,
            Self::Invalid(_)
                | Self::AlreadyExists(_)
                | Self::Ledger(ClientError::Rejected { .. } | ClientError::Invalid { .. })
        )
    }

    /// Whether another replica, or the hold's expiry, came first.
    pub(crate) fn is_lost_race(&self) -> bool {
        matches!(
            self.reason(),
            Some(Reason::HoldClosed(_) | Reason::UnknownHold(_) | Reason::HoldTooSmall(_))
        ) || matches!(self.precondition(), reason::HOLD_CHANGED | reason::KEY_REUSED)
    }

    /// Whether only a lack of capacity or a lock stands against the command.
    pub(crate) fn is_denial(&self) -> bool {
        matches!(
            self,
            Self::Ledger(ClientError::Rejected { rejection: Some(rejection), .. })
                if quorate_describe::is_denial(rejection)
        )
    }

    /// Whether this is the rejection of an earlier attempt.
    pub(crate) fn is_replayed(&self) -> bool {
        matches!(self, Self::Ledger(error) if error.is_replayed())
    }

    /// The name of the precondition that failed, or "".
    pub(crate) fn precondition(&self) -> &str {
        match self.reason() {
            Some(Reason::PreconditionFailed(failed)) => &failed.reason,
            _ => "",
        }
    }

    /// The reason, if the rules rejected a command.
    pub(crate) fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Ledger(ClientError::Rejected { rejection, .. }) => rejection.as_ref()?.reason.as_ref(),
            _ => None,
        }
    }
}

/// The later lines of a YAML error quote the input, credentials included.
pub(crate) fn first_line(error: impl ToString) -> String {
    error.to_string().lines().next().unwrap_or_default().to_owned()
}
