//! The one door to a node, whatever the transport: [`Service::execute`], [`Service::query`] and
//! [`Service::watch`], on behalf of a [`Caller`].
//!
//! An adapter finds the [`Operation`] of a call, asks [`Service::admit`] before it decodes the request, runs the
//! call under [`Operation::schedule`], and encodes the response or the [`Failure`]. Requests and responses are the
//! messages of the protos. Nothing here knows of headers, paths or connections.
//!
//! A folder uses only those below it. `operation` is the generated dispatch to their handlers.
//!
//! | folder | job |
//! |---|---|
//! | `advice` | standing, insight and what-if |
//! | `hosts` | the calls of proxies, schedulers and inventories |
//! | `admin` | the cluster itself |
//! | `write` | commands, batches, streams and dry runs |
//! | `read` | quotas, money, the pool and history |
//! | `access` | authentication, permissions and redaction |
//! | `call` | the caller, failures, pages, sizes, consistency and normalisation |
//! | `metrics` | Prometheus metrics |
//!
//! Bad input is refused here with the field named, before anything is proposed.

mod access;
mod admin;
mod advice;
mod call;
mod hosts;
mod metrics;
mod operation;
mod read;
mod write;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::panics::Isolated;
use quorate_config::envoy::EnvoySettings;
use quorate_ledger::LogTime;
use quorate_node::Node;
use tokio::time::Instant;

pub(crate) use self::access::{BeforeAuth, Gate, Presented, Watched};
pub(crate) use self::advice::findings::watch_findings;
pub(crate) use self::call::abbreviate;
pub(crate) use self::call::caller::Caller;
pub(crate) use self::call::failure::{ErrorDetail, Failure, truncate};
pub(crate) use self::call::normalize::text::names as normalize_names;
pub(crate) use self::call::session::Session;
pub(crate) use self::call::trace::{Trace, info_if};
pub(crate) use self::hosts::allocation::Lines;
pub(crate) use self::metrics::Metrics;
pub(crate) use self::metrics::quotas::percent;
pub(crate) use self::operation::{Command, Operation, Query};
pub(crate) use self::write::batch::EncodedBatch;
use crate::notify::Channels;

/// The timeout of a caller that sets none.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers the clients of one node. Clones share everything.
#[derive(Clone)]
pub(crate) struct Service {
    node: Arc<Node>,
    plans: Arc<write::rollout::Limits>,
    /// One what-if at a time: each holds two copies of the state.
    what_if: Arc<tokio::sync::Mutex<()>>,
    state_exports: Arc<tokio::sync::Semaphore>,
    last_times: Arc<write::identity::LastTimes>,
    metrics: Arc<Metrics>,
    refresh: Arc<call::refresh::Refresh>,
    channels: Channels,
    envoy: Arc<EnvoySettings>,
    gate: Arc<Gate>,
}

impl Service {
    pub(crate) fn new(node: Arc<Node>, metrics: Arc<Metrics>, gate: Arc<Gate>) -> Self {
        Self {
            node,
            plans: Arc::default(),
            what_if: Arc::default(),
            state_exports: Arc::new(tokio::sync::Semaphore::new(admin::archive::MAX_STATE_EXPORTS)),
            last_times: Arc::default(),
            metrics,
            refresh: Arc::default(),
            channels: Channels::default(),
            envoy: Arc::default(),
            gate,
        }
    }

    /// About what log time is now, without asking the leader.
    pub(crate) fn now_ms(&self) -> LogTime {
        self.node.log_time().max(self.node.clock_ms())
    }

    /// Carries out a request that may change something.
    pub(crate) async fn execute<C: Command>(
        &self,
        caller: &Caller,
        command: C,
    ) -> Result<C::Response, Failure> {
        let begun = Instant::now();
        self.until_formed(C::OPERATION, caller).await?;
        let authorized = self.authorize(caller, C::OPERATION.need(), None).await?;
        let result = command.execute(self, authorized.as_ref().unwrap_or(caller)).await;
        self.metrics.note_call(C::OPERATION, begun.elapsed());
        result
    }

    /// Answers a request that has no side effects.
    pub(crate) async fn query<Q: Query>(&self, caller: &Caller, query: Q) -> Result<Q::Response, Failure> {
        let begun = Instant::now();
        self.until_formed(Q::OPERATION, caller).await?;
        let result = if const { Q::OPERATION.is_pooled() } {
            let (service, reader) = (self.clone(), caller.clone().reading(Q::OPERATION));
            self.pooled(caller, Q::OPERATION, Box::pin(async move { service.isolated(&reader, query).await }))
                .await
        } else {
            self.isolated(caller, query).await
        };
        self.metrics.note_call(Q::OPERATION, begun.elapsed());
        result
    }

    /// The boundary of an adapter covers neither the read pool nor the reads that it makes for a command.
    async fn isolated<Q: Query>(&self, caller: &Caller, query: Q) -> Result<Q::Response, Failure> {
        Isolated::new(Q::OPERATION.name(), pin!(self.answer(caller, query))).await?
    }

    async fn answer<Q: Query>(&self, caller: &Caller, mut query: Q) -> Result<Q::Response, Failure> {
        let as_sent = call::normalize::text::query(&mut query);
        let response = self.answer_authorized(caller, query).await?;
        match as_sent {
            Some(query) if Q::is_empty_page(&response) && caller.sight.confined().is_none() => {
                Box::pin(self.answer_authorized(caller, query)).await
            }
            _ => Ok(response),
        }
    }

    /// A replica may learn of a revocation only while it catches up for the read, so the rights are compared afterwards.
    async fn answer_authorized<Q: Query>(&self, caller: &Caller, query: Q) -> Result<Q::Response, Failure> {
        loop {
            let (mut asked, need) = (query.clone(), Q::OPERATION.need());
            let authorized = self.authorize(caller, need, asked.scope_mut()).await?;
            let authorized = authorized.as_ref().unwrap_or(caller);
            let response = asked.answer(self, authorized).await;
            if self.renewed(&authorized.session)?.is_none_or(|now| now.rights == authorized.session.rights) {
                return response;
            }
        }
    }
}
