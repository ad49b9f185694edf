//! Holders: who takes how much of a resource where, by consumer, or by actor where a hold names no
//! consumer.
//!
//! What is taken is counted at the scope that it was asked for alone; what is taken below a scope is the sum
//! over a run of keys. A scope that moves takes its keys along.
//!
//! | key | value |
//! |---|---|
//! | resource, 4 bytes; path; 0; 0 and a consumer, or 1 and an actor | `HolderAmounts` |
//!
//! In paths '/' is written as the byte 1: so the keys of everything below a scope follow its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::BTreeSet;

use indexmap::IndexMap;
use indexmap::map::Entry;
use rust_decimal::Decimal;

use super::About;
use super::Folded;
use super::KEPT;
use super::Projection;
use super::ProjectionError;
use super::by_account::ByAccount;
use super::views::READ_TOGETHER;
use super::views::ViewBatch;
use super::views::Views;
use crate::codec::Corrupt;
use crate::codec::event::stored;
use crate::codec::event::stored::Happened;
use crate::codec::fields::Fields;
use crate::codec::local;
use crate::ledger::Path;
use crate::ledger::ResourceId;
use crate::planted::Bug;
use crate::planted::planted;
use crate::store::Space;
use crate::store::StateStore;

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

    fn subtract(&mut self, other: Self) {
        self.add(Self { used: -other.used, held: -other.held });
    }

    fn is_nothing(&self) -> bool {
        self.used.is_zero() && self.held.is_zero()
    }
}

/// The beginning of the keys of a scope and all below it; the scope's own go on with 0, the others with 1.
fn path_prefix(resource: u32, path: &[u8]) -> Vec<u8> {
    let mut prefix = Vec::with_capacity(4 + path.len() + 32);
    prefix.extend_from_slice(&resource.to_be_bytes());
    prefix.extend(path.iter().map(|byte| if *byte == b'/' { 1 } else { *byte }));
    prefix
}

/// How the key of what somebody takes ends: his kind and his name.
fn holder_of<'a>(origin: &stored::Origin<'a>) -> (u8, &'a [u8]) {
    if origin.consumer.is_empty() { (1, origin.actor) } else { (0, origin.consumer) }
}

