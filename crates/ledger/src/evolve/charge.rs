//! Folding charges and refunds: receipts, lots, and the claims of holds.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use rust_decimal::Decimal;

use super::burn::Funded;
use super::spends::Spends;
use super::time::Settled;
use crate::money::{
    Accounting, Basis, Billed, BookKey, BookRow, ChargeLine, Claim, Debt, Lot, MAX_LOTS, MAX_REFUNDED,
    Posting, Receipt, Refunded, Size,
};
use crate::outcome::Payer;
use crate::state::{Row, RowKey};
use crate::tree::Metering;
use crate::value::{Sum, rules};
use crate::{Body, Event, HoldId, Labels, LogTime, Place, State};

/// No price selects by it under a reported cost, and a statement still names it.
const MODEL: &str = "model";

impl State {
    pub(super) fn write_book(&mut self, row: BookRow) {
        self.write(Row::Book(Box::new(row)));
    }

    /// After the counters: finds the payers of an event, and records its spends.
    pub(super) fn account_for(
        &mut self,
        event: &Event,
        spends: Option<Box<Spends>>,
        mut funded: Vec<Funded>,
        settled: &Settled,
        metering: Metering,
    ) -> Accounting {
        let mut accounting = Accounting::default();
        let receipted = spends.as_deref().filter(|_| self.has(rules::RECEIPTS));
        accounting.receipt = receipted.and_then(|spends| self.draft_receipt(event, spends, metering));
        // The notes of lots precede those of credits.
        spends.iter().for_each(|spends| self.note_reversal(&spends.reversal));
        if self.has(rules::PAY_ONCE) && !self.money.enrollments().is_empty() {
            // Units pay before money, and the nearest scope first.
            funded.sort_by_key(|it| (self.is_cost(it.place.1), Reverse(self.path_up(it.place.0).count())));
        }
        for before in funded {
            self.burn_credits(event, before, settled, metering, &mut accounting);
        }
        if let Some(spends) = receipted {
            self.repay_allowances(event.details.returned(), &mut accounting);
            let is_claimed =
                event.hold().is_some_and(|id| self.live_hold(id).is_some() && !self.hold_flags(id).lease);
            self.file_receipt(event, &mut accounting, is_claimed, metering.at);
            event.hold().into_iter().for_each(|id| self.keep_claims(id, spends, accounting.receipt.as_ref()));
        }
        if let Some(spends) = spends {
            self.record_spends(event, *spends, metering.spent_at.unwrap_or(event.time));
        }
        accounting
    }

    /// Before the counters: takes the parts of a refund out of their windows, lots, claims and statements.
    pub(super) fn take_back(&mut self, event: &Event, refunded: &Refunded) {
        let (now, corrected) = (event.time, event.hold());
        let is_named = refunded.charge.is_some() || corrected.is_some();
        for part in &refunded.lines {
            for posting @ &Posting { place: (scope, budget), of_cost, .. } in &part.postings {
                for window in self.running_windows(posting, now).collect::<Vec<_>>() {
                    let units = self.units(budget, part.size.of(of_cost));
                    self.change_account(scope, budget, |account| {
                        account.quota.iter_mut().for_each(|quota| quota.free(window, units, now));
                    });
                }
            }
            self.count_charge(part, is_named.then(|| self.labels_of(event)).as_ref(), -1, now);
            if self.money.lots().contains_key(&part.place()) {
                self.mark(RowKey::Book(BookKey::Lots(part.place())));
                self.money.lots_mut(part.place()).change(part.place(), |lots| lots.debit(part, is_named));
            }
            if is_named {
                self.remember_refund(part, corrected);
            }
            if let Some(hold) = corrected.or(refunded.hold) {
                self.debit_claim(hold, part, corrected.is_some());
            }
            self.add_to_statement(part, Basis::Refunded);
        }
    }

    fn remember_refund(&mut self, part: &ChargeLine, corrected: Option<HoldId>) {
        let (first, last) = part.revisions;
        let summed_by = corrected.filter(|_| first < last).and_then(|hold| self.revision_of_hold(hold));
        let key = (summed_by.unwrap_or(last), part.place());
        let mut reversed = self.money.reversed().get(&key).copied().unwrap_or_default();
        match summed_by {
            Some(_) => reversed.barred = reversed.barred.max(last),
            None => reversed.size = reversed.size.plus(part.size),
        }
        self.write_book(BookRow::Reversed(key, reversed));
        let all = self.money.reversed();
        if let Some((&key, oldest)) = all.first_key_value().filter(|_| all.len() > MAX_REFUNDED) {
            self.write_book(BookRow::Floor((), self.money.charge_floor().max(key.0).max(oldest.barred)));
            self.erase(RowKey::Book(BookKey::Reversed(key)));
        }
    }

    fn debit_claim(&mut self, hold: HoldId, part: &ChargeLine, is_correction: bool) {
        let mut claims = self.money.claims().get(&hold).cloned().unwrap_or_default();
        let Some(claim) = claims.iter_mut().find(|claim| claim.line.spans(part)) else { return };
        claim.line.take(part.size);
        if is_correction {
            claim.committed = claim.committed.less(part.size.of(self.is_cost(part.resource)));
        }
        self.write_book(BookRow::Claims(hold, claims));
    }

