//! The backoff, circuit breaker and counters of one channel on this node. None of it is replicated.

use std::time::Duration;

use tokio::time::Instant;

use super::transport::SendError;

/// Failed rounds in a row that open the breaker.
const OPEN_AFTER: u32 = 5;
/// An open breaker waits for this many times `retry_ms`.
pub(super) const OPEN_FACTOR: u64 = 60;
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3_600);
const LOSS_SHOWN: Duration = Duration::from_secs(3_600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Breaker {
    #[default]
    Closed,
    Open,
    HalfOpen,
}

impl Breaker {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Open => "open",
            Self::HalfOpen => "half_open",
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Health {
    pub(crate) breaker: Breaker,
    /// Notifications.
    pub(crate) delivered: u64,
    pub(crate) discarded: u64,
    /// Attempts.
    pub(crate) failures: u64,
    streak: u32,
    error: Option<String>,
    last_loss: Option<(Instant, String)>,
}

impl Health {
    pub(super) fn note_attempt(&mut self) {
        if self.breaker == Breaker::Open {
            self.breaker = Breaker::HalfOpen;
        }
    }

    pub(super) fn close(&mut self) {
        (self.breaker, self.streak, self.error) = (Breaker::Closed, 0, None);
    }

    /// Notes a failed round, and returns the wait before the next.
    pub(super) fn back_off(&mut self, error: &SendError, retry_ms: u64, random: u128) -> Duration {
        self.streak = self.streak.saturating_add(1);
        self.error = Some(error.problem.clone());
        let most_ms = if self.streak < OPEN_AFTER && !error.is_gone && self.breaker == Breaker::Closed {
            retry_ms << (self.streak - 1)
        } else {
            self.breaker = Breaker::Open;
            retry_ms * OPEN_FACTOR
        };
        let jitter_ms = u64::try_from(random % u128::from(most_ms / 2 + 1)).expect("below its divisor");
        let asked = if error.is_gone { MAX_RETRY_AFTER } else { error.retry_after.min(MAX_RETRY_AFTER) };
        Duration::from_millis(most_ms - jitter_ms).max(asked)
    }

    pub(super) fn note_discard(&mut self, problem: String) {
        self.discarded += 1;
        self.note_loss(problem);
    }

    /// A notification has not reached some or all of its recipients.
    pub(super) fn note_loss(&mut self, problem: String) {
        self.last_loss = Some((Instant::now(), problem));
    }

    /// The current failure, or else the last loss.
    pub(crate) fn last_error(&self) -> String {
        let loss = self.last_loss.as_ref().map(|(_, problem)| problem);
        self.error.as_ref().or(loss).cloned().unwrap_or_default()
    }

    /// For `cluster status`; it reads after the name of the channel.
    pub(super) fn problem(&self, backlog: usize) -> Option<String> {
        if self.breaker != Breaker::Closed && backlog > 0 {
            return Some(format!("fails, with {backlog} undelivered: {}", self.last_error()));
        }
        let (when, problem) = self.last_loss.as_ref()?;
        (when.elapsed() < LOSS_SHOWN).then(|| problem.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_until_the_breaker_opens_and_a_success_resets_it() {
        let (mut health, error) = (Health::default(), SendError::new("down"));
        assert_eq!([(); 6].map(|()| health.back_off(&error, 1_000, 0).as_secs()), [1, 2, 4, 8, 60, 60]);
        assert_eq!(health.breaker, Breaker::Open);
        health.note_attempt();
        assert_eq!(health.breaker, Breaker::HalfOpen);
        health.close();
        assert_eq!(health.back_off(&error, 1_000, 500), Duration::from_millis(500));
        assert_eq!(health.problem(1), None);
    }

    #[test]
    fn retry_after_lengthens_the_wait_up_to_an_hour() {
        for (asked, waited) in [(0, 1), (90, 90), (u64::MAX, 3_600)] {
            let error = SendError { retry_after: Duration::from_secs(asked), ..SendError::new("busy") };
            assert_eq!(Health::default().back_off(&error, 1_000, 0).as_secs(), waited);
        }
    }
}
