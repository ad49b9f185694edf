//! Admission of a gRPC call, from its headers alone.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::deadline::timeout;
use quorate_proto::v1;
use tokio::time::Instant;
use tonic::Status;
use tonic::codegen::http::{HeaderMap, HeaderValue};

use crate::api::metadata;
use crate::service::{DEFAULT_TIMEOUT, Service, Session};

/// A sheddable call that has not been decoded yet.
pub(super) struct Admission {
    service: Service,
    session: Arc<Session>,
    actor: Option<HeaderValue>,
    /// `None` once the node has had to wait for the body.
    received_at: Option<Instant>,
    timeout: Duration,
}

impl Admission {
    pub(super) fn new(
        service: Service,
        session: Arc<Session>,
        received_at: Instant,
        headers: &HeaderMap,
    ) -> Self {
        let actor = match metadata::actor(headers) {
            Ok(Cow::Owned(decoded)) => HeaderValue::try_from(decoded).ok(),
            _ => headers.get(v1::ACTOR_KEY).cloned(),
        };
        Self {
            service,
            session,
            actor,
            received_at: Some(received_at),
            timeout: timeout(headers, DEFAULT_TIMEOUT),
        }
    }

    /// Time spent waiting for the client is no queueing delay.
    pub(super) fn comes_in_parts(&mut self) {
        self.received_at = None;
    }

    pub(super) fn check(&self) -> Result<(), Status> {
        // An actor that is no text is refused later, as bad input.
        let actor =
            self.actor.as_ref().and_then(|actor| str::from_utf8(actor.as_bytes()).ok()).unwrap_or_default();
        let waited = self.received_at.map_or(Duration::ZERO, |received_at| received_at.elapsed());
        Ok(self.service.admit(self.session.queue_name(actor), self.timeout, waited)?)
    }
}
