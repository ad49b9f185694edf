//! Within a customer, each part of a charge has one payment, or else one debt, which ends when it is invoiced.

use super::burn::Burn;
use crate::money::{Accounting, COST, ChargeLine, CreditKind, Posting, add_payment};
use crate::outcome::Payer;
use crate::value::Sum;
use crate::{LogTime, Place, Revision, ScopeId, State, rules};

/// A closing visits so many scopes of a customer, from the top. Deeper debt ends with the next event of its quota.
const MAX_DEBTORS: usize = 256;

impl State {
    /// Leaves the unpaid cost of a new line as the debt of one quota: the highest, preferring those that get credits.
    pub(super) fn keep_one_debt(&mut self, line: &mut ChargeLine, at: LogTime) {
        // The debt of an allotment is only room, which the next one repays.
        let is_allotted = |(scope, budget)| {
            self.credits(scope, budget).last().is_some_and(|it| it.terms.kind == CreditKind::Allotment)
        };
        let allotted: Vec<_> = line
            .postings
            .iter()
            .filter(|it| it.of_cost && is_allotted(it.place))
            .map(|it| it.place)
            .collect();
        let owes = |it: &Posting| {
            it.is_billed
                && !allotted.contains(&it.place)
                && matches!(it.payers.last(), Some((Payer::Debt(_), _)))
        };
        let debtors = line.postings.iter().filter(|it| it.of_cost && owes(it)).map(|it| it.place);
        let debtor = debtors.max_by_key(|place| self.money.has_wallet(*place) || self.has_zero_limit(*place));
        let unpaid = line.size.cost.less(self.tariff().paid_cost(line));
        for Posting { place, payers, .. } in line.postings.iter_mut().filter(|it| owes(it)) {
            let Some((debt, owed)) = payers.pop() else { continue };
            let kept = if debtor == Some(*place) { owed.min(unpaid) } else { Sum::ZERO };
            add_payment(payers, (Payer::Elsewhere, owed - kept));
            add_payment(payers, (debt, kept));
            if kept < owed {
                let mut burn = Burn::new(self, *place, at);
                let units = burn.units(owed - kept);
                let of_period = units.min(burn.position.meter.debt);
                burn.waive(of_period, units - of_period);
                let position = burn.position;
                self.store_position(*place, position, false);
            }
        }
    }

    /// After a closing.
    pub(super) fn end_invoiced_debts(&mut self, customer: ScopeId) {
        let has_debts = self.has(rules::PAY_ONCE) && !self.money.debts().is_empty();
        let Some(cost) = self.tree.last_resource(COST).filter(|_| has_debts) else { return };
        let (mut scopes, mut next) = (Vec::from_iter(self.find_scope(customer).map(|it| it.id)), 0);
        while let Some(&scope) = scopes.get(next) {
            next += 1;
            scopes.extend(self.scope(scope).children.values().take(MAX_DEBTORS - scopes.len()));
            self.end_debt_at((scope, cost), &[]);
        }
    }

    pub(super) fn end_debt_at(&mut self, place: Place, ids: &[(Revision, Sum)]) {
        if self.money.debts().get(&place).is_none_or(|debts| debts.owed().is_zero())
            || self.quota_at(place).is_none()
        {
            return;
        }
        let now = self.time;
        let mut burn = Burn::new(self, place, now);
        burn.debts.reconcile(burn.sum(burn.position.owed()).min(burn.debts.owed()));
        if burn.end_debt(ids) {
            burn.store_debts();
            let position = burn.position;
            self.change_account(place.0, place.1, |it| it.quota.iter_mut().for_each(|quota| quota.turn(now)));
            self.store_position(place, position, false);
        }
    }
}

impl Burn<'_> {
    /// The units of the event's charge at this quota that the quotas before it have paid.
    pub(super) fn covered(&self, accounting: &Accounting) -> i128 {
        self.units(accounting.receipt.iter().flat_map(|it| &it.lines).map(|line| self.covered_of(line)).sum())
    }

    pub(super) fn covered_of(&self, line: &ChargeLine) -> Sum {
        // A pack of units without any price is only a limit, so drawing it charges nothing twice.
        let has_price = || self.state.is_ever_priced(line.place(), line.times.1);
        if self.is_reported && line.postings.iter().any(|it| it.place == self.place) && has_price() {
            return line.size.of(false);
        }
        let posting = line.postings.iter().find(|it| it.place == self.place && it.is_billed);
        posting.map_or(Sum::ZERO, |it| self.state.tariff().covered(line, it.of_cost))
    }

    /// Whether use that is paid elsewhere raises the limit as a credit's payment does. Overage to carry must remain.
    pub(super) fn counts_as_paid(&self) -> bool {
        self.state.money.has_wallet(self.place)
            && self.state.quota_at(self.place).is_some_and(|quota| !quota.policy.timing().carry_overage)
    }

    /// Ends debt and arrears that are paid elsewhere.
    pub(super) fn waive(&mut self, debt: i128, arrears: i128) {
        let (counts, meter) = (self.counts_as_paid(), &mut self.position.meter);
        let debt = debt.min(meter.debt);
        (meter.debt, meter.arrears) = (meter.debt - debt, (meter.arrears - arrears).max(0));
        meter.paid += if counts { debt } else { 0 };
    }

    /// Ends the debts on issued statements, and some amounts of those with no statement, by id. Returns whether there were any.
    pub(super) fn end_debt(&mut self, ids: &[(Revision, Sum)]) -> bool {
        let (state, mut ended) = (&*self.state, Sum::ZERO);
        for debt in self.debts.0.iter_mut().filter(|it| state.has(rules::PAY_ONCE) && !it.owed.is_zero()) {
            let mut amount = match debt.billed {
                Some(billed) if state.is_closed(billed) => debt.owed,
                Some(_) => continue,
                None => ids.iter().filter(|it| it.0 == debt.id).map(|it| it.1).sum(),
            };
            ended += debt.repay(&Payer::Elsewhere, &mut amount);
        }
        if !ended.is_zero() {
            let arrears = self.units(ended).min(self.position.meter.arrears);
            self.waive(self.units(ended) - arrears, arrears);
        }
        !ended.is_zero()
    }
}
