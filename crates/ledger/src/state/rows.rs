//! The state as rows: what a checkpoint writes, what a restart loads, what a digest covers.
//!
//! A row is a value of one key; all rows together are the whole state, in one order. This file
//! knows rows, not bytes: their encoding is the codec's.

use std::ops::Range;
use std::sync::Arc;

use quorate_base::planted::{Bug, planted};

use super::{Changes, Count, Globals, State};
use crate::access::{Principal, PrincipalId};
use crate::automation::{Entry, EntryKey};
use crate::hold::{BookingId, Closing, Unsettled};
use crate::money::{Billing, BookKey, BookRow, Commits, Credit, OldLot, PriceEntry, PriceKey, PriceStep};
use crate::pool::{Booking, PoolKey, PoolRow};
use crate::retry::{Decided, HoldKey, KeyOutcome, KeySlot};
use crate::tree::{Account, Applied, PathHistory, Template, TemplateId, Transfer, TreeRules};
use crate::{Hold, HoldId, Labels, LogTime, Name, RequestId, Resource, ResourceId, Revision, Scope, ScopeId};

/// Which row. The order of the variants and their fields is the order of the rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowKey {
    /// Revision, time and what is counted up; there is one.
    Ledger,
    /// There is one once the cluster version was raised.
    Globals,
    /// A resource.
    Resource(ResourceId),
    /// A template.
    Template(TemplateId),
    /// A scope, without its use.
    Scope(ScopeId),
    /// Use and quota of a resource at a scope.
    Account(ScopeId, ResourceId),
    /// A transfer that will go back.
    Transfer(Revision),
    /// The prices of a resource at a scope.
    Price(PriceKey),
    /// What a live hold costs.
    Billing(HoldId),
    /// A booking.
    Booking(BookingId),
    /// Somebody with an API key or a grant.
    Principal(PrincipalId),
    /// The history of the path of a scope; `None` is the top.
    PathHistory(Option<ScopeId>),
    /// Of rules, autoscaling and alerts.
    Automation(EntryKey),
    /// The past spends of a budget by a scope.
    Lots(ScopeId, ResourceId),
    /// The committed budget of a live hold.
    Receipt(HoldId),
    PriceEntry(PriceKey, u32),
    Credit(ScopeId, ResourceId, u32),
    Unsettled(HoldId),
    Pool(PoolKey),
    Book(BookKey),
    /// A live hold.
    Hold(HoldId),
    /// The key of a live hold.
    HoldKey(HoldId),
    /// A closed hold, by the revision that closed it.
    Closed(Revision),
    /// A decided request.
    Request(RequestId),
    /// The outcome under an idempotency key.
    Key(KeySlot),
}

impl RowKey {
    /// Where the accounts stand among ascending keys.
    pub fn accounts_in(keys: &[Self]) -> Range<usize> {
        let first = Self::Account(ScopeId(u32::MIN), ResourceId(u32::MIN));
        let last = Self::Account(ScopeId(u32::MAX), ResourceId(u32::MAX));
        keys.partition_point(|key| *key < first)..keys.partition_point(|key| *key <= last)
    }
}

