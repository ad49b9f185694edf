//! Draws credits down and refills them as events are folded.

use super::time::Settled;
use crate::access::Permission;
use crate::event::{CreditChange, CreditEvent, Overrun, Touched};
use crate::money::{
    Accounting, BookKey, BookRow, Credit, CreditKind, CreditPayment, Debts, Ending, NOT_REFILLED, Phase,
    REFILLABLE,
};
use crate::outcome::Payer;
use crate::state::{Due, Position, RowKey};
use crate::tree::{CreditMeter, Metering};
use crate::value::MAX_TOTAL;
use crate::{
    Amount, Body, Event, HoldId, LogTime, Place, Quota, ResourceId, ResourceKind, ScopeId, State, rules,
};

impl Credit {
    /// `unreceipted` is the amount without a receipt that is still to pay.
    fn pay(&mut self, most: i128, period: LogTime, unreceipted: &mut i128) -> i128 {
        let units = most.clamp(0, self.unspent());
        let refundable = units.min(*unreceipted);
        self.spent += units;
        if refundable > 0 {
            *unreceipted -= refundable;
            self.refundable = refundable + if self.period == period { self.refundable } else { 0 };
            self.period = period;
        }
        units
    }
}

/// One event at one quota.
pub(super) struct Burn<'a> {
    pub(super) state: &'a mut State,
    pub(super) place: Place,
    pub(super) position: Position,
    /// Net of refills.
    pub(super) paid: i128,
    /// By credit, in order.
    pub(super) payments: Vec<(Payer, i128)>,
    /// The payers of the part of the event's charge that a payment at another quota covers.
    pub(super) covering: Vec<(Payer, i128)>,
    pub(super) debts: Debts,
    /// Whether the event's units at this quota are billed as a reported cost.
    pub(super) is_reported: bool,
    unreceipted: i128,
}

impl<'a> Burn<'a> {
    pub(super) fn new(state: &'a mut State, place: Place, at: LogTime) -> Self {
        let (position, debts) =
            (state.position(place, at), state.money.debts().get(&place).cloned().unwrap_or_default());
        let (payments, covering) = Default::default();
        Self {
            state,
            place,
            position,
            paid: 0,
            payments,
            covering,
            debts,
            is_reported: false,
            unreceipted: i128::MAX,
        }
    }
}

/// A quota with credits or debt before an event, in units.
#[derive(Clone, Copy)]
pub(crate) struct Funded {
    pub(super) place: Place,
    used: i128,
    held: i128,
    owed: i128,
    is_reported: bool,
}

impl State {
    /// Before the event is folded.
    #[inline]
    pub(crate) fn funded_by(&self, event: &Event, at: LogTime) -> Vec<Funded> {
        let is_credit = matches!(&event.body, Body::Credit(_));
        // Forced overage is debt even before the first credit.
        let is_owing = |it: &Touched| {
            self.resource(it.resource).kind == ResourceKind::Budget && self.may_owe((it.scope, it.resource))
        };
        let moves_debt = self.has(rules::RECEIPTS)
            && (event.details.refunded.is_some()
                || !event.overruns().is_empty()
                || event.hold().is_some() && event.touched.iter().any(is_owing));
        if self.money.wallets().len() == 0 && !is_credit && !moves_debt {
            return Vec::new();
        }
        let places = event.touched.iter().map(|touched| (touched.scope, touched.resource));
        let funded = places.filter(|place| is_credit || moves_debt || self.money.has_wallet(*place));
        let has_reported_cost = self.has(rules::PACKS_BEFORE_MARKUPS)
            && (event.details.reported.is_some()
                || event.hold().is_some_and(|id| self.money.markups().contains_key(&id)));
        let before = |place: Place| {
            let position = self.position(place, at);
            let is_reported = has_reported_cost
                && !self.is_cost(place.1)
                && self.money.customer_of(&self.tree, place.0).is_some();
            Funded {
                place,
                used: position.used,
                held: self.held_units(place),
                owed: position.owed(),
                is_reported,
            }
        };
        funded.map(before).collect()
    }

    /// Before its first credit, a quota knows its debt only from forced requests.
    pub(crate) fn note_overage(&mut self, &Overrun { scope, resource, ref blocking, .. }: &Overrun) {
        let (counted, now) = (self.resource(resource), self.time);
        if !self.has(rules::OVERAGE_DEBT)
            || counted.kind != ResourceKind::Budget
            || blocking.rule.is_pacing()
            || self.money.has_wallet((scope, resource))
        {
            return;
        }
        let units = Amount::new(blocking.requested.min(blocking.shortfall), counted.decimals)
            .map_or(0, Amount::units);
        self.change_account(scope, resource, |account| {
            let Some(quota) = &mut account.quota else { return };
            quota.turn(now);
            let meter = quota.credit_meter().unwrap_or_default();
            quota.set_credit_meter(CreditMeter { debt: (meter.debt + units).min(MAX_TOTAL), ..meter });
        });
    }

