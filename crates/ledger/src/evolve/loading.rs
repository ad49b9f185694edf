//! A state out of its rows, piece by piece, so that nobody has to wait while a large one is put together.
//!
//! Each row is taken in by itself. When all of them are there, the scopes find each other, whatever
//! their numbers: a scope may have a greater number than one below it when it was moved.

use quorate_base::planted::{Bug, planted};

use super::Indexed;
use crate::automation::{Automation, Entry};
use crate::hold::Closing;
use crate::pool::{PoolKey, PoolRow};
use crate::state::{Globals, Row, RowKey};
use crate::tree::{PathHistory, limit_of};
use crate::value::version::{NEWEST, OLDEST};
use crate::value::{BadRows, MAX_DEPTH};
use crate::{Hold, Path, Scope, ScopeId, State};

/// A state that is put together. Requests may be left out: then it is one to read from, which does not
/// know what was decided before.
#[derive(Debug)]
pub struct Loading {
    state: State,
    last: Option<RowKey>,
    rest: Rest,
    /// Indexed last, since they follow the paths of scopes.
    pool: Vec<PoolRow>,
    /// After those: billings, bookings, and the names of holds and waiters.
    timed: Vec<Row>,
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
        Self {
            state: State::empty(),
            last: None,
            rest: Rest::Names { next: 0, told: 0 },
            pool: Vec::new(),
            timed: Vec::new(),
        }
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
            Row::Billing(..) | Row::Booking(_) | Row::Pool(PoolRow::Name(..)) => self.timed.push(row),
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
                Rest::Names { next, told } if *next < state.tree.slots().len() => {
                    *told += usize::from(state.tree.tell_parent(*next)?);
                    *next += 1;
                }
                Rest::Names { told, .. } => {
                    let (level, left) = (state.trees().map(|root| root.id).collect(), *told);
                    self.rest = Rest::Paths { level, next: 0, below: Vec::new(), depth: 1, left };
                }
                Rest::Paths { level, next, below, left, .. } if *next < level.len() => {
                    state.tree.pass_path(level[*next], below);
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
                Rest::Promises { next } if *next < state.tree.slots().len() => {
                    state.count_promises(*next);
                    *next += 1;
                }
                Rest::Promises { .. } => {
                    if let Some(row) = self.pool.pop() {
                        state.load(Row::Pool(row))?;
                        state.pool.refresh_pool(&state.tree, state.time);
                        continue;
                    }
                    state.load_timed(std::mem::take(&mut self.timed))?;
                    return Ok(Some(std::mem::replace(state, State::empty())));
                }
            }
        }
        Ok(None)
    }
}

impl State {
    fn load(&mut self, row: Row) -> Result<(), BadRows> {
        self.misfit(&row).map_or(Ok(()), |problem| Err(BadRows(problem)))?;
        match row {
            Row::Resource(_, resource) => _ = self.tree.add_resource(resource),
            Row::Scope { .. } => self.tree.load_scope(scope_of(row)?)?,
            Row::Account(id, mut account) => {
                account.quota.iter_mut().for_each(|quota| self.tree.terms.intern(&mut quota.policy));
                self.reindex((id, account.resource), Indexed::default(), Indexed::of(&account));
                let scope = self.tree.loaded_scope(id)?;
                // In the order of their resources, because the rows are.
                scope.accounts.reserve_exact(1);
                scope.accounts.push(account);
            }

            Row::Hold(hold @ Hold { id, expires_at, .. }) if planted(Bug::DeadlinesLostByRestart) => {
                self.put_hold(Hold { expires_at: None, ..hold });
                self.holds.restate(id, |hold| hold.expires_at = expires_at);
            }
            Row::PathHistory(at, history) => self.load_path_history(at, history)?,

            Row::Request(id, decided) => self.retries.requests.load(id, decided),
            Row::Key(slot, outcome) => {
                if !self.retries.keys.load(slot, outcome) {
                    return Err(BadRows(format!("a key is missing before {slot:?}")));
                }
            }
            row => self.put_row(row),
        }
        Ok(())
    }

