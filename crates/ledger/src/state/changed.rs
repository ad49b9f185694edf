//! Which rows changed since the last checkpoint.

use super::RowKey;
use crate::money::BookKey;
use crate::retry::KeySlot;
use crate::tree::Account;
use crate::{Amount, HoldId, RequestId, ResourceId, Revision, ScopeId};

/// Room is made at once for so many changes at most.
const EXPECTED: usize = 100_000;

/// So many places there are to remember that an account was noted; which of them is its own follows from its
/// numbers.
const RECENT: usize = 2_048;

/// The rows that changed, in that order. A row may be there more than once, but not for every command: the
/// accounts at the top of a tree change with each.
#[derive(Debug, Clone, Default)]
pub(crate) struct Changed {
    /// Each reservation makes one of both, and they mostly come in their order: apart they need hardly be
    /// sorted.
    holds: Vec<HoldId>,
    requests: Vec<RequestId>,
    /// Requests that were forgotten: among the new ones they would spoil the order of both. That is never taken back.
    forgotten: Vec<RequestId>,
    /// Closed holds, new ones and forgotten ones by turns: as numbers they are sorted sooner.
    closed: Vec<Revision>,
    hold_keys: Vec<HoldId>,
    /// Noted only when nothing is taken back any more.
    keys: Vec<KeySlot>,
    others: Vec<RowKey>,
    /// Accounts of which nothing changed but what is counted there.
    counted: Vec<(ScopeId, ResourceId)>,
    /// What that is, of each of them, unless it may have been taken back since: among a million accounts it would take
    /// longer to look at them again than to write it.
    counts: Vec<Option<Count>>,
    /// Where some of each stand.
    recent: Recent,
    recently_counted: Recent,
}

/// Where some accounts stand in a list. They do so only if they are found there: it may have become shorter.
#[derive(Debug, Clone)]
struct Recent(Box<[u32; RECENT]>);

impl Default for Recent {
    fn default() -> Self {
        Self(Box::new([0; RECENT]))
    }
}

impl Recent {
    /// Adds an account to the list, unless it is known to be there. Returns where it stands.
    fn note<T: PartialEq>(
        &mut self,
        list: &mut Vec<T>,
        scope: ScopeId,
        resource: ResourceId,
        noted: T,
    ) -> usize {
        let place = &mut self.0[(scope.0 ^ resource.0.wrapping_mul(0x9E37_79B1)) as usize % RECENT];
        if list.get(*place as usize) == Some(&noted) {
            return *place as usize;
        }
        // What stands too far behind to be told is noted again, that is all.
        *place = u32::try_from(list.len()).unwrap_or(u32::MAX);
        list.push(noted);
        list.len() - 1
    }
}

/// What is counted at an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Count {
    /// Where.
    pub scope: ScopeId,
    /// Of what.
    pub resource: ResourceId,
    /// Committed use.
    pub used: Amount,
    /// Reserved and not yet committed.
    pub held: Amount,
    /// Of two counts of an account the newer has the higher one.
    pub sequence: u64,
}

impl Count {
    /// As it is now.
    #[inline]
    pub fn of(scope: ScopeId, account: &Account) -> Self {
        let Account { resource, used, held, sequence, .. } = *account;
        Self { scope, resource, used, held, sequence }
    }
}

/// What changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// The rows, ascending, each once.
    pub rows: Vec<RowKey>,
    /// The other accounts of which nothing changed but what is counted there, in no order. Earlier
    /// counts of one may come before its last.
    pub counted: Vec<Count>,
}

/// How many were noted at some time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mark {
    holds: usize,
    hold_keys: usize,
    closed: usize,
    requests: usize,
    others: usize,
    counted: usize,
}

