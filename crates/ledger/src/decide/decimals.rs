//! Raising the decimals of a resource.
//!
//! No amount changes its value. Only an effective limit can: limit × overcommit is cut to the decimals, and less of
//! it is cut afterwards. It rises by less than one former unit, so no use crosses it and no clock changes.

use quorate_base::reason;

use super::admission::overflow::{Exposure, peak_limit};
use super::{Context, Decided, unchanged};
use crate::command::UpdateResource;
use crate::tree::{Account, ChildPolicy, NEW_LEDGER_DECIMALS, Planned, Raised};
use crate::value::{MAX_DEFICIT, MAX_HOURLY, MAX_UNITS, Width};
use crate::{
    Amount, Body, Decision, HoldLine, Limit, Name, PackedHold, Policy, Rejection, ResourceId, Scope, State,
    malformed,
};

/// Most obstacles that a refusal names.
const MOST_NAMED: usize = 32;

pub(crate) fn update_resource(cx: Context<'_>, command: &UpdateResource) -> Decided {
    let (state, name, decimals) = (cx.state, command.resource(), command.decimals());
    let id = state.resource_id(name).ok_or_else(|| Rejection::UnknownResources(vec![name.clone()]))?;
    let previous = state.resource(id).decimals;
    if decimals < previous {
        let problem = format!("is {decimals}, but {name} has {previous}, and decimals are never lowered");
        return Err(malformed("decimals", problem));
    }
    if decimals == previous {
        return Ok(unchanged("UpdateResource", 0));
    }
    let violations = Finer { state, id, decimals }.obstacles();
    if !violations.is_empty() {
        return Err(Rejection::PreconditionFailed { reason: reason::DECIMALS_CONFLICT.into(), violations });
    }
    Ok(Decision::plain(Body::ResourceUpdated(Raised { id, name: name.clone(), decimals, previous })))
}

/// The built-in resources with fewer decimals than a new ledger has, each with the obstacles to raising them.
pub(crate) fn coarse_resources(state: &State) -> impl Iterator<Item = (Raised, Vec<String>)> {
    NEW_LEDGER_DECIMALS.into_iter().filter_map(|(name, decimals)| {
        let name = Name::parse(name).expect("catalogue names are names");
        let id = state.resource_id(&name)?;
        let previous = state.resource(id).decimals;
        (previous < decimals)
            .then(|| (Raised { id, name, decimals, previous }, Finer { state, id, decimals }.obstacles()))
    })
}

/// A resource with more decimals.
struct Finer<'a> {
    state: &'a State,
    id: ResourceId,
    decimals: u8,
}

