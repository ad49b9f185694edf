//! Holds of budget that expired, so that a call which outlives its hold can still be charged, once.

use std::sync::Arc;

use crate::hold::{Closing, Tags};
use crate::rows::RowKey;
use crate::{Hold, HoldId, HoldState, ResourceKind, ScopeId, State};

/// Beyond so many the oldest hold is forgotten.
const MAX_UNSETTLED: usize = 100_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsettled {
    /// Those of its lines; they may have been deleted since.
    pub scopes: Vec<ScopeId>,
    pub actor: Arc<str>,
    pub tags: Option<Arc<Tags>>,
}

impl From<&Hold> for Unsettled {
    fn from(hold: &Hold) -> Self {
        let mut scopes: Vec<_> = hold.lines.iter().map(|line| line.scope).collect();
        scopes.dedup();
        Self { scopes, actor: hold.actor.clone(), tags: hold.tags.clone() }
    }
}

impl State {
    /// Before the expiry is folded.
    pub(crate) fn remember_unsettled(&mut self, id: HoldId) {
        let holds_budget = |hold: &&Hold| {
            hold.lines
                .iter()
                .any(|line| !line.held.is_zero() && self.resource(line.resource).kind == ResourceKind::Budget)
        };
        let Some(unsettled) =
            self.hold(id).filter(|_| self.is_exact()).filter(holds_budget).map(Unsettled::from)
        else {
            return;
        };
        if let Some(&oldest) = self.unsettled.keys().next().filter(|_| self.unsettled.len() >= MAX_UNSETTLED)
        {
            self.forget_unsettled(oldest);
        }
        self.mark(RowKey::Unsettled(id));
        self.unsettled.insert(id, unsettled);
    }

    #[inline]
    pub(crate) fn forget_unsettled(&mut self, id: HoldId) {
        if self.unsettled.contains_key(&id) {
            self.mark(RowKey::Unsettled(id));
            self.unsettled.remove(&id);
        }
    }

    /// A repeat is then told that the hold is committed, and so that the call was charged.
    pub(crate) fn settle_late(&mut self, id: HoldId) {
        self.forget_unsettled(id);
        if let Some(&closing) = self.closing(id) {
            self.mark(RowKey::Closed(closing.revision));
            self.closed.insert(Closing { state: HoldState::Committed, ..closing }, None);
        }
    }
}
