//! A hold that is renewed, and that warns its holder before it ends.

use std::cmp::min_by_key;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::lookahead::Lookahead;
use super::watch::HoldWatch;
use crate::v1::event::Body;
use crate::v1::rejection::Reason;
use crate::{Client, ClientError, Read, v1};

/// Between renewals that fail.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(5);

/// News for the holder of a [`Lease`]. Times are log times.
#[derive(Debug, Clone, PartialEq)]
pub enum LeaseEvent {
    /// The hold is being reclaimed, or [its run time ends](Lease::is_out_of_time): save the work, and release it.
    Preempted {
        /// The end of the notice.
        until_ms: u64,
    },
    /// A booking needs the room, so the hold will be lost up to one time to live earlier.
    Booked {
        /// About when the booking starts.
        at_ms: u64,
    },
    /// A renewal was denied, as by a booking or a dry budget. Unless a retry passes, the hold will be lost.
    RenewalDenied(v1::Rejection),
    /// The work must stop within [`Lease::grace`], for this reason.
    Lost(String),
    /// The hold is no longer preempted, and the work may go on. Another notice may follow.
    NoticeWithdrawn,
}

/// Renews a hold while [`Lease::next`] is awaited. It never commits or releases: dropped, it lets the hold expire.
///
/// ```no_run
/// # use std::time::Duration;
/// # use quorate_client::{Client, ClientError, Lease, LeaseEvent, WaitOutcome, v1};
/// # async fn example(client: Client, request: v1::ReserveRequest) -> Result<(), ClientError> {
/// let sent_at = tokio::time::Instant::now();
/// let response = client.with_new_id(|id| client.reserve(id, request.clone())).await?;
/// if let WaitOutcome::Granted(grant) = client.wait_for_grant(&request, &response).await? {
///     let mut lease = Lease::new(&client, &request, &grant, sent_at, Duration::from_secs(10)).await?;
///     while !matches!(lease.next().await, LeaseEvent::Lost(_)) {
///         println!("time for a checkpoint");
///     }
/// }
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Lease {
    client: Client,
    hold_id: u64,
    ttl_ms: u64,
    /// Below `ttl_ms` after [`Lease::prefer_ttl`].
    requested_ttl_ms: u64,
    /// A longer time to live that was denied, and when it is tried again.
    denied_ttl: Option<(u64, Instant)>,
    grace: Duration,
    is_preemptible: bool,
    watch: HoldWatch,
    lookahead: Lookahead,
    /// The log time of a renewal that no lookahead has followed yet.
    renewed_ms: Option<u64>,
    renew_at: Instant,
    expiry: Deadline,
    notice: Option<Deadline>,
    /// When to tell the holder of a notice, and its end. A minimum run time delays that.
    announcement: Option<(Instant, u64)>,
    /// Stops the work if the notice of its run time does not arrive.
    run_end: Option<Instant>,
    /// As last read; `None` before the first try.
    ends: Option<Ends>,
    undelivered: Option<LeaseEvent>,
    /// Of the last renewal.
    problem: Option<String>,
    is_denied: bool,
    is_closed: bool,
}

/// The log times to which renewals are clamped; 0 for none.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Ends {
    notice_ms: u64,
    run_ms: u64,
}

impl Ends {
    fn of(hold: &v1::Hold) -> Self {
        Self { notice_ms: hold.notice_ends_at_ms, run_ms: hold.ends_at_ms }
    }
}

/// The times at which work must begin to stop, and must have stopped.
#[derive(Debug, Clone, Copy)]
struct Deadline {
    stop_at: Instant,
    kill_at: Instant,
}

impl Deadline {
    fn new(from: Instant, left: Duration, ttl: Duration, grace: Duration) -> Self {
        // A tenth is left for clock skew between leaders, and for a kill to take effect.
        let kill_at = from + left - left.min(ttl) / 10;
        Self { stop_at: kill_at - grace.min(left / 2), kill_at }
    }
}

