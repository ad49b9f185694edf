//! An autoscaled limit moves only past a threshold and after its cool-down, by at most a step, within its bounds and
//! the limits above. No cut goes below what is taken, and each change is followed by its reason.

use std::collections::BTreeMap;

use quorate::client::v1::Event;
use quorate::client::v1::event::Body;

use super::{Tree, limit, number};
use crate::check::{Verdict, is_by_time};

#[derive(Default)]
pub(super) struct Scaling {
    /// The last automatic change of each scope, since it was set by hand.
    changed_at: BTreeMap<u32, u64>,
}

impl Scaling {
    /// `next` is of the same log entry.
    pub(super) fn follow(&mut self, tree: &Tree, event: &Event, next: Option<&Event>) -> Verdict {
        let Some(Body::QuotaSet(set)) = &event.body else { return Ok(()) };
        let autoscale = set.previous.as_ref().and_then(|policy| policy.autoscale.as_ref());
        let Some(autoscale) = autoscale.filter(|_| is_by_time(event)) else {
            self.changed_at.remove(&set.scope_id);
            return Ok(());
        };
        let (scope, now) = (&tree.0[&set.scope_id], event.log_time_ms);
        let (old, new) = scope.limit.zip(limit(set.policy.as_ref())).ok_or("a scaled limit is no amount")?;
        let last = self.changed_at.insert(set.scope_id, now);
        let Some(Body::LimitScaled(scaled)) = next.and_then(|next| next.body.as_ref()) else {
            return Err(format!("{scope:?} is scaled without a reason"));
        };
        let is_pressed = if new > old {
            scope.reaches(autoscale.up_percent)
        } else {
            !scope.reaches(autoscale.down_percent)
        };
        let problems = [
            (!(number(&autoscale.min)..=number(&autoscale.max)).contains(&new), "outside its bounds"),
            (new > tree.ceiling(scope), "over a limit above"),
            (new < old.min(scope.taken), "below its use"),
            (new.abs_diff(old) > number(&autoscale.step), "by more than a step"),
            (!is_pressed, "with no threshold passed"),
            (now < scaled.since_ms + autoscale.for_ms, "too soon after the threshold"),
            (last.is_some_and(|last| now < last + autoscale.cooldown_ms), "within its cool-down"),
            ((number(&scaled.previous), number(&scaled.limit)) != (old, new), "not as its reason says"),
        ];
        match problems.into_iter().find(|(is_so, _)| *is_so) {
            Some((_, problem)) => Err(format!("{scope:?} is scaled to {new}, {problem}")),
            None => Ok(()),
        }
    }
}
