//! The one door to a node, whatever the transport: [`Service::execute`], [`Service::query`] and
//! [`Service::watch`], on behalf of a [`Caller`].
//!
//! An adapter finds the [`Operation`] of a call, asks [`Service::admit`] before it decodes the request, runs the
//! call under [`Operation::schedule`], and encodes the response or the [`Failure`]. Requests and responses are the
//! messages of the protos. Nothing here knows of headers, paths or connections.
//!
//! | file | subject |
//! |---|---|
//! | `operation` | the operations, and the handler of each request; generated |
//! | `caller`, `failure` | who asks; why a call fails |
//! | `access/` | authentication, permissions, and what tenants see |
//! | `admission`, `offload` | load shedding and the version gate; keeping slow calls off the workers |
//! | `command`, `response` | one ledger command, decided or as a dry run; its response |
//! | `normalize`, `lookalike` | the canonical form of what clients write; names that differ only in letter case |
//! | `charged`, `ended` | the charge of a replayed answer; whether its hold has ended |
//! | `identity` | request ids for commands that come without one |
//! | `batch`, `results` | batches and streams of commands; their encoded results |
//! | `quotas`, `query`, `usage` | reads of the state |
//! | `bookings`, `prices`, `credits`, `rates`, `cost` | reads of bookings, prices, credits and token buckets; the cost report |
//! | `standing/` | the room, obstacles and remedies of one scope |
//! | `queue` | reads of waiters and their victims |
//! | `overview`, `summary`, `allocation` | whole subtrees; a quota in brief; the check that may be stale |
//! | `cost_projection` | the projected cost, for the cost report and the analytics |
//! | `placement/` | one reservation, judged at many scopes |
//! | `insight/` | forecasts, anomalies, trends, recommendations and analytics |
//! | `envoy/` | Envoy's rate limit service |
//! | `reconcile/` | the drift between holds and an inventory, and its repair |
//! | `channels` | who may use which channel of alerts, and its status |
//! | `metrics`, `trace` | Prometheus metrics; `traceparent` in the log |
//! | `rollout`, `export` | checking a large plan; exporting one in pages |
//! | `projections`, `events`, `proofs` | reads of projections, of the event stream, of the Merkle tree |
//! | `archive` | signed states for audits; the expiry of archived events |
//! | `cluster`, `upgrade` | status and membership; forming and upgrading |
//! | `automation/` | reads of rules and alerts; the findings of alerts on forecasts and anomalies |
//! | `size`, `abbreviate` | the size limit of responses; shorter explanations |
//! | `time`, `unused_ids` | the time of the cluster; the request ids that an upgrade reopens |
//! | `read`, `refresh`, `page`, `walk` | read consistency; refresh-ahead for stale reads; pagination; scopes in path order |
//!
//! Bad input is refused here with the field named, before anything is proposed.

pub(crate) mod abbreviate;
mod access;
mod admission;
mod allocation;
mod archive;
mod audit;
pub(crate) mod automation;
mod batch;
mod bookings;
mod caller;
mod channels;
mod charged;
mod cluster;
mod command;
mod cost;
mod cost_projection;
mod credits;
mod ended;
mod envoy;
mod events;
mod export;
mod failure;
mod identity;
mod increases;
mod insight;
mod lookalike;
mod metrics;
mod normalize;
mod offload;
mod operation;
mod overview;
mod page;
mod placement;
mod price_file;
mod prices;
mod projections;
mod proofs;
mod query;
mod queue;
mod quotas;
mod rates;
mod read;
mod reconcile;
mod refresh;
mod response;
mod results;
mod rollout;
mod size;
mod standing;
mod summary;
mod time;
mod trace;
mod unused_ids;
mod upgrade;
mod usage;
mod walk;
mod what_if;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::panics::Isolated;
use quorate_config::envoy::EnvoySettings;
use quorate_ledger::command::EXTENDED_SINCE;
use quorate_node::Node;
use tokio::time::Instant;

pub(crate) use self::access::{Gate, Presented, Session};
pub(crate) use self::allocation::Lines;
pub(crate) use self::batch::EncodedBatch;
pub(crate) use self::caller::Caller;
pub(crate) use self::events::Watched;
pub(crate) use self::failure::{ErrorDetail, Failure, truncate};
pub(crate) use self::metrics::Metrics;
pub(crate) use self::normalize::text::names as normalize_names;
pub(crate) use self::operation::{Command, Operation, Query};
pub(crate) use self::summary::percent;
pub(crate) use self::trace::{Trace, info_if};
use crate::notify::Channels;

/// The timeout of a caller that sets none.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers the clients of one node. Clones share everything.
#[derive(Clone)]
pub(crate) struct Service {
    node: Arc<Node>,
    plans: Arc<rollout::Limits>,
    /// One what-if at a time: each holds two copies of the state.
    what_if: Arc<tokio::sync::Mutex<()>>,
    state_exports: Arc<tokio::sync::Semaphore>,
    last_times: Arc<identity::LastTimes>,
    metrics: Arc<Metrics>,
    refresh: Arc<refresh::Refresh>,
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
            state_exports: Arc::new(tokio::sync::Semaphore::new(archive::MAX_STATE_EXPORTS)),
            last_times: Arc::default(),
            metrics,
            refresh: Arc::default(),
            channels: Channels::default(),
            envoy: Arc::default(),
            gate,
        }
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
        let mut as_sent = normalize::text::query(&mut query);
        if let Some(exact) = as_sent.take_if(|_| self.node.state().version() < EXTENDED_SINCE) {
            query = exact;
        }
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
