//! Adds, ends and stores credits. `burn` spends them.

use crate::access::Permission;
use crate::event::{CreditChange, CreditEvent, Overrun};
use crate::money::{BookKey, BookRow, Credit, CreditKind, Ending, Phase};
use crate::state::{Due, Position, RowKey};
use crate::tree::CreditMeter;
use crate::value::MAX_TOTAL;
use crate::{Amount, Event, LogTime, Place, ResourceId, ResourceKind, ScopeId, State, rules};

impl State {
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
