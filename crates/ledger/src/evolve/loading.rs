//! A state out of its rows, piece by piece, so that nobody has to wait while a large one is put together.
//!
//! Each row is taken in by itself. When all of them are there, the scopes find each other, whatever
//! their numbers: a scope may have a greater number than one below it when it was moved.

use quorate_base::planted::{Bug, planted};

use super::deadline_of;
use crate::automation::{Automation, Entry};
use crate::pool::{PoolKey, PoolRow};
use crate::state::{BadRows, Due, Row, RowKey, State};
use crate::tree::{PathHistory, Scope, ScopeId, limit_of};
use crate::value::version::{NEWEST, OLDEST};
use crate::value::{MAX_DEPTH, Path};

/// A state that is put together. Requests may be left out: then it is one to read from, which does not
/// know what was decided before.
#[derive(Debug)]
pub struct Loading {
    state: State,
    last: Option<RowKey>,
    rest: Rest,
    /// Indexed last, since they follow the paths of scopes.
    pool: Vec<PoolRow>,
}

/// What there is to do with the scopes when all rows are there.
#[derive(Debug)]
enum Rest {
    /// From this number on they are to be told to their parents; so many were.
    Names { next: usize, told: usize },
    /// From the roots down they are to be given their paths. Of a level those from `next` on have yet to
    /// be found by theirs, and to pass them on; so many scopes are left, these among them.
    Paths { level: Vec<ScopeId>, next: usize, below: Vec<ScopeId>, depth: usize, left: usize },
    /// What those from this number on promise is to be counted above.
    Promises { next: usize },
}

impl Default for Loading {
    fn default() -> Self {
        Self { state: State::empty(), last: None, rest: Rest::Names { next: 0, told: 0 }, pool: Vec::new() }
    }
}

impl Loading {
    /// Takes the next row, in the order of their keys.
    pub fn add(&mut self, row: Row) -> Result<(), BadRows> {
        let key = row.key();
        if self.last.is_none() && key != RowKey::Ledger {
            return Err(BadRows("the ledger row is missing".into()));
        }
        if self.last.is_some_and(|last| last >= key) {
            return Err(BadRows(format!("{key:?} is out of order")));
        }
        self.last = Some(key);
        let is_waiting = |id| self.pool.binary_search_by_key(&PoolKey::Waiter(id), PoolRow::key).is_ok();
        match row {
            Row::Pool(row) => self.pool.push(row),
            Row::HoldKey(id, _) if self.state.live_hold(id).is_none() && !is_waiting(id) => {
                return Err(BadRows(format!("hold {id} has a key, and is not live")));
            }
            row => self.state.load(row)?,
        }
        Ok(())
    }

    /// When there are no more rows: goes on with about so many scopes, and gives the state when it is
    /// done. Not to be called after that.
    pub fn finish_some(&mut self, mut scopes: usize) -> Result<Option<State>, BadRows> {
        if self.last.is_none() {
            return Err(BadRows("there are none".into()));
        }
        while scopes > 0 {
            scopes -= 1;
            let state = &mut self.state;
            match &mut self.rest {
                Rest::Names { next, told } if *next < state.scopes.len() => {
                    *told += usize::from(state.tell_parent(*next)?);
                    *next += 1;
                }
                Rest::Names { told, .. } => {
                    let (level, left) = (state.trees.values().copied().collect(), *told);
                    self.rest = Rest::Paths { level, next: 0, below: Vec::new(), depth: 1, left };
                }
                Rest::Paths { level, next, below, left, .. } if *next < level.len() => {
                    state.pass_path(level[*next], below);
                    *next += 1;
                    *left -= 1;
                }
                Rest::Paths { level, next, below, depth, .. } if !below.is_empty() && *depth < MAX_DEPTH => {
                    *level = std::mem::take(below);
                    *next = 0;
                    *depth += 1;
                }
                Rest::Paths { left: 0, .. } => self.rest = Rest::Promises { next: 0 },
                Rest::Paths { .. } => {
                    return Err(BadRows("some scopes hang in no tree, or too deep in one".into()));
                }
                Rest::Promises { next } if *next < state.scopes.len() => {
                    state.count_promises(*next);
                    *next += 1;
                }
                Rest::Promises { .. } => {
                    if let Some(row) = self.pool.pop() {
                        state.load(Row::Pool(row))?;
                        continue;
                    }
                    state.index_billings_and_bookings()?;
                    return Ok(Some(std::mem::replace(state, State::empty())));
                }
            }
        }
        Ok(None)
    }
}

