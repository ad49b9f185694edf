//! The past of a scope in its pool, for the fair share and the backoff.

use std::collections::BTreeMap;

use ethnum::I256;

use crate::{LogTime, ResourceId, Revision};

/// Of remembered amounts, whatever the decimals of their resource.
pub(crate) const HISTORY_DECIMALS: u32 = 12;

const FRACTION_BITS: u32 = 60;
const ONE: u128 = 1 << FRACTION_BITS;
const LN_2: u128 = 0x0B17_217F_7D1C_F79B;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct History {
    pub subtree: LaneHistory,
    /// The holds of a parent itself compete with its children.
    pub own: LaneHistory,
    /// The last preemption of one of its own holds or claims.
    pub preempted: Revision,
    /// Of a root: the last voluntary release in its tree.
    pub released: Revision,
    /// Of a team: when it last got a head.
    pub appointed_at: LogTime,
    /// The same for each set of contended resources, from cluster version 16 on.
    pub appointments: BTreeMap<Vec<ResourceId>, LogTime>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LaneHistory {
    /// The last grant.
    pub admitted: Revision,
    pub borrowing: BTreeMap<ResourceId, Borrowing>,
}

/// Of deleted scopes, by their paths below the root.
pub type Retired = BTreeMap<String, LaneHistory>;

/// An exponential moving average, as of the last change of its level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Borrowing {
    pub since: LogTime,
    pub level: i128,
    pub average: i128,
}

impl Borrowing {
    pub(crate) fn average_at(&self, now: LogTime, half_life_ms: u64) -> i128 {
        let rest = I256::new(self.average - self.level)
            * I256::from(decay(now.saturating_sub(self.since), half_life_ms));
        self.level + (rest >> FRACTION_BITS).as_i128()
    }
}

impl LaneHistory {
    pub(crate) fn of(&self, resource: ResourceId) -> Borrowing {
        self.borrowing.get(&resource).copied().unwrap_or_default()
    }

    pub(crate) fn set_level(&mut self, resource: ResourceId, level: i128, now: LogTime, half_life_ms: u64) {
        let (old, level) = (self.of(resource), level.max(0));
        if old.level != level {
            let average = old.average_at(now, half_life_ms);
            self.borrowing.insert(resource, Borrowing { since: now, level, average });
        }
    }
}

/// Converts between numbers of decimals.
pub(crate) fn rescaled(units: i128, from: u32, to: u32) -> i128 {
    if to >= from { units.saturating_mul(10i128.pow(to - from)) } else { units / 10i128.pow(from - to) }
}

/// 2^(−elapsed ÷ half-life) in fixed point: whole half-lives by a shift, and the rest by the series of e^x.
fn decay(elapsed_ms: u64, half_life_ms: u64) -> u128 {
    let half_life_ms = half_life_ms.max(1);
    let exponent = LN_2 * u128::from(elapsed_ms % half_life_ms) / u128::from(half_life_ms);
    let (mut growth, mut term, mut power) = (0, ONE, 0);
    while term > 0 {
        growth += term;
        power += 1;
        term = ((term * exponent) >> FRACTION_BITS) / power;
    }
    (ONE * ONE / growth) >> (elapsed_ms / half_life_ms).min(127)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decay_is_that_of_floating_point() {
        for elapsed in [0, 1, 999, 43_200_000, 86_399_999, 86_400_000, 300_000_000, u64::MAX] {
            let expected = 0.5f64.powf(elapsed as f64 / 86_400_000.0);
            assert!((decay(elapsed, 86_400_000) as f64 / ONE as f64 - expected).abs() < 1e-14, "{elapsed}");
        }
    }
}
