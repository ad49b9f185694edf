//! Folding customers, their open months and their statements.

use crate::event::InvoiceEvent;
use crate::money::{
    Article, Basis, Billed, BookKey, BookRow, ChargeLine, CreditKind, Customer, OpenMonth, Size, Statement,
};
use crate::state::RowKey;
use crate::tree::{Resource, ResourceKind, places_at};
use crate::value::{Month, Sum};
use crate::{ScopeId, State, rules};

impl State {
    pub(super) fn fold_invoice(&mut self, event: &InvoiceEvent) {
        match event {
            InvoiceEvent::Enabled { scope, enrollment: Some(enrollment), .. } => {
                self.write_book(BookRow::Enrollment(*scope, enrollment.clone()));
                self.class_credits(Some(*scope));
                if let Some(cost) = self.tree.last_resource(crate::money::COST) {
                    self.settle_within(*scope, cost, self.time);
                }
            }
            InvoiceEvent::Enabled { scope, .. } => self.erase(RowKey::Book(BookKey::Enrollment(*scope))),
            InvoiceEvent::Closed { statements, .. } => statements.iter().for_each(|it| self.close_month(it)),
        }
    }

    fn close_month(&mut self, statement: &Statement) {
        let id = statement.customer;
        let customer = self.money.customer(&self.tree, id).expect("a statement has a customer");
        self.erase(RowKey::Book(BookKey::Month((id, statement.month))));
        self.write_book(BookRow::Chain((), statement.head()));
        self.put_customer(
            id,
            Customer { next: statement.month.next(), carry: statement.carried_out(), ..customer },
        );
        self.end_invoiced_debts(id);
    }

    /// A deleted customer is forgotten once no statement can follow.
    fn put_customer(&mut self, id: ScopeId, customer: Customer) {
        if customer.deleted.is_some() && !customer.has_members && self.money.open_months(id).next().is_none()
        {
            self.erase(RowKey::Book(BookKey::Customer(id)));
        } else if self.money.customers().get(&id) != Some(&customer) {
            self.write_book(BookRow::Customer(id, customer));
        }
    }

    /// A scope that has just come below an enrollment is a customer from this month on.
    pub(super) fn admit_customer(&mut self, id: ScopeId) {
        if let Some(customer) = self.money.customer(&self.tree, id)
            && !self.money.customers().contains_key(&id)
        {
            self.put_customer(
                id,
                Customer { next: Month::at(self.time, customer.zone.as_ref()), ..customer },
            );
        }
    }

    /// Before a scope is deleted. Its open months stay until they are closed.
    pub(super) fn drop_books(&mut self, id: ScopeId) {
        if let Some(customer) = self.money.customer(&self.tree, id) {
            let deleted = Some(self.whereabouts(id, &customer));
            self.put_customer(id, Customer { deleted, ..customer });
        }
        self.keep_refillable(id);
        let lots = self.money.lots().range(places_at(id)).map(|(place, _)| BookKey::Lots(*place));
        for key in lots.chain([BookKey::Enrollment(id)]).collect::<Vec<_>>() {
            self.erase(RowKey::Book(key));
        }
    }

    /// The sums of a month, or if that is closed, those of the current month and the month that they adjust.
    fn open_month(&mut self, billed: Billed, is_member: bool) -> Option<(&mut OpenMonth, Option<Month>)> {
        let mut customer = self.money.customer(&self.tree, billed.customer)?;
        customer.has_members |= is_member;
        let (zone, adjusts) =
            (customer.zone.clone(), Some(billed.month).filter(|month| *month < customer.next));
        let month = adjusts.map_or(billed.month, |_| Month::at(self.time, zone.as_ref()).max(customer.next));
        self.put_customer(billed.customer, customer);
        self.mark(RowKey::Book(BookKey::Month((billed.customer, month))));
        Some((
            self.money.month_mut((billed.customer, month), || OpenMonth::new(month.window(zone.as_ref()))),
            adjusts,
        ))
    }

    pub(super) fn add_to_statement(&mut self, line: &ChargeLine, basis: Basis) {
        let Some(billed) = line.billed else { return };
        let Resource { name, kind, .. } = self.resource(line.resource);
        let (resource, per_hour) = (Some(name.clone()), *kind == ResourceKind::Capacity);
        let paid = self.tariff().paid_cost(line);
        let Some((sums, adjusts)) = self.open_month(billed, line.scope != billed.customer) else { return };
        let signed = |sum: Sum| if basis == Basis::Refunded { -sum } else { sum };
        let article = Article {
            adjusts,
            resource,
            labels: line.labels.clone(),
            unit_price: line.unit_price,
            per_hour,
            basis,
        };
        sums.add(&article, Size { quantity: signed(line.size.quantity), cost: signed(line.size.cost) });
        sums.credits += signed(paid);
    }

    /// The open month that takes a customer's entries of now.
    pub(super) fn current_month(&self, customer: ScopeId) -> Option<Billed> {
        let Customer { zone, next, .. } = self.money.customer(&self.tree, customer)?;
        Some(Billed { customer, month: Month::at(self.time, zone.as_ref()).max(next) })
    }

    /// A discount counts at once. A carry leaves the month into which it was carried, and returns as it is spent.
    pub(super) fn state_credit(&mut self, customer: ScopeId, kind: CreditKind, amount: Sum) {
        match kind {
            CreditKind::Discount => {
                self.apply_credit(self.current_month(customer), amount);
                if self.has(rules::STATED_DISCOUNTS) {
                    self.state_discount(self.current_month(customer), amount);
                }
            }
            CreditKind::Carry => {
                let first =
                    self.money.customer(&self.tree, customer).map(|it| Billed { customer, month: it.next });
                self.apply_credit(first, -amount);
            }
            CreditKind::Plain | CreditKind::Payment | CreditKind::Allotment => {}
        }
    }

    fn state_discount(&mut self, billed: Option<Billed>, amount: Sum) {
        if !amount.is_zero()
            && let Some((sums, _)) = billed.and_then(|billed| self.open_month(billed, false))
        {
            sums.discounts += amount;
        }
    }

    /// At the upgrade to version 17: finds the discounts that open months have among their credits.
    pub(super) fn state_earlier_discounts(&mut self) {
        let mut given = Vec::new();
        for (customer, resource) in self.money.wallets() {
            let Some(Customer { zone, next, .. }) = self.money.customer(&self.tree, customer) else {
                continue;
            };
            for credit in
                self.credits(customer, resource).iter().filter(|it| it.terms.kind == CreditKind::Discount)
            {
                let month = Month::at(credit.terms.from, zone.as_ref());
                if month >= next {
                    given.push((Billed { customer, month }, self.sum(resource, credit.spent)));
                }
            }
        }
        given.into_iter().for_each(|(billed, amount)| self.state_discount(Some(billed), amount));
    }

    /// A credit has paid debt, or was refilled by its refund.
    pub(super) fn apply_credit(&mut self, billed: Option<Billed>, amount: Sum) {
        if let Some((sums, _)) =
            billed.filter(|_| !amount.is_zero()).and_then(|billed| self.open_month(billed, false))
        {
            sums.credits += amount;
        }
    }
}