impl State {
    fn load(&mut self, row: Row) -> Result<(), BadRows> {
        match row {
            Row::Ledger { revision, time, next_scope, request_floor, compacted_at } => {
                self.revision = revision;
                self.compacted_at = compacted_at;
                self.time = time;
                self.scopes = vec![None; next_scope.0 as usize];
                self.requests.restore(request_floor);
            }
            Row::Globals(globals) => {
                let version = globals.version;
                if version <= OLDEST || version > NEWEST {
                    return Err(BadRows(format!("this release has no rules for cluster version {version}")));
                }
                self.globals = globals;
            }
            Row::Resource(id, resource) => {
                if self.add_resource(resource) != id {
                    return Err(BadRows(format!("resource {} is out of order", id.0)));
                }
            }
            Row::Template(id, template) => {
                if self.add_template(template) != id {
                    return Err(BadRows(format!("template {} is out of order", id.0)));
                }
            }
            Row::Scope { .. } => self.load_scope(row)?,
            Row::Account(id, account) => {
                let deadline = deadline_of(&account);
                self.move_policy_deadline(Due::Quota(id, account.resource), None, deadline);
                let scope = self.loaded_scope(id)?;
                // In the order of their resources, because the rows are.
                scope.accounts.reserve_exact(1);
                scope.accounts.push(account);
            }
            Row::Transfer(transfer) => self.put_transfer(transfer),
            Row::Price(key, steps) => drop(self.prices.insert(key, steps)),
            Row::Billing(hold, billing) => drop(self.billings.insert(hold, billing)),
            Row::Lots(scope, resource, lots) => drop(self.lots.insert((scope, resource), lots)),
            Row::Receipt(hold, receipt) => drop(self.receipts.insert(hold, receipt)),
            Row::PriceEntry(key, number, entry)
                if self.prices.contains_key(&key) && self.price_entries(key).len() == number as usize =>
            {
                self.put_price_entry(key, number, entry);
            }
            Row::Credit(scope, resource, number, credit)
                if self.account(scope, resource).is_some()
                    && self.credits(scope, resource).len() == number as usize =>
            {
                self.put_credit((scope, resource), number, Some(*credit));
            }
            Row::PriceEntry(..) | Row::Credit(..) => {
                return Err(BadRows(format!("a row is missing before {:?}", row.key())));
            }
            Row::Unsettled(id, hold) => self.unsettled.insert(id, hold),
            Row::Pool(row) => self.load_pool_row(row)?,
            Row::Booking(booking) => drop(self.bookings.insert(booking.id, booking)),
            Row::Hold(hold) if planted(Bug::DeadlinesLostByRestart) => {
                self.holds.insert(hold.into());
            }
            Row::Hold(hold) => self.put_hold(hold),
            Row::PathHistory(at, history) => self.load_path_history(at, history)?,
            Row::Automation(entry) => self.load_entry(*entry)?,
            Row::Principal(principal) => self.directory.set(principal.id, Some(principal)),
            Row::Closed(closing) | Row::ClosedWithin(closing, _) => {
                // Each is closed once, and then it is gone.
                if self.closed.get(closing.hold).is_some() || self.live_hold(closing.hold).is_some() {
                    return Err(BadRows(format!("hold {} is closed twice, or still live", closing.hold)));
                }
                self.closed
                    .insert(closing, if let Row::ClosedWithin(_, scope) = row { Some(scope) } else { None });
            }
            Row::Request(id, decided) => self.requests.load(id, decided),
            Row::HoldKey(id, key) => {
                if self.hold_keys.named(key.key.hash()).is_some() {
                    return Err(BadRows(format!("hold {id} has the key of another")));
                }
                self.hold_keys.insert(id, key);
            }
            Row::Key(slot, outcome) => {
                if !self.keys.load(slot, outcome) {
                    return Err(BadRows(format!("a key is missing before {slot:?}")));
                }
            }
        }
        Ok(())
    }

    /// Takes in a scope without its place: that follows when all of them are there.
    pub(crate) fn load_scope(&mut self, row: Row) -> Result<(), BadRows> {
        let Row::Scope { id, name, parent, kind, labels, rules, template } = row else {
            unreachable!("only rows of scopes are loaded here");
        };
        if parent.is_none() != rules.is_some() {
            return Err(BadRows(format!("scope {}: a root has rules, and only a root", id.0)));
        }
        let path = Path::parse(&name).map_err(|error| BadRows(format!("scope {} {error}", id.0)))?;
        if path.parent().is_some() {
            return Err(BadRows(format!("scope {} has a path for a name", id.0)));
        }
        let slot = self
            .scopes
            .get_mut(id.0 as usize)
            .ok_or_else(|| BadRows(format!("scope {} is beyond the last", id.0)))?;
        *slot = Some(Box::new(Scope {
            id,
            path,
            kind,
            parent,
            children: Default::default(),
            labels,
            rules: rules.map(Box::new),
            template: template.map(Box::new),
            accounts: Default::default(),
        }));
        Ok(())
    }

