//! What a projection has of accounts. It is looked for several times with every event, and scopes are numbered without
//! gaps: so it is found by the number of its scope, without a hash.

use std::hint::black_box;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use super::Account;
use super::Folded;
use super::KEPT;

/// Scopes beyond this are found by a hash: a number that an event names is no reason to take more room.
const MOST_SCOPES: usize = 1 << 24;

/// Records by account, in the order in which they came, which is the same wherever the same is folded.
#[derive(Debug)]
pub(super) struct ByAccount<V> {
    records: Vec<(Account, V)>,
    /// By scope, where its first record is: beyond all records when it has none. It stays when records go: four bytes
    /// for a scope are a hundredth of what the ledger has of it.
    first: Vec<u32>,
    /// Where the others are.
    others: IndexMap<Account, usize, FxBuildHasher>,
}

impl<V> Default for ByAccount<V> {
    fn default() -> Self {
        Self { records: Vec::new(), first: Vec::new(), others: IndexMap::default() }
    }
}

impl<V> ByAccount<V> {
    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    #[inline]
    pub(super) fn get_mut(&mut self, account: Account) -> Option<&mut V> {
        let at = match self.first.get(account.0 as usize) {
            Some(at) if self.records.get(*at as usize)?.0 == account => *at as usize,
            _ => *self.others.get(&account)?,
        };
        Some(&mut self.records[at].1)
    }

    /// Adds the record of an account that has none.
    pub(super) fn add(&mut self, account: Account, record: V) -> &mut V {
        let (scope, at) = (account.0 as usize, self.records.len());
        if (self.first.len()..MOST_SCOPES).contains(&scope) {
            self.first.resize(scope + 1, u32::MAX);
        }
        match self.first.get_mut(scope) {
            Some(first @ &mut u32::MAX) => *first = u32::try_from(at).expect("they are written long before"),
            _ => drop(self.others.insert(account, at)),
        }
        self.records.push((account, record));
        &mut self.records[at].1
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (Account, &mut V)> {
        self.records.iter_mut().map(|(account, record)| (*account, record))
    }

    /// Takes out all, with their room: it may have been that of a busy hour.
    pub(super) fn take(&mut self) -> Vec<(Account, V)> {
        for ((scope, _), _) in &self.records {
            if let Some(first) = self.first.get_mut(*scope as usize) {
                *first = u32::MAX;
            }
        }
        self.others = IndexMap::default();
        std::mem::take(&mut self.records)
    }

    /// Forgets what was not touched since the last time, and everything when that is much. `take_touched` tells whether
    /// a record was, and has it begin anew.
    pub(super) fn forget(&mut self, mut take_touched: impl FnMut(&mut V) -> bool) {
        let mut records = self.take();
        records.retain_mut(|(_, record)| take_touched(record));
        if records.len() <= KEPT {
            for (account, record) in records {
                self.add(account, record);
            }
        }
    }

    /// Of each event, looks at what there is of the scope that it touched last: the deepest, and there are more of them
    /// the deeper they lie. Those above are touched all the time.
    pub(super) fn look_at<T>(&self, events: &[Folded<'_>], look: impl Fn(&V) -> T) {
        let deepest = events.iter().filter_map(|event| event.touched.last());
        for at in deepest.filter_map(|touched| self.first.get(touched.scope as usize)) {
            black_box(self.records.get(*at as usize).map(|(account, record)| (*account, look(record))));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_account_has_its_own_record_until_it_is_forgotten() {
        let accounts = [(3, 1), (3, 0), (0, 0), (u32::MAX, 1), (3, 2), (u32::MAX, 0)];
        let mut map = ByAccount::default();
        for (number, account) in (0..).zip(accounts) {
            assert_eq!(map.get_mut(account), None);
            map.add(account, number);
        }
        let found = |map: &mut ByAccount<u8>| accounts.map(|account| map.get_mut(account).copied());
        assert_eq!(found(&mut map), [0, 1, 2, 3, 4, 5].map(Some));
        map.forget(|number| *number % 2 == 1);
        assert_eq!(found(&mut map), [None, Some(1), None, Some(3), None, Some(5)]);
        assert_eq!(map.take().len(), 3);
        assert_eq!(found(&mut map), [None; 6]);
    }
}
