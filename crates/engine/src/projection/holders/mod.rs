//! Holders: the amount of a resource that each consumer takes at each scope. A hold without a consumer counts for its
//! actor.
//!
//! An amount is counted only at the scope for which it was requested, not at the ancestors; the total of a subtree is a
//! range scan. Moving a scope rewrites its keys. Deleting a scope adds its spending to its parent.
//!
//! The key of a sum: resource, 4 bytes; path; 0; then 0 and a consumer, or 1 and an actor. Sums are stored in `pages`.
//! In the path, '/' is encoded as the byte 1, so the keys of a scope's descendants directly follow its own.

mod changes;
mod pages;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_base::planted::{Bug, planted};
use quorate_codec::Corrupt;
use quorate_codec::event::stored;
use quorate_codec::event::stored::Happened;
use quorate_ledger::{Path, ResourceId};
use quorate_store::{Read, Space};
use rust_decimal::Decimal;

use self::changes::Changes;
use super::views::{ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError};

/// What it is.
pub const ABOUT: About = About {
    name: "holders",
    purpose: "who takes how much of each quota",
    space: Space::Views,
    number: 0x14,
    version: 3,
    needs_all_events: true,
};

const WHAT: &str = "a record of holders";

/// Somebody who takes something.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// Named by the hold.
    Consumer(String),
    /// Who reserved it, when it names nobody.
    Actor(String),
}

impl Holder {
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (tag, name) = bytes.split_first()?;
        let name = String::from_utf8(name.to_vec()).ok()?;
        match tag {
            0 => Some(Self::Consumer(name)),
            1 => Some(Self::Actor(name)),
            _ => None,
        }
    }
}

/// How much somebody takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Amounts {
    /// Committed.
    pub used: Decimal,
    /// Reserved and not committed.
    pub held: Decimal,
}

impl Amounts {
    fn changed_at(touched: &stored::Touched<'_>) -> Self {
        Self { used: touched.used_change, held: touched.held_change }
    }

    /// Both.
    pub fn taken(&self) -> Decimal {
        self.used.saturating_add(self.held)
    }

    fn add(&mut self, other: Self) {
        self.used = self.used.saturating_add(other.used);
        self.held = self.held.saturating_add(other.held);
    }

    fn negated(self) -> Self {
        Self { used: -self.used, held: -self.held }
    }

    fn is_nothing(&self) -> bool {
        self.used.is_zero() && self.held.is_zero()
    }
}

/// The beginning of the keys of a scope and all below it; the scope's own go on with 0, the others with 1.
fn path_prefix(resource: u32, path: &[u8]) -> Vec<u8> {
    resource.to_be_bytes().into_iter().chain(in_key(path)).collect()
}

/// A path as it stands in a key.
fn in_key(path: &[u8]) -> impl Iterator<Item = u8> {
    path.iter().map(|byte| if *byte == b'/' { 1 } else { *byte })
}

/// What follows a path in a key of its scope or of one below. What only begins with the same letters is another scope.
fn behind<'a>(path: &[u8], key: &'a [u8]) -> Option<&'a [u8]> {
    key.strip_prefix(path).filter(|rest| matches!(rest.first(), Some(0 | 1)))
}

/// How the key of what somebody takes ends: his kind and his name.
fn holder_of<'a>(origin: &stored::Origin<'a>) -> (u8, &'a [u8]) {
    if origin.consumer.is_empty() { (1, origin.actor) } else { (0, origin.consumer) }
}

#[inline]
fn put_key(key: &mut Vec<u8>, resource: u32, path: &[u8], (kind, name): (u8, &[u8])) {
    key.extend_from_slice(&resource.to_be_bytes());
    key.extend(in_key(path));
    key.extend_from_slice(&[0, kind]);
    key.extend_from_slice(name);
}

fn resource_of(key: &[u8]) -> Result<u32, Corrupt> {
    let (resource, _) = key.split_first_chunk().ok_or_else(|| Corrupt::new(WHAT, "its key is too short"))?;
    Ok(u32::from_be_bytes(*resource))
}

/// The path of the scope above.
fn parent(path: &[u8]) -> Option<&[u8]> {
    path.iter().rposition(|byte| *byte == b'/').map(|end| &path[..end])
}