    /// Makes a scope a child of its parent, or a tree. False when its number is of none.
    fn tell_parent(&mut self, number: usize) -> Result<bool, BadRows> {
        let Some(scope) = self.scopes[number].as_deref() else {
            return Ok(false);
        };
        let (id, name, parent) = (scope.id, scope.path.name().into(), scope.parent);
        let siblings = match parent {
            Some(parent) => &mut self.loaded_scope(parent)?.children,
            None => &mut self.trees,
        };
        if siblings.insert(name, id).is_some() {
            return Err(BadRows(format!("scope {} has the name of a sibling", id.0)));
        }
        Ok(true)
    }

    /// Lets a scope be found by its path, and makes those of its children, which are below.
    fn pass_path(&mut self, id: ScopeId, below: &mut Vec<ScopeId>) {
        let path = self.scope(id).path.clone();
        self.paths.insert(&path, id);
        let first = below.len();
        below.extend(self.scope(id).children.values());
        for child in &below[first..] {
            let scope = self.scope_mut(*child);
            scope.path = path.child(scope.path.name());
        }
    }

    /// Last, since it follows the paths of scopes and the lines of holds.
    fn index_billings_and_bookings(&mut self) -> Result<(), BadRows> {
        let (billings, bookings) = (std::mem::take(&mut self.billings), std::mem::take(&mut self.bookings));
        let billed = billings.values().flat_map(|billing| &billing.lines).map(|line| line.key.scope);
        let booked = bookings.values().flat_map(|booking| &booking.lines).map(|line| line.scope);
        let priced = self.prices.keys().filter_map(|key| key.scope);
        billed
            .chain(booked)
            .chain(priced)
            .collect::<Vec<_>>()
            .into_iter()
            .try_for_each(|scope| self.loaded_scope(scope).map(drop))?;
        let mut holds = billings.keys().chain(bookings.values().flat_map(|booking| &booking.holds));
        if let Some(hold) = holds.find(|hold| self.live_hold(**hold).is_none()) {
            return Err(BadRows(format!("hold {hold} is billed or draws on a booking, and is not live")));
        }
        billings.into_iter().for_each(|(hold, billing)| self.set_billing(hold, Some(billing)));
        bookings.into_iter().for_each(|(id, booking)| self.set_booking(id, Some(booking)));
        Ok(())
    }

    /// Counts above a scope what it promises.
    fn count_promises(&mut self, number: usize) {
        let promise_of = |state: &Self, account: usize| {
            let scope = state.scopes[number].as_deref()?;
            let account = scope.accounts.get(account)?;
            Some((scope.id, scope.parent, account.resource, limit_of(Some(account))))
        };
        let mut account = 0;
        while let Some((id, parent, resource, limit)) = promise_of(self, account) {
            self.promise_more(parent, resource, &limit.unwrap_or_default(), 1);
            self.invalidate_account((id, resource));
            account += 1;
        }
        self.refresh_pool();
    }

    fn loaded_scope(&mut self, id: ScopeId) -> Result<&mut Scope, BadRows> {
        self.scopes
            .get_mut(id.0 as usize)
            .and_then(Option::as_deref_mut)
            .ok_or_else(|| BadRows(format!("scope {} is missing", id.0)))
    }

    /// Templates, scopes and accounts are loaded before it.
    pub(crate) fn load_entry(&mut self, entry: Entry) -> Result<(), BadRows> {
        let exists = |scope| self.find_scope(scope).is_some();
        let Automation { rules, alerts, .. } = &self.automation;
        let fits = match &entry {
            Entry::Rule(rule) => {
                exists(rule.scope)
                    && rules.named(rule.scope, &rule.name).is_none()
                    && self.template(&rule.value.template).is_some()
            }
            Entry::Assignment(scope, assignment) => {
                exists(*scope)
                    && assignment.template().is_none_or(|name| self.template(name).is_some())
                    && assignment.quotas.keys().all(|resource| (resource.0 as usize) < self.resources.len())
            }
            Entry::Scan(scope, _) => exists(*scope),
            Entry::Scaler(scope, resource, scaler) => self.is_scalable((*scope, *resource), scaler),
            Entry::Alert(alert) => exists(alert.scope) && alerts.named(alert.scope, &alert.name).is_none(),
            Entry::Condition(key, condition) => condition.incidents.iter().all(|notice| notice.key == *key),
            Entry::Notification(_) => true,
            Entry::Cursors(cursors) => !cursors.is_empty(),
        };
        if !fits {
            return Err(BadRows(format!("{:?} does not fit the rows before it", entry.key())));
        }
        self.automation.set(entry.key(), Some(entry));
        Ok(())
    }

    /// An empty row would vanish, and the state would then differ from the rows that are stored.
    pub(crate) fn load_path_history(
        &mut self,
        at: Option<ScopeId>,
        history: PathHistory,
    ) -> Result<(), BadRows> {
        if history == PathHistory::default() {
            return Err(BadRows(format!("{:?} is empty", RowKey::PathHistory(at))));
        }
        self.set_path_history(at, history);
        Ok(())
    }
}