    fn held_units(&self, (scope, resource): Place) -> i128 {
        self.account(scope, resource).map_or(0, |account| account.held.units())
    }

    /// After the counters.
    pub(crate) fn burn_credits(
        &mut self,
        event: &Event,
        Funded { place, used, held, owed, is_reported }: Funded,
        settled: &Settled,
        Metering { at, used_at, .. }: Metering,
        accounting: &mut Accounting,
    ) {
        if !self.may_owe(place) {
            return;
        }
        let (body, hold, position) = (&event.body, event.hold(), self.position(place, at));
        let (is_funded, has_receipts) = (self.money.has_wallet(place), self.has(rules::RECEIPTS));
        let freed = held - self.held_units(place) + settled.get(&place).unwrap_or(&0);
        let is_enforced = self.quota_at(place).is_some_and(Quota::is_enforced);
        let mut burn = Burn { is_reported, ..Burn::new(self, place, at) };

        // Moves, resets and new periods change the use too, and spend nothing.
        let spends = hold.is_some() || matches!(body, Body::Consumed(_) | Body::Refunded { .. });
        let (mut spent, mut total_change) = burn.lowered_by(event.details.returned(), at);
        if let Some(touched) = event.touched.iter().find(|it| spends && (it.scope, it.resource) == place) {
            spent += position.used - used;
            total_change += burn.state.tree.units_of(place.1, touched.used_change);
        }
        if has_receipts {
            // Before the first credit, the meter also has the overage of forced holds, which is not spent yet.
            let unspent = if is_funded && (position.meter.is_funded || !burn.state.has(rules::PAY_ONCE)) {
                0
            } else {
                // A customer's charges all have receipts, so the rest is of holds, which may have moved away.
                let is_billed = burn.state.has(rules::PAY_ONCE)
                    && burn.state.money.customer_of(&burn.state.tree, place.0).is_some();
                (owed - burn.units(burn.debts.owed()))
                    .min(if is_billed { owed } else { held })
                    .min(position.meter.debt)
                    .max(0)
            };
            burn.debts.reconcile(burn.sum(owed - unspent));
            burn.position.meter.debt -= unspent;
            burn.end_debt(&[]);
            burn.repay(event.details.returned(), spent.max(0), accounting);
            burn.position.meter.debt += if is_funded { 0 } else { unspent };
            let unreceipted = burn.debts.find(0).map(|debt| debt.owed).unwrap_or_default();
            burn.unreceipted = burn.units(unreceipted) - burn.position.meter.arrears;
        }
        if is_funded && (spent < 0 || total_change < spent) {
            let spent_at = if let Body::Refunded { spent_at, .. } = body { *spent_at } else { at };
            burn.take_back((-spent).max(0), (spent - total_change).max(0), spent_at, at);
        }
        let forced = burn.position.meter.debt;
        burn.position.fit_to_use();
        // A late accrual has raised the meter already.
        let (old_debt, mut old) =
            (burn.position.meter.debt, (burn.position.owed() - (position.owed() - owed).max(0)).max(0));
        let mut pins = 0;
        if is_funded {
            // Holds that move away may be the old ones.
            let covered = burn.covered(accounting);
            let unpaid = burn.settle_pins(hold.or((freed > 0).then_some(0)), spent.max(0), covered, freed);
            let unpaid = used_at.map_or(unpaid, |time| burn.draw_lapsed(time, unpaid, covered));
            pins = burn.payments.len();
            burn.pay_debt(unpaid, covered);
        } else if has_receipts {
            old = burn
                .units(burn.debts.owed())
                .min(old_debt)
                .min(burn.position.overage() - spent.max(0))
                .max(0);
            burn.position.meter.debt = old_debt.min(old + spent.max(0));
        }
        if !is_enforced {
            burn.position.meter.debt = burn.position.meter.debt.min(old_debt);
        }
        if has_receipts {
            burn.name_payers(pins, old, accounting);
            if !is_funded {
                burn.position.meter.debt =
                    forced.min(burn.position.meter.debt + burn.state.held_units(place));
            }
        }
        let Burn { position, paid, .. } = burn;
        self.store_position(place, position, matches!(body, Body::Credit(_)));
        let amount = self.zero(place.1).signed(paid);
        accounting.payments.extend((paid != 0).then_some(CreditPayment {
            scope: place.0,
            resource: place.1,
            amount,
        }));
    }

