//! Holds by job and by consumer.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use super::{Index, Scopes};
use crate::hold::{HoldId, PackedHold};

/// Something to find holds by.
#[derive(Debug, Clone, Copy, Hash)]
pub enum Tag<'a> {
    Job(&'a str),
    Consumer(&'a str),
}

impl Tag<'_> {
    fn key(self) -> u64 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one(self)
    }
}

/// Keyed by a hash of the tag, which is smaller and compares faster. A collision only adds candidates.
#[derive(Debug, Default)]
pub(super) struct ByTag(BTreeSet<(u64, HoldId)>);

impl ByTag {
    pub(super) fn find<'a>(&'a self, tag: Tag<'_>, from: HoldId) -> impl Iterator<Item = HoldId> + use<'a> {
        let key = tag.key();
        self.0.range((key, from)..=(key, HoldId::MAX)).map(|(_, id)| *id)
    }
}

impl Index for ByTag {
    fn set(&mut self, _: &Scopes, hold: &PackedHold, is_live: bool) {
        let tags = hold.tags();
        let both = [tags.job.map(Tag::Job), tags.consumer.map(Tag::Consumer)];
        for entry in both.into_iter().flatten().map(|tag| (tag.key(), hold.id)) {
            if is_live {
                self.0.insert(entry);
            } else {
                self.0.remove(&entry);
            }
        }
    }
}
