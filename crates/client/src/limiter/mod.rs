//! Spends a budget locally, from a lease that a background task sizes, refills and closes.

mod balance;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_describe::is_denial;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use self::balance::{Action, Balance, Grant};
use crate::{Client, ClientError, v1};

/// The most that a request may name.
const MAX_AMOUNT: u64 = 1_000_000_000_000_000_000;

/// How a [`Limiter`] leases. Build it with `..Default::default()`.
#[derive(Debug, Clone)]
pub struct LimiterOptions {
    /// Of each lease, from 100 ms to a day; 5 s by default. A lock bites within it, and a longer outage forfeits the lease.
    pub ttl: Duration,
    /// As in a reservation.
    pub job: String,
    /// As in a reservation.
    pub consumer: String,
    /// They select the price.
    pub labels: BTreeMap<String, String>,
}

impl Default for LimiterOptions {
    fn default() -> Self {
        Self {
            ttl: Duration::from_secs(5),
            job: String::new(),
            consumer: String::new(),
            labels: BTreeMap::new(),
        }
    }
}

/// Spends whole amounts of one budget without a round trip, from a lease of about a second's demand. The limiters of a
/// budget never admit more than it has. Share one among tasks, and close it before the runtime ends. Dropping the
/// future of a call never forfeits the lease.
///
/// ```no_run
/// # use quorate_client::{Client, ClientError, Limiter, LimiterOptions};
/// # async fn example(client: Client) -> Result<(), ClientError> {
/// let limiter = Limiter::new(&client, "acme/ada", "api_calls", LimiterOptions::default())?;
/// limiter.spend(1).await?;
/// limiter.close().await
/// # }
/// ```
#[derive(Debug)]
pub struct Limiter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    client: Client,
    scope: String,
    resource: String,
    options: LimiterOptions,
    state: Mutex<State>,
    requests: mpsc::UnboundedSender<(Request, Reply)>,
    wake: Notify,
}

/// What a caller asks of the background task, which sends the commands of the lease so that no caller can cancel one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    /// Only finish the command in flight.
    Flush,
    /// Close the lease.
    Return,
    /// Close the lease, and open no other.
    Close,
}

/// Whether a lease was closed.
type Reply = oneshot::Sender<Result<bool, ClientError>>;

#[derive(Debug)]
struct State {
    balance: Balance,
    is_dropped: bool,
    last_error: Option<String>,
}

impl Limiter {
    /// Sends nothing yet. It needs a tokio runtime.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] for a time to live out of range.
    pub fn new(
        client: &Client,
        scope: &str,
        resource: &str,
        mut options: LimiterOptions,
    ) -> Result<Self, ClientError> {
        if !(100..=86_400_000).contains(&options.ttl.as_millis()) {
            let (text, problem) = (format!("{:?}", options.ttl), "write 100 ms to a day".to_owned());
            return Err(ClientError::Invalid { what: "time to live".to_owned(), text, problem });
        }
        options.ttl = Duration::from_millis(options.ttl_ms());
        let state =
            State { balance: Balance::new(options.ttl, Instant::now()), is_dropped: false, last_error: None };
        let (requests, inbox) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            client: client.clone(),
            scope: scope.to_owned(),
            resource: resource.to_owned(),
            options,
            state: Mutex::new(state),
            requests,
            wake: Notify::new(),
        });
        tokio::spawn(Arc::clone(&shared).manage_lease(inbox));
        Ok(Self(shared))
    }

    /// Spends from the lease, or else with a command of its own.
    ///
    /// # Errors
    ///
    /// Those of [`Client::consume`]. A denial can come while other limiters still have some of the budget.
    pub async fn spend(&self, amount: u64) -> Result<(), ClientError> {
        if amount > 0 && !self.0.take(amount) {
            Box::pin(self.0.spend_singly(amount)).await?;
            self.0.count_admitted(&mut self.0.state().balance, amount, Instant::now());
        }
        Ok(())
    }

    /// Why the last command of a lease failed, unless one has succeeded since. Spends go singly meanwhile.
    pub fn last_error(&self) -> Option<String> {
        self.0.state().last_error.clone()
    }

    /// Reports the use, and returns the rest of the lease. Later spends go singly. Dropping a limiter does the same in the
    /// background, if the runtime lives long enough.
    ///
    /// # Errors
    ///
    /// That of the report. The rest of the lease may then be forfeited.
    pub async fn close(&self) -> Result<(), ClientError> {
        self.0.ask(Request::Close).await.map(drop)
    }
}

impl Drop for Limiter {
    fn drop(&mut self) {
        self.0.state().is_dropped = true;
        self.0.wake.notify_one();
    }
}

