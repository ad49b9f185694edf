//! The bookkeeping of a limiter: its lease, the demand, and the command that is due. It sends nothing.

use std::time::Duration;

use tokio::time::Instant;

/// A lease is sized to the demand of this span.
const WINDOW: Duration = Duration::from_secs(1);

/// A lease costs two commands, so fewer spends than this go singly.
const MIN_SPENDS: u64 = 4;

/// No lease is opened or topped up for so long after a failure, or near the end of the budget.
const BACKOFF: Duration = Duration::from_millis(500);

/// The most time that is kept for the last report of a lease.
const MAX_MARGIN: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Open { amount: u64 },
    Report { hold: u64, used: u64, top_up: u64 },
    Close { hold: u64, used: u64 },
    Wait { until: Option<Instant> },
}

/// The ledger's answer to an `Open` or a `Report`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Grant {
    pub(super) hold: u64,
    pub(super) total: u64,
    pub(super) ttl: Duration,
    pub(super) sent_at: Instant,
}

#[derive(Debug)]
struct Lease {
    hold: u64,
    total: u64,
    used: u64,
    /// `used` at the last report.
    reported: u64,
    /// The `used` at which it is topped up.
    refill_at: u64,
    /// `None` if a boundary cuts it short.
    renew_at: Option<Instant>,
    stop_at: Instant,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Demand {
    amount: u64,
    spends: u64,
}

#[derive(Debug)]
pub(super) struct Balance {
    ttl: Duration,
    lease: Option<Lease>,
    window_end: Instant,
    /// Of the last window and the current one.
    demand: [Demand; 2],
    backoff_until: Instant,
}

impl Balance {
    pub(super) fn new(ttl: Duration, now: Instant) -> Self {
        Self { ttl, lease: None, window_end: now + WINDOW, demand: Default::default(), backoff_until: now }
    }

    fn demand(&mut self, now: Instant) -> Demand {
        if now >= self.window_end {
            let last = if now < self.window_end + WINDOW { self.demand[1] } else { Demand::default() };
            (self.demand, self.window_end) = ([last, Demand::default()], now + WINDOW);
        }
        self.demand[0].max(self.demand[1])
    }

    pub(super) fn count_demand(&mut self, amount: u64, now: Instant) {
        self.demand(now);
        let current = &mut self.demand[1];
        *current = Demand { amount: current.amount.saturating_add(amount), spends: current.spends + 1 };
    }

    /// Spends from the lease, if it has that much and time left.
    pub(super) fn take(&mut self, amount: u64, now: Instant) -> bool {
        let Some(lease) = self.lease.as_mut().filter(|lease| now < lease.stop_at) else { return false };
        let fits = amount <= lease.total - lease.used;
        if fits {
            lease.used += amount;
        } else {
            lease.refill_at = 0;
        }
        fits
    }

    pub(super) fn wants_more(&self, now: Instant) -> bool {
        now >= self.backoff_until && self.lease.as_ref().is_none_or(|lease| lease.used >= lease.refill_at)
    }

    pub(super) fn next(&mut self, now: Instant) -> Action {
        let (demand, may_ask, wants_more) =
            (self.demand(now), now >= self.backoff_until, self.wants_more(now));
        let Some(lease) = &mut self.lease else {
            let is_worth_it = may_ask && demand.spends >= MIN_SPENDS;
            return if is_worth_it {
                Action::Open { amount: demand.amount }
            } else {
                Action::Wait { until: None }
            };
        };
        let renews = lease.renew_at.is_some_and(|time| now >= time);
        if now >= lease.stop_at {
            return self.close();
        }
        if renews && lease.used == lease.reported {
            return self.reset();
        }
        let top_up = if may_ask { demand.amount.saturating_sub(lease.total - lease.used) } else { 0 };
        if renews || wants_more && top_up > 0 {
            lease.reported = lease.used;
            return Action::Report { hold: lease.hold, used: lease.used, top_up };
        }
        if wants_more {
            // The demand has fallen.
            lease.refill_at = lease.total - demand.amount / 2;
        }
        Action::Wait { until: Some(lease.renew_at.unwrap_or(lease.stop_at)) }
    }

    /// Nothing more is spent of the lease.
    pub(super) fn close(&mut self) -> Action {
        let close = |lease: Lease| Action::Close { hold: lease.hold, used: lease.used };
        self.lease.take().map_or(Action::Wait { until: None }, close)
    }

    /// Closes the lease, and forgets the demand that would open it again.
    pub(super) fn reset(&mut self) -> Action {
        self.demand = Default::default();
        self.close()
    }

    pub(super) fn back_off(&mut self, now: Instant) {
        self.backoff_until = now + BACKOFF;
    }

