//! A command with its id and its actor.

use std::sync::Arc;

use super::Command;
use crate::access::identity_of;
use crate::retry::IdSpaces;
use crate::{Fingerprint, RequestId};

/// One command with its identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Made by the client before it sent.
    pub id: RequestId,
    /// Tells a repeat from another command under the same id.
    pub fingerprint: Fingerprint,
    /// Who asks; "" when nobody said.
    pub actor: Arc<str>,
    /// Why, for people; "" when nobody said. No rule looks at it.
    pub reason: Arc<str>,
    /// What is asked.
    pub command: Command,
}

impl Request {
    /// Whose turn it is in a fair queue: the tenant, or on an open cluster the actor.
    pub fn queue_name(&self) -> Arc<str> {
        identity_of(&self.actor).map_or_else(|| Arc::clone(&self.actor), |identity| identity.tenant().into())
    }

    /// The same with the idempotency keys of its principal; `None` if that changes nothing.
    #[inline]
    pub fn with_own_keys(&self) -> Option<Self> {
        if !self.command.has_keys() {
            return None;
        }
        let identity = identity_of(&self.actor)?;
        let mut request = self.clone();
        request.command.own_keys(&identity);
        Some(request)
    }

    /// The id under which it is remembered.
    pub fn own_id(&self) -> RequestId {
        IdSpaces::default().own(self.id, self.fingerprint, &self.actor).id
    }
}
