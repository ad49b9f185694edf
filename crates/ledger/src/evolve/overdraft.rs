//! How a hold in the overdraft mode counts against rates: with its minimums while it lives, and then with its use.

use std::sync::Arc;

use crate::event::Touched;
use crate::hold::Overdraft;
use crate::{Body, Event, State};

/// An event of a hold in the overdraft mode.
pub(super) struct OverdraftChange {
    terms: Arc<Overdraft>,
    /// 1 if the event makes the hold, -1 if it ends the hold, and otherwise 0.
    sign: i128,
}

impl State {
    /// Before the event is folded.
    #[inline]
    pub(super) fn overdraft_change(&self, event: &Event) -> Option<OverdraftChange> {
        let (terms, sign) = match &event.body {
            Body::Reserved(_) => (event.details.overdraft.as_ref()?, 1),
            _ if self.money.overdrafts().is_empty() => return None,
            _ => (self.overdraft(event.hold()?)?, -i128::from(event.closed().is_some())),
        };
        Some(OverdraftChange { terms: Arc::clone(terms), sign })
    }
}

impl OverdraftChange {
    /// The change of an account's held units as its rate sees it; `None` if the rate sees the real change.
    pub(super) fn rated_units(&self, touched: &Touched) -> Option<i128> {
        let mut minimum = *self.terms.minimums.get(&touched.name)?;
        minimum.rescale(touched.held.scale().into());
        Some(self.sign * minimum.mantissa())
    }
}