    pub(super) fn store_position(&mut self, place: Place, position: Position, is_credit: bool) {
        let mut meter = position.meter;
        if self.money.has_wallet(place) {
            let started = self.open_credits(place).filter(|credit| credit.phase != Phase::Pending);
            let balance = started.map(Credit::unspent).sum();
            let tops_up = is_credit && balance > meter.balance && self.has(rules::TOP_UP_UTILIZATION);
            let paid_before = if tops_up { meter.paid } else { meter.paid_before.min(meter.paid) };
            meter = CreditMeter {
                is_funded: true,
                balance,
                excess: position.overage().max(0),
                paid_before,
                ..meter
            };
        }
        self.change_account(place.0, place.1, |account| {
            account.quota.iter_mut().for_each(|quota| quota.set_credit_meter(meter));
        });
    }

    pub(super) fn change_credit(&mut self, place: Place, number: u32, change: impl FnOnce(&mut Credit)) {
        let old = &self.credits(place.0, place.1)[number as usize];
        let mut credit = old.clone();
        change(&mut credit);
        if credit != *old {
            self.mark(RowKey::Credit(place.0, place.1, number));
            self.put_credit(place, number, Some(credit));
        }
    }

    pub(crate) fn fold_credit(&mut self, event: &CreditEvent, at: LogTime) {
        let CreditEvent { scope, resource, ref terms, change } = *event;
        let place = (scope, resource);
        if change == CreditChange::Added {
            self.state_credit(scope, terms.kind, terms.amount.into());
            let phase = if terms.from > at { Phase::Pending } else { Phase::Active };
            let credit = Credit {
                terms: terms.clone(),
                phase,
                spent: if terms.kind == CreditKind::Discount { terms.amount.units() } else { 0 },
                forfeited: 0,
                reduced: 0,
                refundable: 0,
                period: 0,
            };
            self.mark(RowKey::Credit(scope, resource, self.credit_count(place)));
            return self.put_credit(place, self.credit_count(place), Some(credit));
        }
        let number = self.money.credit_number(place, &terms.name);
        let pinned = self.pins(scope, resource, at).get(&*terms.name).copied().unwrap_or(0);
        if terms.kind == CreditKind::Discount {
            let all = self.credits(scope, resource)[number as usize].spent;
            let units = if let CreditChange::Reduced(amount) = change { amount.units() } else { all };
            self.change_credit(place, number, |credit| credit.spent -= units);
            self.state_credit(scope, terms.kind, -self.sum(resource, units));
        }
        let ending = Ending {
            is_voided: change == CreditChange::Voided,
            next_hold: self.next_hold(),
            held: self.position(place, at).held,
        };
        self.change_credit(place, number, |credit| match change {
            CreditChange::Added | CreditChange::Started => credit.phase = Phase::Active,
            CreditChange::Extended => credit.terms.until = terms.until,
            CreditChange::Reduced(amount) => {
                credit.forfeited += amount.units();
                credit.reduced += amount.units();
            }
            CreditChange::Expired | CreditChange::Voided => {
                credit.forfeited += credit.unspent() - pinned;
                credit.phase = Phase::Ended(ending);
            }
        });
    }

    /// Before a credit is added outside a customer: its kind will depend on its issuer, if it comes into one.
    pub(super) fn note_issuer(&mut self, event: &Event, credit: &CreditEvent) {
        let is_unclassed = credit.change == CreditChange::Added && credit.terms.kind == CreditKind::Plain;
        let Some((.., signed)) =
            event.cause.request().filter(|_| is_unclassed && self.has(rules::PAYER_RIGHTS))
        else {
            return;
        };
        let (place, path) = ((credit.scope, credit.resource), self.scope(credit.scope).path.clone());
        if let Some(grant) = self.highest_grant(signed, event, Permission::Credits, &path).flatten() {
            self.write_book(BookRow::Issuer((self.credit_count(place), place), grant));
        }
    }

    /// Returns the grant of its issuer, unless that is the top or unknown.
    fn take_issuer(&mut self, place: Place, number: u32) -> Option<ScopeId> {
        let grant = *self.money.issuers().get(&(number, place))?;
        self.erase(RowKey::Book(BookKey::Issuer((number, place))));
        Some(grant)
    }

