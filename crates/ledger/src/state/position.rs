//! The use of a quota against its allowance, its credits and its debt.

use std::collections::BTreeMap;

use super::State;
use crate::money::Phase;
use crate::tree::CreditMeter;
use crate::value::MAX_TOTAL;
use crate::{Amount, LogTime, Place, ResourceId, ScopeId};

/// A quota at one time, in units.
#[derive(Clone, Copy, Default)]
pub(crate) struct Position {
    pub(crate) meter: CreditMeter,
    /// The limit with its rollover; `None` without a limit.
    pub(crate) allowance: Option<i128>,
    pub(crate) used: i128,
    /// With the cost that is accruing.
    pub(crate) held: i128,
    /// The start of the period; 0 while the lifetime total counts.
    pub(crate) period: LogTime,
}

impl Position {
    pub(crate) fn owed(&self) -> i128 {
        self.meter.debt + self.meter.arrears
    }

    /// Negative while some allowance is left.
    pub(crate) fn overage(&self) -> i128 {
        self.allowance.map_or(-MAX_TOTAL, |allowance| self.used - self.meter.paid - allowance)
    }

    /// A move or a change of period can lower the counted use, which cancels no debt.
    pub(crate) fn fit_to_use(&mut self) {
        self.meter.paid = self.meter.paid.min(self.used);
        if !self.meter.is_funded {
            self.meter.debt = self.meter.debt.min(self.overage()).max(0);
        }
        let uncounted = (self.meter.debt + self.meter.paid - self.used).max(0);
        self.meter.debt -= uncounted;
        self.meter.arrears = (self.meter.arrears + uncounted).min(MAX_TOTAL);
    }

    pub(crate) fn held_above_allowance(&self) -> i128 {
        (self.held + self.overage().min(0)).max(0)
    }
}

impl State {
    pub(crate) fn position(&self, (scope, resource): Place, at: LogTime) -> Position {
        let Some(account) = self.account(scope, resource) else { return Position::default() };
        let standing = self.standing(scope, account, at);
        Position {
            meter: account.quota.as_ref().and_then(|quota| quota.credits_at(at)).unwrap_or_default(),
            allowance: standing.allowance.map(Amount::units),
            used: standing.used.units(),
            held: (standing.held.units() + standing.accruing.units()).min(MAX_TOTAL),
            period: standing.period.map_or(0, |period| period.start),
        }
    }

    /// The units that holds pin, by the name of the credit.
    pub fn pins(&self, scope: ScopeId, resource: ResourceId, now: LogTime) -> BTreeMap<&str, i128> {
        let mut needed = self.position((scope, resource), now).held_above_allowance();
        let pins = self.open_credits((scope, resource)).map(|credit| {
            let pinned = match credit.phase {
                Phase::Pending => 0,
                Phase::Active => needed.clamp(0, credit.unspent()),
                Phase::Ended(_) => credit.unspent(),
            };
            needed -= pinned;
            (&*credit.terms.name, pinned)
        });
        pins.collect()
    }
}
