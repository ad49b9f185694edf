//! Sums of the stored costs, at the paths that their scopes have now.

use std::collections::BTreeMap;

use quorate_codec::sum::Sum;
use quorate_codec::{Corrupt, local};
use quorate_ledger::{LogTime, Path, ResourceId, Revision};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_store::StateStore;
use rust_decimal::Decimal;

use super::{ABOUT, MINUTE, MOVES, SUMS, WHAT, key, number_in, parent};
use crate::projection::ProjectionError;
use crate::projection::views::Views;

/// What a row of a report is.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grouping {
    /// A child of the scope, or the scope itself.
    Scope,
    /// What was priced.
    Resource,
    /// Who consumed it.
    Consumer,
    /// The value of this label.
    Label(String),
}

/// What the costs of a row have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// A path, a consumer or the value of a label; empty for what has none.
    Named(String),
    /// The priced resource; `None` for what was spent directly.
    Priced(Option<ResourceId>),
}

/// The costs at and below a scope.
pub struct Report<'a> {
    views: Views<'a>,
    scope: &'a str,
    /// By the path that was left: when, ascending, and for which one. A deleted scope has none.
    moves: BTreeMap<String, Vec<(Revision, String)>>,
}

impl<'a> Report<'a> {
    /// Reads the moves and deletions.
    pub fn open(store: &'a dyn StateStore, scope: &'a Path) -> Result<Self, ProjectionError> {
        let views = Views::new(store, ABOUT);
        let mut moves: BTreeMap<String, Vec<_>> = BTreeMap::new();
        views.try_scan(&[MOVES], &[MOVES + 1], |key, value| {
            let moved: v1::ScopeMoved = local::message(WHAT, value)?;
            moves.entry(moved.from).or_default().push((number_in(key, 0)?, moved.to));
            Ok(true)
        })?;
        Ok(Self { views, scope: scope.as_str(), moves })
    }

    /// Who has now what was spent at a path at a revision; `None` when its tree was deleted.
    fn heir(&self, mut path: String, mut since: Revision) -> Option<String> {
        loop {
            let next = std::iter::successors(Some(path.as_str()), |path| parent(path)).filter_map(|from| {
                let moves = self.moves.get(from)?;
                let (revision, to) = moves.get(moves.partition_point(|(revision, _)| *revision <= since))?;
                Some((*revision, from, to))
            });
            let Some((revision, from, to)) = next.min() else { return Some(path) };
            path =
                if to.is_empty() { parent(from)?.to_owned() } else { format!("{to}{}", &path[from.len()..]) };
            since = revision;
        }
    }

    /// The scope itself or the child of it that a path lies in; `None` for a path outside it.
    fn branch<'p>(&self, path: &'p str) -> Option<&'p str> {
        match path.strip_prefix(self.scope)? {
            "" => Some(path),
            rest => {
                let name = rest.strip_prefix('/')?.split('/').next()?;
                Some(&path[..self.scope.len() + 1 + name.len()])
            }
        }
    }

    /// The groups that cost something in a span, whose times are rounded down to the minute; to 28 digits.
    pub fn sums(
        &self,
        by: &Grouping,
        span: (LogTime, LogTime),
    ) -> Result<BTreeMap<Group, Decimal>, ProjectionError> {
        Ok(self.exact_sums(by, span)?.into_iter().map(|(group, sum)| (group, sum.approximate())).collect())
    }

    #[doc(hidden)]
    pub fn exact_sums(
        &self,
        by: &Grouping,
        (from, to): (LogTime, LogTime),
    ) -> Result<BTreeMap<Group, Sum>, ProjectionError> {
        let mut sums: BTreeMap<Group, Sum> = BTreeMap::new();
        if from / MINUTE >= to / MINUTE {
            return Ok(sums);
        }
        self.views.try_scan(&key(SUMS, &[from / MINUTE]), &key(SUMS, &[to / MINUTE]), |key, value| {
            let stretch = number_in(key, 1)?;
            for mut sum in local::message::<storage::CostSums>(WHAT, value)?.sums {
                let path = self.heir(sum.scope, stretch);
                let Some(branch) = path.as_deref().and_then(|path| self.branch(path)) else { continue };
                let group = match by {
                    Grouping::Scope => Group::Named(branch.to_owned()),
                    Grouping::Resource => Group::Priced(sum.priced_id.map(ResourceId)),
                    Grouping::Consumer => Group::Named(sum.consumer),
                    Grouping::Label(label) => Group::Named(sum.labels.remove(label).unwrap_or_default()),
                };
                *sums.entry(group).or_default() +=
                    Sum::parse(&sum.cost).ok_or_else(|| Corrupt::new(WHAT, "a cost is no number"))?;
            }
            Ok(true)
        })?;
        sums.retain(|_, cost| !cost.is_zero());
        Ok(sums)
    }
}
