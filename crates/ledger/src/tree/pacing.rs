//! Caps, which are further windows on a budget, and rate refunds.

use super::{Metering, Quota, Sharing};
use crate::value::{Calendar, Every, Window};
use crate::{Amount, LogTime, Malformed, Revision};

pub const MAX_CAPS: usize = 4;

/// At most so much per window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cap<A> {
    pub amount: A,
    pub every: Every,
}

/// The fields of a policy from cluster version 14 on: with decimals, or with amounts at their scale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pacing<A> {
    /// Shortest window first.
    pub caps: Vec<Cap<A>>,
    /// Whether the unused part of a hold returns to the token bucket.
    pub rate_refund: bool,
    pub sharing: Sharing<A>,
}

impl<A> Default for Pacing<A> {
    fn default() -> Self {
        Self { caps: Vec::new(), rate_refund: false, sharing: Sharing::NONE }
    }
}

impl<A: Copy> Pacing<A> {
    pub fn is_empty(&self) -> bool {
        self.caps.is_empty() && !self.rate_refund && self.sharing.first_field().is_none()
    }

    pub fn try_map<B, E>(&self, convert: impl Fn(&str, A) -> Result<B, E>) -> Result<Pacing<B>, E> {
        let caps =
            self.caps.iter().map(|cap| Ok(Cap { amount: convert("caps", cap.amount)?, every: cap.every }));
        Ok(Pacing {
            caps: caps.collect::<Result<_, E>>()?,
            rate_refund: self.rate_refund,
            sharing: self.sharing.try_map(&convert)?,
        })
    }

    pub(crate) fn map<B>(&self, convert: impl Fn(A) -> B) -> Pacing<B> {
        let Ok(mapped) = self.try_map(|_, amount| Ok::<_, std::convert::Infallible>(convert(amount)));
        mapped
    }

    /// Sorts the caps, so that equal policies have equal encodings.
    pub(crate) fn checked(mut self, prefix: &str) -> Result<Self, Malformed> {
        self.sharing = self.sharing.checked(prefix)?;
        let field = format!("{prefix}caps");
        if self.caps.len() > MAX_CAPS {
            return Err(Malformed::new(
                field,
                format!("has {}; at most {MAX_CAPS} are allowed", self.caps.len()),
            ));
        }
        self.caps.sort_by_key(|cap| cap.every.mean_ms());
        match self.caps.windows(2).find(|pair| pair[0].every.mean_ms() == pair[1].every.mean_ms()) {
            Some(pair) => Err(Malformed::new(field, format!("has two per {}", pair[0].every))),
            None => Ok(self),
        }
    }
}

/// The use of a cap in one window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CapUse {
    /// It starts late if the cap was set or reset within it.
    pub window: Window,
    pub used: Amount,
    /// Its first charge with a receipt; 0 for none.
    pub first_spend: Revision,
}

impl Quota {
    /// Each cap with the window that runs at a time.
    #[doc(hidden)]
    pub fn caps_at(&self, now: LogTime) -> impl Iterator<Item = (Cap<Amount>, CapUse)> {
        self.policy.pacing().caps.iter().zip(self.cap_uses()).map(move |(cap, stored)| {
            let fresh = || CapUse {
                window: self.window(cap.every, now),
                used: cap.amount.clamped(0),
                first_spend: 0,
            };
            (*cap, if now < stored.window.end { *stored } else { fresh() })
        })
    }

    fn window(&self, every: Every, now: LogTime) -> Window {
        Calendar::new(every, None, self.policy.timing().zone.as_ref()).period_at(now)
    }

    /// Starts the caps of the policy. One with the window of a `kept` cap takes over its use.
    pub(crate) fn start_caps(&mut self, now: LogTime, kept: &[(Cap<Amount>, CapUse)]) {
        let start = |cap: &Cap<Amount>| {
            let old = kept.iter().find(|(old, _)| old.every.mean_ms() == cap.every.mean_ms());
            let (start, used) =
                old.map_or((now, cap.amount.clamped(0)), |(_, old)| (old.window.start, old.used));
            CapUse {
                window: Window { start, end: self.window(cap.every, now).end },
                used,
                first_spend: old.map_or(0, |(_, old)| old.first_spend),
            }
        };
        self.set_cap_uses(self.policy.pacing().caps.iter().map(start).collect());
    }

    pub(crate) fn count_in_caps(&mut self, metering: Metering, change: i128) {
        let spent_at = if change < 0 { metering.reversed_from } else { metering.spent_at };
        let count = |(_, CapUse { window, used, first_spend }): (_, CapUse)| {
            let change = if spent_at.is_some_and(|time| time >= window.start) { change } else { 0 };
            CapUse { window, used: used.total(used.units() + change), first_spend }
        };
        self.set_cap_uses(self.caps_at(metering.at).map(count).collect());
    }
}