    /// Gives a kind to the credits that have come within a customer. An issuer outside of it counts as the seller.
    pub(super) fn class_credits(&mut self, within: Option<ScopeId>) {
        if !self.has(rules::PAY_ONCE) || self.money.enrollments().is_empty() {
            return;
        }
        let places: Vec<_> = match within {
            Some(top) => self.subtree(top).flat_map(|scope| self.wallets_at(scope.id)).collect(),
            None => self.money.wallets().collect(),
        };
        for place in places {
            if self.money.customer_of(&self.tree, place.0).is_none() {
                continue;
            }
            for number in 0..self.credit_count(place) {
                let issuer = self.take_issuer(place, number);
                // A tenant may have deleted the scope of its grant.
                let is_outside =
                    |grant, customer| self.find_scope(grant).is_some() && !self.is_within(grant, customer);
                let kind =
                    self.credit_kind(place, |customer| issuer.is_none_or(|it| is_outside(it, customer)));
                self.change_credit(place, number, |credit| {
                    if credit.terms.kind == CreditKind::Plain {
                        credit.terms.kind = kind;
                    }
                });
            }
        }
    }

    pub(crate) fn drop_wallet(&mut self, place: Place) {
        self.erase(RowKey::Book(BookKey::Debts(place)));
        for number in (0..self.credit_count(place)).rev() {
            self.take_issuer(place, number);
            self.mark(RowKey::Credit(place.0, place.1, number));
            self.put_credit(place, number, None);
        }
    }

    pub(crate) fn rescale_credits(&mut self, resource: ResourceId, decimals: u8, factor: i128) {
        for place in self.money.wallets().filter(|place| place.1 == resource).collect::<Vec<_>>() {
            for number in 0..self.credit_count(place) {
                let mut credit = self.credits(place.0, place.1)[number as usize].clone();
                credit.terms.amount =
                    credit.terms.amount.with_decimals(decimals).expect("the decision saw that it fits");
                let held =
                    if let Phase::Ended(ending) = &mut credit.phase { Some(&mut ending.held) } else { None };
                for units in
                    [&mut credit.spent, &mut credit.forfeited, &mut credit.reduced, &mut credit.refundable]
                        .into_iter()
                        .chain(held)
                {
                    *units = units.saturating_mul(factor).min(MAX_TOTAL);
                }
                self.mark(RowKey::Credit(place.0, place.1, number));
                self.put_credit(place, number, Some(credit));
            }
        }
    }

    pub(crate) fn put_credit(&mut self, (scope, resource): Place, number: u32, credit: Option<Credit>) {
        let both = [self.credits(scope, resource).get(number as usize), credit.as_ref()];
        let [before, after] = both.map(|credit| credit?.deadline());
        self.deadlines.reschedule(Due::Credit(scope, resource, number), before, after);
        self.money.set_credit((scope, resource), number, credit);
    }
}

