//! What the random commands have reached.

use std::collections::BTreeMap;

use crate::FLOOR;

#[derive(Default)]
pub struct Tally(BTreeMap<String, u64>);

impl Tally {
    pub fn count(&mut self, kind: impl Into<String>) {
        *self.0.entry(kind.into()).or_default() += 1;
    }

    pub fn assert_reached(&self, kinds: &[&str]) {
        println!("{:#?}", self.0);
        let counts = kinds.iter().map(|kind| (kind, self.0.get(*kind).copied().unwrap_or(0)));
        let rare: Vec<_> = counts.filter(|(_, count)| *count < FLOOR).collect();
        assert!(rare.is_empty(), "some kinds hardly occurred: {rare:?}");
    }
}
