//! Credits and debt: who pays for a spend above a quota's limit.
//!
//! A budget has an *allowance*, which is its limit for the current period. A *credit* is a prepaid amount beside the
//! allowance. Admission has already compared a request with both together, so this file refuses nothing. It runs
//! after an event has changed the counters, and splits the change among the payers in this order:
//!
//! 1. The allowance pays for the use up to the limit.
//! 2. Credits pay for the rest, by lowest priority number, then earliest expiry, then age.
//! 3. What no credit covers is *debt*. Only actual use, a forced request, a burst or an accrual gets that far, and only
//!    at an enforced quota. When the quota no longer counts that use, as in a new period, the debt becomes *arrears*.
//!
//! A new credit is an event at its quota too, so the same steps make it pay the arrears and then the debt.
//!
//! For example, take a limit of 10 and a credit of 5, as `credit_example.golden` does:
//!
//! | event | used | paid by credits | balance | debt |
//! |---|---|---|---|---|
//! | spend 12 | 12 | 2 | 3 | 0 |
//! | hold 1, and commit an actual use of 7 | 19 | 5 | 0 | 4 |
//! | add a credit of 20 | 19 | 9 | 16 | 0 |
//! | refund the 7 | 12 | 2 | 23 | 0 |
//!
//! A refund does not run the steps backwards, because the credits may have changed since the spend. Each charge has a
//! receipt that names its payers, and the refund repays those: here 3 to the first credit, and 4 to the second one,
//! which paid the debt. Spends from before cluster version 15 have no receipt, so they refill credits in reverse order.
//!
//! A hold draws no credit until it is committed, but it *pins* the part that it would need. If that credit expires
//! meanwhile, the hold can still spend the pinned part, and does so before it draws on active credits. The part that no
//! hold needs any more is forfeited.
//!
//! A spend counts at every scope of its path, and each quota there has credits and debt of its own. `pay_once` keeps a
//! customer from paying for one charge at two levels.

use super::time::Settled;
use crate::event::Touched;
use crate::money::{Accounting, Credit, CreditKind, CreditPayment, Debts, NOT_REFILLED, Phase, REFILLABLE};
use crate::outcome::Payer;
use crate::state::Position;
use crate::tree::Metering;
use crate::value::MAX_TOTAL;
use crate::{Body, Event, HoldId, LogTime, Place, Quota, ResourceKind, State, rules};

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

    fn held_units(&self, (scope, resource): Place) -> i128 {
        self.account(scope, resource).map_or(0, |account| account.held.units())
    }

    /// Finds the payers of an event at one quota, after the event has changed the counters.
    pub(crate) fn burn_credits(
        &mut self,
        event: &Event,
        before: Funded,
        settled: &Settled,
        Metering { at, used_at, .. }: Metering,
        accounting: &mut Accounting,
    ) {
        let place = before.place;
        if !self.may_owe(place) {
            return;
        }
        let (is_funded, has_receipts) = (self.money.has_wallet(place), self.has(rules::RECEIPTS));
        let freed = before.held - self.held_units(place) + settled.get(&place).unwrap_or(&0);
        let is_enforced = self.quota_at(place).is_some_and(Quota::is_enforced);
        let mut burn = Burn { is_reported: before.is_reported, ..Burn::new(self, place, at) };
        let counted = burn.position;

        // First the refunds, so that the rest of the event is a spend.
        let (change, total_change) = burn.change_of_use(event, counted.used - before.used, at);
        let spent = change.max(0);
        if has_receipts {
            burn.repay_receipts(event, spent, before, counted, accounting);
        }
        if is_funded && (change < 0 || total_change < change) {
            let spent_at = if let Body::Refunded { spent_at, .. } = event.body { spent_at } else { at };
            burn.take_back((-change).max(0), (change - total_change).max(0), spent_at, at);
        }

        let forced_debt = burn.position.meter.debt;
        burn.position.fit_to_use();
        let old_debt = burn.position.meter.debt;
        // A late accrual has raised the meter already.
        let mut owed_before = (burn.position.owed() - (counted.owed() - before.owed).max(0)).max(0);
        let mut pinned_payments = 0;
        if is_funded {
            // Holds that move away may be the old ones.
            let hold = event.hold().or((freed > 0).then_some(0));
            pinned_payments = burn.draw_credits(hold, spent, freed, used_at, accounting);
        } else if has_receipts {
            owed_before = burn.limit_unfunded_debt(spent);
        }
        if !is_enforced {
            burn.position.meter.debt = burn.position.meter.debt.min(old_debt);
        }
        if has_receipts {
            burn.name_payers(pinned_payments, owed_before, accounting);
            if !is_funded {
                burn.position.meter.debt =
                    forced_debt.min(burn.position.meter.debt + burn.state.held_units(place));
            }
        }

        let Burn { position, paid, .. } = burn;
        self.store_position(place, position, matches!(event.body, Body::Credit(_)));
        if paid != 0 {
            let amount = self.zero(place.1).signed(paid);
            accounting.payments.push(CreditPayment { scope: place.0, resource: place.1, amount });
        }
    }
}

