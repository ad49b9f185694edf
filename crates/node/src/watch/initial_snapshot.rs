//! The state with which a watch may begin: as of one revision, in parts, parents before children. It is
//! taken from a copy, so nothing waits for the reader.

use std::sync::Arc;

use quorate_codec::event::filter::Filter;
use quorate_codec::view;
use quorate_ledger::{HoldId, LogTime, ResourceId, Revision, Scope, ScopeId, State};
use quorate_proto::v1;
use tokio::time::Instant;

use super::snapshot_pool::Shown;
use crate::Error;

/// The most things of one part, and the most that are looked at for it.
const MOST: usize = 1_000;
const MOST_LOOKED_AT: usize = 10_000;

/// A part ends with the thing with which it has so many bytes.
const MOST_BYTES: usize = 256 << 10;

/// A scope and its quotas stay in one part up to so many bytes: clients receive 4 MiB.
const MOST_BYTES_WITHIN_SCOPE: usize = 3 << 20;

/// What is left to be said of a state.
pub(super) struct InitialSnapshot {
    state: Arc<Shown>,
    next: Next,
}

/// Where the next part begins.
enum Next {
    Resources(ResourceId),
    /// Scopes with their quotas, the next one last; and the next resource of that one, if a part ended within it.
    Scopes(Vec<ScopeId>, Option<ResourceId>),
    Holds(HoldId),
    Waiters(HoldId),
    Done,
}

/// A part in the making.
#[derive(Default)]
struct Part {
    snapshot: v1::Snapshot,
    things: usize,
    bytes: usize,
    looked_at: usize,
}

impl Part {
    fn is_full(&self) -> bool {
        self.things >= MOST || self.looked_at >= MOST_LOOKED_AT || self.bytes >= MOST_BYTES
    }

    fn count(&mut self, thing: &impl prost::Message) {
        self.things += 1;
        self.bytes += thing.encoded_len();
    }

    /// Adds the catalogue from a resource on. Returns the first for which there was no room.
    fn add_resources(&mut self, state: &State, from: ResourceId, filter: &Filter) -> Option<ResourceId> {
        for (id, resource) in state.catalogue().skip_while(|(id, _)| *id < from) {
            if self.bytes >= MOST_BYTES {
                return Some(id);
            }
            if filter.wants_resource(resource.name.as_str()) {
                let resource = view::resource(resource);
                self.count(&resource);
                self.snapshot.resources.push(resource);
            }
        }
        None
    }

    /// Adds a scope with its quotas, or only those from a resource on. Returns the first for which there was no room.
    fn add_scope(
        &mut self,
        state: &State,
        scope: &Scope,
        from: Option<ResourceId>,
        filter: &Filter,
    ) -> Option<ResourceId> {
        if from.is_none() {
            self.looked_at += 1;
            let message = view::scope(scope);
            self.count(&message);
            self.snapshot.scopes.push(message);
        }
        for resource in scope.accounts().iter().map(|account| account.resource).filter(|id| Some(*id) >= from)
        {
            if self.bytes >= MOST_BYTES_WITHIN_SCOPE {
                return Some(resource);
            }
            if filter.wants_resource(state.resource(resource).name.as_str())
                && let Some(quota) = view::quota(state, scope, resource)
            {
                self.count(&quota);
                self.snapshot.quotas.push(quota);
            }
        }
        None
    }

    /// Adds the waiters from an id on. Returns the first for which there was no room.
    fn add_waiters(&mut self, state: &State, from: HoldId, filter: &Filter) -> Option<HoldId> {
        for waiter in state.waiters_from(from) {
            if self.is_full() {
                return Some(waiter.id);
            }
            self.looked_at += 1;
            let is_wanted = waiter.lines.iter().any(|line| {
                filter.wants_scope(&state.scope(line.scope).path)
                    && filter.wants_resource(state.resource(line.resource).name.as_str())
            });
            if is_wanted {
                let waiter = view::waiter(state, waiter);
                self.count(&waiter);
                self.snapshot.waiters.push(waiter);
            }
        }
        None
    }
}

impl InitialSnapshot {
    pub(super) fn new(state: Arc<Shown>) -> Self {
        Self { state, next: Next::Resources(ResourceId(0)) }
    }

    /// The revision that it shows.
    pub(super) fn revision(&self) -> Revision {
        self.state.revision
    }

    /// Its log time.
    pub(super) fn time(&self) -> LogTime {
        self.state.time
    }

    /// The next part of what is wanted, which may be empty; nothing when all was said.
    pub(super) fn part(&mut self, filter: &Filter) -> Result<Option<v1::Snapshot>, Error> {
        let Some(state) = self.state.read(Instant::now()) else {
            let problem = "the state was not read on for a minute, and others need its place; begin anew";
            return Err(Error::unavailable(problem));
        };
        let mut part = Part::default();
        match std::mem::replace(&mut self.next, Next::Done) {
            Next::Resources(from) => {
                let rest = part.add_resources(&state, from, filter);
                self.next = rest.map_or_else(|| Next::Scopes(tops(&state, filter), None), Next::Resources);
            }
            Next::Scopes(mut left, mut rest) => {
                while let Some(id) = left.pop_if(|_| !part.is_full()) {
                    let scope = state.scope(id);
                    rest = part.add_scope(&state, scope, rest, filter);
                    match rest {
                        Some(_) => left.push(id),
                        None => left.extend(scope.children.values().rev()),
                    }
                }
                self.next = if left.is_empty() { Next::Holds(0) } else { Next::Scopes(left, rest) };
            }
            Next::Holds(from) => {
                self.next = state.waiters_from(0).next().map_or(Next::Done, |first| Next::Waiters(first.id));
                for hold in state.live_holds_from(from) {
                    if part.is_full() {
                        self.next = Next::Holds(hold.id);
                        break;
                    }
                    part.looked_at += 1;
                    let is_wanted = state.lines_of(hold).any(|(line, path)| {
                        filter.wants_scope(path)
                            && filter.wants_resource(state.resource(line.resource).name.as_str())
                    });
                    if is_wanted {
                        let hold = view::live_hold(&state, hold);
                        part.count(&hold);
                        part.snapshot.holds.push(hold);
                    }
                }
            }
            Next::Waiters(from) => {
                self.next = part.add_waiters(&state, from, filter).map_or(Next::Done, Next::Waiters);
            }
            Next::Done => return Ok(None),
        }
        Ok(Some(part.snapshot))
    }
}

/// The scopes with which the walk begins, the first one last.
fn tops(state: &State, filter: &Filter) -> Vec<ScopeId> {
    match filter.scope() {
        Some(path) => state.scope_at(path).map(|scope| scope.id).into_iter().collect(),
        None => {
            let mut trees: Vec<_> = state.trees_from("").map(|tree| tree.id).collect();
            trees.reverse();
            trees
        }
    }
}