impl Changed {
    pub(crate) fn note(&mut self, key: RowKey) {
        match key {
            RowKey::Hold(id) => self.holds.push(id),
            RowKey::HoldKey(id) => self.hold_keys.push(id),
            RowKey::Key(slot) => self.keys.push(slot),
            RowKey::Closed(revision) => self.closed.push(revision),
            RowKey::Request(id) => self.requests.push(id),
            RowKey::Account(scope, resource) => {
                self.recent.note(&mut self.others, scope, resource, key);
            }
            // Another slot than its account's, which changes with it.
            RowKey::Lots(scope, resource) | RowKey::Book(BookKey::Lots((scope, resource))) => {
                self.recent.note(&mut self.others, scope, ResourceId(!resource.0), key);
            }
            // Each eviction from a full table of requests changes it.
            RowKey::Globals if self.others.last() == Some(&key) => {}
            RowKey::Book(BookKey::Month((customer, _))) => {
                self.recent.note(&mut self.others, customer, ResourceId(u32::MAX / 2), key);
            }
            key => self.others.push(key),
        }
    }

    pub(crate) fn note_forgotten(&mut self, request: RequestId) {
        self.forgotten.push(request);
    }

    /// An account of which nothing else changes.
    #[inline]
    pub(crate) fn note_counted(&mut self, count: Count, is_final: bool) {
        let Count { scope, resource, .. } = count;
        let at = self.recently_counted.note(&mut self.counted, scope, resource, (scope, resource));
        match self.counts.get_mut(at) {
            Some(before) => *before = is_final.then_some(count),
            None => self.counts.push(is_final.then_some(count)),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.holds.len()
            + self.hold_keys.len()
            + self.keys.len()
            + self.closed.len()
            + self.requests.len()
            + self.forgotten.len()
            + self.others.len()
            + self.counted.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn clear(&mut self) {
        self.holds.clear();
        self.hold_keys.clear();
        self.keys.clear();
        self.closed.clear();
        self.requests.clear();
        self.forgotten.clear();
        self.others.clear();
        self.counted.clear();
        self.counts.clear();
    }

    pub(crate) fn mark(&self) -> Mark {
        Mark {
            holds: self.holds.len(),
            hold_keys: self.hold_keys.len(),
            closed: self.closed.len(),
            requests: self.requests.len(),
            others: self.others.len(),
            counted: self.counted.len(),
        }
    }

    /// Forgets what was noted since.
    pub(crate) fn truncate(&mut self, mark: Mark) {
        self.holds.truncate(mark.holds);
        self.hold_keys.truncate(mark.hold_keys);
        self.closed.truncate(mark.closed);
        self.requests.truncate(mark.requests);
        self.others.truncate(mark.others);
        self.counted.truncate(mark.counted);
        self.counts.truncate(mark.counted);
    }

    /// All of them, ascending, each once.
    pub(crate) fn take(&mut self) -> Vec<RowKey> {
        self.counts.clear();
        let counted = self.counted.drain(..);
        self.others.extend(counted.map(|(scope, resource)| RowKey::Account(scope, resource)));
        self.take_rows()
    }

    /// All of them, with accounts apart that were only counted; `count_at` looks at one of them.
    pub(crate) fn take_apart(&mut self, count_at: impl Fn(ScopeId, ResourceId) -> Count) -> Changes {
        let rows = self.take_rows();
        let accounts = &rows[RowKey::accounts_in(&rows)];
        let mut counted = Vec::with_capacity(self.counted.len());
        for ((scope, resource), count) in self.counted.drain(..).zip(self.counts.drain(..)) {
            if accounts.binary_search(&RowKey::Account(scope, resource)).is_err() {
                counted.push(count.unwrap_or_else(|| count_at(scope, resource)));
            }
        }
        self.counted.shrink_to((2 * counted.capacity()).min(EXPECTED));
        self.counts.shrink_to((2 * counted.capacity()).min(EXPECTED));
        Changes { rows, counted }
    }

    fn take_rows(&mut self) -> Vec<RowKey> {
        let mut keys = Vec::with_capacity(self.len());
        self.requests.splice(..0, std::mem::take(&mut self.forgotten));
        keys.extend(sorted(&mut self.others));
        keys.extend(sorted(&mut self.holds).into_iter().map(RowKey::Hold));
        keys.extend(sorted(&mut self.hold_keys).into_iter().map(RowKey::HoldKey));
        keys.extend(sorted(&mut self.closed).into_iter().map(RowKey::Closed));
        keys.extend(sorted(&mut self.requests).into_iter().map(RowKey::Request));
        keys.extend(sorted(&mut self.keys).into_iter().map(RowKey::Key));
        keys
    }
}

/// Takes out all, ascending, each once.
fn sorted<T: Copy + Ord>(noted: &mut Vec<T>) -> Vec<T> {
    // As many will come until the next time, or about: room for them is made at once.
    let room = Vec::with_capacity(noted.len().min(EXPECTED));
    let mut taken = std::mem::replace(noted, room);
    // This way of sorting sees what is in order already.
    taken.sort();
    taken.dedup();
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_taken_or_forgotten_is_noted_again() {
        let account = |scope| RowKey::Account(ScopeId(scope), ResourceId(0));
        let root = account(0);
        let other = account(u32::try_from(RECENT).expect("they are few"));
        let mut changed = Changed::default();
        let note = |changed: &mut Changed, keys: &[RowKey]| keys.iter().for_each(|key| changed.note(*key));
        note(&mut changed, &[RowKey::Ledger, root, root, RowKey::Hold(2), root]);
        assert_eq!(changed.len(), 3);
        // The two share a place.
        note(&mut changed, &[other, root, other, RowKey::Hold(1)]);
        assert_eq!(changed.take(), [RowKey::Ledger, root, other, RowKey::Hold(1), RowKey::Hold(2)]);
        note(&mut changed, &[root]);
        let mark = changed.mark();
        note(&mut changed, &[other, RowKey::Hold(4), RowKey::Closed(5)]);
        changed.truncate(mark);
        note(&mut changed, &[RowKey::Hold(3), other]);
        assert_eq!(changed.take(), [root, other, RowKey::Hold(3)]);
        assert!(changed.is_empty());
        note(&mut changed, &[other]);
        assert_eq!(changed.take(), [other]);
        let request = RowKey::Request(RequestId::made_at(1, 2));
        note(&mut changed, &[request, RowKey::Closed(1), RowKey::Hold(7), other, request, RowKey::Ledger]);
        let ascending = [RowKey::Ledger, other, RowKey::Hold(7), RowKey::Closed(1), request];
        assert_eq!(changed.take(), ascending);
        assert!(ascending.is_sorted());
    }

    #[test]
    fn accounts_that_were_only_counted_are_apart_unless_more_of_them_changed() {
        let [one, other, more] = [1, 2, 3].map(|scope| (ScopeId(scope), ResourceId(0)));
        let row = |(scope, resource)| RowKey::Account(scope, resource);
        let mut changed = Changed::default();
        let count =
            |(scope, resource), sequence| Count { sequence, ..Count::of(scope, &Account::new(resource, 0)) };
        let note = |changed: &mut Changed| {
            for (account, sequence) in [(other, 1), (more, 1), (one, 1), (other, 2)] {
                changed.note_counted(count(account, sequence), true);
            }
            changed.note(row(more));
            changed.note(RowKey::Hold(9));
        };
        note(&mut changed);
        assert_eq!(changed.len(), 5);
        let mark = changed.mark();
        changed.note_counted(count((ScopeId(4), ResourceId(0)), 1), false);
        changed.note_counted(count(one, 2), false);
        changed.truncate(mark);
        let changes =
            Changes { rows: vec![row(more), RowKey::Hold(9)], counted: vec![count(other, 2), count(one, 1)] };
        assert_eq!(changed.take_apart(|scope, resource| count((scope, resource), 1)), changes);
        assert!(changed.is_empty());
        note(&mut changed);
        assert_eq!(changed.take(), [row(one), row(other), row(more), RowKey::Hold(9)]);
        assert!(changed.is_empty());
    }
}
