//! The counters of label caps. A quota stores their windows, with the use that has no counter here.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ethnum::I256;

use super::HOUR;
use crate::tree::short_hash;
use crate::value::Sum;
use crate::{LogTime, Place, Revision};

/// A quota, the id of one of its label caps, and a slot.
pub type CounterKey = (Place, u64, u64);

/// The slot of all matching holds. It exists as long as its cap.
pub(crate) const ALL_VALUES: u64 = 0;
/// The slot of the holds whose values have their own use in the window. The other holds count with the shared use.
pub(crate) const OWN_VALUES: u64 = 1;

pub(crate) fn slot_of(value: &str) -> u64 {
    short_hash(value).max(OWN_VALUES + 1)
}

pub(crate) fn value_slots(place: Place, cap: u64) -> RangeInclusive<CounterKey> {
    (place, cap, OWN_VALUES + 1)..=(place, cap, u64::MAX)
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CapCounter {
    pub value: Arc<str>,
    /// The first charge of the window that `used` and `values` count; 0 for none.
    pub window: Revision,
    pub used: Sum,
    /// How many values have their own use.
    pub values: u32,
    pub pending: Pending,
}

/// The values of each cap and window by their use, so that an alert finds the fullest without a walk over all.
#[derive(Debug, Clone, Default)]
pub(super) struct ValuesByUse(BTreeSet<RankedValue>);

/// A quota, the id of a cap, a window, the use of a value, and its slot.
type RankedValue = (Place, u64, Revision, I256, u64);

impl ValuesByUse {
    pub(super) fn replace(&mut self, key: CounterKey, old: Option<&CapCounter>, new: Option<&CapCounter>) {
        let (place, cap, slot) = key;
        let rank = |counter: &CapCounter| {
            (slot > OWN_VALUES && counter.window != 0).then_some((
                place,
                cap,
                counter.window,
                counter.used.0,
                slot,
            ))
        };
        let (old, new) = (old.and_then(rank), new.and_then(rank));
        if old != new {
            if let Some(old) = old {
                self.0.remove(&old);
            }
            self.0.extend(new);
        }
    }

    pub(super) fn fullest_slot(&self, place: Place, cap: u64, window: Revision) -> Option<u64> {
        let all = (place, cap, window, I256::MIN, 0)..=(place, cap, window, I256::MAX, u64::MAX);
        self.0.range(all).next_back().map(|(.., slot)| *slot)
    }
}

/// The budget that holds take before it is charged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Pending {
    pub held: Sum,
    pub hourly: Sum,
    /// The sum of each hourly amount times its start: big-endian, and wrapping.
    pub offset: [u8; 32],
}

impl Pending {
    pub(crate) fn new(held: Sum, hourly: Sum, since: LogTime) -> Self {
        Self { held, hourly, offset: hourly.0.wrapping_mul(since.into()).to_be_bytes() }
    }

    pub(crate) fn add(&mut self, other: Self, sign: i128) {
        let offset = I256::from_be_bytes(other.offset).wrapping_mul(sign.into());
        self.held += Sum(other.held.0 * sign);
        self.hourly += Sum(other.hourly.0 * sign);
        self.offset = I256::from_be_bytes(self.offset).wrapping_add(offset).to_be_bytes();
    }

    /// Held and accruing.
    pub(crate) fn at(self, now: LogTime) -> Sum {
        self.held + self.accruing(now)
    }

    pub(crate) fn accruing(self, now: LogTime) -> Sum {
        let accrued = self.hourly.0.wrapping_mul(now.into()).wrapping_sub(I256::from_be_bytes(self.offset));
        Sum(accrued.max(I256::ZERO) / HOUR)
    }
}
