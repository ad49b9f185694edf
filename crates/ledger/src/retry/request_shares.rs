//! Each principal's share of the table of request ids. A full table evicts from the largest share (max-min fairness),
//! so nobody shortens the window of a principal that takes less.

use std::collections::{BTreeMap, BTreeSet};

use super::{Owner, RequestId};
use crate::value::Rising;

/// Shares are ranked by so many leading bits of their weight, so that few requests change the ranking.
const RANK_BITS: u32 = 6;

fn rank(weight: usize) -> usize {
    let cut = (usize::BITS - weight.leading_zeros()).saturating_sub(RANK_BITS);
    weight >> cut << cut
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Share {
    ids: Rising<RequestId, ()>,
    weight: usize,
}

/// Follows from the rows of requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Shares {
    shares: BTreeMap<Owner, Share>,
    ranking: BTreeSet<(usize, Owner)>,
    weight: usize,
}

impl Shares {
    pub(super) fn add(&mut self, owner: Owner, id: RequestId, weight: usize) {
        let share = self.shares.entry(owner).or_default();
        let before = share.weight;
        share.ids.insert(id, ());
        share.weight += weight;
        self.weight += weight;
        self.rank_again(owner, before, before + weight);
    }

    pub(super) fn remove(&mut self, owner: Owner, id: RequestId, weight: usize) {
        let share = self.shares.get_mut(&owner).expect("it was added");
        let before = share.weight;
        share.ids.remove(id);
        share.weight -= weight;
        self.weight -= weight;
        if before == weight {
            self.shares.remove(&owner);
        }
        self.rank_again(owner, before, before - weight);
    }

    fn rank_again(&mut self, owner: Owner, before: usize, after: usize) {
        if rank(before) != rank(after) {
            self.ranking.remove(&(rank(before), owner));
            self.ranking.extend((after > 0).then_some((rank(after), owner)));
        }
    }

    /// The oldest id of the largest share, unless the requests without a principal take more of a table of `weight`.
    pub(super) fn next_evicted(&self, weight: usize) -> Option<(Owner, RequestId)> {
        let (_, owner) = *self.ranking.last()?;
        let share = Some(&self.shares[&owner]).filter(|share| share.weight > weight - self.weight)?;
        share.ids.first().map(|(id, ())| (owner, id))
    }
}
