//! The reported cost of a command, and the markup that chooses it.

use rust_decimal::Decimal;

use super::hold::check_amount_or_zero;
use super::{Action, HoldAmount, MAX_LINES, Mode, SetPrice, Settlement};
use crate::money::COST;
use crate::{Labels, LogTime, Malformed, Name, Path};

const MAX_MARKUP: u32 = 100_000;
const MARKUP_DECIMALS: u32 = 4;

impl Action {
    pub fn with_cost(mut self, cost: Decimal) -> Result<Self, Malformed> {
        let malformed = |problem: &str| Malformed::new("cost", problem);
        check_amount_or_zero(cost).map_err(|_| malformed("is not from 0 to 10^18"))?;
        let places =
            |lines: &[HoldAmount]| lines.iter().map(|it| (it.scope.clone(), it.resource.clone())).collect();
        let (lines, field): (Vec<_>, _) = match &mut self {
            Self::Reserve(it)
                if !it.is_scheduled()
                    && it
                        .job
                        .as_ref()
                        .is_some_and(|job| job.run_ms.is_some() || !job.alternatives.is_empty()) =>
            {
                return Err(malformed("does not go with alternatives or a run time"));
            }
            Self::Reserve(it)
                if it.mode == Mode::Overdraft
                    || !it.commit && it.mode != Mode::Partial && !it.flags.any() && !it.is_scheduled() =>
            {
                (it.lines().iter().map(|it| (it.scope.clone(), it.resource.clone())).collect(), &mut it.cost)
            }
            Self::Consume(it) => (places(&it.lines), &mut it.cost),
            Self::Settle(_, Settlement::Actual(it)) => (places(&it.lines), &mut it.cost),
            _ => {
                return Err(malformed(
                    "is for a spend, a commit of actual use, an overdraft or a plain hold: not one that is partial, \
                     committed, booked, waiting, preemptible or a lease",
                ));
            }
        };
        if lines.len() == MAX_LINES || lines.iter().any(|it| it.0 != lines[0].0 || it.1.as_str() == COST) {
            return Err(malformed(&format!(
                "needs fewer than {MAX_LINES} lines of one scope, and none of {COST}"
            )));
        }
        *field = Some(Box::new(cost.normalize()));
        Ok(self)
    }
}

impl SetPrice {
    /// `None` inherits.
    pub fn markup(
        scope: Option<Path>,
        percent: Option<Decimal>,
        effective_at: Option<LogTime>,
    ) -> Result<Self, Malformed> {
        let amount = percent.map(|percent| percent.normalize());
        if amount
            .is_some_and(|it| it < Decimal::ZERO || it > MAX_MARKUP.into() || it.scale() > MARKUP_DECIMALS)
        {
            let problem = format!("is not from 0% to {MAX_MARKUP}%, with at most {MARKUP_DECIMALS} decimals");
            return Err(Malformed::new("amount", problem));
        }
        let (into, entry) = (Name::parse(COST).expect("it is in the catalogue"), Some(Labels::default()));
        Ok(Self {
            resource: into.clone(),
            scope,
            into,
            amount,
            per_hour: false,
            effective_at,
            per_million: false,
            entry,
        })
    }

    /// Whether it declares a price required or optional.
    pub fn is_requirement(&self) -> bool {
        !self.is_markup() && self.entry.as_ref().is_some_and(Labels::is_empty)
    }

    pub fn is_markup(&self) -> bool {
        self.resource.as_str() == COST
    }
}