/// The content of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Row {
    /// Of [`RowKey::Ledger`].
    Ledger {
        /// The last event.
        revision: Revision,
        /// The last log time.
        time: LogTime,
        /// The number the next scope gets.
        next_scope: ScopeId,
        /// The greatest forgotten request id.
        request_floor: RequestId,
        /// Events up to here were let go of.
        compacted_at: Revision,
    },
    /// Of [`RowKey::Globals`].
    Globals(Globals),
    /// Of [`RowKey::Resource`].
    Resource(ResourceId, Resource),
    /// Of [`RowKey::Template`].
    Template(TemplateId, Arc<Template>),
    /// Of [`RowKey::Scope`].
    Scope {
        /// Its number.
        id: ScopeId,
        /// The last segment of its path.
        name: String,
        /// The scope above; it may have a greater number when this one was moved.
        parent: Option<ScopeId>,
        /// What its level is called.
        kind: Name,
        /// To find it by.
        labels: Labels,
        /// Of a root: what holds for its tree.
        rules: Option<TreeRules>,
        /// The template that was last applied to it.
        template: Option<Applied>,
    },
    /// Of [`RowKey::Account`].
    Account(ScopeId, Account),
    /// Of [`RowKey::Transfer`].
    Transfer(Transfer),
    /// Of [`RowKey::Price`].
    Price(PriceKey, Vec<PriceStep>),
    /// Of [`RowKey::Billing`].
    Billing(HoldId, Billing),
    /// Of [`RowKey::Booking`].
    Booking(Booking),
    /// Of [`RowKey::Principal`].
    Principal(Principal),
    /// Of [`RowKey::PathHistory`].
    PathHistory(Option<ScopeId>, PathHistory),
    /// Of rules, autoscaling and alerts.
    Automation(Box<Entry>),
    /// Oldest first.
    Lots(ScopeId, ResourceId, Vec<OldLot>),
    Receipt(HoldId, Commits),
    PriceEntry(PriceKey, u32, PriceEntry),
    Credit(ScopeId, ResourceId, u32, Box<Credit>),
    Unsettled(HoldId, Unsettled),
    Pool(PoolRow),
    Book(Box<BookRow>),
    /// Of [`RowKey::Hold`].
    Hold(Hold),
    /// Of [`RowKey::HoldKey`].
    HoldKey(HoldId, HoldKey),
    /// Of [`RowKey::Closed`].
    Closed(Closing),
    /// The same under authentication, with the lowest scope that all lines of the hold were within.
    ClosedWithin(Closing, ScopeId),
    /// Of [`RowKey::Request`].
    Request(RequestId, Decided),
    /// Of [`RowKey::Key`].
    Key(KeySlot, KeyOutcome),
}

impl Row {
    /// Which row it is.
    pub fn key(&self) -> RowKey {
        match self {
            Self::Ledger { .. } => RowKey::Ledger,
            Self::Globals(_) => RowKey::Globals,
            Self::Resource(id, _) => RowKey::Resource(*id),
            Self::Template(id, _) => RowKey::Template(*id),
            Self::Scope { id, .. } => RowKey::Scope(*id),
            Self::Account(scope, account) => RowKey::Account(*scope, account.resource),
            Self::Transfer(transfer) => RowKey::Transfer(transfer.id),
            Self::Price(key, _) => RowKey::Price(*key),
            Self::Billing(hold, _) => RowKey::Billing(*hold),
            Self::Booking(booking) => RowKey::Booking(booking.id),
            Self::Lots(scope, resource, _) => RowKey::Lots(*scope, *resource),
            Self::Receipt(hold, _) => RowKey::Receipt(*hold),
            Self::PriceEntry(key, number, _) => RowKey::PriceEntry(*key, *number),
            Self::Credit(scope, resource, number, _) => RowKey::Credit(*scope, *resource, *number),
            Self::Unsettled(hold, _) => RowKey::Unsettled(*hold),
            Self::Book(row) => RowKey::Book(row.key()),
            Self::Pool(row) => RowKey::Pool(row.key()),
            Self::Hold(hold) => RowKey::Hold(hold.id),
            Self::Principal(principal) => RowKey::Principal(principal.id),
            Self::PathHistory(at, _) => RowKey::PathHistory(*at),
            Self::Automation(entry) => RowKey::Automation(entry.key()),
            Self::Closed(closing) | Self::ClosedWithin(closing, _) => RowKey::Closed(closing.revision),
            Self::Request(id, _) => RowKey::Request(*id),
            Self::HoldKey(id, _) => RowKey::HoldKey(*id),
            Self::Key(slot, _) => RowKey::Key(*slot),
        }
    }
}

impl State {
    /// The rows that changed since the last call, ascending, each once.
    pub fn take_changed(&mut self) -> Vec<RowKey> {
        self.changed.take()
    }

    /// As [`State::take_changed`], with accounts apart of which nothing changed but what is counted there.
    pub fn take_changes(&mut self) -> Changes {
        self.changed.take_apart(|scope, resource| {
            let account =
                self.tree.slots()[scope.0 as usize].as_ref().and_then(|scope| scope.account(resource));
            Count::of(scope, account.expect("an account that was only counted is there"))
        })
    }