impl Burn<'_> {
    /// A refund or a correction, of use that the quota still `counted` and of `earlier` use.
    fn take_back(&mut self, mut counted: i128, mut earlier: i128, spent_at: LogTime, at: LogTime) {
        let cancel = |owed: &mut i128, refunded: &mut i128| {
            let units = (*owed).min(*refunded);
            *owed -= units;
            *refunded -= units;
        };
        let Position { meter, period, .. } = &mut self.position;
        cancel(&mut meter.debt, &mut counted);
        cancel(&mut meter.arrears, if *period == 0 { &mut counted } else { &mut earlier });
        self.refill(counted, spent_at);
        // A credit that started after the spend has paid it as debt.
        self.refill(self.position.meter.paid - self.position.used, at);

        let Position { used, allowance, .. } = self.position;
        let unrefilled = counted + self.paid;
        let was_above_allowance =
            unrefilled > 0 && allowance.is_some_and(|allowance| used + unrefilled > allowance);
        let (state, (scope, budget)) = (&mut *self.state, self.place);
        if (earlier > 0 || was_above_allowance)
            && state.credits(scope, budget).iter().any(|credit| credit.spent > 0)
        {
            state.note(
                scope,
                format!("{} {}: {NOT_REFILLED}", state.scope(scope).path, state.resource(budget).name),
            );
        }
    }

    /// Refills in reverse burn order. An ended credit forfeits its refill.
    fn refill(&mut self, refunded: i128, spent_at: LogTime) {
        let Position { meter, period, .. } = self.position;
        let mut left = refunded.min(meter.paid);
        if left <= 0 {
            return;
        }

        let (count, credits) =
            (self.state.credit_count(self.place), self.state.credits(self.place.0, self.place.1));
        let mut numbers: Vec<u32> = (count.saturating_sub(REFILLABLE)..count)
            .chain(self.state.money.open_numbers(self.place, |_| true))
            .collect();
        numbers.retain(|number| {
            let credit = &credits[*number as usize];
            credit.refundable > 0 && credit.period == period && credit.terms.from <= spent_at
        });
        numbers.sort_by_key(|number| {
            let (_, priority, until) = credits[*number as usize].burn_order();
            std::cmp::Reverse((priority, until, *number))
        });
        for number in numbers {
            self.state.change_credit(self.place, number, |credit| {
                let units = left.min(credit.refundable);
                credit.spent -= units;
                credit.refundable -= units;
                credit.forfeited += if credit.phase == Phase::Active { 0 } else { units };
                left -= units;
                self.paid -= units;
                self.position.meter.paid -= units;
            });
        }
    }

    /// Lets an old hold spend the pins of ended credits, and forfeits those that no hold needs. Returns the rest of the
    /// spend.
    fn settle_pins(&mut self, hold: Option<HoldId>, mut spent: i128, covered: i128, freed: i128) -> i128 {
        let ended = self.state.money.open_numbers(self.place, |phase| matches!(phase, Phase::Ended(_)));
        let position = &mut self.position;
        for &number in &ended {
            self.state.change_credit(self.place, number, |credit| {
                if let Phase::Ended(ending) = &mut credit.phase
                    && hold.is_some_and(|hold| hold < ending.next_hold)
                {
                    ending.held = (ending.held - freed).clamp(0, MAX_TOTAL);
                    let payable =
                        if credit.terms.kind == CreditKind::Allotment { spent } else { spent - covered };
                    let units = credit.pay(
                        payable.min(position.overage() + position.held),
                        position.period,
                        &mut self.unreceipted,
                    );
                    self.payments.push((credit.terms.payer(), units));
                    position.meter.paid += units;
                    self.paid += units;
                    spent -= units;
                }
            });
        }
        let mut pinned = 0;
        for number in ended {
            self.state.change_credit(self.place, number, |credit| {
                let Phase::Ended(ending) = credit.phase else { return };
                let needed = ending.held.min(position.held_above_allowance()) - pinned;
                credit.forfeited += credit.unspent() - needed.clamp(0, credit.unspent());
                pinned += credit.unspent();
            });
        }
        spent
    }

    /// Late use draws the credits that have expired since. Returns the rest of the spend.
    fn draw_lapsed(&mut self, used_at: LogTime, mut spent: i128, covered: i128) -> i128 {
        let position = &mut self.position;
        for (number, lapsed) in self.state.money.lapsed(self.place, used_at) {
            self.state.change_credit(self.place, number, |credit| {
                let payable =
                    if credit.terms.kind == CreditKind::Allotment { spent } else { spent - covered };
                let units = payable.min(position.overage() - position.meter.debt).clamp(0, lapsed);
                credit.forfeited -= units;
                self.payments
                    .push((credit.terms.payer(), credit.pay(units, position.period, &mut self.unreceipted)));
                position.meter.paid += units;
                self.paid += units;
                spent -= units;
            });
        }
        spent
    }

    /// A spend above the allowance is debt, which active credits pay after the arrears.
    fn pay_debt(&mut self, spent: i128, covered: i128) {
        let active = self.state.money.open_numbers(self.place, |phase| phase == Phase::Active);
        // Use that is owed already takes nothing of a raised allowance.
        let owed = spent.min(self.position.overage() - self.position.meter.debt).max(0);
        self.position.meter.debt += owed;
        self.draw_allotments(&active, owed.min(covered));
        let Position { meter, period, .. } = &mut self.position;
        for number in active {
            if meter.arrears + meter.debt == 0 {
                break;
            }
            self.state.change_credit(self.place, number, |credit| {
                let arrears = meter.arrears.min(credit.unspent());
                credit.spent += arrears;
                meter.arrears -= arrears;
                let debt = credit.pay(meter.debt, *period, &mut self.unreceipted);
                self.payments.push((credit.terms.payer(), arrears + debt));
                meter.debt -= debt;
                meter.paid += debt;
                self.paid += arrears + debt;
            });
        }
    }

    /// A part that has its payment takes only allotments, and the rest of it is paid elsewhere.
    fn draw_allotments(&mut self, active: &[u32], mut covered: i128) {
        if covered == 0 {
            return;
        }
        let Position { meter, period, .. } = &mut self.position;
        for &number in active {
            self.state.change_credit(self.place, number, |credit| {
                if credit.terms.kind == CreditKind::Allotment {
                    let units = credit.pay(covered, *period, &mut 0);
                    self.covering.push((credit.terms.payer(), units));
                    (covered, meter.debt) = (covered - units, meter.debt - units);
                    meter.paid += units;
                    self.paid += units;
                }
            });
        }
        self.covering.push((Payer::Elsewhere, covered));
        self.waive(covered, 0);
    }
}