    pub(super) fn granted(&mut self, asked: u64, Grant { hold, total, ttl, sent_at }: Grant, now: Instant) {
        let (before, used, reported) =
            self.lease.as_ref().map_or((0, 0, 0), |lease| (lease.total, lease.used, lease.reported));
        let (total, demand) = (total.max(before), self.demand(now));
        let few_spends = (demand.amount / demand.spends.max(1)).saturating_mul(MIN_SPENDS);
        if total - before < asked.min(few_spends) {
            self.back_off(now);
        }
        let margin = (self.ttl / 4).min(MAX_MARGIN);
        self.lease = Some(Lease {
            hold,
            total,
            used,
            reported,
            refill_at: total - (total - reported) / 2,
            renew_at: (ttl >= self.ttl).then(|| sent_at + self.ttl / 2),
            stop_at: sent_at + ttl.saturating_sub(margin),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(4);

    fn spend(balance: &mut Balance, times: u64, now: Instant) -> u64 {
        let mut spend = || {
            balance.count_demand(1, now);
            balance.take(1, now)
        };
        (0..times).map(|_| u64::from(spend())).sum()
    }

    /// With a lease of 100.
    fn leased(ttl: Duration) -> (Balance, Instant) {
        let now = Instant::now();
        let mut balance = Balance::new(TTL, now);
        assert_eq!(spend(&mut balance, 100, now), 0);
        assert_eq!(balance.next(now), Action::Open { amount: 100 });
        balance.granted(100, Grant { hold: 7, total: 100, ttl, sent_at: now }, now);
        (balance, now)
    }

    #[test]
    fn rare_spends_get_no_lease() {
        let start = Instant::now();
        let mut balance = Balance::new(TTL, start);
        for second in 0..10 {
            spend(&mut balance, MIN_SPENDS - 1, start + WINDOW * second);
            assert_eq!(balance.next(start + WINDOW * second), Action::Wait { until: None });
        }
    }

    #[test]
    fn a_lease_is_refilled_at_half_and_spent_meanwhile_up_to_its_total() {
        let (mut balance, now) = leased(TTL);
        spend(&mut balance, 49, now);
        assert_eq!(balance.next(now), Action::Wait { until: Some(now + TTL / 2) });
        spend(&mut balance, 1, now);
        assert_eq!(balance.next(now), Action::Report { hold: 7, used: 50, top_up: 100 });
        assert_eq!(spend(&mut balance, 60, now), 50);
        balance.granted(100, Grant { hold: 7, total: 200, ttl: TTL, sent_at: now }, now);
        assert_eq!(spend(&mut balance, 300, now), 100);
        assert_eq!(balance.close(), Action::Close { hold: 7, used: 200 });
    }

    #[test]
    fn the_deadline_counts_from_the_sending() {
        let (mut balance, now) = leased(TTL);
        let late = now + TTL - MAX_MARGIN;
        balance.granted(0, Grant { hold: 7, total: 100, ttl: TTL, sent_at: now }, late);
        assert_eq!(spend(&mut balance, 1, late), 0);
        assert_eq!(balance.next(late), Action::Close { hold: 7, used: 0 });
    }

    #[test]
    fn a_lease_in_use_is_renewed_and_an_idle_one_closed() {
        let (mut balance, now) = leased(TTL);
        spend(&mut balance, 3, now);
        let half = now + TTL / 2;
        assert_eq!(balance.next(half), Action::Report { hold: 7, used: 3, top_up: 0 });
        balance.granted(0, Grant { hold: 7, total: 100, ttl: TTL, sent_at: half }, half);
        assert_eq!(balance.next(now + TTL), Action::Close { hold: 7, used: 3 });
    }

    #[test]
    fn a_lease_that_a_boundary_cuts_short_is_closed_before_it() {
        let (mut balance, now) = leased(WINDOW);
        spend(&mut balance, 3, now);
        let stop_at = now + WINDOW - MAX_MARGIN;
        assert_eq!(balance.next(now), Action::Wait { until: Some(stop_at) });
        assert_eq!(balance.next(stop_at), Action::Close { hold: 7, used: 3 });
    }

    #[test]
    fn near_the_end_of_the_budget_no_more_is_asked_for_a_while() {
        let (mut balance, now) = leased(TTL);
        spend(&mut balance, 100, now);
        assert_eq!(balance.next(now), Action::Report { hold: 7, used: 100, top_up: 200 });
        balance.granted(200, Grant { hold: 7, total: 102, ttl: TTL, sent_at: now }, now);
        assert_eq!(spend(&mut balance, 5, now), 2);
        assert!(!balance.wants_more(now) && balance.wants_more(now + BACKOFF));
    }
}