    /// How many changes wait to be taken; an upper bound of the rows.
    pub fn changed_count(&self) -> usize {
        self.changed.len()
    }

    /// One row as it is now; `None` when it is gone.
    pub fn row(&self, key: RowKey) -> Option<Row> {
        match key {
            RowKey::Ledger => Some(self.ledger_row()),
            RowKey::Globals => {
                (self.globals != Globals::default()).then(|| Row::Globals(self.globals.clone()))
            }
            RowKey::Resource(id) => {
                self.resources().get(id.0 as usize).map(|resource| Row::Resource(id, resource.clone()))
            }
            RowKey::Template(id) => self
                .tree
                .templates_by_id()
                .get(id.0 as usize)
                .map(|template| Row::Template(id, template.clone())),
            RowKey::Scope(id) => self.tree.slots().get(id.0 as usize)?.as_deref().map(scope_row),
            RowKey::Account(id, resource) => {
                self.account(id, resource).map(|account| Row::Account(id, account.clone()))
            }
            RowKey::Transfer(id) => self.tree.transfers().get(&id).copied().map(Row::Transfer),
            RowKey::Price(key) => self.money.prices().get(&key).map(|steps| Row::Price(key, steps.clone())),
            RowKey::Billing(id) => self.billing(id).map(|billing| Row::Billing(id, billing.clone())),
            RowKey::Booking(id) => self.bookings.get(id).cloned().map(Row::Booking),
            RowKey::Lots(scope, resource) => self
                .money
                .old_lots()
                .get(&(scope, resource))
                .map(|lots| Row::Lots(scope, resource, lots.clone())),
            RowKey::Receipt(id) => {
                self.money.receipts().get(&id).map(|receipt| Row::Receipt(id, receipt.clone()))
            }
            RowKey::PriceEntry(key, number) => {
                Some(Row::PriceEntry(key, number, self.price_entries(key).get(number as usize)?.clone()))
            }
            RowKey::Credit(scope, resource, number) => {
                let credit = self.credits(scope, resource).get(number as usize)?;
                Some(Row::Credit(scope, resource, number, Box::new(credit.clone())))
            }
            RowKey::Unsettled(id) => Some(Row::Unsettled(id, self.holds.unsettled.get(id)?.clone())),
            RowKey::Book(key) => self.money.row(key).map(Box::new).map(Row::Book),
            RowKey::Pool(key) => self.pool.row(&self.holds, key).map(Row::Pool),
            RowKey::Hold(id) => self.live_hold(id).map(|hold| Row::Hold(hold.unpack())),
            RowKey::HoldKey(id) => self.hold_key(id).map(|key| Row::HoldKey(id, key.clone())),
            RowKey::Key(slot) => self.retries.keys.at(slot).map(|outcome| Row::Key(slot, outcome)),
            RowKey::Principal(id) => self.directory.get(id).cloned().map(Row::Principal),
            RowKey::Automation(key) => self.automation.get(key).map(Box::new).map(Row::Automation),
            RowKey::PathHistory(at) => {
                self.tree.path_histories().get(&at).map(|history| Row::PathHistory(at, *history))
            }
            RowKey::Closed(revision) => {
                self.holds.closed.at(revision).map(|closing| self.closed_row(closing))
            }
            RowKey::Request(id) => self.decided(id).cloned().map(|decided| Row::Request(id, decided)),
        }
    }

