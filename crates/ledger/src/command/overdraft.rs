//! The checks of a reservation in the overdraft mode, and of optional lines.

use std::collections::BTreeSet;

use rust_decimal::Decimal;

use super::{Line, MAX_LINES, Mode, Reserve};
use crate::{Malformed, Name};

/// A grant may take one admission for each line.
const MAX_OVERDRAFT_LINES: usize = 16;

impl Reserve {
    /// The last step in making a reservation of any mode, after its cost.
    pub fn with_overdraft_terms(
        mut self,
        minimum_cost: Option<Decimal>,
        optional: Vec<Name>,
    ) -> Result<Self, Malformed> {
        if self.mode != Mode::Overdraft {
            if minimum_cost.is_none() && optional.is_empty() {
                return Ok(self);
            }
            let field = if optional.is_empty() { "minimum_cost" } else { "optional_resources" };
            return Err(Malformed::new(field, "is for the overdraft mode"));
        }
        let has_run_time = self.job.as_ref().is_some_and(|job| job.run_ms.is_some());
        if self.flags.any() || self.booking.is_some() || self.scheduling.preemptible || has_run_time {
            return Err(Malformed::new(
                "mode",
                "is OVERDRAFT, which does not go with a booking, a run time, preemption, lasting or a deferred cost",
            ));
        }
        if let Some(minimum) = minimum_cost {
            let malformed = |problem: &str| Malformed::new("minimum_cost", problem);
            let cost = *self.cost.as_deref().ok_or_else(|| malformed("needs a cost"))?;
            if minimum > cost {
                return Err(malformed("is more than the cost"));
            }
            // A minimum of 0 would fit an overdrawn budget again and again.
            if minimum <= Decimal::ZERO && minimum != cost {
                return Err(malformed("must be more than zero, unless the cost is zero"));
            }
            self.minimum_cost = (minimum != cost).then(|| Box::new(minimum.normalize()));
        }
        self.optional = check_optional(optional, self.lines().iter().map(|line| &line.resource))?;
        Ok(self)
    }
}

pub(super) fn check_overdraft(lines: &[Line], ttl_ms: Option<u64>) -> Result<(), Malformed> {
    if ttl_ms.is_none() {
        let problem = "is missing; the overdraft mode needs one, because its hold can block other calls";
        return Err(Malformed::new("ttl_ms", problem));
    }
    let resources: BTreeSet<&Name> = lines.iter().map(|line| &line.resource).collect();
    let has_one_scope = lines.iter().all(|line| line.scope == lines[0].scope);
    if !has_one_scope || resources.len() < lines.len() || lines.len() > MAX_OVERDRAFT_LINES {
        let problem = format!(
            "must name one scope and at most {MAX_OVERDRAFT_LINES} resources, each once, in the overdraft mode"
        );
        return Err(Malformed::new("lines", problem));
    }
    Ok(())
}

/// Sorts the optional resources of a command whose lines name `resources`.
pub fn check_optional<'a>(
    mut optional: Vec<Name>,
    mut resources: impl Iterator<Item = &'a Name>,
) -> Result<Vec<Name>, Malformed> {
    optional.sort_unstable();
    optional.dedup();
    if optional.len() > MAX_LINES {
        return Err(Malformed::new("optional_resources", format!("has more than {MAX_LINES}")));
    }
    if resources.all(|resource| optional.contains(resource)) {
        return Err(Malformed::new("optional_resources", "names every line; at least one must be required"));
    }
    Ok(optional)
}
