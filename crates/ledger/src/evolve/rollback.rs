//! Taking changes back, row by row.

use super::deadline_of;
use super::loading::Loading;
use crate::state::{BadRows, Due, Globals, Row, RowKey, State};
use crate::tree::{PathHistory, ResourceId, ScopeId};
use crate::value::Path;

impl State {
    /// The state that has these rows, which must come in the order of their keys.
    pub fn from_rows(rows: impl IntoIterator<Item = Row>) -> Result<Self, BadRows> {
        let mut loading = Loading::default();
        rows.into_iter().try_for_each(|row| loading.add(row))?;
        let state = loading.finish_some(usize::MAX)?;
        Ok(state.expect("there are not so many scopes"))
    }

    /// Takes back everything since rows began to be kept, last change first.
    pub(crate) fn roll_back(&mut self) {
        let undo = self.undo.take().expect("what is taken back was kept");
        for (key, row) in undo.into_iter().rev() {
            self.put_back(key, row);
        }
        self.refresh_pool();
    }

    /// Makes a row what it was. Rows come back in the reverse order of their changes, so that what
    /// a row needs is there.
    fn put_back(&mut self, key: RowKey, row: Option<Row>) {
        if matches!(key, RowKey::Globals | RowKey::Scope(_)) {
            self.directory.invalidate();
        }
        match (key, row) {
            (
                RowKey::Ledger,
                Some(Row::Ledger { revision, time, next_scope, compacted_at, request_floor }),
            ) => {
                self.requests.restore(request_floor);
                self.revision = revision;
                self.time = time;
                self.compacted_at = compacted_at;
                self.scopes.truncate(next_scope.0 as usize);
            }
            (RowKey::Globals, None) => self.globals = Globals::default(),
            (RowKey::Globals, Some(Row::Globals(globals))) => self.globals = globals,
            (RowKey::Resource(_), None) => self.pop_resource(),
            (RowKey::Resource(id), Some(Row::Resource(_, resource))) => {
                self.resources[id.0 as usize] = resource;
            }
            (RowKey::Template(_), None) => {
                let template = self.templates.pop().expect("a new template is the last one");
                self.template_ids.remove(&template.name);
            }
            (RowKey::Template(id), Some(Row::Template(_, template))) => {
                self.templates[id.0 as usize] = template;
            }
            (RowKey::Scope(id), None) => self.drop_scope(id),
            (RowKey::Scope(id), Some(row)) => self.put_back_scope(id, row),
            (RowKey::Account(id, resource), row) => self.put_back_account(id, resource, row),
            (RowKey::Transfer(id), None) => self.drop_transfer(id),
            (RowKey::Transfer(_), Some(Row::Transfer(transfer))) => self.put_transfer(transfer),
            (RowKey::Hold(id), row) => {
                if self.live_hold(id).is_some() {
                    self.drop_hold(id);
                }
                if let Some(Row::Hold(hold)) = row {
                    self.put_hold(hold);
                }
            }
            (RowKey::Price(key), None) => drop(self.prices.remove(&key)),
            (RowKey::Price(key), Some(Row::Price(_, steps))) => drop(self.prices.insert(key, steps)),
            (RowKey::Billing(id), None) => self.set_billing(id, None),
            (RowKey::Billing(id), Some(Row::Billing(_, billing))) => self.set_billing(id, Some(billing)),
            (RowKey::Lots(scope, resource), None) => drop(self.lots.remove(&(scope, resource))),
            (_, Some(Row::Lots(scope, resource, lots))) => drop(self.lots.insert((scope, resource), lots)),
            (RowKey::Receipt(id), None) => drop(self.receipts.remove(&id)),
            (_, Some(Row::Receipt(id, receipt))) => drop(self.receipts.insert(id, receipt)),
            (RowKey::PriceEntry(key, _), None) => self.pop_price_entry(key),
            (_, Some(Row::PriceEntry(key, number, entry))) => self.put_price_entry(key, number, entry),
            (RowKey::Credit(scope, resource, number), None) => {
                self.put_credit((scope, resource), number, None);
            }
            (_, Some(Row::Credit(scope, resource, number, credit))) => {
                self.put_credit((scope, resource), number, Some(*credit));
            }
            (RowKey::Unsettled(id), None) => drop(self.unsettled.remove(id)),
            (_, Some(Row::Unsettled(id, hold))) => self.unsettled.insert(id, hold),
            (RowKey::Pool(key), None) => self.set_pool_row(key, None),
            (_, Some(Row::Pool(row))) => self.set_pool_row(row.key(), Some(row)),
            (RowKey::Booking(id), None) => self.set_booking(id, None),
            (RowKey::Booking(id), Some(Row::Booking(booking))) => self.set_booking(id, Some(booking)),
            (RowKey::HoldKey(id), None) => self.hold_keys.remove(id),
            (RowKey::HoldKey(id), Some(Row::HoldKey(_, key))) => self.hold_keys.insert(id, key),
            (RowKey::Closed(revision), None) => self.closed.remove(revision),
            (RowKey::Closed(_), Some(Row::Closed(closing))) => self.closed.insert(closing, None),
            (RowKey::Closed(_), Some(Row::ClosedWithin(closing, scope))) => {
                self.closed.insert(closing, Some(scope));
            }
            (RowKey::PathHistory(at), None) => self.set_path_history(at, PathHistory::default()),
            (RowKey::PathHistory(at), Some(Row::PathHistory(_, history))) => {
                self.set_path_history(at, history);
            }
            (RowKey::Automation(key), None) => self.automation.set(key, None),
            (RowKey::Automation(key), Some(Row::Automation(entry))) => self.automation.set(key, Some(*entry)),
            (RowKey::Principal(id), None) => self.directory.set(id, None),
            (RowKey::Principal(id), Some(Row::Principal(principal))) => {
                self.directory.set(id, Some(principal));
            }
            (key, row) => unreachable!("{key:?} never becomes {row:?} again"),
        }
    }

