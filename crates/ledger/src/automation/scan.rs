//! A changed rule, template or alert reaches the scopes of its subtree in bounded steps, parents first.

use std::ops::Bound;

use super::react::Recorder;
use super::rule::relative;
use super::{AutomationEvent, Entry, EntryKey, ScanAdvanced};
use crate::name::MAX_DEPTH;
use crate::{Revision, Scope, ScopeId, State};

/// Matching this many rules costs about as much as an event.
const RULES_PER_UNIT: usize = 64;

/// Every scan looks at alerts. One for alerts alone changes no limit, which takes another permission.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Rules,
    Alerts,
}

/// The progress of a walk over a subtree.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Scan {
    /// When it began or last advanced: scans take turns.
    pub turn: Revision,
    /// The last scope visited, relative to the root, so that it outlives moves and deletions.
    pub cursor: Option<Box<str>>,
    /// The number of passes before this one.
    pub pass: u32,
    /// Whether this pass has changed a quota.
    pub changed: bool,
    /// Whether this pass has met a clamped or blocked quota.
    pub hindered: bool,
    /// Whether it applies rules.
    pub assigns: bool,
}

impl Scan {
    /// A lower limit may fit only once those below it are lowered, one level in each pass.
    fn repeats(&self, changed: bool, hindered: bool) -> bool {
        (self.changed || changed) && (self.hindered || hindered) && (self.pass as usize) < MAX_DEPTH
    }
}

impl State {
    /// Whether a change at this scope has yet to reach all of its subtree.
    pub fn is_scanning(&self, root: ScopeId) -> bool {
        self.automation.scans.contains_key(&root)
    }

    #[doc(hidden)]
    pub fn scan_count(&self) -> usize {
        self.automation.scans.len()
    }

    pub(super) fn begin_scan(&mut self, root: ScopeId, purpose: Purpose) {
        let assigns =
            purpose == Purpose::Rules || self.automation.scans.get(&root).is_some_and(|scan| scan.assigns);
        self.put_entry(Entry::Scan(root, Scan { turn: self.revision, assigns, ..Scan::default() }));
    }

    /// Moves a cursor to the next scope in pre-order.
    fn advance(&self, root: ScopeId, cursor: &mut Option<Box<str>>) -> Option<&Scope> {
        let root = self.scope(root);
        let next =
            self.scope(cursor.as_deref().map_or(Some(root.id), |cursor| self.successor(root, cursor))?);
        *cursor = Some(relative(&root.path, &next.path).into());
        Some(next)
    }

    fn successor(&self, root: &Scope, cursor: &str) -> Option<ScopeId> {
        let (mut children, mut later) = (&root.children, None);
        for name in cursor.split_terminator('/') {
            let sibling = children.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).next();
            later = sibling.map(|(_, id)| *id).or(later);
            let Some(child) = children.get(name) else { return later };
            children = &self.scope(*child).children;
        }
        children.values().next().copied().or(later)
    }

    pub(super) fn fold_scan(&mut self, step: &ScanAdvanced) {
        let root = self.id_of(&step.scope);
        let mut scan = self.automation.scans[&root].clone();
        for _ in 0..step.visited {
            let scope = self.advance(root, &mut scan.cursor).expect("it was visited");
            let quotas: Vec<_> =
                scope.accounts().iter().map(|account| (scope.id, account.resource)).collect();
            quotas.into_iter().for_each(|quota| self.observe(quota));
        }
        if step.done {
            return self.remove_entry(EntryKey::Scan(root));
        }
        let next = match self.advance(root, &mut scan.cursor.clone()) {
            Some(_) => Scan {
                changed: scan.changed || step.changed,
                hindered: scan.hindered || step.hindered,
                ..scan
            },
            None => Scan { pass: scan.pass + 1, assigns: true, ..Scan::default() },
        };
        self.put_entry(Entry::Scan(root, Scan { turn: self.revision, ..next }));
    }
}

impl Recorder<'_> {
    /// Advances the scans whose turn is from `since` on. A scope, an account and an event each cost a unit of `budget`.
    pub(super) fn scan(&mut self, since: Revision, budget: &mut usize) {
        while *budget > 0
            && let Some(&(_, root)) = self.state.automation.turns.range((since, ScopeId(0))..).next()
        {
            self.step(root, budget);
        }
    }

    fn step(&mut self, root: ScopeId, budget: &mut usize) {
        let mut scan = self.state.automation.scans[&root].clone();
        let (mut visited, mut changed, mut hindered) = (0, false, false);
        while *budget > 0
            && let Some(scope) = self.state.advance(root, &mut scan.cursor)
        {
            let looks =
                1 + scope.accounts().len() + self.state.rules_over(scope.parent).count() / RULES_PER_UNIT;
            let (scope, recorded) = (scope.id, self.events.len());
            // The root is governed from above, but may wait for the limits below it to be lowered.
            if scan.assigns && (scope != root || self.state.is_hindered(root)) {
                changed |= self.assign(scope);
                hindered |= self.state.is_hindered(scope);
            }
            visited += 1;
            *budget = budget.saturating_sub(looks + self.events.len() - recorded);
        }
        let done = self.state.advance(root, &mut scan.cursor).is_none() && !scan.repeats(changed, hindered);
        let scope = self.state.scope(root).path.clone();
        self.record(
            AutomationEvent::ScanAdvanced(ScanAdvanced { scope, visited, changed, hindered, done }).into(),
        );
    }
}