    /// All rows, in the order of their keys.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let resources = (0..).map(ResourceId).zip(self.resources());
        let templates = (0..).map(TemplateId).zip(self.tree.templates_by_id());
        let scopes = || self.tree.slots().iter().flatten().map(Box::as_ref);
        std::iter::once(self.ledger_row())
            .chain(self.row(RowKey::Globals))
            .chain(resources.map(|(id, resource)| Row::Resource(id, resource.clone())))
            .chain(templates.map(|(id, template)| Row::Template(id, template.clone())))
            .chain(scopes().map(scope_row))
            .chain(scopes().flat_map(|scope| {
                scope.accounts.iter().map(|account| Row::Account(scope.id, account.clone()))
            }))
            .chain(self.tree.transfers().values().copied().map(Row::Transfer))
            .chain(self.money.prices().iter().map(|(key, steps)| Row::Price(*key, steps.clone())))
            .chain(self.money.billings().iter().map(|(id, billing)| Row::Billing(*id, billing.clone())))
            .chain(self.bookings_from(0).cloned().map(Row::Booking))
            .chain(self.directory.iter().cloned().map(Row::Principal))
            .chain(self.tree.path_histories().iter().map(|(at, history)| Row::PathHistory(*at, *history)))
            .chain(self.automation.entries().map(Box::new).map(Row::Automation))
            .chain(
                self.money.old_lots().iter().map(|(place, lots)| Row::Lots(place.0, place.1, lots.clone())),
            )
            .chain(self.money.receipts().iter().map(|(id, receipt)| Row::Receipt(*id, receipt.clone())))
            .chain(
                self.money
                    .prices()
                    .keys()
                    .flat_map(|key| (0..).map_while(|number| self.row(RowKey::PriceEntry(*key, number)))),
            )
            .chain(self.money.wallets().flat_map(move |at| {
                (0..).map_while(move |number| self.row(RowKey::Credit(at.0, at.1, number)))
            }))
            .chain(self.holds.unsettled.iter().map(|(id, hold)| Row::Unsettled(*id, hold.clone())))
            .chain(self.pool.rows(&self.holds).map(Row::Pool))
            .chain(self.money.rows().map(Box::new).map(Row::Book))
            .chain(self.live_holds_from(0).map(|hold| Row::Hold(hold.unpack())))
            .chain(self.hold_keys_from(0).map(|(id, key)| Row::HoldKey(id, key.clone())))
            .chain(self.holds.closed.iter().map(|closing| self.closed_row(closing)))
            .chain(
                self.decided_from(RequestId::default())
                    .map(|(id, decided)| Row::Request(id, decided.clone())),
            )
            .chain(self.keys_from(KeySlot(0)).map(|(slot, outcome)| Row::Key(slot, outcome)))
    }

    pub fn closed_row(&self, closing: &Closing) -> Row {
        self.holds
            .closed
            .scope_at(closing.revision)
            .map_or(Row::Closed(*closing), |scope| Row::ClosedWithin(*closing, scope))
    }

    fn ledger_row(&self) -> Row {
        Row::Ledger {
            revision: self.revision,
            time: self.time,
            next_scope: self.tree.next_scope(),
            request_floor: self.retries.requests.floor(),
            compacted_at: if planted(Bug::HorizonForgotten) { 0 } else { self.compacted_at },
        }
    }
}

