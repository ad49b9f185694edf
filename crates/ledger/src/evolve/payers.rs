//! The payers of a charge at one quota, and their repayment by a refund.

use std::sync::Arc;

use super::burn::Burn;
use crate::money::{
    Accounting, BookKey, BookRow, ChargeLine, Credit, CreditKind, Phase, Posting, add_payment, take_last,
};
use crate::outcome::{Payer, Repayment};
use crate::state::RowKey;
use crate::tree::places_at;
use crate::value::Sum;
use crate::{LogTime, Place, Quota, ScopeId, State, rules};

impl State {
    /// Whether a quota has had credits, or has overage that its first credit would pay.
    pub(super) fn may_owe(&self, place: Place) -> bool {
        self.money.has_wallet(place) || self.quota_at(place).and_then(Quota::credit_meter).is_some()
    }

    /// A deleted scope leaves its spends to its parent without receipts. Their refund still refills a prepaid account.
    pub(super) fn keep_refillable(&mut self, scope: ScopeId) {
        let lots =
            self.money.lots().range(places_at(scope)).flat_map(|(place, lots)| lots.unpack(*place).kept);
        let postings = lots
            .flat_map(|lot| lot.line.postings)
            .filter(|it| self.is_within(scope, it.place.0) && self.position(it.place, self.time).period == 0);
        let payments = postings.flat_map(|it| it.payers.into_iter().map(move |payment| (it.place, payment)));
        for (place, (payer, amount)) in payments.collect::<Vec<_>>() {
            if let Payer::Credit(name) | Payer::Allotment(name) = payer
                && self.money.credit_named(place.0, place.1, &name).is_some_and(|it| it.period == 0)
            {
                let units = self.units(place.1, amount);
                self.change_credit(place, self.money.credit_number(place, &name), |it| {
                    it.refundable = it.spent.min(it.refundable + units);
                });
            }
        }
    }

    /// The part of a refund that goes back to allowances. Credits and debts follow when their quota is settled.
    pub(super) fn repay_allowances(&self, parts: &[ChargeLine], accounting: &mut Accounting) {
        for (part, posting) in parts.iter().flat_map(|part| part.postings.iter().map(move |it| (part, it))) {
            let is_gone = self.account(posting.place.0, posting.place.1).is_none();
            for (payer, amount) in
                posting.payers.iter().filter(|(payer, _)| is_gone || *payer == Payer::Allowance)
            {
                accounting.repay(
                    posting.place,
                    payer,
                    *amount,
                    !self.still_counts(posting.place, part, self.time),
                );
            }
        }
    }
}

impl Accounting {
    fn repay(&mut self, place: Place, payer: &Payer, amount: Sum, is_forfeited: bool) {
        let is_same =
            |it: &&mut Repayment| (it.place, &it.payer, it.is_forfeited) == (place, payer, is_forfeited);
        match self.repayments.iter_mut().find(is_same) {
            _ if amount.is_zero() => {}
            Some(repayment) => repayment.amount += amount,
            None => self.repayments.push(Repayment { place, payer: payer.clone(), amount, is_forfeited }),
        }
    }
}

