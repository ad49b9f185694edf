//! Trying again what did not work, until a deadline: with pauses that grow, and at once when there is
//! another leader.

use std::time::Duration;

use openraft::alias::VoteOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::{Raft, TypeConfig};
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::{Error, ErrorKind};

/// The first pause before something is tried again.
pub(super) const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// The longest such pause.
pub(super) const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Tries until it works, the deadline passes, or trying again makes no sense.
pub(super) async fn until<T, F: Future<Output = Result<T, Error>>>(
    context: &Context,
    deadline: Instant,
    attempt: impl Fn() -> F,
) -> Result<T, Error> {
    let mut retry = Retry::until(deadline, context);
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(error) => retry.pause(error).await?,
        }
    }
}

/// What has been tried, and until when it may be.
pub(super) struct Retry<'a> {
    context: &'a Context,
    deadline: Instant,
    pause: Duration,
    earlier: Option<Error>,
    /// The vote of the leader under which it was tried; looked at when it fails first, not for each call.
    under: Option<VoteOf<TypeConfig>>,
}

impl<'a> Retry<'a> {
    pub(super) fn until(deadline: Instant, context: &'a Context) -> Self {
        Self { context, deadline, pause: FIRST_PAUSE, earlier: None, under: None }
    }

    /// Waits until the next attempt is worth it, or returns why there is none.
    pub(super) async fn pause(&mut self, error: Error) -> Result<(), Error> {
        match error.kind {
            ErrorKind::Unavailable => {}
            // What kept it from working before says more.
            ErrorKind::Untried => {
                let problem = self.earlier.take().map_or(error.problem, |earlier| earlier.problem);
                return Err(Error::new(ErrorKind::Untried, problem));
            }
            _ => return Err(error),
        }
        let pause = self.context.rng.jitter(self.pause);
        let now = Instant::now();
        if now + pause >= self.deadline {
            // That time ran out says less than what kept it from working before.
            return Err(self.earlier.take().filter(|_| now >= self.deadline).unwrap_or(error));
        }
        if self.earlier.replace(error).is_none() {
            self.under = leader_vote(&self.context.raft);
        }
        tokio::select! {
            biased;
            vote = another(&self.context.raft, &self.under) => {
                self.under = Some(vote);
                self.pause = FIRST_PAUSE;
            }
            () = sleep(pause) => self.pause = (self.pause * 2).min(LONGEST_PAUSE),
        }
        Ok(())
    }
}

/// Gives up a call to the leader when another one is elected.
pub(super) async fn under_one_leader<T>(
    raft: &Raft,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let known = leader_vote(raft);
    tokio::select! {
        biased;
        answer = call => answer,
        vote = another(raft, &known) => Err(Error::not_leading(Some(vote.leader_id.node_id))),
    }
}

/// The vote of the leader that this node knows of.
pub(super) fn leader_vote(raft: &Raft) -> Option<VoteOf<TypeConfig>> {
    let metrics = raft.server_metrics();
    let metrics = metrics.borrow_watched();
    metrics.current_leader.is_some().then_some(metrics.vote)
}

/// Completes when there is a leader, and not under that vote.
async fn another(raft: &Raft, known: &Option<VoteOf<TypeConfig>>) -> VoteOf<TypeConfig> {
    let mut metrics = raft.server_metrics();
    loop {
        if let Some(vote) = leader_vote(raft).filter(|vote| Some(*vote) != *known) {
            return vote;
        }
        if metrics.changed().await.is_err() {
            // The engine has ended: nobody will lead here again.
            return std::future::pending().await;
        }
    }
}
