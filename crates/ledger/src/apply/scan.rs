//! A changed rule, template or alert reaches the scopes of its subtree in bounded steps, parents first.

use super::Recorder;
use crate::automation::advance;
use crate::event::{AutomationEvent, ScanAdvanced};
use crate::{Revision, ScopeId};

/// Matching this many rules costs about as much as an event.
const RULES_PER_UNIT: usize = 64;

impl Recorder<'_> {
    /// Advances the scans whose turn is from `since` on. A scope, an account and an event each cost a unit of `budget`.
    pub(super) fn scan(&mut self, since: Revision, budget: &mut usize) {
        while *budget > 0
            && let Some(&(_, root)) = self.state.automation.next_turn(since)
        {
            self.step(root, budget);
        }
    }

    fn step(&mut self, root: ScopeId, budget: &mut usize) {
        let mut scan = self.state.automation.scans()[&root].clone();
        let (mut visited, mut changed, mut hindered) = (0, false, false);
        while *budget > 0
            && let Some(scope) = advance(&self.state.tree, root, &mut scan.cursor)
        {
            let looks =
                1 + scope.accounts().len() + self.state.rules_over(scope.parent).count() / RULES_PER_UNIT;
            let (scope, recorded) = (scope.id, self.events.len());
            // The root is governed from above, but may wait for the limits below it to be lowered.
            if scan.assigns && (scope != root || self.state.automation.is_hindered(root)) {
                changed |= self.assign(scope);
                hindered |= self.state.automation.is_hindered(scope);
            }
            visited += 1;
            *budget = budget.saturating_sub(looks + self.events.len() - recorded);
        }
        let done =
            advance(&self.state.tree, root, &mut scan.cursor).is_none() && !scan.repeats(changed, hindered);
        let scope = self.state.scope(root).path.clone();
        self.record(
            AutomationEvent::ScanAdvanced(ScanAdvanced { scope, visited, changed, hindered, done }).into(),
        );
    }
}
