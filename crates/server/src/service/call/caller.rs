//! Who asks, and until when.

use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::Malformed;
use quorate_ledger::access::Identity;
use quorate_ledger::command::MAX_REASON;
use quorate_ledger::value::{check_length, check_printable};
use quorate_proto::v1;
use tokio::time::Instant;

use super::normalize::text::nfc;
use super::sight::Sight;
use crate::service::{Operation, Session, Trace};

const CATCH_UP: Duration = Duration::from_secs(3);

#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(in crate::service) session: Arc<Session>,
    /// Narrowed to the permission of its operation.
    pub(in crate::service) sight: Sight,
    /// Recorded in events, like the reason; "" for none. It is signed with the principal.
    pub(in crate::service) actor: Arc<str>,
    pub(in crate::service) reason: Arc<str>,
    pub(in crate::service) deadline: Instant,
    /// For the replica to become as new as a read asks.
    pub(in crate::service) catch_up_timeout: Option<Duration>,
    pub(in crate::service) trace: Option<Trace>,
    /// Whether its reads count for the hit ratio.
    pub(in crate::service) counts_reads: bool,
}

impl Caller {
    /// A caller that names no actor, which is enough for calls that record nothing.
    pub(crate) fn until(session: Arc<Session>, deadline: Instant) -> Self {
        Self::of(session, Arc::default(), Arc::default(), deadline)
    }

    fn of(session: Arc<Session>, actor: Arc<str>, reason: Arc<str>, deadline: Instant) -> Self {
        let actor = match session.principal.as_str() {
            "" => actor,
            principal => session.identity().sign(if actor.is_empty() { principal } else { &actor }),
        };
        Self {
            sight: session.sight.clone(),
            session,
            actor,
            reason,
            deadline,
            catch_up_timeout: None,
            trace: None,
            counts_reads: true,
        }
    }

    /// The same under a newer session.
    pub(in crate::service) fn renewed(&self, session: Arc<Session>) -> Self {
        let renewed =
            Self::of(session, Identity::of(&self.actor).0.into(), Arc::clone(&self.reason), self.deadline);
        Self {
            catch_up_timeout: self.catch_up_timeout,
            trace: self.trace.clone(),
            counts_reads: self.counts_reads,
            ..renewed
        }
    }

    /// A long-running read has all its time in one attempt, which a node without a quorum must not use up.
    pub(in crate::service) fn reading(self, operation: Operation) -> Self {
        Self { catch_up_timeout: operation.is_long_running().then_some(CATCH_UP), ..self }
    }

    pub(crate) fn with_deadline(&self, deadline: Instant) -> Self {
        Self { deadline, ..self.clone() }
    }

    pub(crate) fn traced(self, trace: Option<Trace>) -> Self {
        Self { trace, ..self }
    }

    /// For the reads that an adapter makes on behalf of a command.
    pub(crate) fn uncounted(self) -> Self {
        Self { counts_reads: false, ..self }
    }

    /// Whose turn it is in a fair queue.
    pub(crate) fn queue_name(&self) -> &str {
        self.session.queue_name(&self.actor)
    }

    /// Validates the actor and the reason as the transport received them: UTF-8.
    pub(crate) fn new(
        session: Arc<Session>,
        actor: &[u8],
        reason: &[u8],
        deadline: Instant,
    ) -> Result<Self, Malformed> {
        let actor = printable(v1::ACTOR_KEY, actor)?;
        check_length(&actor).map_err(|problem| Malformed::new(v1::ACTOR_KEY, problem))?;
        let reason = printable(v1::REASON_KEY, reason)?;
        match reason.chars().count() {
            0..=MAX_REASON => Ok(Self::of(session, actor, reason, deadline)),
            count => {
                let problem = format!("has {count} characters; at most {MAX_REASON} are allowed");
                Err(Malformed::new(v1::REASON_KEY, problem))
            }
        }
    }
}

fn printable(field: &str, bytes: &[u8]) -> Result<Arc<str>, Malformed> {
    let text = str::from_utf8(bytes).map_err(|_| Malformed::new(field, "is not UTF-8"))?;
    check_printable(text).map_err(|problem| Malformed::new(field, problem))?;
    Ok(nfc(text).into())
}