impl Finer<'_> {
    fn obstacles(&self) -> Vec<String> {
        let state = self.state;
        let templates = state.templates().filter_map(|template| {
            Some(format!("template {} {}", template.name, self.policy_problem(template.policy(self.id)?)?))
        });
        let scopes = || state.trees().flat_map(|root| state.subtree(root.id));
        let accounts = scopes().filter_map(|scope| {
            Some(format!("{} {}", scope.path, self.account_problem(scope, scope.account(self.id)?)?))
        });
        let obstacles: Vec<_> =
            templates.chain(accounts).chain(state.waiters_for(self.id)).take(MOST_NAMED).collect();
        if !obstacles.is_empty() {
            return obstacles;
        }
        let obstacles: Vec<_> =
            scopes().filter_map(|scope| self.nesting_problem(scope)).take(MOST_NAMED).collect();
        if !obstacles.is_empty() {
            return obstacles;
        }
        // Last, since the words of a rejection stay as they are within a cluster version.
        let holds = state
            .live_holds_from(0)
            .filter_map(|hold| Some(format!("hold {} {}, or release it", hold.id, self.hold_problem(hold)?)));
        let bookings = state.bookings_from(0).filter_map(|booking| {
            let lines = booking.lines.iter().filter(|line| line.resource == self.id);
            let problem = self.too_large(lines.map(|line| line.amount))?;
            Some(format!("booking {} {problem}, or cancel it", booking.id))
        });
        let quotas =
            scopes().filter_map(|scope| Some(format!("{} {}", scope.path, self.running_problem(scope)?)));
        match state.width() {
            Width::Narrow => holds.take(MOST_NAMED).collect(),
            Width::Wide => holds.chain(bookings).chain(quotas).take(MOST_NAMED).collect(),
        }
    }

    fn factor(&self) -> i128 {
        10i128.pow((self.decimals - self.state.resource(self.id).decimals).into())
    }

    fn overflows(&self, figure: &str) -> String {
        format!("has {figure} that is too large for {} decimals: choose fewer", self.decimals)
    }

    /// After a refund, a line can be larger than its account.
    fn hold_problem(&self, hold: &PackedHold) -> Option<String> {
        let (state, lines) = (self.state, hold.lines.iter().filter(|line| line.resource == self.id));
        if state.width() == Width::Narrow {
            return self.too_large(lines.map(|line| line.used));
        }
        self.too_large(lines.map(HoldLine::live)).or_else(|| {
            let factor = |resource| if resource == self.id { self.factor() } else { 0 };
            let mut billed = state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines);
            let is_over = billed
                .any(|line| line.hourly.units().saturating_mul(factor(line.key.budget)) > MAX_HOURLY)
                || !state.money.prices().is_empty()
                    && Exposure::of_hold(state, state.tariff(), hold, state.time())
                        .excess_times(factor)
                        .is_some();
            is_over.then(|| self.overflows("a cost"))
        })
    }

    /// The figures of a quota that neither its counters nor its policy bound.
    fn running_problem(&self, scope: &Scope) -> Option<String> {
        let quota = scope.quota(self.id)?;
        if peak_limit(self.state, scope, self.id, &quota.policy, self.factor()) > MAX_UNITS {
            return Some(self.overflows("a limit × overcommit"));
        }
        if quota.meter().bucket.deficit.saturating_mul(self.factor()) > MAX_DEFICIT {
            return Some(self.overflows("a debt of tokens"));
        }
        self.too_large(quota.period_at(self.state.time()).map(|period| period.used))
    }

    fn too_large(&self, amounts: impl IntoIterator<Item = Amount>) -> Option<String> {
        let amount = amounts.into_iter().find(|amount| amount.with_decimals(self.decimals).is_none())?;
        Some(format!("has {amount}, which has too many digits at {} decimals: choose fewer", self.decimals))
    }

    fn account_problem(&self, scope: &Scope, account: &Account) -> Option<String> {
        let loans = self.state.loans(scope.id, self.id).map(|loan| loan.amount);
        let credits = self.state.credits(scope.id, self.id).iter().map(|credit| credit.terms.amount);
        self.too_large(loans.chain(credits).chain([account.taken()])).or_else(|| {
            let quota = account.quota.as_ref()?;
            let scheduled = |plan: &Planned| match plan {
                Planned::Change { policy, .. } => self.policy_problem(policy),
                Planned::Override { limit, .. } => self.too_large(quota.policy.effective_of(*limit)),
            };
            self.policy_problem(&quota.policy)
                .or_else(|| self.policy_problem(&quota.exceptions()?.values))
                .or_else(|| {
                    self.too_large(quota.approved_increases().filter_map(|it| Some(it.approved?.amount)))
                })
                .or_else(|| quota.schedule().iter().find_map(|item| scheduled(&item.plan)))
        })
    }

    fn policy_problem(&self, policy: &Policy) -> Option<String> {
        let terms = policy.terms();
        let amounts =
            [policy.effective(), terms.soft, terms.burst, policy.sharing().guarantee, policy.sharing().lend]
                .into_iter()
                .flatten();
        let caps = policy.pacing().all_caps().map(|cap| cap.amount);
        let up_to = policy.pacing().auto_approve.map(|it| it.up_to);
        self.too_large(amounts.chain(caps).chain(up_to).chain(policy.timing().amounts())).or_else(|| {
            if !policy.timing().map(|amount| self.amount(amount)).is_countable() {
                return Some(self.overflows("a rate"));
            }
            let (burst, (before, after)) = (self.amount(terms.burst?), self.effective(policy)?);
            (before <= burst && burst < after).then(|| {
                format!("would have an effective limit of {after}, over its burst of {burst}: raise the burst first")
            })
        })
    }

    fn amount(&self, amount: Amount) -> Amount {
        amount.with_decimals(self.decimals).expect("its size was checked first")
    }

    /// The effective limit as it is and as it would be, both at the new decimals.
    fn effective(&self, policy: &Policy) -> Option<(Amount, Amount)> {
        let Limit::Amount(hard) = policy.limit else { return None };
        Some((self.amount(policy.effective()?), policy.effective_of(Limit::Amount(self.amount(hard)))?))
    }

    /// Whether the nearest limits below a scope fit its own now, and would no longer.
    fn nesting_problem(&self, scope: &Scope) -> Option<String> {
        let limit = |scope: &Scope| {
            let quota = scope.quota(self.id)?;
            let (before, after) = self.effective(&quota.policy)?;
            let raise = quota.raise().map_or(before, |raise| self.amount(raise.amount));
            Some((before.max(raise), after.max(raise)))
        };
        let period = |scope: &Scope| self.state.period_length(scope.id, self.id);
        let (ceiling_before, ceiling) = limit(scope)?;
        let join: fn(i128, i128) -> i128 = match self.state.rules(scope.id).child_policy {
            ChildPolicy::Unchecked => return None,
            ChildPolicy::EachWithinParent => i128::max,
            ChildPolicy::SumWithinParent => i128::saturating_add,
        };
        let below =
            self.state.tree.subtree_pruned(scope.id, |below| below.id == scope.id || limit(below).is_none());
        let (before, after) = below
            .skip(1)
            .filter(|below| self.state.compares(period(below), period(scope)))
            .filter_map(limit)
            .fold((0, 0), |all, (before, after)| (join(all.0, before.units()), join(all.1, after.units())));
        (before <= ceiling_before.units() && after > ceiling.units()).then(|| {
            format!(
                "the limits below {} would exceed its {ceiling}, since less is cut off limit × overcommit: raise its \
                 limit first",
                scope.path
            )
        })
    }
}