    /// After the counters: the receipt of an event, with the allowance as its only payer.
    fn draft_receipt(&mut self, event: &Event, spends: &Spends, metering: Metering) -> Option<Receipt> {
        let counted_at = metering.spent_at.unwrap_or(event.time);
        let date = event.details.spent_at.unwrap_or(counted_at);
        let mut sizes = BTreeMap::<Place, Size>::new();
        let direct = spends.lines.iter().map(|(place, units)| (*place, place.1, *units));
        let charged = spends.charges.iter().map(|(key, units)| {
            ((key.scope, if self.is_cost(key.budget) { key.priced } else { key.budget }), key.budget, *units)
        });
        for (place, budget, units) in direct.chain(charged).filter(|(.., units)| *units > 0) {
            let size = sizes.entry(place).or_default();
            *size = size.plus(Size::only(self.is_cost(budget), self.sum(budget, units)));
        }
        let enrolled_by = if self.has(rules::BACKDATED_ENROLLMENTS) { date } else { counted_at };
        let mut lines = Vec::with_capacity(sizes.len());
        for (place @ (scope, resource), size) in sizes {
            let items = event.details.items.iter().filter(|it| (it.key.scope, it.key.priced) == place);
            let items = items.filter(|item| item.cost > Decimal::ZERO && self.is_cost(item.key.budget));
            let is_billed =
                self.money.customer_of(&self.tree, scope).is_some_and(|(_, it)| it.since <= enrolled_by);
            let mut line = ChargeLine {
                unit_price: items.map(|item| item.unit_price).min(),
                labels: self.money.pricing_labels(&self.tree, scope, resource, || self.labels_of(event)),
                billed: self
                    .money
                    .billed_at(&self.tree, scope, date)
                    .filter(|_| is_billed && (!size.cost.is_zero() || event.details.reported.is_some()))
                    .map(|it| it.0),
                ..ChargeLine::plain(place, size, event.revision, date)
            };
            for (place, _) in self
                .totals_of(&line)
                .filter(|it| self.quota_at(it.0).is_some() || self.money.has_wallet(it.0))
                .collect::<Vec<_>>()
            {
                line.postings.extend(self.posting(place, size, metering, counted_at));
            }
            if let Some(billed) = line.billed.filter(|_| self.has(rules::PAY_ONCE)) {
                for posting in line.postings.iter_mut().filter(|_| !size.cost.is_zero()) {
                    posting.is_billed = self.is_within(posting.place.0, billed.customer);
                }
                if event.details.reported.is_some() || self.is_cost(resource) && self.has_markup(scope, date)
                {
                    let all = self.labels_of(event);
                    let mut model = Vec::from_iter(all.get(MODEL).map(|value| (MODEL, value)));
                    line.labels =
                        Labels::from_pairs("labels", &mut model).unwrap_or_default().overlaid(&line.labels);
                }
            }
            if !self.money.cap_counters().is_empty() {
                self.count_new_charge(&mut line, &self.labels_of(event), metering.at);
            }
            lines.push(line);
        }
        let is_plain = |line: &ChargeLine| {
            line.billed.is_none()
                && (line.size.cost.is_zero() || !self.has(rules::OPEN_LOTS))
                && line.postings.is_empty()
                && line.labels.is_empty()
                && self.lots_at(line.place()).is_empty()
                && self.lots_of(line.place()).next().is_none()
        };
        let is_bare = event.details.cost.is_none()
            && event.details.basis == Basis::Measured
            && event.details.spent_at.is_none()
            && event.details.reported.is_none()
            && lines.iter().all(is_plain);
        let (id, since) =
            (self.charge_id(event.revision), spends.accrued_since.map_or(date, |since| since.min(date)));
        (!is_bare && !lines.is_empty()).then_some(Receipt { id, since, basis: event.details.basis, lines })
    }

    fn labels_of(&self, event: &Event) -> Labels {
        match (&event.body, event.details.cost.as_ref()) {
            (Body::Consumed(spend) | Body::Refunded { spend, .. }, _) => spend.labels.clone(),
            (_, Some(cost)) => cost.labels.clone(),
            _ => event.hold().and_then(|id| Some(self.live_hold(id)?.labels())).unwrap_or_default(),
        }
    }