impl Lease {
    /// Takes over a grant. `sent_at` is a time before its request was sent. `grace` is the time that the work needs to
    /// stop, of which it gets at most half of the time to live.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] without `ttl_ms`, or for a waiter. That of a renewal, if the hold may have expired.
    pub async fn new(
        client: &Client,
        request: &v1::ReserveRequest,
        grant: &v1::ReserveResponse,
        sent_at: Instant,
        grace: Duration,
    ) -> Result<Self, ClientError> {
        let ttl = Duration::from_millis(request.ttl_ms());
        if ttl.is_zero() || grant.outcome() == v1::Outcome::Waiting {
            return Err(ClientError::Invalid {
                what: "hold".to_owned(),
                text: grant.hold_id.to_string(),
                problem: "renewals need a granted reservation with ttl_ms".to_owned(),
            });
        }
        let mut lease = Self {
            client: client.reading(Read::Linearizable),
            hold_id: grant.hold_id,
            ttl_ms: request.ttl_ms(),
            requested_ttl_ms: request.ttl_ms(),
            grace: grace.min(ttl / 2),
            is_preemptible: request.preemptible,
            watch: HoldWatch::new(client, grant),
            lookahead: Lookahead::new(request, grant),
            renewed_ms: None,
            renew_at: sent_at + ttl / 5,
            expiry: Deadline::new(sent_at, ttl, ttl, grace),
            notice: None,
            announcement: None,
            // An upper bound, in case the hold cannot be read.
            run_end: request.run_ms.map(|ms| Instant::now() + Duration::from_millis(ms)),
            ends: None,
            undelivered: None,
            problem: None,
            is_denied: false,
            denied_ttl: None,
            is_closed: false,
        };
        // An old grant may have expired since, and one that draws on a booking ends with the window.
        if grant.replayed || request.booking_id != 0 || Instant::now() > lease.renew_at {
            match Box::pin(lease.renew()).await {
                Err(error) if matches!(error.reason(), Some(Reason::Denied(_))) => {
                    let (now, now_ms) = log_time(&lease.client).await?;
                    let left = Duration::from_millis(grant.expires_at_ms.saturating_sub(now_ms));
                    lease.expiry = Deadline::new(now, left, ttl, lease.grace);
                    lease.note_failure(error);
                }
                outcome => outcome?,
            }
        }
        Ok(lease)
    }

    /// Renews for longer than the request's time to live, beginning at once, so that the work outlasts a longer outage.
    ///
    /// The lease falls back to the quotas' `max_ttl` if that is less, and for a while to the request's time to live after
    /// a denial.
    pub fn prefer_ttl(&mut self, ttl_ms: u64) {
        if ttl_ms > self.ttl_ms {
            (self.ttl_ms, self.renew_at) = (ttl_ms, Instant::now());
        }
    }

    /// Renews at once. Call it between [`Lease::prefer_ttl`] and the start of the work, so that the longer time to live
    /// covers even an outage in the first moment. It waits out an outage for as long as the hold may live.
    ///
    /// # Errors
    ///
    /// That of the last try, if the hold is closed or may have expired. A denied renewal is left to [`Lease::next`].
    pub async fn renew_now(&mut self) -> Result<(), ClientError> {
        loop {
            let Err(error) = Box::pin(self.renew()).await else { return Ok(()) };
            let is_outage = matches!(error, ClientError::Unavailable { .. } | ClientError::Unknown { .. });
            let is_closed = matches!(error.reason(), Some(Reason::HoldClosed(_) | Reason::UnknownHold(_)));
            if is_closed || is_outage && Instant::now() >= self.expiry.kill_at {
                return Err(error);
            }
            let tried_ms = self.ttl_ms;
            self.note_failure(error);
            if is_outage {
                sleep_until(self.renew_at).await;
            } else if self.ttl_ms == tried_ms {
                return Ok(());
            }
        }
    }

    /// The id of the hold.
    pub fn hold_id(&self) -> u64 {
        self.hold_id
    }

    /// Whether the hold is known to be closed, by somebody else or by time.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Whether the hold has reached the end of its run time, or the notice of that end.
    pub fn is_out_of_time(&self) -> bool {
        self.ends.is_some_and(|ends| ends.run_ms > 0 && ends.notice_ms == ends.run_ms)
            || self.run_end.is_some_and(|end| Instant::now() >= end)
    }

    /// The time that the work has to stop, from now. It shrinks if a notice or a preemptible hold ends sooner.
    pub fn grace(&self) -> Duration {
        if !self.is_preemptible && self.notice.is_none() {
            return self.grace;
        }
        let kill_at = self.expiry.kill_at.min(self.notice.unwrap_or(self.expiry).kill_at);
        self.grace.min(kill_at.saturating_duration_since(Instant::now()))
    }

