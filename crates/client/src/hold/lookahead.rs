//! The time from which a booking will deny the renewals of a hold.
//!
//! It is bisected with dry runs: a holder may not be allowed to read bookings, and not every booking needs its room.

use crate::v1::rejection::Reason;
use crate::{Client, ClientError, v1};

const HORIZON_MS: u64 = 366 * 86_400_000;
const RESOLUTION_MS: u64 = 500;
/// Two results that differ by less are the same booking, seen with another latency.
const TOLERANCE_MS: u64 = 10_000;
/// So many refusals in a row end the search for good. A single one may be a token that was being replaced.
const MAX_REFUSALS: u8 = 3;

#[derive(Debug)]
pub(super) struct Lookahead {
    hold_id: u64,
    resources: Vec<String>,
    /// Lowered to a `max_ttl` that is met.
    horizon_ms: u64,
    /// The last result, in log time.
    known_ms: Option<u64>,
    refusals: u8,
}

impl Lookahead {
    pub(super) fn new(hold_id: u64, lines: &[v1::Line]) -> Self {
        let resources =
            lines.iter().map(|line| line.resource.clone()).filter(|name| name != "cost_usd").collect();
        Self { hold_id, resources, horizon_ms: HORIZON_MS, known_ms: None, refusals: 0 }
    }

    /// The time, unless it was returned before or the search fails. `now_ms` is log time. Cancel-safe.
    pub(super) async fn new_conflict(&mut self, client: &Client, now_ms: u64) -> Option<u64> {
        if self.refusals >= MAX_REFUSALS {
            return None;
        }
        let found = self.search(client, now_ms).await;
        self.refusals =
            if matches!(found, Err(ClientError::Rejected { .. })) { self.refusals + 1 } else { 0 };
        found.ok().flatten()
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