    fn posting(
        &mut self,
        place: Place,
        size: Size,
        metering: Metering,
        spent_at: LogTime,
    ) -> Option<Posting> {
        let (now, used_at) = (metering.at, metering.used_at.unwrap_or(spent_at));
        let spent_at =
            self.quota_at(place).and_then(|quota| metering.at_quota(quota).spent_at).unwrap_or(spent_at);
        let windows = |state: &Self| -> Vec<_> {
            state
                .quota_at(place)
                .into_iter()
                .flat_map(|quota| quota.windows(now, spent_at, used_at))
                .collect()
        };
        let (mut counting, revision, of_cost) = (windows(self), self.revision, self.is_cost(place.1));
        if counting.iter().any(|window| window.first_spend == 0) {
            self.change_account(place.0, place.1, |account| {
                account.quota.iter_mut().for_each(|quota| quota.name_windows(now, revision));
            });
            counting = windows(self);
        }
        counting.sort_unstable();
        counting.dedup();
        (!counting.is_empty() || self.may_owe(place)).then(|| {
            let payers = vec![(Payer::Allowance, size.of(of_cost))];
            Posting { place, of_cost, windows: counting, payers, is_billed: false }
        })
    }

    /// Once credits have paid: adds the receipt to debts, statements and lots.
    fn file_receipt(&mut self, event: &Event, accounting: &mut Accounting, is_claimed: bool, at: LogTime) {
        let Some(receipt) = &mut accounting.receipt else { return };
        for line in &mut receipt.lines {
            if self.has(rules::PAY_ONCE) {
                self.keep_one_debt(line, at);
            } else {
                self.bill_one_posting(line);
            }
            for Posting { place, payers, is_billed, .. } in &mut line.postings {
                let Some((Payer::Debt(id), owed)) = payers.last_mut() else { continue };
                let billed = line.billed.filter(|_| *is_billed);
                // Late use is invoiced with the current month.
                let is_late = |it: &Billed| self.has(rules::PAY_ONCE) && self.is_closed(*it);
                let billed = billed.filter(is_late).and_then(|it| self.current_month(it.customer)).or(billed);
                let mut debts = self.money.debts().get(place).cloned().unwrap_or_default();
                let debt = Debt { id: *id, grown: *id, owed: *owed, repaid: Vec::new(), billed };
                *id = debts.add(debt, accounting.still_owing.contains(place));
                self.write_book(BookRow::Debts(*place, debts));
            }
            self.add_to_statement(line, receipt.basis);
            self.mark(RowKey::Book(BookKey::Lots(line.place())));
            let mut lots = std::mem::take(self.money.lots_mut(line.place()));
            lots.add(
                Lot::new(line.clone(), is_claimed),
                self.tariff(),
                line.times.1.min(event.time),
                self.version(),
            );
            *self.money.lots_mut(line.place()) = lots;
        }
    }

    /// A debt counts like a payment, since the next credit pays it. The highest scope wins a tie.
    fn bill_one_posting(&self, line: &mut ChargeLine) {
        let is_own = |it: &&mut Posting| {
            it.of_cost
                && !it.above_allowance().is_zero()
                && line.billed.is_some_and(|to| self.is_within(it.place.0, to.customer))
        };
        let own = line.postings.iter_mut().filter(is_own);
        if let Some(posting) =
            own.max_by_key(|it| (self.money.has_wallet(it.place), it.above_allowance(), it.paid_by_credits()))
        {
            posting.is_billed = true;
        }
    }

    /// A hold claims its new commits, and no more than it still has committed: a release gives up the oldest.
    fn keep_claims(&mut self, id: HoldId, spends: &Spends, receipt: Option<&Receipt>) {
        let mut all = Vec::new();
        let hold = self.live_hold(id).filter(|_| !self.hold_flags(id).lease);
        for held in hold.into_iter().flat_map(|hold| &hold.lines) {
            let place = (held.scope, held.resource);
            let lots = LazyCell::new(|| self.money.unpacked_lots(place));
            let lot = |line: &ChargeLine| lots.source(line).map(|(lot, _)| lot);
            let mut claims: Vec<_> = self.money.claims_of(id, place).cloned().collect();
            let line = receipt.and_then(|receipt| receipt.lines.iter().find(|line| line.place() == place));
            if let Some((line, units)) = line.zip(spends.lines.get(&place)) {
                let baseline = lot(line).map(|lot| lot.contested).unwrap_or_default();
                claims.push(Claim { line: line.clone(), committed: self.sum(place.1, *units), baseline });
            }
            let mut left = Sum::from(held.used);
            claims.iter_mut().rev().for_each(|claim| claim.committed = claim.committed.draw(&mut left));
            claims.retain(|claim| claim.committed > Sum::ZERO);
            if claims.len() > MAX_LOTS {
                let merges = |it: &[Claim]| {
                    it[0].line.merges_with(&it[1].line) && lot(&it[0].line) == lot(&it[1].line)
                };
                let at = claims.windows(2).position(merges);
                let (earlier, later) = (claims.remove(at.unwrap_or(0)), &mut claims[at.unwrap_or(0)]);
                later.committed += earlier.committed;
                // Otherwise only a refund can return the oldest commit.
                if at.is_some() {
                    later.line.absorb(&earlier.line);
                    later.baseline = earlier.baseline;
                }
            }
            all.append(&mut claims);
        }
        if all.is_empty() {
            self.erase(RowKey::Book(BookKey::Claims(id)));
        } else if self.money.claims().get(&id) != Some(&all) {
            self.write_book(BookRow::Claims(id, all));
        }
    }
}