    fn put_back_scope(&mut self, id: ScopeId, row: Row) {
        let Row::Scope { name, parent, labels, rules, template, .. } = &row else {
            unreachable!("the row of a scope is one");
        };
        let path = match parent {
            Some(parent) => self.scope(*parent).path.child(name),
            None => Path::parse(name).expect("a root has a name"),
        };
        match self.scopes[id.0 as usize].as_mut() {
            Some(scope) => {
                scope.labels = labels.clone();
                scope.rules = rules.clone().map(Box::new);
                scope.template = template.clone().map(Box::new);
                if scope.path != path {
                    self.place_scope(id, &path);
                }
            }
            None => {
                let siblings = match parent {
                    Some(parent) => &mut self.scope_mut(*parent).children,
                    None => &mut self.trees,
                };
                siblings.insert(name.as_str().into(), id);
                self.count_holds(*parent, self.hold_count(id));
                self.load_scope(row).expect("the row was made of a scope");
                self.paths.insert(&path, id);
                self.scope_mut(id).path = path;
            }
        }
    }

    fn put_back_account(&mut self, id: ScopeId, resource: ResourceId, row: Option<Row>) {
        let before = self.scope(id).account(resource).and_then(deadline_of);
        let promised_before = self.promise(id, resource);
        let accounts = &mut self.scope_mut(id).accounts;
        let position = accounts.binary_search_by_key(&resource, |account| account.resource);
        let mut after = None;
        match (position, row) {
            (Ok(position), Some(Row::Account(_, account))) => {
                after = deadline_of(&account);
                accounts[position] = account;
            }
            (Err(position), Some(Row::Account(_, account))) => {
                after = deadline_of(&account);
                accounts.insert(position, account);
            }
            (Ok(position), None) => {
                accounts.remove(position);
            }
            (Err(_), _) => {}
            (Ok(_), Some(row)) => unreachable!("{row:?} is no account"),
        }
        self.move_policy_deadline(Due::Quota(id, resource), before, after);
        self.watch_exhaustion(id, resource);
        self.replace_promise(id, resource, &promised_before);
    }
}