    /// Renews the hold until there is news. Cancel-safe.
    pub async fn next(&mut self) -> LeaseEvent {
        loop {
            let now = Instant::now();
            let problem = self.problem.as_deref().unwrap_or("no answer");
            let end = self.notice.map(|notice| notice.stop_at).into_iter().chain(self.run_end).min();
            let has_ended = end.is_some_and(|end| now >= end);
            if let Some(event) = self.undelivered.take() {
                return event;
            } else if let Some((_, until_ms)) = self.announcement.take_if(|(at, _)| now >= *at) {
                return LeaseEvent::Preempted { until_ms };
            } else if has_ended && self.is_out_of_time() {
                return LeaseEvent::Lost("its run time ends".to_owned());
            } else if self.is_closed {
                return LeaseEvent::Lost(problem.to_owned());
            } else if has_ended {
                return LeaseEvent::Lost("it was preempted, and its notice ends".to_owned());
            } else if now >= self.expiry.stop_at {
                return LeaseEvent::Lost(format!("it was not renewed in time ({problem})"));
            }
            let times = end.into_iter().chain(self.announcement.map(|(at, _)| at));
            if let Ok(Err(error)) =
                timeout_at(times.fold(self.expiry.stop_at, Instant::min), Box::pin(self.step())).await
            {
                self.note_failure(error);
            }
        }
    }

    fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ms)
    }

    /// Looks ahead, or renews when that is due or the hold has changed.
    async fn step(&mut self) -> Result<(), ClientError> {
        let Some(ends) = self.ends else {
            // A grant does not name the run time that a quota gave it. After a failure, the first renewal reads it.
            drop(timeout_at(self.renew_at, Box::pin(self.read_ends())).await);
            self.ends.get_or_insert_default();
            return Ok(());
        };
        let polled = (self.is_preemptible || ends.run_ms > 0).then_some((self.hold_id, ends));
        let now_ms = self.renewed_ms;
        tokio::select! {
            biased;
            () = sleep_until(self.renew_at) => {}
            () = next_change(&mut self.watch, &self.client, polled) => self.renew_at = Instant::now(),
            found = self.lookahead.new_conflict(&self.client, now_ms.unwrap_or(0)), if now_ms.is_some() => {
                self.renewed_ms = None;
                self.undelivered = found.map(|at_ms| LeaseEvent::Booked { at_ms });
                return Ok(());
            }
        }
        self.renew().await
    }

    async fn renew(&mut self) -> Result<(), ClientError> {
        let (client, hold_id, ttl_ms) = (&self.client, self.hold_id, self.ttl_ms);
        let sent_at = Instant::now();
        let outcome = Box::pin(client.with_new_id(|id| client.renew(id, hold_id, ttl_ms))).await;
        let renewal = match outcome {
            Ok(renewed) => Ok(Some(renewed.expires_at_ms)),
            Err(error) => match error.reason() {
                // The holder may commit the hold, which then lives without renewals.
                Some(Reason::HoldClosed(closed)) if closed.state() == v1::HoldState::Committed => {
                    // A commit that closes leaves the same state, but no lines.
                    if Box::pin(client.get_hold(hold_id)).await?.hold.unwrap_or_default().lines.is_empty() {
                        return Err(error);
                    }
                    Ok(None)
                }
                Some(Reason::HoldClosed(_) | Reason::UnknownHold(_)) => return Err(error),
                _ => Err(error),
            },
        };
        let interval = self.ttl() / 5;
        if renewal.is_ok() {
            self.expiry = Deadline::new(sent_at, self.ttl(), self.ttl(), self.grace);
            (self.problem, self.is_denied) = (None, false);
        }
        // A renewal does not say that it was clamped. It counts even if that read fails.
        let (old_ends, old_notice) = (self.ends.unwrap_or_default(), self.notice);
        let is_informed = matches!(timeout(interval, Box::pin(self.read_ends())).await, Ok(Ok(())));
        let ends = self.ends.unwrap_or_default();
        let is_unclamped = |ms: &u64| is_informed && self.notice.is_none() && *ms != ends.run_ms;
        self.renewed_ms = renewal.as_ref().ok().and_then(|ms| ms.filter(is_unclamped)?.checked_sub(ttl_ms));
        self.renew_at = sent_at + if is_informed { interval } else { interval.min(MAX_RETRY_PAUSE) };
        if ends != old_ends && old_ends != Ends::default() {
            // The hold may still expire at its old end, until it is renewed again.
            self.expiry = old_notice.filter(|old| old.kill_at < self.expiry.kill_at).unwrap_or(self.expiry);
            (self.renew_at, self.renewed_ms) = (sent_at, None);
        }
        if let Some((ttl_ms, _)) = self.denied_ttl.take_if(|(_, at)| renewal.is_ok() && *at <= sent_at) {
            self.ttl_ms = ttl_ms;
        }
        renewal.map(drop)
    }

    async fn read_ends(&mut self) -> Result<(), ClientError> {
        let (client, hold_id) = (&self.client, self.hold_id);
        let hold = Box::pin(client.get_hold(hold_id)).await?.hold.unwrap_or_default();
        let (old, new) = (self.ends.unwrap_or_default(), Ends::of(&hold));
        // A closed hold has no notice either.
        if new == old || hold.lines.is_empty() {
            return Ok(());
        }
        let (now, now_ms) = log_time(client).await?;
        let left = |end_ms: u64| (end_ms > 0).then(|| Duration::from_millis(end_ms.saturating_sub(now_ms)));
        (self.ends, self.run_end) = (Some(new), left(new.run_ms).map(|left| now + left));
        if new.notice_ms != old.notice_ms {
            self.notice = left(new.notice_ms).map(|left| Deadline::new(now, left, self.ttl(), self.grace));
            let was_announced = self.announcement.take().is_none();
            if new.notice_ms == 0 {
                self.undelivered = was_announced.then_some(LeaseEvent::NoticeWithdrawn);
            } else {
                let delay = left(hold.notice_starts_at_ms).unwrap_or_default();
                (self.undelivered, self.announcement) = (None, Some((now + delay, new.notice_ms)));
            }
        }
        Ok(())
    }

    /// A denial is retried too: there may be room before the hold expires.
    fn note_failure(&mut self, error: ClientError) {
        let allowed_ms = match error.reason() {
            Some(Reason::TtlTooLong(long)) => long.maximum_ms.max(self.requested_ttl_ms),
            Some(Reason::Denied(_)) => self.requested_ttl_ms,
            _ => self.ttl_ms,
        };
        if allowed_ms < self.ttl_ms {
            let is_denied = matches!(error.reason(), Some(Reason::Denied(_)));
            self.denied_ttl = is_denied.then(|| (self.ttl_ms, Instant::now() + self.ttl()));
            (self.ttl_ms, self.renew_at) = (allowed_ms, Instant::now());
            // The next renewal may shorten the hold even if its answer is lost.
            let shorter = Deadline::new(self.renew_at, self.ttl(), self.ttl(), self.grace);
            self.expiry = min_by_key(self.expiry, shorter, |deadline| deadline.kill_at);
            return;
        }
        self.is_closed = matches!(error.reason(), Some(Reason::HoldClosed(_) | Reason::UnknownHold(_)));
        self.renew_at = Instant::now() + MAX_RETRY_PAUSE.min(self.ttl() / 20);
        self.problem = Some(error.to_string());
        if let ClientError::Rejected { rejection: Some(rejection), .. } = error
            && quorate_describe::is_denial(&rejection)
            && self.undelivered.is_none()
            && !self.is_denied
        {
            (self.undelivered, self.is_denied) = (Some(LeaseEvent::RenewalDenied(*rejection)), true);
        }
    }
}

