//! The layer under every request to the API server: it renews credentials, obeys `Retry-After`, and notes which
//! watches are accepted.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use hyper::header::{AUTHORIZATION, RETRY_AFTER};
use hyper::{Request, Response, StatusCode};
use kube::client::Body;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tower::BoxError;

use super::kubeconfig::{Access, Session};

const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RETRY_AFTER_SECONDS: u64 = 600;
const RELOAD_PAUSE: Duration = Duration::from_secs(2);
/// The library reopens a watch at once, however soon it ended.
const WATCH_PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct Transport {
    access: Access,
    state: Mutex<State>,
    reload_due: Notify,
}

struct State {
    session: Arc<Session>,
    /// By path: the end of a `Retry-After`.
    paused_until: BTreeMap<String, Instant>,
    /// By path: when a watch of all its objects was last accepted.
    watched_at: BTreeMap<String, Instant>,
}

impl Transport {
    pub(crate) fn new(access: Access) -> Result<Self, String> {
        let session = Arc::new(access.open()?);
        let state = State { session, paused_until: BTreeMap::new(), watched_at: BTreeMap::new() };
        Ok(Self { access, state: Mutex::new(state), reload_due: Notify::new() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the transport")
    }

    pub(crate) fn watched_at(&self, path: &str) -> Option<Instant> {
        self.state().watched_at.get(path).copied()
    }

    pub(crate) async fn send(
        self: Arc<Self>,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, BoxError> {
        let (path, query) = (request.uri().path().to_owned(), request.uri().query().unwrap_or_default());
        let is_watch = query.contains("watch=true") && !query.contains("Selector=");
        let paced = self.watched_at(&path).filter(|_| is_watch).map(|at| at + WATCH_PAUSE);
        let paused = self.state().paused_until.get(&path).copied();
        if let Some(until) = paused.max(paced) {
            sleep_until(until).await;
        }
        let session = Arc::clone(&self.state().session);
        if let Some(header) = session.authorization()? {
            request.headers_mut().insert(AUTHORIZATION, header);
        }
        let response = timeout(HEAD_TIMEOUT, session.client.send(request)).await?;
        if !response.as_ref().is_ok_and(|response| response.status() != StatusCode::UNAUTHORIZED) {
            self.reload_due.notify_one();
        }
        let (response, now, mut state) = (response?, Instant::now(), self.state());
        if is_watch && response.status() == StatusCode::OK {
            state.watched_at.insert(path, now);
        } else if let Some(pause) = retry_after(&response) {
            state.paused_until.retain(|_, until| *until > now);
            state.paused_until.insert(path, now + pause);
        }
        Ok(response)
    }

    /// Reads the CA and the credentials again after a failure that their rotation may have caused.
    #[allow(clippy::disallowed_methods, reason = "a credential plugin blocks, and no simulation runs this")]
    pub(crate) async fn keep_current(self: Arc<Self>) {
        loop {
            self.reload_due.notified().await;
            let (access, server) = (self.access.clone(), self.state().session.server.clone());
            match tokio::task::spawn_blocking(move || access.open()).await.expect("no task panics") {
                Ok(session) if session.server == server => self.state().session = Arc::new(session),
                // Compared with the objects of another cluster, every hold would look leaked.
                Ok(_) => tracing::warn!("the kubeconfig names another server now, which needs a restart"),
                Err(problem) => tracing::warn!("reload the credentials: {problem}"),
            }
            sleep(RELOAD_PAUSE).await;
        }
    }
}

fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let seconds: u64 = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds.min(MAX_RETRY_AFTER_SECONDS)))
}
