//! What a policy says about time: its period and its rate.

use super::{Autoscale, Pacing, PolicyField};
use crate::value::{Anchor, Calendar, Every, MAX_BUCKET, Zone};
use crate::{Amount, Malformed};

/// So much per duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate<A> {
    /// More than 0.
    pub amount: A,
    /// At least 1.
    pub per_ms: u64,
}

/// The period and the rate of a policy: with decimals as a client names them, or with amounts at their scale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing<A> {
    /// After how long a budget is whole again.
    pub period: Option<Every>,
    /// When a period begins.
    pub anchor: Option<Anchor>,
    /// UTC when absent.
    pub zone: Option<Zone>,
    /// How much unused budget a period can inherit.
    pub rollover: Option<A>,
    /// Whether what is spent above the limit counts in the next period.
    pub carry_overage: bool,
    /// How fast the token bucket refills.
    pub rate: Option<Rate<A>>,
    /// The size of the bucket; the amount of the rate when absent.
    pub rate_burst: Option<A>,
    /// Whether denials are counted instead of recorded.
    pub count_denials: bool,
    /// The limit follows use.
    pub autoscale: Option<Box<Autoscale<A>>>,
}

impl<A> Default for Timing<A> {
    fn default() -> Self {
        Self::NONE
    }
}

impl<A> Timing<A> {
    /// It says nothing.
    pub const NONE: Self = Self {
        period: None,
        anchor: None,
        zone: None,
        rollover: None,
        carry_overage: false,
        rate: None,
        rate_burst: None,
        count_denials: false,
        autoscale: None,
    };

    /// The boundaries of its periods.
    pub fn calendar(&self) -> Option<Calendar> {
        Some(Calendar::new(self.period?, self.anchor, self.zone.as_ref()))
    }
}

impl<A: Copy> Timing<A> {
    /// With other amounts; `convert` also gets the name of each field.
    pub fn try_map<B, E>(&self, convert: impl Fn(&str, A) -> Result<B, E>) -> Result<Timing<B>, E> {
        let rate = |Rate { amount, per_ms }| Ok(Rate { amount: convert("rate", amount)?, per_ms });
        Ok(Timing {
            period: self.period,
            anchor: self.anchor,
            zone: self.zone.clone(),
            rollover: self.rollover.map(|cap| convert("rollover", cap)).transpose()?,
            carry_overage: self.carry_overage,
            rate: self.rate.map(rate).transpose()?,
            rate_burst: self.rate_burst.map(|burst| convert("rate_burst", burst)).transpose()?,
            count_denials: self.count_denials,
            autoscale: self
                .autoscale
                .as_ref()
                .map(|autoscale| autoscale.try_map(&convert).map(Box::new))
                .transpose()?,
        })
    }

    pub(crate) fn map<B>(&self, convert: impl Fn(A) -> B) -> Timing<B> {
        let Ok(mapped) = self.try_map(|_, amount| Ok::<_, std::convert::Infallible>(convert(amount)));
        mapped
    }

    /// Takes one field from another, if it is one of these.
    pub(crate) fn take(&mut self, field: &PolicyField, from: &Self) {
        match field {
            PolicyField::Period => self.period = from.period,
            PolicyField::Anchor => self.anchor = from.anchor,
            PolicyField::Zone => self.zone.clone_from(&from.zone),
            PolicyField::Rollover => self.rollover = from.rollover,
            PolicyField::CarryOverage => self.carry_overage = from.carry_overage,
            PolicyField::Rate => self.rate = from.rate,
            PolicyField::RateBurst => self.rate_burst = from.rate_burst,
            PolicyField::CountDenials => self.count_denials = from.count_denials,
            PolicyField::Autoscale => self.autoscale.clone_from(&from.autoscale),
            _ => {}
        }
    }
}

impl Timing<Amount> {
    /// The rate with the size of its bucket.
    #[inline]
    pub fn bucket(&self) -> Option<(Rate<Amount>, Amount)> {
        self.rate.map(|rate| (rate, self.rate_burst.unwrap_or(rate.amount)))
    }

    pub(crate) fn amounts(&self) -> impl Iterator<Item = Amount> + use<> {
        let autoscale = self.autoscale.as_deref().map(Autoscale::amounts).unwrap_or_default();
        [self.rollover, self.rate.map(|rate| rate.amount), self.rate_burst]
            .into_iter()
            .chain(autoscale)
            .flatten()
    }

    /// Whether its bucket can be counted exactly.
    pub(crate) fn is_countable(&self) -> bool {
        self.bucket().is_none_or(|(rate, burst)| {
            burst.units().checked_mul(rate.per_ms.into()).is_some_and(|size| size <= MAX_BUCKET)
        })
    }

    /// Checks that its fields make sense together.
    pub(crate) fn check(&self, pacing: &Pacing<Amount>) -> Result<(), Malformed> {
        let of_period = [
            ("anchor", self.anchor.is_some()),
            ("tz", self.zone.is_some() && !pacing.has_caps()),
            ("rollover", self.rollover.is_some()),
            ("carry_overage", self.carry_overage),
        ];
        if let Some((field, _)) = of_period.iter().find(|(_, is_set)| *is_set && self.period.is_none()) {
            return Err(Malformed::new(format!("policy.{field}"), "is for a period, and there is none"));
        }
        if self.rate_burst.is_some() && self.rate.is_none() {
            return Err(Malformed::new("policy.rate_burst", "is for a rate, and there is none"));
        }
        if pacing.rate_refund && self.rate.is_none() {
            return Err(Malformed::new("policy.rate_refund", "is for a rate, and there is none"));
        }
        if !self.is_countable() {
            return Err(Malformed::new(
                "policy.rate",
                "is too large to be counted exactly; use a shorter duration",
            ));
        }
        Ok(())
    }
}
