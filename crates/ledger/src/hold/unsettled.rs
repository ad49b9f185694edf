//! Holds of budget that expired, so that a call which outlives its hold can still be charged, once.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;

use super::{HoldId, Holds, PackedHold, Tags};
use crate::value::HOUR_MS;
use crate::{LogTime, Path, ScopeId, Tree};

/// Beyond so many the hold that expired first is forgotten.
const MAX_UNSETTLED: usize = 100_000;

/// How long an expired hold keeps its scopes from being idle.
const AWAITED_MS: u64 = 7 * 24 * HOUR_MS;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsettled {
    /// Those of its lines, or the parents of deleted ones.
    pub scopes: Vec<ScopeId>,
    pub actor: Arc<str>,
    pub tags: Option<Arc<Tags>>,
    pub expired_at: LogTime,
}

impl From<&PackedHold> for Unsettled {
    fn from(hold: &PackedHold) -> Self {
        let mut scopes: Vec<_> = hold.lines.iter().map(|line| line.scope).collect();
        scopes.sort_unstable();
        scopes.dedup();
        let expired_at = hold.expires_at.map_or(0, NonZeroU64::get);
        let (actor, tags) = hold.unpack_texts();
        Self { scopes, actor, tags, expired_at }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct UnsettledHolds {
    by_id: BTreeMap<HoldId, Unsettled>,
    by_expiry: BTreeSet<(LogTime, HoldId)>,
    by_scope: BTreeSet<(ScopeId, LogTime, HoldId)>,
}

impl UnsettledHolds {
    #[inline]
    pub(crate) fn get(&self, id: HoldId) -> Option<&Unsettled> {
        self.by_id.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&HoldId, &Unsettled)> {
        self.by_id.iter()
    }

    pub(crate) fn insert(&mut self, id: HoldId, hold: Unsettled) {
        self.remove(id);
        self.by_expiry.insert((hold.expired_at, id));
        self.by_scope.extend(hold.scopes.iter().map(|scope| (*scope, hold.expired_at, id)));
        self.by_id.insert(id, hold);
    }

    pub(crate) fn remove(&mut self, id: HoldId) -> Option<Unsettled> {
        let hold = self.by_id.remove(&id)?;
        self.by_expiry.remove(&(hold.expired_at, id));
        for scope in &hold.scopes {
            self.by_scope.remove(&(*scope, hold.expired_at, id));
        }
        Some(hold)
    }

    pub(crate) fn is_awaited_at(&self, scope: ScopeId, now: LogTime) -> bool {
        self.first_at(scope, now.saturating_sub(AWAITED_MS)).is_some()
    }

    pub(crate) fn first_at(&self, scope: ScopeId, since: LogTime) -> Option<HoldId> {
        self.by_scope.range((scope, since, 0)..=(scope, LogTime::MAX, HoldId::MAX)).next().map(|(.., id)| *id)
    }

    pub(crate) fn next_evicted(&self) -> Option<HoldId> {
        self.by_expiry.first().filter(|_| self.by_id.len() >= MAX_UNSETTLED).map(|(_, id)| *id)
    }
}

impl Holds {
    /// The present path of a live or expired hold that has only one scope.
    pub(crate) fn sole_scope_of<'a>(&self, tree: &'a Tree, id: HoldId) -> Option<&'a Path> {
        if let Some(expired) = self.unsettled.get(id) {
            return tree.path_of(*expired.scopes.first()?).filter(|_| expired.scopes.len() == 1);
        }
        let lines = &self.live_hold(id)?.lines;
        let scope = lines.first()?.scope;
        tree.path_of(scope).filter(|_| lines.iter().all(|line| line.scope == scope))
    }
}
