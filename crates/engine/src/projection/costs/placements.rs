//! Where each scope stood when it was charged: its lineage and its name.
//!
//! Sums are stored by lineage, so a move rewrites nothing. The first charge after a move records a new placement. A report
//! reads the sums of all placements of its scope, and a refund goes to the placement of its charge.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;

use quorate_codec::local;
use quorate_ledger::{Revision, ScopeId};
use quorate_proto::storage::v1::CostPlacement;
use rustc_hash::FxBuildHasher;

use super::{PLACEMENTS, WHAT, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// The ids from a root down to a scope.
pub(super) type Lineage = Vec<ScopeId>;

pub(super) fn lineage_of(placement: &CostPlacement) -> Lineage {
    placement.lineage.iter().copied().map(ScopeId).collect()
}

fn key_of(scope: ScopeId, since: Revision) -> Vec<u8> {
    key(PLACEMENTS, &[scope.0.into(), since])
}

/// The written placements of a scope, oldest first.
pub(super) fn all_of(views: &Views<'_>, scope: ScopeId) -> Result<Vec<CostPlacement>, ProjectionError> {
    let mut all = Vec::new();
    views.try_scan(&key_of(scope, 0), &key_of(scope, Revision::MAX), |_, value| {
        all.push(local::message(WHAT, value)?);
        Ok(true)
    })?;
    Ok(all)
}

#[derive(Default)]
pub(super) struct Placements {
    /// By scope id, the hash of its newest placement; 0 if that is not known.
    newest: Vec<u64>,
    /// The scopes from this id on had no placement when the projection was loaded.
    loaded_below: usize,
    unwritten: BTreeMap<(ScopeId, Revision), CostPlacement>,
}

impl Placements {
    pub(super) fn load(views: &Views<'_>) -> Result<Self, ProjectionError> {
        let last = views.last(&[PLACEMENTS], &[PLACEMENTS + 1])?;
        let end = last.map(|(key, _)| number_in(&key, 0)).transpose()?.map_or(0, |scope| scope + 1);
        let loaded_below = usize::try_from(end).unwrap_or_default();
        Ok(Self { newest: vec![0; loaded_below], loaded_below, unwritten: BTreeMap::new() })
    }

    pub(super) fn records(&self) -> usize {
        self.unwritten.len()
    }

    /// How many scopes the ledger had when the newest of the charged scopes was created.
    pub(super) fn scopes(&self) -> u64 {
        self.newest.len() as u64
    }

    /// Records where a charged scope and its ancestors stand.
    pub(super) fn note(
        &mut self,
        views: &Views<'_>,
        revision: Revision,
        path: &str,
        lineage: &[ScopeId],
    ) -> Result<(), ProjectionError> {
        for (depth, (name, scope)) in path.split('/').zip(lineage).enumerate() {
            let (lineage, index) = (&lineage[..=depth], scope.0 as usize);
            let hash = FxBuildHasher.hash_one((lineage, name)) | 1;
            self.newest.resize(self.newest.len().max(index + 1), 0);
            let known = std::mem::replace(&mut self.newest[index], hash);
            if known == hash {
                continue;
            }
            let placement =
                CostPlacement { lineage: lineage.iter().map(|scope| scope.0).collect(), name: name.into() };
            let may_be_stored = known == 0 && index < self.loaded_below;
            if !may_be_stored || self.at(views, *scope, revision)?.as_ref() != Some(&placement) {
                self.unwritten.insert((*scope, revision), placement);
            }
        }
        Ok(())
    }

    /// The placement of the last charge of a scope up to a revision.
    pub(super) fn at(
        &self,
        views: &Views<'_>,
        scope: ScopeId,
        revision: Revision,
    ) -> Result<Option<CostPlacement>, ProjectionError> {
        if let Some((_, placement)) = self.unwritten.range((scope, 0)..=(scope, revision)).next_back() {
            return Ok(Some(placement.clone()));
        }
        let written = views.last(&key_of(scope, 0), &key_of(scope, revision + 1))?;
        Ok(written.map(|(_, value)| local::message(WHAT, &value)).transpose()?)
    }

    pub(super) fn write(&mut self, batch: &mut ViewBatch<'_>) {
        for ((scope, since), placement) in std::mem::take(&mut self.unwritten) {
            batch.put_message(&key_of(scope, since), &placement);
        }
    }
}
