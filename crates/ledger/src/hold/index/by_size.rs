//! Holds by how much they take of a resource in a subtree.
//!
//! A hold has an entry at the scope of each line, and one with their sum wherever the paths of its lines meet. So its
//! greatest entry in a subtree is what it takes there. Above that the scopes form a tournament tree: each knows the best
//! entry of every child's subtree, and a query descends best first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Bound;

use super::{Index, Scopes};
use crate::hold::{HoldId, HoldLine, PackedHold};
use crate::{Amount, ResourceId, ScopeId};

/// A rank keeps so many leading digits of an amount, to fit 64 bits.
const DIGITS: u32 = 17;

/// Less is better: the larger amount, then the older hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank(Reverse<u64>, HoldId);

impl Rank {
    const BEFORE_ALL: Self = Self(Reverse(u64::MAX), 0);

    /// Exponent, digits, and whether digits were cut: it stays the same when the resource gets more decimals.
    fn of(amount: Amount, hold: HoldId) -> Self {
        let units = amount.units().unsigned_abs();
        let Some(digits) = units.checked_ilog10().map(|log| log + 1) else {
            return Self(Reverse(0), hold);
        };
        let leading = match digits.checked_sub(DIGITS).map(|more| 10u128.pow(more)) {
            Some(cut) => (units / cut) << 1 | u128::from(!units.is_multiple_of(cut)),
            None => (units * 10u128.pow(DIGITS - digits)) << 1,
        };
        let exponent = u64::from(digits + 32 - u32::from(amount.scale()));
        Self(Reverse(exponent << 58 | u64::try_from(leading).expect("17 digits fit 57 bits")), hold)
    }

    /// Whether the amounts may be in either order.
    fn is_undecided(self, other: Self) -> bool {
        self.0 == other.0 && self.0.0 & 1 == 1
    }
}

#[derive(Debug, Default)]
pub(super) struct BySize {
    entries: BTreeSet<(ResourceId, ScopeId, Rank)>,
    /// Parent, the best rank in the subtree of a child, and that child.
    winners: BTreeSet<(ResourceId, ScopeId, Rank, ScopeId)>,
    /// How many holds take one resource at several scopes. Their entries depend on the shape of the tree.
    spanning: usize,
}

/// A position in the entries of a scope, or with a child in its winners.
type Cursor = Reverse<(Rank, ScopeId, Option<ScopeId>)>;

impl BySize {
    /// The `count` best holds at or below a scope, and any that ranks cannot tell from the last of them.
    pub(super) fn largest(&self, scope: ScopeId, resource: ResourceId, count: usize) -> BTreeSet<HoldId> {
        let (mut found, mut last) = (BTreeSet::new(), Rank(Reverse(0), 0));
        let mut cursors: BinaryHeap<Cursor> = self.open(resource, scope).collect();
        while let Some(Reverse((rank, scope, child))) = cursors.pop()
            && (found.len() < count || rank.is_undecided(last))
        {
            if let Some(child) = child {
                cursors
                    .extend(self.open(resource, child).chain(self.next_winner(resource, scope, rank, child)));
                continue;
            }
            cursors.extend(self.next_entry(resource, scope, rank));
            found.insert(rank.1);
            last = rank;
        }
        found
    }

    fn open(&self, resource: ResourceId, scope: ScopeId) -> impl Iterator<Item = Cursor> {
        let winner = self.next_winner(resource, scope, Rank::BEFORE_ALL, ScopeId(0));
        self.next_entry(resource, scope, Rank::BEFORE_ALL).into_iter().chain(winner)
    }

    fn next_entry(&self, resource: ResourceId, scope: ScopeId, after: Rank) -> Option<Cursor> {
        let next =
            self.entries.range((Bound::Excluded((resource, scope, after)), Bound::Unbounded)).next()?;
        ((next.0, next.1) == (resource, scope)).then_some(Reverse((next.2, scope, None)))
    }

    fn next_winner(
        &self,
        resource: ResourceId,
        scope: ScopeId,
        after: Rank,
        child: ScopeId,
    ) -> Option<Cursor> {
        let after = Bound::Excluded((resource, scope, after, child));
        let next = self.winners.range((after, Bound::Unbounded)).next()?;
        ((next.0, next.1) == (resource, scope)).then_some(Reverse((next.2, scope, Some(next.3))))
    }

    fn best(&self, resource: ResourceId, scope: ScopeId) -> Option<Rank> {
        self.open(resource, scope).map(|Reverse((rank, ..))| rank).min()
    }

