//! A hold that is renewed, from its reservation to its end. It knows nothing of processes.

use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::v1::watch_request::Start;
use quorate_client::v1::watch_response::Item;
use quorate_client::{Client, ClientError, Watcher, v1};
use quorate_describe::over_text;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{Timing, reason, report};

/// Between renewals that fail.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(5);

pub(super) struct Lease<'a> {
    pub(super) hold_id: u64,
    /// Of the reservation.
    revision: u64,
    client: &'a Client,
    lines: &'a [v1::Line],
    timing: Timing,
    /// When the last granted request was sent.
    renewed_at: Instant,
    /// Known to be closed by somebody else, or by time.
    is_gone: bool,
}

impl<'a> Lease<'a> {
    pub(super) async fn reserve(
        client: &'a Client,
        request: &'a v1::ReserveRequest,
        timing: Timing,
    ) -> Result<Self, ClientError> {
        let renewed_at = Instant::now();
        let granted = Box::pin(client.with_new_id(|id| client.reserve(id, request.clone()))).await?;
        for warning in &granted.warnings {
            report(&format!("warning: {}", over_text(warning)));
        }
        let mut lease = Self {
            hold_id: granted.hold_id,
            revision: granted.revision,
            client,
            lines: &request.lines,
            timing,
            renewed_at,
            is_gone: false,
        };
        // An answer that took long may tell of a hold that has expired since.
        if renewed_at.elapsed() > timing.renew_after {
            lease.renew().await?;
        }
        Ok(lease)
    }

    /// Renews until the hold is gone, or only the grace is sure to be left of it. Returns why it ends.
    pub(super) async fn keep_alive(&mut self) -> String {
        let mut watcher = Some(self.watch());
        let mut renew_at = self.renewed_at + self.timing.renew_after;
        let mut problem = None;
        loop {
            let stop_at = self.renewed_at + self.timing.stop_after;
            let renewal = async {
                tokio::select! {
                    () = sleep_until(renew_at) => {}
                    () = Box::pin(next_event(&mut watcher)) => {}
                }
                self.renew().await
            };
            let outcome = timeout_at(stop_at, renewal).await;
            match outcome {
                Ok(Ok(())) => {
                    renew_at = self.renewed_at + self.timing.renew_after;
                    problem = None;
                }
                Ok(Err(error))
                    if matches!(reason(&error), Some(Reason::HoldClosed(_) | Reason::UnknownHold(_))) =>
                {
                    self.is_gone = true;
                    return error.to_string();
                }
                // A denial too: the hold stands until it expires, and there may be room before then.
                Ok(Err(error)) => {
                    renew_at = Instant::now() + MAX_RETRY_PAUSE.min(self.timing.renew_after / 4);
                    problem = Some(error.to_string());
                }
                Err(_) => {
                    return format!(
                        "it was not renewed in time ({})",
                        problem.as_deref().unwrap_or("no answer")
                    );
                }
            }
        }
    }

    fn watch(&self) -> Watcher {
        let filter = v1::EventFilter {
            // A tenant with several subtrees must name one.
            scope: self.lines[0].scope.clone(),
            hold_id: self.hold_id,
            kinds: ["released", "expired", "consumed"].map(str::to_owned).into(),
            ..Default::default()
        };
        let start = Some(Start::FromRevision(self.revision));
        self.client.watch(v1::WatchRequest { start, filter: Some(filter), ..Default::default() })
    }

    async fn renew(&mut self) -> Result<(), ClientError> {
        let (client, hold_id, ttl_ms) = (self.client, self.hold_id, self.timing.ttl_ms);
        let sent_at = Instant::now();
        let request = v1::RenewRequest { hold_id, ttl_ms, ..Default::default() };
        let outcome = Box::pin(client.with_new_id(|id| client.renew_with(id, request.clone()))).await;
        self.accept_committed(outcome.map(drop)).await?;
        self.renewed_at = sent_at;
        Ok(())
    }

    /// Gives everything back, for a command that never ran.
    pub(super) async fn release(&self) {
        if let Err(error) = self.try_release().await {
            report(&format!("warning: release hold {}: {error}", self.hold_id));
        }
    }

    /// Spends the budgets that are held, and gives the rest back.
    pub(super) async fn settle(&self) {
        if !self.is_gone
            && let Err(error) = self.try_settle().await
        {
            report(&format!("warning: settle hold {}: {error}", self.hold_id));
        }
    }

    async fn try_settle(&self) -> Result<(), ClientError> {
        if self.may_have_budgets().await? {
            match self.commit(true).await {
                // It is committed already, or the cluster version cannot close in the same step.
                Err(ClientError::Rejected { .. }) => self.accept_committed(self.commit(false).await).await?,
                outcome => return outcome,
            }
        }
        self.try_release().await
    }

    /// A wrong yes does no harm: closing gives capacity back too, only under another event than `released`.
    async fn may_have_budgets(&self) -> Result<bool, ClientError> {
        let resources = match Box::pin(self.client.list_resources(1_000, "")).await {
            Err(ClientError::Rejected { .. }) => return Ok(true),
            page => page?.resources,
        };
        let is_capacity = |line: &v1::Line| {
            resources
                .iter()
                .any(|known| known.name == line.resource && known.kind() == v1::ResourceKind::Capacity)
        };
        Ok(!self.lines.iter().all(is_capacity))
    }

    async fn commit(&self, close: bool) -> Result<(), ClientError> {
        let request = v1::CommitRequest { hold_id: self.hold_id, close, ..Default::default() };
        Box::pin(self.client.with_new_id(|id| self.client.commit(id, request.clone()))).await.map(drop)
    }

    async fn try_release(&self) -> Result<(), ClientError> {
        let request = v1::ReleaseRequest { hold_id: self.hold_id, ..Default::default() };
        Box::pin(self.client.with_new_id(|id| self.client.release(id, request.clone()))).await.map(drop)
    }

    /// The command may commit its own hold, which then lives without renewals.
    async fn accept_committed(&self, outcome: Result<(), ClientError>) -> Result<(), ClientError> {
        let why = outcome.as_ref().err().and_then(reason);
        if !matches!(why, Some(Reason::HoldClosed(closed)) if closed.state() == v1::HoldState::Committed) {
            return outcome;
        }
        // `commit --close` leaves the same state, but no lines.
        let hold = Box::pin(self.client.get_hold(self.hold_id)).await?.hold;
        if hold.is_some_and(|hold| !hold.lines.is_empty()) { Ok(()) } else { outcome }
    }
}

/// Never completes once the watch is refused: the next renewal then finds what has happened.
async fn next_event(watcher: &mut Option<Watcher>) {
    while let Some(open) = watcher.as_mut() {
        let message = open.next().await;
        match message {
            Ok(v1::WatchResponse { item: Some(Item::Events(_)), .. }) => return,
            Ok(_) | Err(ClientError::Unavailable { .. }) => {}
            Err(_) => *watcher = None,
        }
    }
    std::future::pending::<()>().await;
}