/// Whether something changed at one place alone, the last: then the same is told of each scope above it, up to
/// the root. It may be so without being seen here.
///
/// Where all lines grow, a scope above two of them shows their sum: then equal changes mean one path.
fn is_one_change(touched: &[stored::Touched<'_>], all_grow: bool) -> bool {
    let change =
        |at: &stored::Touched<'_>| (at.resource, at.used_change.serialize(), at.held_change.serialize());
    let is_one_path = || {
        touched.first().is_some_and(|first| parent(first.path).is_none())
            && touched.windows(2).all(|pair| parent(pair[1].path) == Some(pair[0].path))
    };
    touched.windows(2).all(|pair| change(&pair[0]) == change(&pair[1])) && (all_grow || is_one_path())
}

/// The fold.
#[derive(Debug, Default)]
pub struct Holders {
    changes: Changes,
    /// Deleted paths, as in keys, whose sums are still there. They are passed on together: each time looks at all changes.
    deleted: BTreeSet<Vec<u8>>,
}

/// The uppermost of some paths at or above another, all as in keys.
fn uppermost<'a>(among: &BTreeSet<Vec<u8>>, path: &'a [u8]) -> Option<&'a [u8]> {
    let ends = (0..=path.len()).filter(|end| path.get(*end).is_none_or(|byte| *byte == 1));
    ends.map(|end| &path[..end]).find(|above| among.contains(*above))
}

/// The key that a sum of a deleted scope goes to: `Some(None)` in a deleted tree, and `None` if its scope is there.
fn inherited_key(deleted: &BTreeSet<Vec<u8>>, key: &[u8]) -> Option<Option<Vec<u8>>> {
    let (resource, rest) = key.split_at_checked(4)?;
    let (path, holder) = rest.split_at(rest.iter().position(|byte| *byte == 0)?);
    let parent_end = uppermost(deleted, path)?.iter().rposition(|byte| *byte == 1);
    Some(parent_end.map(|end| [resource, &path[..end], holder].concat()))
}

/// Visits the stored sums of every resource at and below a path, each with its key.
fn scan_below(
    views: &Views<'_>,
    path: &[u8],
    mut visit: impl FnMut(u32, &[u8], Amounts),
) -> Result<(), ProjectionError> {
    let mut next = Some(0);
    while let Some(resource) = next.take() {
        let prefix = path_prefix(resource, path);
        pages::scan(views, &prefix, |key, amounts| {
            let rest = behind(&prefix, key);
            match rest {
                Some(_) => visit(resource, key, amounts),
                // Of the resources in between nobody takes anything.
                None if resource_of(key)? > resource => next = Some(resource_of(key)?),
                None => next = resource.checked_add(1),
            }
            Ok(rest.is_some())
        })?;
    }
    Ok(())
}

impl Holders {
    /// Adds what an event changed to what somebody takes.
    fn take(&mut self, event: &Folded<'_>, holder: (u8, &[u8])) {
        let (touched, all_grow) = (event.touched, matches!(event.happened, Happened::Reserved(_)));
        match touched.last() {
            Some(last) if is_one_change(touched, all_grow) => {
                self.changes.add(last, holder, Amounts::changed_at(last));
            }
            _ => self.add_each(touched, holder),
        }
    }