    /// The resources of the holds at or below a scope. Its accounts do not tell: a refunded line moves without one.
    pub(super) fn resources_within(&self, scope: ScopeId) -> Vec<ResourceId> {
        let first_from =
            |id| Some(self.entries.range((ResourceId(id), ScopeId(0), Rank::BEFORE_ALL)..).next()?.0);
        let resources = std::iter::successors(first_from(0), |last| first_from(last.0.checked_add(1)?));
        resources.filter(|resource| self.best(*resource, scope).is_some()).collect()
    }

    fn set_entry(&mut self, scopes: &Scopes, entry: (ResourceId, ScopeId, Rank), is_live: bool) {
        let (resource, scope, rank) = entry;
        let before = self.best(resource, scope);
        let is_changed = if is_live { self.entries.insert(entry) } else { self.entries.remove(&entry) };
        assert!(is_changed, "the index by size follows every change of a hold");
        if before.is_none_or(|best| best >= rank) {
            self.replay(scopes, resource, scope, before);
        }
    }

    /// Follows a scope from one parent to another. False if that takes a rebuild.
    pub(super) fn rehang(&mut self, scopes: &Scopes, scope: ScopeId, from: ScopeId, to: ScopeId) -> bool {
        for resource in self.resources_within(scope) {
            let Some(best) = self.best(resource, scope) else { continue };
            if self.spanning > 0 {
                return false;
            }
            let before = self.best(resource, from);
            self.winners.remove(&(resource, from, best, scope));
            self.replay(scopes, resource, from, before);
            let before = self.best(resource, to);
            self.winners.insert((resource, to, best, scope));
            self.replay(scopes, resource, to, before);
        }
        true
    }

    /// Replays the tournament above a scope whose best rank was `before`, as far up as the winner changes.
    fn replay(&mut self, scopes: &Scopes, resource: ResourceId, scope: ScopeId, mut before: Option<Rank>) {
        for (child, parent) in path_up(scopes, scope).zip(path_up(scopes, scope).skip(1)) {
            let after = self.best(resource, child);
            if after == before {
                break;
            }
            if let Some(loser) = std::mem::replace(&mut before, self.best(resource, parent)) {
                self.winners.remove(&(resource, parent, loser, child));
            }
            self.winners.extend(after.map(|winner| (resource, parent, winner, child)));
        }
    }
}

impl Index for BySize {
    fn set(&mut self, scopes: &Scopes, hold: &PackedHold, is_live: bool) {
        let mut set = |resource, scope, amount| {
            self.set_entry(scopes, (resource, scope, Rank::of(amount, hold.id)), is_live);
        };
        let is_alone =
            |line: &&HoldLine| hold.lines.iter().filter(|other| other.resource == line.resource).count() == 1;
        for line in hold.lines.iter().filter(is_alone) {
            set(line.resource, line.scope, line.live());
        }
        let sums = sums(scopes, hold.lines.iter().filter(|line| !is_alone(line)));
        sums.iter().for_each(|((resource, scope), amount)| set(*resource, *scope, *amount));
        if !sums.is_empty() {
            self.spanning = if is_live { self.spanning + 1 } else { self.spanning - 1 };
        }
    }
}

/// What lines take together at each of their scopes, and wherever their paths meet.
fn sums<'a>(
    scopes: &Scopes,
    lines: impl Iterator<Item = &'a HoldLine> + Clone,
) -> BTreeMap<(ResourceId, ScopeId), Amount> {
    let mut within: BTreeMap<(ResourceId, ScopeId), (usize, Amount)> = BTreeMap::new();
    for line in lines.clone() {
        for scope in path_up(scopes, line.scope) {
            let (count, sum) =
                within.entry((line.resource, scope)).or_insert((0, Amount::zero(line.held.scale())));
            *count += 1;
            *sum = sum.plus(line.live());
        }
    }
    let mut sums = BTreeMap::new();
    for line in lines {
        let mut below = 0;
        for key in path_up(scopes, line.scope).map(|scope| (line.resource, scope)) {
            let (count, sum) = within[&key];
            if std::mem::replace(&mut below, count) < count {
                sums.insert(key, sum);
            }
        }
    }
    sums
}

/// Whether two states of a hold have the same entries, as before and after a commit or a renewal.
pub(super) fn are_equal(before: &PackedHold, after: &PackedHold) -> bool {
    let entry = |line: &HoldLine| (line.scope, line.resource, line.live());
    before.lines.iter().map(entry).eq(after.lines.iter().map(entry))
}

fn path_up(scopes: &Scopes, from: ScopeId) -> impl Iterator<Item = ScopeId> {
    let parent = |id: &ScopeId| scopes[id.0 as usize].as_ref()?.parent;
    std::iter::successors(Some(from), parent)
}
