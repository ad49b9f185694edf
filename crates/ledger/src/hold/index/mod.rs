//! Secondary indexes of live holds: by job, by consumer, and by size.
//!
//! They are built lazily, oldest hold first, so that deciding a reservation does not pay for them and a short-lived
//! hold never enters them. A lookup reads the index and then scans the holds after it, so its answer never depends on
//! how far indexing has come. So rules may read them.

mod by_size;
pub(crate) mod by_tag;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use self::by_size::{BySize, are_equal};
use self::by_tag::ByTag;
use super::{HoldId, HoldLine, Holds, PackedHold};
use crate::{ResourceId, Scope, ScopeId, Tree};

pub use self::by_tag::Tag;

/// `State::scopes`, borrowed apart from the index.
type Scopes = [Option<Box<Scope>>];

#[derive(Debug, Default)]
pub(crate) struct HoldIndex {
    by_tag: Partial<ByTag>,
    by_size: Partial<BySize>,
}

/// A copy starts empty: copies of the state are short-lived, and answer the same without it.
impl Clone for HoldIndex {
    fn clone(&self) -> Self {
        Self::default()
    }
}

trait Index: Default {
    /// Adds or removes the entries of a hold.
    fn set(&mut self, scopes: &Scopes, hold: &PackedHold, is_live: bool);
}

/// An index of the live holds with ids below `end`. A hold granted from the queue can have such an id, and enters
/// at once.
#[derive(Debug, Default)]
struct Partial<I> {
    index: I,
    end: HoldId,
    holds: usize,
}

impl<I: Index> Partial<I> {
    #[inline]
    fn set(&mut self, scopes: &Scopes, hold: &PackedHold, is_live: bool) {
        if hold.id < self.end {
            self.index.set(scopes, hold, is_live);
            self.holds = if is_live { self.holds + 1 } else { self.holds - 1 };
        }
    }

    fn extend<'a>(&mut self, scopes: &Scopes, next: impl Iterator<Item = &'a PackedHold>) {
        for hold in next {
            self.end = hold.id + 1;
            self.set(scopes, hold, true);
        }
    }
}

impl HoldIndex {
    /// To be called when a hold comes or goes.
    #[inline]
    pub(crate) fn set(&mut self, scopes: &Scopes, hold: &PackedHold, is_live: bool) {
        self.by_tag.set(scopes, hold, is_live);
        self.by_size.set(scopes, hold, is_live);
    }

    /// The hold as it is before a change, if the index has to know.
    #[inline]
    pub(crate) fn before_change(&self, hold: &PackedHold) -> Option<PackedHold> {
        (hold.id < self.by_size.end).then(|| hold.clone())
    }

    pub(crate) fn changed(&mut self, scopes: &Scopes, before: &PackedHold, after: &PackedHold) {
        if !are_equal(before, after) {
            self.by_size.set(scopes, before, false);
            self.by_size.set(scopes, after, true);
        }
    }

    /// A deletion that leaves orphans (`State::lines_of`) takes a rebuild.
    pub(crate) fn scope_deleted(&mut self, scope: ScopeId) {
        if !self.by_size.index.resources_within(scope).is_empty() {
            self.by_size = Partial::default();
        }
    }

    /// To be called when a scope has got another parent.
    pub(crate) fn scope_moved(&mut self, scopes: &Scopes, scope: ScopeId, from: ScopeId, to: ScopeId) {
        if !self.by_size.index.rehang(scopes, scope, from, to) {
            self.by_size = Partial::default();
        }
    }
}

impl Holds {
    pub(crate) fn unindexed_holds(&self) -> usize {
        let HoldIndex { by_tag, by_size } = &self.index;
        self.len() - by_tag.holds.min(by_size.holds)
    }

    pub(crate) fn index_holds(&mut self, tree: &Tree, most: usize) {
        let (holds, HoldIndex { by_tag, by_size }) = (&self.packed, &mut self.index);
        let next = |end| holds.iter_from(end).map(|(_, hold)| &**hold).take(most);
        by_tag.extend(tree.slots(), next(by_tag.end));
        by_size.extend(tree.slots(), next(by_size.end));
    }

    /// The live holds from an id on that may have a tag, oldest first. The caller checks each.
    pub(crate) fn holds_maybe_tagged<'a>(
        &'a self,
        tag: Tag<'_>,
        from: HoldId,
    ) -> impl Iterator<Item = &'a PackedHold> + use<'a> {
        let Partial { index, end, .. } = &self.index.by_tag;
        index.find(tag, from).map(|id| self.indexed(id)).chain(self.live_holds_from(from.max(*end)))
    }

    /// Holds among which are the `count` that take most of a resource at or below a scope.
    pub(crate) fn holds_maybe_largest(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        count: usize,
    ) -> impl Iterator<Item = &PackedHold> {
        let Partial { index, end, .. } = &self.index.by_size;
        let largest = index.largest(scope, resource, count);
        largest.into_iter().map(|id| self.indexed(id)).chain(self.live_holds_from(*end))
    }

    /// The resources of the live holds at or below a scope.
    pub(crate) fn resources_held_within(&self, tree: &Tree, scope: ScopeId) -> BTreeSet<ResourceId> {
        let Partial { index, end, .. } = &self.index.by_size;
        let later = self
            .live_holds_from(*end)
            .flat_map(|hold| &hold.lines)
            .filter(|line| tree.is_within(line.scope, scope));
        later.map(|line| line.resource).chain(index.resources_within(scope)).collect()
    }

    /// The live holds with a line at or below a scope, oldest first.
    pub(crate) fn holds_within(&self, tree: &Tree, scope: ScopeId) -> impl Iterator<Item = &PackedHold> {
        self.holds_with(tree, Some(scope), |_| true, |_| true)
    }

    /// The live holds with a matching line at or below a scope, or anywhere; oldest first. Only lines of resources that
    /// are `wanted` are looked at.
    pub(crate) fn holds_with(
        &self,
        tree: &Tree,
        within: Option<ScopeId>,
        wanted: impl Fn(ResourceId) -> bool,
        matches: impl Fn(&HoldLine) -> bool,
    ) -> impl Iterator<Item = &PackedHold> {
        let Partial { index, end, .. } = &self.index.by_size;
        let roots = tree.trees().map(|root| root.id).take_while(|_| within.is_none());
        let places = within
            .into_iter()
            .chain(roots)
            .flat_map(|top| index.resources_within(top).into_iter().map(move |resource| (top, resource)));
        let indexed: BTreeSet<HoldId> = places
            .filter(|(_, resource)| wanted(*resource))
            .flat_map(|(top, resource)| index.largest(top, resource, usize::MAX))
            .collect();
        indexed.into_iter().map(|id| self.indexed(id)).chain(self.live_holds_from(*end)).filter(move |hold| {
            hold.lines.iter().any(|line| {
                wanted(line.resource)
                    && tree.path_up(line.scope).any(|above| within.is_none_or(|top| top == above.id))
                    && matches(line)
            })
        })
    }

    fn indexed(&self, id: HoldId) -> &PackedHold {
        self.live_hold(id).expect("an indexed hold is live")
    }
}