    /// Why a row cannot follow those before it.
    fn misfit(&self, row: &Row) -> Option<String> {
        let gap = || format!("a row is missing before {:?}", row.key());
        let stray = || format!("{:?} does not fit the rows before it", row.key());
        match *row {
            Row::Pool(ref row) => (!self.pool_row_fits(row)).then(stray),
            Row::Automation(ref entry) => (!self.entry_fits(entry)).then(stray),
            Row::Globals(Globals { version, .. }) => (version <= OLDEST || version > NEWEST)
                .then(|| format!("this release has no rules for cluster version {version}")),
            Row::Resource(id, _) => (id.0 as usize != self.resources().len())
                .then(|| format!("resource {} is out of order", id.0)),
            Row::Template(id, ref it) => {
                (self.tree.template_id(&it.name) != id).then(|| format!("template {} is out of order", id.0))
            }
            Row::PriceEntry(key, ..) if !self.money.prices().contains_key(&key) => Some(gap()),
            Row::PriceEntry(key, number, _) => (self.price_entries(key).len() != number as usize).then(gap),
            Row::Credit(scope, budget, ..) if self.account(scope, budget).is_none() => Some(gap()),
            Row::Credit(scope, budget, n, _) => (self.money.credit_count((scope, budget)) != n).then(gap),
            Row::Closed(Closing { hold, .. }) | Row::ClosedWithin(Closing { hold, .. }, _) => {
                (self.closing(hold).is_some() || self.live_hold(hold).is_some())
                    .then(|| format!("hold {hold} is closed twice, or still live"))
            }
            Row::HoldKey(id, ref it) => self
                .retries
                .hold_keys
                .named(it.key.hash())
                .map(|_| format!("hold {id} has the key of another")),
            _ => None,
        }
    }

    /// Last, since it follows the paths of scopes and the lines of holds.
    fn load_timed(&mut self, rows: Vec<Row>) -> Result<(), BadRows> {
        let mut scopes: Vec<_> = self.prices_from(None).filter_map(|(key, _)| key.scope).collect();
        let mut holds = Vec::new();
        for row in &rows {
            if let Row::Billing(hold, billing) = row {
                scopes.extend(billing.lines.iter().map(|line| line.key.scope));
                holds.push(hold);
            } else if let Row::Booking(booking) = row {
                scopes.extend(booking.lines.iter().map(|line| line.scope));
                holds.extend(&booking.holds);
            }
        }
        scopes.into_iter().try_for_each(|scope| self.tree.loaded_scope(scope).map(drop))?;
        if let Some(hold) = holds.into_iter().find(|hold| self.live_hold(**hold).is_none()) {
            return Err(BadRows(format!("hold {hold} is billed or draws on a booking, and is not live")));
        }
        rows.into_iter().try_for_each(|row| self.load(row))
    }

    /// Counts above a scope what it promises.
    fn count_promises(&mut self, number: usize) {
        let promise_of = |state: &Self, account: usize| {
            let scope = state.tree.slots()[number].as_deref()?;
            let account = scope.accounts.get(account)?;
            Some((scope.id, scope.parent, account.resource, limit_of(Some(account))))
        };
        let mut account = 0;
        while let Some((id, parent, resource, limit)) = promise_of(self, account) {
            self.tree.promise_more(parent, resource, &limit.unwrap_or_default(), 1);
            self.pool.invalidate_account(&self.tree, (id, resource));
            account += 1;
        }
        self.pool.refresh_pool(&self.tree, self.time);
    }

    /// Templates, scopes and accounts are loaded before it.
    fn entry_fits(&self, entry: &Entry) -> bool {
        let exists = |scope| self.find_scope(scope).is_some();
        let Automation { rules, alerts, .. } = &self.automation;
        match entry {
            Entry::Rule(rule) => {
                exists(rule.scope)
                    && rules.named(rule.scope, &rule.name).is_none()
                    && self.template(&rule.value.template).is_some()
            }
            Entry::Assignment(scope, assignment) => {
                exists(*scope)
                    && assignment.template().is_none_or(|name| self.template(name).is_some())
                    && assignment.quotas.keys().all(|resource| (resource.0 as usize) < self.resources().len())
            }
            Entry::Scan(scope, _) => exists(*scope),
            Entry::Scaler(scope, resource, scaler) => self.is_scalable((*scope, *resource), scaler),
            Entry::Alert(alert) => exists(alert.scope) && alerts.named(alert.scope, &alert.name).is_none(),
            Entry::Condition(key, condition) => condition.incidents.iter().all(|notice| notice.key == *key),
            Entry::Notification(_) => true,
            Entry::Cursors(cursors) => !cursors.is_empty(),
        }
    }

    /// An empty row would vanish, and the state would then differ from the rows that are stored.
    fn load_path_history(&mut self, at: Option<ScopeId>, history: PathHistory) -> Result<(), BadRows> {
        if history == PathHistory::default() {
            return Err(BadRows(format!("{:?} is empty", RowKey::PathHistory(at))));
        }
        self.tree.set_path_history(at, history);
        Ok(())
    }
}

/// Its path is only its name, until its parent is known.
pub(crate) fn scope_of(row: Row) -> Result<Scope, BadRows> {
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
    Ok(Scope {
        id,
        path,
        kind,
        parent,
        children: Default::default(),
        labels,
        rules: rules.map(Box::new),
        template: template.map(Box::new),
        accounts: Default::default(),
    })
}