    /// The same of several places. What changed at a scope itself is what is told of it without what is told of
    /// those right below it; where that is as much, nothing is told of the scope.
    fn add_each(&mut self, touched: &[stored::Touched<'_>], holder: (u8, &[u8])) {
        let mut own: BTreeMap<(u32, &[u8]), (Option<_>, Amounts)> = BTreeMap::new();
        for touched in touched {
            let more = Amounts::changed_at(touched);
            let (account, amounts) = own.entry((touched.resource, touched.path)).or_default();
            *account = Some(touched);
            amounts.add(more);
            if let Some(parent) = parent(touched.path) {
                own.entry((touched.resource, parent)).or_default().1.add(more.negated());
            }
        }
        for ((resource, path), (account, more)) in own {
            match account {
                _ if more.is_nothing() => {}
                Some(account) => self.changes.add(account, holder, more),
                None => self.changes.push(more, |key| put_key(key, resource, path, holder)),
            }
        }
    }

    /// Whether an event touches a path that was deleted and made again.
    fn reuses_path(&self, event: &Folded<'_>) -> bool {
        let is_deleted = |path| uppermost(&self.deleted, &in_key(path).collect::<Vec<_>>()).is_some();
        !self.deleted.is_empty() && event.touched.iter().any(|touched| is_deleted(touched.path))
    }

    /// Passes the sums of deleted scopes on to their parents.
    fn pass_on_deleted(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        if self.deleted.is_empty() {
            return Ok(());
        }
        let deleted = std::mem::take(&mut self.deleted);
        let mut inherited: BTreeMap<Vec<u8>, Amounts> = BTreeMap::new();
        let mut inherit = |key: &[u8], amounts| {
            let Some(heir) = inherited_key(&deleted, key) else { return false };
            if let Some(heir) = heir {
                inherited.entry(heir).or_default().add(amounts);
            }
            true
        };
        self.changes.take_out(&mut inherit);
        for path in deleted.iter().filter(|path| uppermost(&deleted, path) == Some(path.as_slice())) {
            scan_below(views, path, |_, key, amounts| {
                inherit(key, amounts);
                self.changes.push(amounts.negated(), |old| old.extend(key));
            })?;
        }
        for (heir, amounts) in inherited.into_iter().filter(|(_, amounts)| !amounts.is_nothing()) {
            self.changes.push(amounts, |key| key.extend(heir));
        }
        Ok(())
    }

    /// Gives everything below a path that has moved its new keys.
    fn relocate(&mut self, views: &Views<'_>, from: &[u8], to: &[u8]) -> Result<(), ProjectionError> {
        let path: Vec<u8> = in_key(from).collect();
        let mut moved: BTreeMap<(u32, Vec<u8>), Amounts> = BTreeMap::new();
        self.changes.take_out(|key, more| {
            let (resource, rest) = key.split_first_chunk().expect("it was made here");
            let Some(rest) = behind(&path, rest) else { return false };
            moved.entry((u32::from_be_bytes(*resource), rest.to_vec())).or_default().add(more);
            true
        });
        scan_below(views, from, |resource, key, amounts| {
            moved.entry((resource, key[4 + from.len()..].to_vec())).or_default().add(amounts);
            self.changes.push(amounts.negated(), |old| old.extend(key));
        })?;
        for ((resource, rest), amounts) in moved.into_iter().filter(|(_, amounts)| !amounts.is_nothing()) {
            self.changes.push(amounts, |key| key.extend(path_prefix(resource, to).iter().chain(&rest)));
        }
        Ok(())
    }
}

impl Projection for Holders {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, _: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self::default();
        Ok(())
    }

    fn warm(&self, events: &[Folded<'_>]) {
        self.changes.warm(events);
    }

    fn records(&self) -> usize {
        self.changes.len() + self.deleted.len()
    }

    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        if matches!(event.happened, Happened::ScopeMoved(_)) || self.reuses_path(event) {
            self.pass_on_deleted(views)?;
        }
        match &event.happened {
            Happened::ScopeDeleted(body) => {
                self.deleted.insert(in_key(body.path.as_bytes()).collect());
            }
            Happened::ScopeMoved(body) => self.relocate(views, body.from.as_bytes(), body.to.as_bytes())?,
            Happened::Changed(..) | Happened::Closed(..) if planted(Bug::HolderKeeps) => {}
            Happened::Reserved(origin)
            | Happened::Spent(origin)
            | Happened::Changed(_, origin)
            | Happened::Closed(_, origin) => {
                self.take(event, holder_of(origin));
            }
            _ => {}
        }
        Ok(())
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        self.pass_on_deleted(views)?;
        pages::add(views, batch, self.changes.sorted())?;
        self.changes.clear();
        Ok(())
    }
}

/// Those who take most of a resource at and below a scope, the largest first; of equal ones consumers
/// before actors, each in the order of their names. Only those behind `after`, which is what somebody took
/// and who that was. Also tells whether there are more.
pub fn largest(
    store: &dyn Read,
    scope: &Path,
    resource: ResourceId,
    after: Option<&(Decimal, Holder)>,
    count: usize,
) -> Result<(Vec<(Holder, Amounts)>, bool), ProjectionError> {
    let views = Views::new(store, ABOUT);
    let prefix = path_prefix(resource.0, scope.as_str().as_bytes());
    let mut sums: BTreeMap<Holder, Amounts> = BTreeMap::new();
    pages::scan(&views, &prefix, |key, amounts| {
        let Some(rest) = behind(&prefix, key) else { return Ok(false) };
        // Behind the path, in which there is no 0.
        let holder = rest.splitn(2, |byte| *byte == 0).nth(1).and_then(Holder::from_bytes);
        let holder = holder.ok_or_else(|| Corrupt::new(WHAT, "its key names nobody"))?;
        sums.entry(holder).or_default().add(amounts);
        Ok(true)
    })?;
    let is_behind = |(holder, amounts): &(Holder, Amounts)| {
        after.is_none_or(|(taken, last)| (Reverse(amounts.taken()), holder) > (Reverse(*taken), last))
    };
    let mut holders: Vec<_> = sums.into_iter().filter(is_behind).collect();
    holders.sort_by_key(|(_, amounts)| Reverse(amounts.taken()));
    let has_more = holders.len() > count;
    holders.truncate(count);
    Ok((holders, has_more))
}
