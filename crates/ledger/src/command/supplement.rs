//! The lists that plans have from cluster version 14 on.

use std::collections::BTreeSet;

use super::{Plan, SetPrice};
use crate::{Malformed, QuotaName};

/// The prices of a plan, and its exceptions from rules and from limit nesting.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Supplement {
    /// In effect at once.
    pub prices: Vec<SetPrice>,
    /// Quotas that must not exist, even where a rule would assign them.
    pub absent: Vec<QuotaName>,
    /// Quotas whose limit the limits below may exceed.
    pub oversubscribed: Vec<QuotaName>,
}

impl Supplement {
    /// The number of its items.
    pub fn size(&self) -> usize {
        self.prices.len() + self.absent.len() + self.oversubscribed.len()
    }

    /// Checks that it has at most `most` items, and contradicts neither itself nor its plan.
    pub fn checked(self, plan: &Plan, most: usize) -> Result<Self, Malformed> {
        if self.size() > most {
            let problem = format!("has more than {most} prices, absent and oversubscribed quotas: split it");
            return Err(Malformed::new("plan", problem));
        }
        let mut seen = BTreeSet::new();
        if let Some(at) = self.prices.iter().position(|price| {
            !seen.insert((
                &price.resource,
                &price.scope,
                &price.into,
                price.entry.as_ref().map(|labels| labels.iter().collect::<Vec<_>>()),
            ))
        }) {
            let problem = format!("names a price of {} a second time", self.prices[at].resource);
            return Err(Malformed::new(format!("plan.prices[{at}]"), problem));
        }
        let absent: BTreeSet<_> = self.absent.iter().map(|quota| (&quota.scope, &quota.resource)).collect();
        for (position, scope) in plan.scopes.iter().enumerate() {
            if let Some(at) =
                scope.quotas.iter().position(|quota| absent.contains(&(&scope.path, &quota.resource)))
            {
                let field = format!("plan.scopes[{position}].quotas[{at}]");
                return Err(Malformed::new(field, "is also among absent_quotas: keep one"));
            }
        }
        Ok(self)
    }
}
