//! The bounds of the ledger's arithmetic. A command that would pass one is rejected before any change.
//!
//! Figures are integers in *units*, the last decimal of their resource, and are computed in 128 bits. An *amount* (a
//! line, a limit, the change of a counter by one event) has 96 bits, so that it is a `Decimal`. A *total* (a counter)
//! has 116, which leaves room to add a few and to multiply by 1,000 for a percentage. Products with a price or with an
//! absolute time are computed in 256 bits.

use ethnum::I256;
use rust_decimal::Decimal;

use super::{Amount, DAY_MS, HOUR_MS, MAX_DEPTH};
use crate::LogTime;

/// The largest amount, limit or price a command may name: 10^18.
pub const MAX_AMOUNT: Decimal = Decimal::from_parts(0xA764_0000, 0x0DE0_B6B3, 0, false, 0);

/// The most decimals a resource may have.
pub const MAX_DECIMALS: u8 = 18;

/// The greatest overcommit ratio.
pub const MAX_OVERCOMMIT: Decimal = Decimal::from_parts(1000, 0, 0, false, 0);

/// Most decimals of an overcommit ratio.
pub const OVERCOMMIT_DECIMALS: u32 = 4;

/// The longest duration a policy or a hold may name: 100 years, in milliseconds.
pub const MAX_DURATION_MS: u64 = 100 * 366 * DAY_MS;

/// How long a hold without a time to live is assumed to accrue.
pub(crate) const CENTURY_HOURS: i128 = (MAX_DURATION_MS / HOUR_MS) as i128;

/// The year 9000. The period that has begun by then never ends: calendars stop soon after.
pub(crate) const END_OF_TIME: LogTime = 221_845_392_000_000;

/// The most units of an amount.
pub(crate) const MAX_UNITS: i128 = (1 << 96) - 1;

/// The most units of a total.
pub(crate) const MAX_TOTAL: i128 = (1 << 116) - 1;

/// Growth that needs no share of a total: it would take 2^51 commands to add up to a root's.
pub(crate) const SMALL_GROWTH: i128 = 1 << 64;

/// The most units that a line accrues in an hour.
pub const MAX_HOURLY: i128 = 1 << 72;

/// The size of a token bucket, in units × the milliseconds of its rate.
pub(crate) const MAX_BUCKET: i128 = 1 << 120;

/// The deficit of a token bucket with its debt, in the same measure.
pub const MAX_DEFICIT: i128 = 1 << 124;

const _: () = {
    assert!(MAX_TOTAL.checked_mul(1000).is_some(), "a total can be a percentage");
    assert!(MAX_TOTAL >> MAX_DEPTH > MAX_UNITS, "the deepest scope can count any amount");
    assert!(MAX_HOURLY * CENTURY_HOURS < MAX_UNITS, "a century of a line is an amount");
    assert!(MAX_HOURLY.checked_mul(END_OF_TIME as i128).is_some(), "a line accrues exactly");
};

/// The arithmetic of a cluster version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Width {
    /// Versions 12 and 13: totals are no wider than amounts, and some figures are capped to fit.
    Narrow,
    Wide,
}

impl Width {
    #[inline]
    pub(crate) fn max_total(self) -> i128 {
        match self {
            Self::Narrow => MAX_UNITS,
            Self::Wide => MAX_TOTAL,
        }
    }

    /// So many units as a total at the scale of `like`, and 0 for fewer. Admission keeps wide totals under the cap.
    #[inline]
    pub(crate) fn total(self, like: Amount, units: i128) -> Amount {
        like.total(units.min(self.max_total()))
    }

    #[inline]
    pub(crate) fn sum(self, one: Amount, other: Amount) -> Amount {
        self.total(one, one.units() + other.units())
    }

    /// A sum of products with times, which narrow arithmetic wraps at 128 bits.
    #[inline]
    pub(crate) fn wrap(self, sum: I256) -> I256 {
        match self {
            Self::Narrow => sum.as_i128().into(),
            Self::Wide => sum,
        }
    }
}
