//! Follows a path through the recorded moves and deletions.

use std::collections::BTreeMap;

use quorate_codec::{Corrupt, local};
use quorate_ledger::Revision;
use quorate_proto::v1;

use super::{WHAT, number_in, parent};

/// By the path that was left: when, ascending, and for which one. A deleted scope has none.
#[derive(Default)]
pub(super) struct Moves(BTreeMap<String, Vec<(Revision, String)>>);

impl Moves {
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        let moved: v1::ScopeMoved = local::message(WHAT, value)?;
        self.0.entry(moved.from).or_default().push((number_in(key, 0)?, moved.to));
        Ok(())
    }

    pub(super) fn revisions(&self) -> impl Iterator<Item = Revision> {
        self.0.values().flatten().map(|(revision, _)| *revision)
    }

    /// The paths that were left after a revision.
    pub(super) fn sources(&self, after: Revision) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(move |(_, moves)| moves.last().is_some_and(|last| last.0 > after))
            .map(|(from, _)| from.as_str())
    }

    /// The present owner of a spend at a path and a revision; `None` when its tree was deleted.
    pub(super) fn heir(&self, mut path: String, mut since: Revision) -> Option<String> {
        loop {
            let next = std::iter::successors(Some(path.as_str()), |path| parent(path)).filter_map(|from| {
                let moves = self.0.get(from)?;
                let (revision, to) = moves.get(moves.partition_point(|(revision, _)| *revision <= since))?;
                Some((*revision, from, to))
            });
            let Some((revision, from, to)) = next.min() else { return Some(path) };
            path =
                if to.is_empty() { parent(from)?.to_owned() } else { format!("{to}{}", &path[from.len()..]) };
            since = revision;
        }
    }
}