fn amounts_key(resource: u32, path: &[u8], (kind, name): (u8, &[u8])) -> Vec<u8> {
    let mut key = path_prefix(resource, path);
    key.extend_from_slice(&[0, kind]);
    key.extend_from_slice(name);
    key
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

/// How much somebody takes. It stays for a while after it was written.
#[derive(Debug)]
struct Sum {
    amounts: Amounts,
    /// Whether it was looked at since the last write.
    is_new: bool,
}

impl Sum {
    fn new(written: Option<&[u8]>) -> Result<Self, Corrupt> {
        Ok(Self { amounts: written.map(decode).transpose()?.unwrap_or_default(), is_new: true })
    }
}

/// Who took something of an account last, and what is not yet in his sum: most often the next is the same, and
/// an account is found sooner than a path with a name.
#[derive(Debug)]
struct Latest {
    /// Of his sum.
    key: Vec<u8>,
    /// Where in it he begins.
    holder: usize,
    more: Amounts,
}

impl Latest {
    fn new(resource: u32, path: &[u8], holder: (u8, &[u8]), more: Amounts) -> Self {
        let key = amounts_key(resource, path, holder);
        let holder = key.len() - holder.1.len() - 1;
        Self { key, holder, more }
    }

    fn is_of(&self, (kind, name): (u8, &[u8])) -> bool {
        self.key[self.holder] == kind && &self.key[self.holder + 1..] == name
    }
}

/// The fold.
#[derive(Debug, Default)]
pub struct Holders {
    /// By key. That has names in it which clients choose: hashed with a secret, so that none can have all of them
    /// in one place.
    sums: IndexMap<Vec<u8>, Sum>,
    latest: ByAccount<Latest>,
}

impl Holders {
    fn sum(&mut self, views: &Views<'_>, key: Vec<u8>) -> Result<&mut Amounts, ProjectionError> {
        let sum = match self.sums.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let written = views.get(entry.key())?;
                entry.insert(Sum::new(written.as_deref())?)
            }
        };
        sum.is_new = true;
        Ok(&mut sum.amounts)
    }

    /// Adds what an event changed to what somebody takes.
    fn take(
        &mut self,
        views: &Views<'_>,
        event: &Folded<'_>,
        holder: (u8, &[u8]),
    ) -> Result<(), ProjectionError> {
        let (touched, all_grow) = (event.touched, matches!(event.happened, Happened::Reserved(_)));
        match touched.last() {
            Some(last) if is_one_change(touched, all_grow) => self.add(views, last, holder),
            _ => self.add_each(views, touched, holder),
        }
    }

    fn add(
        &mut self,
        views: &Views<'_>,
        touched: &stored::Touched<'_>,
        holder: (u8, &[u8]),
    ) -> Result<(), ProjectionError> {
        let more = Amounts::changed_at(touched);
        let fresh = || Latest::new(touched.resource, touched.path, holder, more);
        let account = (touched.scope, touched.resource);
        match self.latest.get_mut(account) {
            None => _ = self.latest.add(account, fresh()),
            Some(latest) if latest.is_of(holder) => latest.more.add(more),
            Some(latest) => {
                let before = std::mem::replace(latest, fresh());
                self.sum(views, before.key)?.add(before.more);
            }
        }
        Ok(())
    }

    /// The same of several places. What changed at a scope itself is what is told of it without what is told of
    /// those right below it; where that is as much, nothing is told of the scope.
    fn add_each(
        &mut self,
        views: &Views<'_>,
        touched: &[stored::Touched<'_>],
        holder: (u8, &[u8]),
    ) -> Result<(), ProjectionError> {
        let mut own: BTreeMap<(u32, &[u8]), Amounts> = BTreeMap::new();
        for touched in touched {
            let more = Amounts::changed_at(touched);
            own.entry((touched.resource, touched.path)).or_default().add(more);
            if let Some(parent) = parent(touched.path) {
                own.entry((touched.resource, parent)).or_default().subtract(more);
            }
        }
        for ((resource, path), more) in own.into_iter().filter(|(_, more)| !more.is_nothing()) {
            self.sum(views, amounts_key(resource, path, holder))?.add(more);
        }
        Ok(())
    }

    /// Adds what is not yet in the sums. Gives those that were not in memory, and need not be: they may be many.
    fn take_latest(&mut self, views: &Views<'_>) -> Result<Vec<(Vec<u8>, Sum)>, ProjectionError> {
        // Neighbours lie together where they are read.
        let mut latest = self.latest.take();
        latest.sort_unstable_by(|(_, one), (_, other)| one.key.cmp(&other.key));
        let mut unread = Vec::new();
        for (_, latest) in latest.into_iter().filter(|(_, latest)| !latest.more.is_nothing()) {
            match self.sums.get_mut(&latest.key) {
                Some(sum) => {
                    sum.is_new = true;
                    sum.amounts.add(latest.more);
                }
                None => match unread.last_mut() {
                    // A scope was deleted, and another one has its path now.
                    Some(Latest { key, more, .. }) if *key == latest.key => more.add(latest.more),
                    _ => unread.push(latest),
                },
            }
        }
        let mut sums = Vec::with_capacity(unread.len());
        for together in unread.chunks_mut(READ_TOGETHER) {
            let written = views.get_all(together.iter().map(|latest| latest.key.as_slice()))?;
            for (Latest { key, more, .. }, written) in together.iter_mut().zip(written) {
                let mut sum = Sum::new(written.as_deref())?;
                sum.amounts.add(*more);
                sums.push((std::mem::take(key), sum));
            }
        }
        Ok(sums)
    }

    /// The resources of which somebody takes something, or took.
    fn resources(&self, views: &Views<'_>) -> Result<BTreeSet<u32>, ProjectionError> {
        let mut resources =
            self.sums.keys().map(|key| resource_of(key)).collect::<Result<BTreeSet<_>, _>>()?;
        let mut next = Some(0u32);
        while let Some(from) = next {
            let mut found = None;
            views.scan(&from.to_be_bytes(), &[0xFF; 5], &mut |key, _| {
                found = Some(resource_of(key));
                false
            })?;
            let found = found.transpose()?;
            resources.extend(found);
            next = found.and_then(|resource| resource.checked_add(1));
        }
        Ok(resources)
    }

    /// Gives everything below a path that has moved its new keys.
    fn relocate(&mut self, views: &Views<'_>, from: &str, to: &str) -> Result<(), ProjectionError> {
        let latest = self.take_latest(views)?;
        self.sums.extend(latest);
        for resource in self.resources(views)? {
            let (old, new) = (path_prefix(resource, from.as_bytes()), path_prefix(resource, to.as_bytes()));
            let mut keys: Vec<Vec<u8>> = Vec::new();
            let end = [old.as_slice(), &[2]].concat();
            views.scan(&old, &end, &mut |key, _| {
                keys.push(key.to_vec());
                true
            })?;
            keys.extend(self.sums.keys().filter(|key| (&old..&end).contains(key)).cloned());
            keys.sort_unstable();
            keys.dedup();
            // What only begins with the same letters is another scope.
            for key in keys.into_iter().filter(|key| matches!(key.get(old.len()), Some(0 | 1))) {
                let moved = std::mem::take(self.sum(views, key.clone())?);
                let key = [new.as_slice(), &key[old.len()..]].concat();
                self.sum(views, key)?.add(moved);
            }
        }
        Ok(())
    }
}

