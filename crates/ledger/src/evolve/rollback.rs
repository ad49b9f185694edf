//! Storing and removing single rows, and rolling back to a savepoint by that.

use super::Indexed;
use super::loading::{Loading, scope_of};
use crate::state::{Globals, Mark, Row, RowKey};
use crate::tree::{Account, PathHistory};
use crate::value::BadRows;
use crate::{ResourceId, Scope, ScopeId, State};

pub(crate) struct Savepoint {
    changed: Mark,
    outer: Option<Vec<(RowKey, Option<Row>)>>,
}

impl State {
    /// The state that has these rows, which must come in the order of their keys.
    pub fn from_rows(rows: impl IntoIterator<Item = Row>) -> Result<Self, BadRows> {
        let mut loading = Loading::default();
        rows.into_iter().try_for_each(|row| loading.add(row))?;
        let state = loading.finish_some(usize::MAX)?;
        Ok(state.expect("there are not so many scopes"))
    }

    /// Savepoints nest, and each is rolled back or released.
    pub(crate) fn savepoint(&mut self) -> Savepoint {
        Savepoint { changed: self.changed.mark(), outer: self.undo.replace(Vec::new()) }
    }

    pub(crate) fn roll_back(&mut self, savepoint: Savepoint) {
        for (key, row) in self.undo.take().expect("a savepoint is open").into_iter().rev() {
            self.put_back(key, row);
        }
        self.pool.refresh_pool(&self.tree, self.time);
        self.changed.truncate(savepoint.changed);
        self.undo = savepoint.outer;
    }

    pub(crate) fn release(&mut self, savepoint: Savepoint) {
        let inner = std::mem::replace(&mut self.undo, savepoint.outer);
        if let Some(outer) = &mut self.undo {
            outer.extend(inner.into_iter().flatten());
        }
    }

    /// Makes a row what it was. Rows come back in the reverse order of their changes, so that what
    /// a row needs is there.
    fn put_back(&mut self, key: RowKey, row: Option<Row>) {
        match key {
            RowKey::Globals | RowKey::Scope(_) => self.directory.invalidate(),
            RowKey::Hold(_) if row.is_some() => self.remove_row(key),
            _ => {}
        }
        match row {
            Some(row) => self.put_row(row),
            None => self.remove_row(key),
        }
    }

    /// Stores a row that is known to fit, and updates its indexes. A hold must be new, and a resource must not.
    pub(super) fn put_row(&mut self, row: Row) {
        match row {
            Row::Ledger { revision, time, next_scope, compacted_at, request_floor } => {
                (self.revision, self.time, self.compacted_at) = (revision, time, compacted_at);
                self.retries.requests.restore(request_floor);
                self.tree.set_next_scope(next_scope);
            }
            Row::Globals(globals) => {
                self.globals = globals;
                self.reindex_pools();
            }
            Row::Resource(id, resource) => *self.tree.resource_mut(id) = resource,
            Row::Template(_, template) => _ = self.tree.put_template(template),
            Row::Scope { id, .. } => self.put_back_scope(id, row),
            Row::Transfer(transfer) => self.put_transfer(transfer),
            Row::PathHistory(at, history) => self.tree.set_path_history(at, history),
            Row::Hold(hold) => self.put_hold(hold),
            Row::HoldKey(id, key) => self.retries.hold_keys.insert(id, key),
            Row::Closed(closing) => self.holds.closed.insert(closing, None),
            Row::ClosedWithin(closing, scope) => self.holds.closed.insert(closing, Some(scope)),
            Row::Unsettled(id, hold) => self.holds.unsettled.insert(id, hold),
            Row::Price(key, steps) => self.money.set_price(key, Some(steps)),
            Row::PriceEntry(key, number, entry) => self.money.put_price_entry(key, number, entry),
            Row::Billing(id, billing) => self.set_billing(id, Some(billing)),
            Row::Lots(scope, resource, lots) => _ = self.money.set_lots((scope, resource), Some(lots)),
            Row::Receipt(id, receipt) => self.money.set_receipt(id, Some(receipt)),
            Row::Credit(scope, resource, number, it) => self.put_credit((scope, resource), number, Some(*it)),
            Row::Book(row) => self.money.put_row(*row),
            Row::Pool(row) => self.set_pool_row(row.key(), Some(row)),
            Row::Booking(booking) => self.set_booking(booking.id, Some(booking)),
            Row::Automation(entry) => self.automation.set(entry.key(), Some(*entry)),
            Row::Principal(principal) => self.directory.set(principal.id, Some(principal)),
            Row::Account(id, Account { resource, .. }) => self.put_back_account(id, resource, Some(row)),
            Row::Request(..) | Row::Key(..) => unreachable!("{row:?} has its own way"),
        }
    }