fn scope_row(scope: &Scope) -> Row {
    Row::Scope {
        id: scope.id,
        name: scope.path.name().into(),
        parent: scope.parent,
        kind: scope.kind.clone(),
        labels: scope.labels.clone(),
        rules: scope.rules.as_deref().cloned(),
        template: scope.template.as_deref().cloned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hold::HoldState;
    use crate::value::BadRows;
    use crate::{Loading, Path};

    fn scope_row(id: u32, name: &str, parent: Option<u32>) -> Row {
        Row::Scope {
            id: ScopeId(id),
            name: name.into(),
            parent: parent.map(ScopeId),
            kind: Name::parse("team").expect("a name"),
            labels: Labels::default(),
            rules: parent.is_none().then(TreeRules::default),
            template: None,
        }
    }

    fn account_row(scope: u32, resource: u32) -> Row {
        Row::Account(ScopeId(scope), Account::new(ResourceId(resource), 0))
    }

    /// A ledger of two scopes, with the rows in between left to the caller.
    fn load(rows: impl IntoIterator<Item = Row>) -> Result<State, BadRows> {
        let ledger = Row::Ledger {
            revision: 2,
            time: 1,
            next_scope: ScopeId(2),
            request_floor: RequestId::default(),
            compacted_at: 0,
        };
        let built_in = State::default().rows().skip(1).collect::<Vec<_>>();
        State::from_rows(std::iter::once(ledger).chain(built_in).chain(rows))
    }

    #[test]
    fn rows_in_the_order_of_their_keys_make_a_state() {
        let rows =
            [scope_row(0, "a", None), scope_row(1, "b", Some(0)), account_row(0, 1), account_row(1, 0)];
        let state = load(rows.clone()).expect("a state");
        let built_in = 1 + state.resources().len() + state.templates().count();
        assert!(state.rows().skip(built_in).eq(rows));
    }

    #[test]
    fn a_scope_that_was_moved_may_come_before_its_parent() {
        let rows = [scope_row(0, "a", None), scope_row(1, "c", Some(2)), scope_row(2, "b", Some(0))];
        let ledger = Row::Ledger {
            revision: 3,
            time: 1,
            next_scope: ScopeId(3),
            request_floor: RequestId::default(),
            compacted_at: 0,
        };
        let built_in = State::default().rows().skip(1).collect::<Vec<_>>();
        let state = State::from_rows(std::iter::once(ledger).chain(built_in).chain(rows)).expect("a state");
        assert_eq!(state.scope(ScopeId(1)).path.as_str(), "a/b/c");
    }

    #[test]
    fn a_state_that_is_put_together_in_small_pieces_is_the_same() {
        let rows = [
            scope_row(0, "a", None),
            scope_row(1, "c", Some(2)),
            scope_row(2, "b", Some(0)),
            account_row(1, 0),
        ];
        let ledger = Row::Ledger {
            revision: 4,
            time: 1,
            next_scope: ScopeId(3),
            request_floor: RequestId::default(),
            compacted_at: 0,
        };
        let built_in = State::default().rows().skip(1).collect::<Vec<_>>();
        let mut loading = Loading::default();
        let all = std::iter::once(ledger).chain(built_in).chain(rows);
        all.clone().try_for_each(|row| loading.add(row)).expect("rows in order");
        let mut pieces = 0;
        let state = loop {
            pieces += 1;
            if let Some(state) = loading.finish_some(1).expect("a state") {
                break state;
            }
        };
        assert!(pieces > 3 * 3);
        assert!(state.rows().eq(all));
        for (path, id) in [("a", 0), ("a/b", 2), ("a/b/c", 1)] {
            let path = Path::parse(path).expect("a path");
            assert_eq!(state.scope_at(&path).map(|scope| scope.id), Some(ScopeId(id)), "{path}");
        }
    }

    #[test]
    fn rows_that_do_not_fit_together_are_refused() {
        let (a, b) = (|| scope_row(0, "a", None), || scope_row(1, "b", Some(0)));
        let closed = |revision| Row::Closed(Closing { hold: 1, state: HoldState::Released, revision });
        let live = Row::Hold(Hold {
            id: 1,
            lines: std::iter::empty().collect(),
            created_at: 1,
            expires_at: None,
            revision: 1,
            actor: "".into(),
            tags: None,
        });
        let cases: [(&str, Vec<Row>); 10] = [
            ("a scope twice", vec![a(), a()]),
            ("a scope below itself", vec![a(), scope_row(1, "b", Some(1))]),
            ("two scopes of one name", vec![a(), scope_row(1, "a", None)]),
            ("a scope beyond the last", vec![a(), b(), scope_row(2, "c", Some(0))]),
            ("an account of no scope", vec![a(), account_row(1, 0)]),
            ("an account before another", vec![a(), account_row(0, 1), account_row(0, 0)]),
            ("a second ledger", vec![a(), State::default().ledger_row()]),
            ("a scope after an account", vec![a(), account_row(0, 0), b()]),
            ("a hold that was closed twice", vec![closed(1), closed(2)]),
            ("a hold that was closed and is live", vec![live, closed(2)]),
        ];
        for (case, rows) in cases {
            assert!(load(rows).is_err(), "{case} was accepted");
        }
        assert!(State::from_rows([]).is_err());
        assert!(State::from_rows(State::default().rows().skip(1)).is_err());
    }
}