fn decode(record: &[u8]) -> Result<Amounts, Corrupt> {
    let (mut used, mut held) = (None, None);
    let mut fields = Fields::new(WHAT, local::payload(WHAT, record)?);
    while let Some(field) = fields.next()? {
        match field {
            1 => used = Some(fields.decimal()?),
            2 => held = Some(fields.decimal()?),
            _ => {}
        }
    }
    match (used, held) {
        (Some(used), Some(held)) => Ok(Amounts { used, held }),
        _ => Err(Corrupt::new(WHAT, "it lacks an amount")),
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
        self.latest.look_at(events, |latest| latest.key.last().copied());
    }

    fn records(&self) -> usize {
        self.latest.len() + self.sums.len()
    }

    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        match &event.happened {
            Happened::ScopeMoved(body) => self.relocate(views, &body.from, &body.to),
            Happened::Reserved(origin) => self.take(views, event, holder_of(origin)),
            Happened::Changed(..) | Happened::Closed(..) if planted(Bug::HolderKeeps) => Ok(()),
            Happened::Changed(_, origin) | Happened::Closed(_, origin) => {
                self.take(views, event, holder_of(origin))
            }
            _ => Ok(()),
        }
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        let latest = self.take_latest(views)?;
        let read = latest.iter().map(|(key, sum)| (key, sum));
        for (key, Sum { amounts, .. }) in self.sums.iter().filter(|(_, sum)| sum.is_new).chain(read) {
            if amounts.is_nothing() {
                batch.delete(key);
            } else {
                batch.put_fields(key, |fields| {
                    fields.decimal(1, amounts.used);
                    fields.decimal(2, amounts.held);
                });
            }
        }
        if latest.len() <= KEPT {
            self.sums.extend(latest);
        }
        self.sums.retain(|_, sum| std::mem::take(&mut sum.is_new));
        if self.sums.len() > KEPT {
            // With their room, which may have been that of a busy hour.
            self.sums = IndexMap::default();
        }
        Ok(())
    }
}

/// Those who take most of a resource at and below a scope, the largest first; of equal ones consumers
/// before actors, each in the order of their names. Only those behind `after`, which is what somebody took
/// and who that was. Also tells whether there are more.
pub fn largest(
    store: &dyn StateStore,
    scope: &Path,
    resource: ResourceId,
    after: Option<&(Decimal, Holder)>,
    count: usize,
) -> Result<(Vec<(Holder, Amounts)>, bool), ProjectionError> {
    let views = Views::new(store, ABOUT);
    let prefix = path_prefix(resource.0, scope.as_str().as_bytes());
    let mut sums: BTreeMap<Holder, Amounts> = BTreeMap::new();
    let mut problem = None;
    // Its own keys and those below it, but not those of scopes with a longer name.
    views.scan(&[&prefix[..], &[0]].concat(), &[&prefix[..], &[2]].concat(), &mut |key, value| {
        // Behind the path, in which there is no 0.
        let end = key[prefix.len()..].iter().position(|byte| *byte == 0).map(|at| at + prefix.len());
        let holder = end.and_then(|end| Holder::from_bytes(&key[end + 1..]));
        match (holder, decode(value)) {
            (Some(holder), Ok(amounts)) => sums.entry(holder).or_default().add(amounts),
            (None, _) => problem = Some(Corrupt::new(WHAT, "its key names nobody")),
            (_, Err(corrupt)) => problem = Some(corrupt),
        }
        problem.is_none()
    })?;
    if let Some(corrupt) = problem {
        return Err(corrupt.into());
    }
    let is_behind = |(holder, amounts): &(Holder, Amounts)| {
        after.is_none_or(|(taken, last)| (Reverse(amounts.taken()), holder) > (Reverse(*taken), last))
    };
    let mut holders: Vec<_> = sums.into_iter().filter(is_behind).collect();
    holders.sort_by_key(|(_, amounts)| Reverse(amounts.taken()));
    let has_more = holders.len() > count;
    holders.truncate(count);
    Ok((holders, has_more))
}
