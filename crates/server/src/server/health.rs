//! The gRPC health service, and `/ready`: a node is SERVING while it can complete a linearizable read, and is not stalled.
//!
//! Knowing a leader is not enough: a node that is cut off remembers the last one, and a leader without a quorum
//! keeps its role. The read shows that a quorum confirms the leader and that this node keeps up with the log.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, stream};
use quorate_node::Node;
use quorate_proto as proto;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse, health_server};

/// The pause between probes. With the timeout it bounds how long a node without a quorum stays SERVING.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Longer than an election, so that a failover does not take every node out of the load balancer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a check waits for the first probe. Health checkers commonly time out after a second.
const FIRST_ANSWER: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Unprobed,
    Serving,
    NotServing,
    /// Final.
    Stopping,
}

/// The health of one node. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Health(Arc<Shared>);

struct Shared {
    state: watch::Sender<State>,
    asked: Notify,
}

impl Default for Shared {
    fn default() -> Self {
        Self { state: watch::Sender::new(State::Unprobed), asked: Notify::new() }
    }
}

impl Health {
    /// Probes for ever, from the first check on: a cluster that nobody checks sends no probes.
    pub(super) async fn probe(self, node: Arc<Node>) {
        self.0.asked.notified().await;
        loop {
            let read = node.linearize(Instant::now() + PROBE_TIMEOUT).await;
            let read = node.check_progress().and(read);
            let next = if read.is_ok() { State::Serving } else { State::NotServing };
            match (self.set(next), read) {
                (Some(_), Err(error)) => tracing::warn!(%error, "health: NOT_SERVING"),
                (Some(State::NotServing), Ok(_)) => tracing::info!("health: SERVING"),
                _ => {}
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// NOT_SERVING from now on. Watches of the health end after they have said so.
    pub(super) fn stop(&self) {
        self.set(State::Stopping);
    }

    /// Returns the state before, if it changed.
    fn set(&self, next: State) -> Option<State> {
        let mut before = None;
        self.0.state.send_if_modified(|state| {
            if ![next, State::Stopping].contains(state) {
                before = Some(std::mem::replace(state, next));
            }
            before.is_some()
        });
        before
    }

    pub(super) async fn is_serving(&self) -> bool {
        *self.subscribe().await.borrow() == State::Serving
    }

    async fn subscribe(&self) -> watch::Receiver<State> {
        self.0.asked.notify_one();
        let mut state = self.0.state.subscribe();
        // Without a result by then the node is not known to serve.
        drop(timeout(FIRST_ANSWER, state.wait_for(|state| *state != State::Unprobed)).await);
        state
    }
}

/// "" is the whole server.
fn is_known(service: &str) -> bool {
    service.is_empty() || proto::tables::SERVICES.contains(&service)
}

fn response(state: State) -> HealthCheckResponse {
    let status = if state == State::Serving { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}

#[tonic::async_trait]
impl health_server::Health for Health {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !is_known(&request.get_ref().service) {
            let known = proto::tables::SERVICES.join(", ");
            return Err(Status::not_found(format!("no such service; ask for \"\" or one of {known}")));
        }
        let state = *self.subscribe().await.borrow();
        Ok(Response::new(response(state)))
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let is_known = is_known(&request.get_ref().service);
        let states =
            stream::unfold((self.subscribe().await, None), move |(mut states, mut told)| async move {
                loop {
                    let state = *states.borrow_and_update();
                    // The protocol keeps the watch of an unknown service open.
                    let unknown = HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() };
                    let current = if is_known { response(state) } else { unknown };
                    if told.replace(current) != Some(current) {
                        return Some((Ok(current), (states, told)));
                    }
                    if state == State::Stopping {
                        return None;
                    }
                    states.changed().await.ok()?;
                }
            });
        Ok(Response::new(states.boxed()))
    }
}
