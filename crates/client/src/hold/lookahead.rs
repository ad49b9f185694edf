//! The time from which a booking will deny the renewals of a hold.
//!
//! It is bisected with dry runs: a holder may not be allowed to read bookings, and not every booking needs its room.
//! Beside a long queue a dry run is costly, so searches are rare.

use crate::v1::rejection::Reason;
use crate::{Client, ClientError, granted_lines, v1};

const HORIZON_MS: u64 = 366 * 86_400_000;
const RESOLUTION_MS: u64 = 500;
/// Two results that differ by less are the same booking, seen with another latency.
const TOLERANCE_MS: u64 = 10_000;
/// So many refusals in a row end the search for good. A single one may be a token that was being replaced.
const MAX_REFUSALS: u8 = 3;
const MAX_PAUSE_MS: u64 = 300_000;

#[derive(Debug)]
pub(super) struct Lookahead {
    hold_id: u64,
    resources: Vec<String>,
    /// Lowered to a `max_ttl` that is met.
    horizon_ms: u64,
    /// The last result, in log time.
    known_ms: Option<u64>,
    refusals: u8,
    /// No booking can deny a renewal: the hold has its run time, or a booking would preempt it.
    is_needless: bool,
    /// The log times of the first and the last search that succeeded.
    searched_ms: Option<(u64, u64)>,
}

impl Lookahead {
    pub(super) fn new(request: &v1::ReserveRequest, grant: &v1::ReserveResponse) -> Self {
        let lines = granted_lines(request, grant);
        let resources =
            lines.iter().map(|line| line.resource.clone()).filter(|name| name != "cost_usd").collect();
        Self {
            hold_id: grant.hold_id,
            resources,
            horizon_ms: HORIZON_MS,
            known_ms: None,
            refusals: 0,
            is_needless: request.run_ms.is_some() || request.preemptible,
            searched_ms: None,
        }
    }

    /// The time, unless it was returned before, no search is due or the search fails. `now_ms` is log time. Cancel-safe.
    pub(super) async fn new_conflict(&mut self, client: &Client, now_ms: u64) -> Option<u64> {
        if self.is_needless || self.refusals >= MAX_REFUSALS || !is_due(self.searched_ms, now_ms) {
            return None;
        }
        let found = self.search(client, now_ms).await;
        self.refusals =
            if matches!(found, Err(ClientError::Rejected { .. })) { self.refusals + 1 } else { 0 };
        let found = found.ok()?;
        self.searched_ms = Some((self.searched_ms.map_or(now_ms, |(first, _)| first), now_ms));
        found
    }

    async fn search(&mut self, client: &Client, now_ms: u64) -> Result<Option<u64>, ClientError> {
        if !self.is_booked_within(client, HORIZON_MS).await? {
            self.known_ms = None;
            return Ok(None);
        }
        if let Some(ahead) = self.known_ms.map(|known| known.saturating_sub(now_ms))
            && !self.is_booked_within(client, ahead.saturating_sub(TOLERANCE_MS)).await?
            && self.is_booked_within(client, ahead + TOLERANCE_MS).await?
        {
            return Ok(None);
        }
        let (mut free, mut booked) = (0, self.horizon_ms);
        while booked - free > RESOLUTION_MS {
            let middle = free.midpoint(booked);
            if self.is_booked_within(client, middle).await? { booked = middle } else { free = middle }
        }
        self.known_ms = Some(now_ms + free);
        Ok(self.known_ms)
    }

    async fn is_booked_within(&mut self, client: &Client, span_ms: u64) -> Result<bool, ClientError> {
        loop {
            let ttl_ms = span_ms.min(self.horizon_ms).max(1);
            let Err(error) = Box::pin(client.preview_renew(self.hold_id, ttl_ms)).await else {
                return Ok(false);
            };
            match error.reason() {
                Some(Reason::TtlTooLong(long)) if (1..ttl_ms).contains(&long.maximum_ms) => {
                    self.horizon_ms = long.maximum_ms;
                }
                Some(Reason::Denied(denied)) => {
                    return Ok(denied.blocking.iter().any(|blocking| self.is_booking(blocking)));
                }
                _ => return Err(error),
            }
        }
    }

    /// The alternative is the budget that would pay for the time.
    fn is_booking(&self, blocking: &v1::Blocking) -> bool {
        matches!(blocking.rule(), v1::Rule::Booked | v1::Rule::Guaranteed | v1::Rule::Hidden)
            && self.resources.contains(&blocking.resource)
    }
}

/// The pause between searches doubles, up to its maximum.
fn is_due(searched_ms: Option<(u64, u64)>, now_ms: u64) -> bool {
    searched_ms.is_none_or(|(first, last)| now_ms >= last + last.saturating_sub(first).min(MAX_PAUSE_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn searches_become_rarer_until_they_are_five_minutes_apart() {
        let mut seconds = vec![12];
        for now in (24..1_000).step_by(12) {
            if is_due(seconds.last().map(|last| (12_000, last * 1_000)), now * 1_000) {
                seconds.push(now);
            }
        }
        assert_eq!(seconds, [12, 24, 36, 60, 108, 204, 396, 696, 996]);
    }
}
