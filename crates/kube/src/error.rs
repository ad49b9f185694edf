//! Why an object could not be counted.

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
    /// An object or a setting is at fault.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Later(&'static str),
}

impl Error {
    /// Whether trying again soon may help.
    pub(super) fn is_transient(&self) -> bool {
        !matches!(
            self,
            Self::Invalid(_)
                | Self::AlreadyExists(_)
                | Self::Ledger(ClientError::Rejected { .. } | ClientError::Invalid { .. })
        )
    }

    /// The reason, if the rules rejected a command.
    pub(super) fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Ledger(ClientError::Rejected { rejection, .. }) => rejection.as_ref()?.reason.as_ref(),
            _ => None,
        }
    }
}