impl LimiterOptions {
    fn ttl_ms(&self) -> u64 {
        self.ttl.as_millis().try_into().unwrap_or(u64::MAX)
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask(&self, request: Request) -> Result<bool, ClientError> {
        let (reply, answer) = oneshot::channel();
        drop(self.requests.send((request, reply)));
        self.wake.notify_one();
        if let Ok(result) = answer.await {
            return result;
        }
        // The task has ended with its runtime.
        Box::pin(self.serve(request)).await
    }

    async fn serve(&self, request: Request) -> Result<bool, ClientError> {
        if request == Request::Flush {
            return Ok(false);
        }
        let close = self.state().balance.reset();
        if !matches!(close, Action::Close { .. }) {
            return Ok(false);
        }
        self.carry_out(close).await.map(|()| true)
    }

    fn take(&self, amount: u64) -> bool {
        let mut state = self.state();
        let now = Instant::now();
        let is_taken = state.balance.take(amount, now);
        if is_taken {
            self.count_admitted(&mut state.balance, amount, now);
        }
        is_taken
    }

    fn count_admitted(&self, balance: &mut Balance, amount: u64, now: Instant) {
        balance.count_demand(amount, now);
        if balance.wants_more(now) {
            self.wake.notify_one();
        }
    }

    async fn spend_singly(&self, amount: u64) -> Result<(), ClientError> {
        let LimiterOptions { job, consumer, labels, .. } = self.options.clone();
        let line = v1::HoldAmount {
            scope: self.scope.clone(),
            resource: self.resource.clone(),
            amount: amount.to_string(),
        };
        let message = v1::ConsumeRequest { lines: vec![line], job, consumer, labels, ..Default::default() };
        let consume = || self.client.with_new_id(|id| self.client.consume(id, message.clone()));
        let denial = match Box::pin(consume()).await {
            Err(ClientError::Rejected { status, rejection: Some(rejection) }) if is_denial(&rejection) => {
                ClientError::Rejected { status, rejection: Some(rejection) }
            }
            outcome => return outcome.map(drop),
        };
        // The room may be in this limiter's own lease, or in its top-up.
        self.ask(Request::Flush).await?;
        if self.state().balance.take(amount, Instant::now()) {
            return Ok(());
        }
        if !self.ask(Request::Return).await.unwrap_or(false) {
            return Err(denial);
        }
        Box::pin(consume()).await.map(drop)
    }

    async fn manage_lease(self: Arc<Self>, mut inbox: mpsc::UnboundedReceiver<(Request, Reply)>) {
        let mut is_closed = false;
        loop {
            while let Ok((request, reply)) = inbox.try_recv() {
                is_closed |= request == Request::Close;
                let result = self.serve(request).await;
                drop(reply.send(result));
            }
            if self.state().is_dropped {
                // Nobody is left to tell of an error.
                return drop(self.close_lease().await);
            }
            let action = if is_closed {
                Action::Wait { until: None }
            } else {
                self.state().balance.next(Instant::now())
            };
            if let Action::Wait { until } = action {
                match until {
                    Some(until) => drop(timeout_at(until, self.wake.notified()).await),
                    None => self.wake.notified().await,
                }
            } else if self.carry_out(action).await.is_err() {
                // No lock or limit refuses a close.
                drop(self.close_lease().await);
            }
        }
    }

    async fn close_lease(&self) -> Result<(), ClientError> {
        let close = self.state().balance.close();
        self.send(close).await.map(drop)
    }

    async fn carry_out(&self, action: Action) -> Result<(), ClientError> {
        let result = self.send(action).await;
        let (mut state, now) = (self.state(), Instant::now());
        state.last_error = result.as_ref().err().map(ToString::to_string);
        match (action, &result) {
            (Action::Open { amount: asked } | Action::Report { top_up: asked, .. }, Ok(Some(grant))) => {
                state.balance.granted(asked, *grant, now);
            }
            (Action::Close { .. } | Action::Wait { .. }, Ok(_)) => {}
            (_, Ok(None)) => {
                // The ledger has closed it, since nothing was left.
                state.balance.close();
                state.balance.back_off(now);
            }
            (_, Err(_)) => state.balance.back_off(now),
        }
        result.map(drop)
    }

    /// `None` if no lease is left.
    async fn send(&self, action: Action) -> Result<Option<Grant>, ClientError> {
        let (client, sent_at, ttl_ms) = (&self.client, Instant::now(), Some(self.options.ttl_ms()));
        let grant = |hold, total: &str, ttl_ms| {
            let total = total.split('.').next().and_then(|whole| whole.parse().ok()).unwrap_or(0);
            Grant { hold, total, ttl: Duration::from_millis(ttl_ms), sent_at }
        };
        let report = |hold_id, used: u64| v1::ReportLeaseRequest {
            hold_id,
            used: used.to_string(),
            ..Default::default()
        };
        let message = match action {
            Action::Wait { .. } => return Ok(None),
            Action::Open { amount } => {
                let message = self.reservation(amount.min(MAX_AMOUNT), ttl_ms);
                let response = Box::pin(client.with_new_id(|id| client.reserve(id, message.clone()))).await?;
                let total = response.granted.first().unwrap_or(&message.lines[0].amount);
                return Ok(Some(grant(response.hold_id, total, response.ttl_ms)));
            }
            Action::Report { hold, used, top_up } => v1::ReportLeaseRequest {
                top_up: top_up.min(MAX_AMOUNT).to_string(),
                ttl_ms,
                ..report(hold, used)
            },
            Action::Close { hold, used } => v1::ReportLeaseRequest { close: true, ..report(hold, used) },
        };
        let response = Box::pin(client.with_new_id(|id| client.report_lease(id, message.clone()))).await?;
        Ok((!response.closed).then(|| grant(message.hold_id, &response.total, response.ttl_ms)))
    }

    fn reservation(&self, amount: u64, ttl_ms: Option<u64>) -> v1::ReserveRequest {
        let LimiterOptions { job, consumer, labels, .. } = self.options.clone();
        let line = v1::Line {
            scope: self.scope.clone(),
            resource: self.resource.clone(),
            amount: amount.to_string(),
            minimum: "1".to_owned(),
            ..Default::default()
        };
        let mode = v1::Mode::Partial.into();
        v1::ReserveRequest {
            lines: vec![line],
            mode,
            lease: true,
            ttl_ms,
            job,
            consumer,
            labels,
            ..Default::default()
        }
    }
}
