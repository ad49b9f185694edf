//! The names of live holds and waiters. A name belongs to a scope, where an idempotency key belongs to a principal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{HoldId, Holds};
use crate::{LogTime, ScopeId};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HoldName {
    pub scope: ScopeId,
    pub text: Arc<str>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct HoldNames {
    by_hold: BTreeMap<HoldId, HoldName>,
    /// An expired hold that awaits its sweep shares its name with its successor.
    by_name: BTreeSet<(HoldName, HoldId)>,
}

impl HoldNames {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&HoldId, &HoldName)> {
        self.by_hold.iter()
    }

    pub(crate) fn set(&mut self, id: HoldId, name: Option<&HoldName>) {
        if let Some(old) = self.by_hold.remove(&id) {
            self.by_name.remove(&(old, id));
        }
        if let Some(name) = name {
            self.by_hold.insert(id, name.clone());
            self.by_name.insert((name.clone(), id));
        }
    }
}

impl Holds {
    #[inline]
    pub(crate) fn hold_name(&self, id: HoldId) -> Option<&HoldName> {
        self.names.by_hold.get(&id)
    }

    pub(crate) fn with_name(&self, name: HoldName, now: LogTime) -> Option<HoldId> {
        let newest = self.names.by_name.range((name.clone(), 0)..=(name, HoldId::MAX)).next_back();
        newest.map(|(_, id)| *id).filter(|id| !self.awaits_sweep(*id, now))
    }

    /// Whether a hold has expired as a whole, and no event says so yet.
    pub(crate) fn awaits_sweep(&self, id: HoldId, now: LogTime) -> bool {
        self.live_hold(id).is_some_and(|hold| {
            hold.is_expired(now)
                && (self.hold_flags(id).lease || hold.lines.iter().all(|line| line.used.is_zero()))
        })
    }
}
