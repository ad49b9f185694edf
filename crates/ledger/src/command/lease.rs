//! Leases: slices of a budget that a client spends locally.

use rust_decimal::Decimal;

use super::{Mode, Reserve, check_amount_or_zero, check_duration};
use crate::Malformed;
use crate::value::HOUR_MS;

/// Locks and prices reach a lease only when it is renewed.
const MAX_TTL_MS: u64 = 24 * HOUR_MS;

/// Records the use of a lease, and then tops it up and renews it, or closes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportLease {
    /// Cumulative, so that a lost or repeated report does no harm.
    pub used: Decimal,
    /// The most to add.
    pub top_up: Decimal,
    /// `None` keeps the expiry.
    pub ttl_ms: Option<u64>,
    pub close: bool,
}

impl ReportLease {
    pub fn new(used: Decimal, top_up: Decimal, ttl_ms: Option<u64>, close: bool) -> Result<Self, Malformed> {
        for (field, amount) in [("used", used), ("top_up", top_up)] {
            check_amount_or_zero(amount).map_err(|problem| Malformed::new(field, problem))?;
        }
        ttl_ms.map(check_ttl).transpose()?;
        if close && (ttl_ms.is_some() || !top_up.is_zero()) {
            return Err(Malformed::new("close", "ends the lease, so it takes no top-up and no time to live"));
        }
        Ok(Self { used: used.normalize(), top_up: top_up.normalize(), ttl_ms, close })
    }
}

impl Reserve {
    pub fn into_lease(mut self) -> Result<Self, Malformed> {
        if self.lines().len() > 1 {
            return Err(Malformed::new("lines", "must be a single line: a lease is a slice of one budget"));
        }
        if self.commit || matches!(self.mode, Mode::Force | Mode::Overdraft) || self.flags.any() {
            let problem = "does not go with commit, force, an overdraft, lasting or a deferred cost";
            return Err(Malformed::new("lease", problem));
        }
        check_ttl(self.ttl_ms.ok_or_else(|| Malformed::new("ttl_ms", "is missing; a lease needs one"))?)?;
        self.flags.lease = true;
        Ok(self)
    }
}

fn check_ttl(ttl_ms: u64) -> Result<(), Malformed> {
    if ttl_ms > MAX_TTL_MS {
        return Err(Malformed::new("ttl_ms", "is over a day, which is the most for a lease"));
    }
    check_duration("ttl_ms", ttl_ms)
}