/// The log time, and an instant not after it. The clock of this machine may be wrong.
async fn log_time(client: &Client) -> Result<(Instant, u64), ClientError> {
    let asked_at = Instant::now();
    let time = Box::pin(client.get_time(v1::GetTimeRequest {})).await?;
    Ok((asked_at, time.log_time_ms.max(time.time_of_day_ms)))
}

/// Without a watch only a hold that can get a notice is `polled`. The next renewal finds the end of any other.
async fn next_change(watch: &mut HoldWatch, client: &Client, polled: Option<(u64, Ends)>) {
    let pick = |event: v1::Event| match event.body? {
        Body::Released(_)
        | Body::Expired(_)
        | Body::Consumed(_)
        | Body::Preempted(_)
        | Body::NoticeWithdrawn(_) => Some(()),
        Body::Renewed(renewed) => renewed.terms.map(drop),
        _ => None,
    };
    while watch.find(pick).await.is_none() {
        if let Some((hold_id, ends)) = polled
            && let Ok(v1::GetHoldResponse { hold: Some(hold), .. }) = Box::pin(client.get_hold(hold_id)).await
            && (Ends::of(&hold) != ends || hold.lines.is_empty())
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_stopped_before_its_hold_ends_however_little_is_left() {
        let (now, seconds) = (Instant::now(), Duration::from_secs);
        for (left, stop, kill) in [(60, 44, 54), (600, 584, 594), (10, 4, 9), (0, 0, 0)] {
            let Deadline { stop_at, kill_at } = Deadline::new(now, seconds(left), seconds(60), seconds(10));
            assert_eq!((stop_at - now, kill_at - now), (seconds(stop), seconds(kill)));
        }
    }

    #[test]
    fn a_time_to_live_of_eight_minutes_outlasts_an_outage_of_five() {
        let (now, ttl) = (Instant::now(), Duration::from_mins(8));
        let last_retry = now + ttl / 5 + Duration::from_mins(5) + MAX_RETRY_PAUSE;
        assert!(last_retry < Deadline::new(now, ttl, ttl, Duration::from_secs(30)).stop_at);
    }

    #[test]
    fn a_lease_can_be_kept_in_a_task() {
        let _ = |mut lease: Lease| tokio::spawn(async move { lease.next().await });
    }
}
