//! The use of a bound. Its refusal, its gauge and its warning all follow from one of these.

/// A warning begins at so many percent.
const NEARLY_FULL: u64 = 80;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fill {
    pub used: u64,
    pub limit: u64,
}

impl Fill {
    #[inline]
    pub fn fits(self, more: usize) -> bool {
        self.used.saturating_add(more as u64) <= self.limit
    }

    /// Also one short of the limit, so that a warning precedes the refusal under a small limit too.
    pub fn is_nearly_full(self) -> bool {
        self.used * 100 >= self.limit * NEARLY_FULL || self.used > 0 && !self.fits(2)
    }

    pub(crate) fn is_fuller_than(self, other: Self) -> bool {
        let ratio =
            |one: Self, other: Self| (one.is_nearly_full(), u128::from(one.used) * u128::from(other.limit));
        ratio(self, other) > ratio(other, self)
    }
}
