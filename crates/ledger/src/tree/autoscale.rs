//! The policy of a limit that follows its use.

use rust_decimal::Decimal;

use super::{Limit, Policy};
use crate::value::{MAX_DURATION_MS, MINUTE_MS};
use crate::{Amount, Malformed};

/// Shorter times would let one quota fill the log.
const MIN_DURATION_MS: u64 = 100;

/// The bounds of a limit, and when and how it moves between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct Autoscale<A> {
    pub min: A,
    pub max: A,
    pub up_percent: u32,
    pub down_percent: u32,
    pub for_ms: u64,
    pub step: Step<A>,
    pub cooldown_ms: u64,
    pub shadow: bool,
}

/// The most that one change moves a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step<A> {
    /// A fixed amount.
    Amount(A),
    /// A share of the limit.
    Percent(u32),
}

impl<A: Copy> Autoscale<A> {
    /// With the defaults.
    pub fn between(min: A, max: A) -> Self {
        Self {
            min,
            max,
            up_percent: 80,
            down_percent: 30,
            for_ms: 5 * MINUTE_MS,
            step: Step::Percent(25),
            cooldown_ms: 10 * MINUTE_MS,
            shadow: false,
        }
    }

    pub(crate) fn try_map<B, E>(&self, convert: impl Fn(&str, A) -> Result<B, E>) -> Result<Autoscale<B>, E> {
        let Self { up_percent, down_percent, for_ms, cooldown_ms, shadow, .. } = *self;
        let (min, max) = (convert("autoscale.min", self.min)?, convert("autoscale.max", self.max)?);
        let step = match self.step {
            Step::Amount(amount) => Step::Amount(convert("autoscale.step", amount)?),
            Step::Percent(percent) => Step::Percent(percent),
        };
        Ok(Autoscale { min, max, up_percent, down_percent, for_ms, step, cooldown_ms, shadow })
    }

    pub(crate) fn amounts(&self) -> [Option<A>; 3] {
        [
            Some(self.min),
            Some(self.max),
            if let Step::Amount(amount) = self.step { Some(amount) } else { None },
        ]
    }
}

impl Autoscale<Decimal> {
    /// Checks what needs neither the resource nor the rest of the policy. `field` is its own name.
    pub fn check(&self, field: &str) -> Result<(), Malformed> {
        let Self { min, max, up_percent: up, down_percent: down, .. } = *self;
        let is_duration = |ms| (MIN_DURATION_MS..=MAX_DURATION_MS).contains(&ms);
        let duration = || format!("must be from {MIN_DURATION_MS} ms to 100 years");
        let (name, problem) = match self.step {
            _ if min <= Decimal::ZERO => {
                ("min", "must be above 0: a limit of 0 has no utilization to follow".into())
            }
            _ if max < min => ("max", format!("is {max}, under the minimum of {min}")),
            _ if up > 100 => ("up_percent", format!("is {up}; at most 100 is allowed")),
            _ if down == 0 || down >= up => {
                ("down_percent", format!("is {down}; it must be above 0 and under up_percent, which is {up}"))
            }
            _ if !is_duration(self.for_ms) => ("for_ms", duration()),
            _ if !is_duration(self.cooldown_ms) => ("cooldown_ms", duration()),
            Step::Percent(0 | 1001..) => ("step", "must be from 1% to 1000%".into()),
            Step::Amount(amount) if amount <= Decimal::ZERO => ("step", "must be above 0".into()),
            _ => return Ok(()),
        };
        Err(Malformed::new(format!("{field}.{name}"), problem))
    }
}

impl Policy {
    /// How its limit follows use, if it does.
    #[inline]
    pub fn autoscale(&self) -> Option<&Autoscale<Amount>> {
        self.timing().autoscale.as_deref()
    }

    /// The policy must make sense with every limit within the bounds.
    pub(crate) fn check_autoscale(&self) -> Result<(), Malformed> {
        let Some(&Autoscale { min, max, .. }) = self.autoscale() else { return Ok(()) };
        let [least, most] = [min, max].map(|bound| self.effective_of(Limit::Amount(bound)));
        let (field, problem) = match (self.limit, self.terms().soft, self.terms().burst) {
            (Limit::Unlimited | Limit::Inherit, ..) => {
                ("autoscale", "is for a limit that is an amount".into())
            }
            (Limit::Amount(limit), ..) if limit < min || limit > max => {
                ("limit", format!("is {limit}, outside the autoscale bounds {min}..{max}"))
            }
            (_, Some(soft), _) if Some(soft) > least => {
                ("soft", format!("is {soft}, over the autoscale minimum of {min}"))
            }
            (.., Some(burst)) if Some(burst) < most => {
                ("burst", format!("is {burst}, under the autoscale maximum of {max}"))
            }
            _ => return Ok(()),
        };
        Err(Malformed::new(format!("policy.{field}"), problem))
    }
}