    /// Of numbered rows, such as credits, only the last can be removed.
    pub(super) fn remove_row(&mut self, key: RowKey) {
        match key {
            RowKey::Globals => self.put_row(Row::Globals(Globals::default())),
            RowKey::Resource(_) => self.tree.pop_resource(&self.globals.deleted_resources),
            RowKey::Template(_) => self.tree.pop_template(),
            RowKey::Scope(id) => self.drop_scope(id),
            RowKey::Transfer(id) => self.drop_transfer(id),
            RowKey::PathHistory(at) => self.tree.set_path_history(at, PathHistory::default()),
            RowKey::HoldKey(id) => self.retries.hold_keys.remove(id),
            RowKey::Closed(revision) => self.holds.closed.remove(revision),
            RowKey::Unsettled(id) => _ = self.holds.unsettled.remove(id),
            RowKey::Price(key) => self.money.set_price(key, None),
            RowKey::PriceEntry(key, _) => self.money.pop_price_entry(key),
            RowKey::Billing(id) => self.set_billing(id, None),
            RowKey::Lots(scope, resource) => _ = self.money.set_lots((scope, resource), None),
            RowKey::Receipt(id) => self.money.set_receipt(id, None),
            RowKey::Credit(scope, resource, number) => self.put_credit((scope, resource), number, None),
            RowKey::Book(key) => self.money.remove_row(key),
            RowKey::Pool(key) => self.set_pool_row(key, None),
            RowKey::Booking(id) => self.set_booking(id, None),
            RowKey::Automation(key) => self.automation.set(key, None),
            RowKey::Principal(id) => self.directory.set(id, None),
            RowKey::Hold(id) if self.live_hold(id).is_some() => self.drop_hold(id),
            RowKey::Hold(_) => {}
            RowKey::Account(id, resource) => self.put_back_account(id, resource, None),
            RowKey::Ledger | RowKey::Request(_) | RowKey::Key(_) => unreachable!("{key:?} is never undone"),
        }
    }

    fn put_back_scope(&mut self, id: ScopeId, row: Row) {
        let old = scope_of(row).expect("the row was made of a scope");
        let path =
            old.parent.map_or(old.path.clone(), |parent| self.scope(parent).path.child(old.path.name()));
        if self.find_scope(id).is_none() {
            self.holds.count_holds(&self.tree, old.parent, self.hold_count(id));
            return self.tree.insert_scope(Scope { path, ..old });
        }
        let scope = self.tree.scope_mut(id);
        (scope.labels, scope.rules, scope.template) = (old.labels, old.rules, old.template);
        if scope.path != path {
            self.place_scope(id, &path);
        }
    }

    fn put_back_account(&mut self, id: ScopeId, resource: ResourceId, row: Option<Row>) {
        let before = self.scope(id).account(resource).map(Indexed::of).unwrap_or_default();
        let promised_before = self.promise(id, resource);
        let accounts = &mut self.tree.scope_mut(id).accounts;
        let position = accounts.binary_search_by_key(&resource, |account| account.resource);
        let mut after = Indexed::default();
        match (position, row) {
            (Ok(position), Some(Row::Account(_, account))) => {
                after = Indexed::of(&account);
                accounts[position] = account;
            }
            (Err(position), Some(Row::Account(_, account))) => {
                after = Indexed::of(&account);
                accounts.insert(position, account);
            }
            (Ok(position), None) => {
                accounts.remove(position);
            }
            (Err(_), _) => {}
            (Ok(_), Some(row)) => unreachable!("{row:?} is no account"),
        }
        self.reindex((id, resource), before, after);
        self.watch_exhaustion(id, resource);
        self.replace_promise(id, resource, &promised_before);
    }
}