impl Burn<'_> {
    /// The change of the current period's use, and of the use of all periods. Both leave out refunds with a receipt.
    fn change_of_use(&mut self, event: &Event, in_period: i128, at: LogTime) -> (i128, i128) {
        let (refunded_in_period, refunded) = self.lowered_by(event.details.returned(), at);
        // Moves, resets and new periods change the use too, and spend nothing.
        let spends =
            event.hold().is_some() || matches!(event.body, Body::Consumed(_) | Body::Refunded { .. });
        match event.touched.iter().find(|touched| spends && (touched.scope, touched.resource) == self.place) {
            Some(touched) => (
                refunded_in_period + in_period,
                refunded + self.state.tree.units_of(self.place.1, touched.used_change),
            ),
            None => (refunded_in_period, refunded),
        }
    }

    /// Repays the payers that the refunded receipts name. `counted` is the position right after the counters changed.
    fn repay_receipts(
        &mut self,
        event: &Event,
        spent: i128,
        before: Funded,
        counted: Position,
        accounting: &mut Accounting,
    ) {
        let (is_funded, pays_once) =
            (self.state.money.has_wallet(self.place), self.state.has(rules::PAY_ONCE));
        // Before the first credit, the meter also has the overage of forced holds, which is not spent yet.
        let unspent = if is_funded && (counted.meter.is_funded || !pays_once) {
            0
        } else {
            // A customer's charges all have receipts, so the rest is of holds, which may have moved away.
            let is_billed =
                pays_once && self.state.money.customer_of(&self.state.tree, self.place.0).is_some();
            let of_holds = if is_billed { before.owed } else { before.held };
            (before.owed - self.units(self.debts.owed())).min(of_holds).min(counted.meter.debt).max(0)
        };
        self.debts.reconcile(self.sum(before.owed - unspent));
        self.position.meter.debt -= unspent;
        self.end_debt(&[]);
        self.repay(event.details.returned(), spent, accounting);
        if !is_funded {
            self.position.meter.debt += unspent;
        }
        let unreceipted = self.debts.find(0).map(|debt| debt.owed).unwrap_or_default();
        self.unreceipted = self.units(unreceipted) - self.position.meter.arrears;
    }

    /// Pays a spend from ended credits where it may, and then from active ones. Returns how many of the payments are
    /// from ended credits.
    fn draw_credits(
        &mut self,
        hold: Option<HoldId>,
        spent: i128,
        freed: i128,
        used_at: Option<LogTime>,
        accounting: &mut Accounting,
    ) -> usize {
        let covered = self.covered(accounting);
        let mut unpaid = self.settle_pins(hold, spent, covered, freed);
        if let Some(used_at) = used_at {
            unpaid = self.draw_lapsed(used_at, unpaid, covered);
        }
        let from_ended = self.payments.len();
        self.pay_debt(unpaid, covered);
        from_ended
    }

    /// A quota without credits owes only what it has spent above its allowance. Returns its debt before this spend.
    fn limit_unfunded_debt(&mut self, spent: i128) -> i128 {
        let debt = self.position.meter.debt;
        let earlier = self.units(self.debts.owed()).min(debt).min(self.position.overage() - spent).max(0);
        self.position.meter.debt = debt.min(earlier + spent);
        earlier
    }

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