impl Burn<'_> {
    pub(super) fn sum(&self, units: i128) -> Sum {
        self.state.sum(self.place.1, units)
    }

    pub(super) fn units(&self, sum: Sum) -> i128 {
        self.state.units(self.place.1, sum)
    }

    /// The units by which the parts of a refund lower the counted use, and the lifetime total.
    pub(super) fn lowered_by(&self, parts: &[ChargeLine], now: LogTime) -> (i128, i128) {
        let counted = parts.iter().map(|part| self.counted(part, now)).sum();
        let totals = parts.iter().flat_map(|part| self.state.totals_of(part));
        (counted, totals.filter(|(place, _)| *place == self.place).map(|(_, units)| units).sum())
    }

    fn counted(&self, part: &ChargeLine, now: LogTime) -> i128 {
        let own = self.state.budgets_of(part).find(|(budget, _)| *budget == self.place.1);
        own.filter(|_| self.state.still_counts(self.place, part, now)).map_or(0, |(_, units)| units)
    }

    /// Repays the credits and debts of a refund. The event's own charge, of `spent` units, comes afterwards.
    pub(super) fn repay(&mut self, parts: &[ChargeLine], spent: i128, accounting: &mut Accounting) {
        let (place, now, mut freed) = (self.place, self.state.time, Vec::new());
        self.position.used -= spent;
        for part in parts {
            let mut allowance = self.counted(part, now);
            let is_counted = allowance > 0;
            for posting in part.postings.iter().filter(|it| it.place == place) {
                let mut unrefilled = Sum::ZERO;
                for (payer, amount) in &posting.payers {
                    allowance -= self.repay_one(payer, *amount, is_counted, &mut unrefilled, accounting);
                }
                // The statement has taken the whole payment back, and must show the actual refills.
                let cost =
                    if posting.of_cost { unrefilled } else { self.state.tariff().cost_at(part, unrefilled) };
                self.state.apply_credit(part.billed.filter(|_| posting.is_billed), cost);
            }
            freed.push((part.revisions.1, allowance));
        }
        // Without the refunded charge, the allowance would have covered the overage that followed it.
        for (revision, allowance) in freed {
            let debt = self.position.meter.debt;
            let offered = self.sum(allowance.min(debt).min(debt - self.position.overage()).max(0));
            let mut funds = offered;
            for later in self.debts.0.iter_mut().filter(|debt| debt.grown >= revision) {
                later.repay(&Payer::Allowance, &mut funds);
            }
            self.position.meter.debt -= self.units(offered - funds);
        }
        self.position.used += spent;
    }

    /// Returns the units that did not go back to the allowance.
    fn repay_one(
        &mut self,
        payer: &Payer,
        amount: Sum,
        is_counted: bool,
        unrefilled: &mut Sum,
        accounting: &mut Accounting,
    ) -> i128 {
        let place = self.place;
        match payer {
            Payer::Allowance => 0,
            Payer::Credit(name) | Payer::Allotment(name) => {
                let mut left = amount;
                for (name, share) in self.refills(name, matches!(payer, Payer::Allotment(_)), amount) {
                    let is_refilled = self.refill_named(&name, self.units(share), is_counted);
                    let payer = if let Payer::Credit(_) = payer {
                        Payer::Credit(name)
                    } else {
                        Payer::Allotment(name)
                    };
                    accounting.repay(place, &payer, share, !is_refilled);
                    left -= share;
                }
                *unrefilled += if let Payer::Credit(_) = payer { left } else { Sum::ZERO };
                self.units(amount)
            }
            Payer::Elsewhere => {
                let units = self.units(amount);
                if is_counted && self.counts_as_paid() {
                    self.position.meter.paid = (self.position.meter.paid - units).max(0);
                }
                units
            }
            Payer::Debt(id) => {
                let mut left = amount;
                let taken = self
                    .debts
                    .find(*id)
                    .map(|it| (it.owed.draw(&mut left), take_last(&mut it.repaid, left), it.billed));
                let (cancelled, repaid, billed) = taken.unwrap_or_default();
                let mut units = self.units(cancelled);
                let meter = &mut self.position.meter;
                let of_debt = if is_counted { units } else { units - meter.arrears }.clamp(0, meter.debt);
                (meter.debt, meter.arrears) =
                    (meter.debt - of_debt, (meter.arrears - (units - of_debt)).max(0));
                accounting.repay(place, payer, cancelled, false);
                for (repayer, amount) in repaid {
                    left -= amount;
                    units += self.repay_one(&repayer, amount, is_counted, unrefilled, accounting);
                    match repayer {
                        Payer::Allowance => accounting.repay(place, &repayer, amount, !is_counted),
                        Payer::Credit(_) => self.state.apply_credit(billed, -amount),
                        Payer::Elsewhere => accounting.repay(place, &repayer, amount, false),
                        _ => {}
                    }
                }
                accounting.repay(place, payer, left, true);
                units
            }
        }
    }

    /// The credits that get an amount back. A refund without an id may have refilled the named one in place of another.
    fn refills(&self, name: &Arc<str>, is_allotment: bool, mut amount: Sum) -> Vec<(Arc<str>, Sum)> {
        let money = &self.state.money;
        let named = money.credit_named(self.place.0, self.place.1, name);
        let is_short = |it: &&Credit| self.state.has(rules::OPEN_LOTS) && self.sum(it.spent) < amount;
        let Some(named) = named.filter(is_short) else { return vec![(name.clone(), amount)] };
        let is_other =
            |it: &&Credit| it.terms.name != *name && (it.terms.kind == CreditKind::Allotment) == is_allotment;
        let all = [named].into_iter().chain(money.refillable(self.place).filter(is_other));
        all.map(|it| (it.terms.name.clone(), self.sum(it.spent).draw(&mut amount)))
            .filter(|it| !it.1.is_zero())
            .collect()
    }

    /// Returns whether the credit is active. An ended one forfeits its refill.
    fn refill_named(&mut self, name: &str, units: i128, is_counted: bool) -> bool {
        let Some(credit) = self.state.money.credit_named(self.place.0, self.place.1, name) else {
            return false;
        };
        let (is_active, units) = (credit.phase == Phase::Active, units.min(credit.spent));
        self.state.change_credit(self.place, self.state.money.credit_number(self.place, name), |credit| {
            credit.spent -= units;
            credit.refundable = credit.refundable.min(credit.spent);
            credit.forfeited += if is_active { 0 } else { units };
        });
        self.paid -= units;
        // Use that moved away from a lifetime limit left its payment behind, where that freed allowance.
        let left_behind = if self.position.period == 0 { -self.position.overage() } else { 0 };
        let meter = &mut self.position.meter;
        meter.paid -= if is_counted { units } else { units.min(left_behind) }.clamp(0, meter.paid);
        is_active
    }

    /// Lets the payments of active credits repay the `old` debt, and names the payers of the event's own charge.
    pub(super) fn name_payers(&mut self, pins: usize, old: i128, accounting: &mut Accounting) {
        let (place, mut payers) = (self.place, Vec::new());
        self.debts.reconcile(self.sum(old));
        for (index, (payer, units)) in std::mem::take(&mut self.payments).into_iter().enumerate() {
            let mut funds = self.sum(units);
            for debt in self.debts.0.iter_mut().filter(|_| index >= pins) {
                let billed = debt.billed.filter(|_| matches!(payer, Payer::Credit(_)));
                self.state.apply_credit(billed, debt.repay(&payer, &mut funds));
            }
            add_payment(&mut payers, (payer, funds));
        }
        let mut covering = Vec::new();
        self.covering
            .iter()
            .for_each(|(payer, units)| add_payment(&mut covering, (payer.clone(), self.sum(*units))));
        let owed = self.sum(self.position.owed()).less(self.debts.owed());
        add_payment(&mut payers, (Payer::Debt(self.state.revision), owed));

        let mut continues = owed < self.sum(self.position.meter.debt);
        let lines = accounting.receipt.iter_mut().flat_map(|receipt| &mut receipt.lines);
        let total = |payers: &[(Payer, Sum)]| payers.iter().map(|(_, amount)| *amount).sum::<Sum>();
        for line in lines.rev() {
            let Some(at) = line.postings.iter().position(|it| it.place == place) else { continue };
            let covered = take_last(&mut covering, self.covered_of(line));
            // A refund repays the last payers, which should be those of the same part at every quota.
            let ends_paid =
                |it: &Posting| it.is_billed && matches!(it.payers.last(), Some((Payer::Credit(_), _)));
            let (is_covered_last, posting) = (line.postings.iter().any(ends_paid), &mut line.postings[at]);
            let mut share = take_last(&mut payers, posting.payers[0].1 - total(&covered));
            let debts = share.iter().filter(|it| matches!(it.0, Payer::Debt(_))).count();
            let position = if is_covered_last { share.len() - debts } else { 0 };
            share.splice(position..position, covered);
            take_last(&mut posting.payers, total(&share));
            continues &= posting.payers.is_empty();
            share.into_iter().for_each(|payment| add_payment(&mut posting.payers, payment));
        }
        accounting.still_owing.extend(continues.then_some(place));
        self.store_debts();
    }

    pub(super) fn store_debts(&mut self) {
        let place = self.place;
        if self.debts.0.is_empty() {
            self.state.erase(RowKey::Book(BookKey::Debts(place)));
        } else if self.state.money.debts().get(&place) != Some(&self.debts) {
            self.state.write_book(BookRow::Debts(place, std::mem::take(&mut self.debts)));
        }
    }
}
