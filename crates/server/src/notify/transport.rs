//! One attempt to send a message, whatever the kind of channel.

use std::time::Duration;

use quorate_base::panics::Panicked;
use quorate_config::channels::{ChannelKind, ChannelSettings};

use super::http::{Endpoint, Signer};
use super::message::Message;
use super::smtp::{Mailer, Remainder};

const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";

#[derive(Debug, Default)]
pub(super) struct SendError {
    /// Free of secrets and of the receiver's own words, which may repeat them.
    pub(super) problem: String,
    /// The receiver objects to the content, so another message may pass.
    pub(super) is_refusal: bool,
    /// The receiver wants no more messages.
    pub(super) is_gone: bool,
    pub(super) retry_after: Duration,
}

impl SendError {
    pub(super) fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), ..Self::default() }
    }
}

/// A refusal, so that a notification that cannot be rendered does not block those behind it.
impl From<Panicked> for SendError {
    fn from(_: Panicked) -> Self {
        Self { is_refusal: true, ..Self::new("a bug made it panic; see the node's log") }
    }
}

pub(super) enum Transport {
    Webhook(Endpoint, Signer),
    Slack(Endpoint),
    PagerDuty { endpoint: Endpoint, routing_key: String },
    Email(Box<Mailer>),
}

impl Transport {
    pub(super) fn open(settings: &ChannelSettings) -> Result<Self, String> {
        // An error means that it is installed already.
        drop(std::sync::Arc::unwrap_or_clone(quorate_config::tls::provider()).install_default());
        let ca = settings
            .ca
            .as_ref()
            .map(std::fs::read)
            .transpose()
            .map_err(|error| format!("read ca: {error}"))?;
        let ca = ca.as_deref();
        let required = |key: &str| settings.reveal(key)?.ok_or_else(|| format!("{key} is missing"));
        Ok(match settings.kind {
            ChannelKind::Webhook => {
                Self::Webhook(Endpoint::new(&required("url")?, ca)?, Signer::new(&required("secret")?)?)
            }
            ChannelKind::Slack => Self::Slack(Endpoint::new(&required("url")?, ca)?),
            ChannelKind::PagerDuty => Self::PagerDuty {
                endpoint: Endpoint::new(settings.reveal("url")?.as_deref().unwrap_or(PAGERDUTY_URL), ca)?,
                routing_key: required("routing_key")?,
            },
            ChannelKind::Email => Self::Email(Box::new(Mailer::new(settings, ca)?)),
        })
    }

    /// The pause between two messages, after the receiver's rate limit.
    pub(super) fn pace(&self) -> Duration {
        match self {
            Self::Webhook(..) => Duration::ZERO,
            Self::PagerDuty { .. } => Duration::from_millis(500),
            Self::Slack(_) | Self::Email(_) => Duration::from_secs(1),
        }
    }

    /// The most notifications in one message, given the key `group`.
    pub(super) fn max_group(&self, group: Option<bool>) -> usize {
        match (self, group) {
            (Self::PagerDuty { .. }, _) | (Self::Webhook(..), None) | (_, Some(false)) => 1,
            (Self::Email(mailer), _) if mailer.is_personal() => 1,
            (Self::Slack(_), _) => 20,
            (Self::Webhook(..) | Self::Email(_), _) => 100,
        }
    }

    /// The caller sets the timeout.
    pub(super) async fn send(
        &self,
        message: Message<'_>,
        now_ms: u64,
    ) -> Result<Option<Remainder>, SendError> {
        let (endpoint, headers, body) = match self {
            Self::Webhook(endpoint, signer) => {
                let body = message.webhook().to_string();
                (endpoint, signer.headers(message.id(), now_ms / 1_000, &body), body)
            }
            Self::Slack(endpoint) => (endpoint, Vec::new(), message.slack().to_string()),
            Self::PagerDuty { endpoint, routing_key } => {
                (endpoint, Vec::new(), message.pagerduty(routing_key).to_string())
            }
            Self::Email(mailer) => return mailer.send(message).await,
        };
        endpoint.post(headers, body, now_ms).await.map(|()| None)
    }
}
