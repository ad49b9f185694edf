//! No payer lowers an amount that another principal has metered, limited or invoiced.

use rust_decimal::Decimal;

use super::{Allowed, Permit};
use crate::access::{Permission, Refunder, permission_denied};
use crate::event::CreditChange;
use crate::money::{BillingLine, ChargeLine, CreditKind};
use crate::{Body, Decision, HoldId, HoldLine, Name, Path, Place, Quota, ResourceKind, ScopeId, rules};

impl Permit<'_> {
    #[inline]
    pub(super) fn payer(self, decision: &Decision) -> Allowed {
        let (state, parts) = (self.state, decision.details.returned());
        match &decision.body {
            Body::Refunded { spend, .. } => {
                spend.lines.iter().try_for_each(|line| self.takes_back(line.scope, parts, decision))
            }
            // A closed lease takes no further report.
            Body::Consumed(spend)
                if spend.hold.is_some_and(|id| {
                    state.hold_flags(id).lease && state.ranks_below_meterer(self.rights, id)
                }) =>
            {
                Err(permission_denied(
                    "closing this lease needs the permission actuals where its maker has it",
                ))
            }
            Body::Credit(it)
                if it.change == CreditChange::Extended && it.terms.kind != CreditKind::Allotment =>
            {
                self.sells(it.scope, "extending a payment")
            }
            // Its credits become payments there.
            Body::ScopeMoved { scope, to, .. } => {
                let parent = to.parent().and_then(|path| state.scope_at(&path));
                let credits = state.subtree(*scope).flat_map(|it| state.wallets_at(it.id));
                let mut credits = credits.flat_map(|(scope, budget)| state.credits(scope, budget));
                let left = state.money.customer_of(&state.tree, *scope).map(|it| it.0);
                let entered =
                    parent.and_then(|it| state.money.customer_of(&state.tree, it.id)).map(|it| it.0);
                match entered.filter(|it| {
                    Some(*it) != left && credits.any(|it| it.terms.kind != CreditKind::Allotment)
                }) {
                    Some(customer) => self.sells(customer, "moving credits into a customer"),
                    None => Ok(()),
                }
            }
            // A principal could have reported less, so it may correct its own commit until that is invoiced.
            Body::Resized { hold, .. } | Body::Released { hold, .. } => {
                let is_foreign = state.money.has_other_payer(*hold, self.principal);
                let is_lowered = |line: &&HoldLine| {
                    let mut touched = decision.touched.iter().filter(|it| it.used_change < Decimal::ZERO);
                    state.resource(line.resource).kind == ResourceKind::Budget
                        && touched.any(|it| (it.scope, it.resource) == (line.scope, line.resource))
                };
                let foreign =
                    state.live_hold(*hold).filter(|_| is_foreign).into_iter().flat_map(|hold| &hold.lines);
                let invoiced = parts.iter().filter(|it| it.billed.is_some_and(|it| state.is_closed(it)));
                let mut scopes =
                    foreign.filter(is_lowered).map(|it| it.scope).chain(invoiced.map(|it| it.scope));
                scopes.try_for_each(|scope| self.takes_back(scope, parts, decision))
            }
            _ => Ok(()),
        }
    }

    /// A customer pays for a capacity while its hold lasts, so only the meterer changes that hold.
    #[inline]
    pub(super) fn may_change_accrual(self, hold: HoldId) -> Allowed {
        let state = self.state;
        let is_billed = |line: &BillingLine| {
            state.resource(line.key.priced).kind == ResourceKind::Capacity
                && state.money.customer_of(&state.tree, line.key.scope).is_some()
        };
        if !state.billing(hold).is_some_and(|it| it.lines.iter().any(is_billed))
            || !state.ranks_below_meterer(self.rights, hold)
        {
            return Ok(());
        }
        self.hold(Permission::Settle, hold, &[])?;
        Err(permission_denied(
            "this hold is billed while it lasts, so changing it needs the permission actuals where its maker has it",
        ))
    }

    fn sells(self, scope: ScopeId, action: &str) -> Allowed {
        let Some((customer, _)) = self.state.money.customer_of(&self.state.tree, scope) else {
            return Ok(());
        };
        self.also(Permission::Credits, self.state.scope(customer).path.parent().as_ref(), action)
    }

    fn takes_back(self, scope: ScopeId, parts: &[ChargeLine], decision: &Decision) -> Allowed {
        let state = self.state;
        let billed = parts.iter().filter(|it| it.scope == scope).filter_map(|it| Some(it.billed?.customer));
        let is_freed = |place: &Place| {
            let frees = |part: &ChargeLine| {
                let mut postings = part.postings.iter().filter(|it| it.place == *place);
                state.still_counts(*place, part, self.now)
                    || postings.any(|it| {
                        !it.above_allowance().is_zero()
                            || state.running_windows(it, self.now).next().is_some()
                    })
            };
            parts.is_empty() || parts.iter().any(frees)
        };
        let is_on_path = |place: &Place| {
            state.is_within(scope, place.0)
                || parts.iter().any(|it| it.scope == scope && it.postings.iter().any(|it| it.place == *place))
        };
        let touched = decision.touched.iter().map(|it| (it.scope, it.resource));
        self.may_refund(
            scope,
            billed.collect(),
            &touched.filter(is_on_path).filter(is_freed).collect::<Vec<_>>(),
        )
        .map_err(|need| permission_denied(format!("taking back this spend needs {need}")))
    }

    /// Nobody hands out a role that refunds where they may not. An `admin` is bound by the same rule as its maker.
    pub(super) fn hands_out(self, role: &Name, scope: Option<&Path>) -> Allowed {
        let state = self.state;
        let reaches_further = state.has(rules::PAYER_RIGHTS)
            && state.role(role).is_some_and(|it| it.has(Permission::Refund))
            && state.refunder(role) != Refunder::Admin;
        let Some(scope) = scope.filter(|_| reaches_further).and_then(|path| state.scope_at(path)) else {
            return Ok(());
        };
        let accounts = state
            .path_up(scope.id)
            .flat_map(|above| above.accounts().iter().map(|it| (above.id, it.resource)));
        self.may_refund(scope.id, Vec::new(), &accounts.collect::<Vec<_>>()).map_err(|need| {
            permission_denied(format!("the role {role} refunds, so handing it out here needs {need}"))
        })
    }

    /// Fails with the missing right. `customers` are those beside the scope's present one.
    fn may_refund(
        self,
        scope: ScopeId,
        mut customers: Vec<ScopeId>,
        freed: &[Place],
    ) -> Result<(), &'static str> {
        let state = self.state;
        customers.extend(state.money.customer_of(&state.tree, scope).map(|it| it.0));
        let is_above = |grant: &Path, customer: ScopeId| {
            let home = state.home_of_customer(customer).map(|id| (id, &state.scope(id).path));
            home.is_some_and(|(id, path)| path.is_within(grant) && (id != customer || path != grant))
        };
        let binds = |place: &Place| {
            let is_limited = |quota: &Quota| {
                quota.is_enforced() && (quota.effective().is_some() || quota.policy.pacing().has_caps())
            };
            state.resource(place.1).kind == ResourceKind::Budget
                && (state.money.has_wallet(*place) || state.quota_at(*place).is_some_and(is_limited))
        };
        let mut need = "the permission refund above its customer";
        for (grant, role) in self.rights.refunds.iter().filter(|it| state.scope(scope).path.is_within(&it.0))
        {
            let is_outside =
                |place: &&Place| state.path_of(place.0).is_some_and(|path| !path.is_within(grant));
            match role {
                Refunder::Custom => return Ok(()),
                _ if !customers.iter().all(|customer| is_above(grant, *customer)) => {}
                Refunder::Admin if freed.iter().filter(is_outside).any(binds) => {
                    need = "a grant above each limit and credit that a refund frees";
                }
                Refunder::Admin | Refunder::Accountant => return Ok(()),
            }
        }
        if self.rights.top().has(Permission::Refund) { Ok(()) } else { Err(need) }
    }
}
