//! Read models: what is made of the event stream besides the state itself.
//!
//! Each projection is one module: what it keeps, how it folds an event, and how it answers. It has a
//! revision of its own up to which it is written, and fills itself from old events; one whose form has
//! changed is made anew. What they keep lies in the state store, so a snapshot brings it along.
//!
//! | file | subject |
//! |---|---|
//! | `runner` | folds events into all projections, and writes what they made of them |
//! | `seed` | a projection that is rebuilt in memory, from the archive |
//! | `views` | what a projection reads and writes |
//! | `upkeep` | roll-ups and pruning in the background |
//! | `backlog` | what happened to accounts and is not yet in their own records |
//! | `proofs` | the Merkle tree over the events |
//! | `usage` | what was taken over time |
//! | `history` | the events of a quota, a hold, a job |
//! | `holders` | who takes how much |
//! | `denials` | what was not carried out, and why |
//! | `costs` | what was spent, and on what |
//!
//! The ledger waits for nothing here: events are folded after they were written. It knows nothing of Raft,
//! threads, or who asks.

mod backlog;
pub mod costs;
pub mod denials;
pub mod history;
pub mod holders;
pub mod proofs;
pub mod runner;
pub mod seed;
#[cfg(test)]
mod tests;
pub mod upkeep;
pub mod usage;
pub mod views;

use std::sync::Arc;

use bytes::Bytes;
use quorate_base::planted::{Bug, planted};
use quorate_codec::Corrupt;
use quorate_codec::event::stored::{Happened, Touched};
use quorate_ledger::{LogTime, Revision, State};
use quorate_store::{Batch, Space, StateStore, StoreError};
use views::{ViewBatch, Views};

/// A projection could not go on: a fault of this node.
#[derive(Debug, thiserror::Error)]
pub enum ProjectionError {
    /// The engine failed.
    #[error("{0}")]
    Store(#[from] StoreError),
    /// What is stored cannot be understood.
    #[error("{0}; this node's data is damaged: replace the node")]
    Corrupt(#[from] Corrupt),
}

/// What a projection is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct About {
    /// What people call it.
    pub name: &'static str,
    /// What it is for, in a line.
    pub purpose: &'static str,
    /// Where it keeps its records. In another place they are not found: then it needs another version.
    pub space: Space,
    /// The first byte of their keys. Never changed, never reused.
    pub number: u8,
    /// Of the form of its records. What has another version is made anew.
    pub version: u32,
    /// Whether it would be wrong, or know less than it knew, if it was made anew of the events that are left
    /// when old ones were removed.
    pub needs_all_events: bool,
}

/// An event on its way into projections.
pub struct Folded<'a> {
    /// In full, which is what is proven.
    pub bytes: &'a [u8],
    /// Its position.
    pub revision: Revision,
    /// When it was decided.
    pub time: LogTime,
    /// What it touched.
    pub touched: &'a [Touched<'a>],
    /// What was decided.
    pub happened: Happened<'a>,
}

/// A fold of the event stream.
pub trait Projection: Send {
    /// What it is.
    fn about(&self) -> About;

    /// Takes up what is written; all that was folded and not written is forgotten.
    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError>;

    /// Looks at what it has of the next events, of all of them at once: the processor then waits for memory once, and
    /// not for each event. Changes nothing.
    fn warm(&self, _events: &[Folded<'_>]) {}

    /// How many records it has in memory, about, that are not written yet.
    fn records(&self) -> usize;

    /// Folds the next event.
    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError>;

    /// Adds what changed since the last time to a batch that will be written.
    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError>;

    /// Adds one step of background work to a batch that may not be written.
    fn upkeep(
        &mut self,
        _views: &Views<'_>,
        _batch: &mut ViewBatch<'_>,
        _upkeep: &upkeep::Upkeep,
    ) -> Result<(), ProjectionError> {
        Ok(())
    }

    /// Clears what is written so that it can be made anew from the events after `horizon`, which are all that
    /// are sure to be there. Returns the revision it has come to afterwards.
    fn clear(
        &mut self,
        _views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        horizon: Revision,
    ) -> Result<Revision, ProjectionError> {
        if !planted(Bug::RebuildOnTop) {
            batch.clear();
        }
        Ok(horizon)
    }

    /// What fills it in place of `clear`, when it has no records or they are behind the removed events.
    fn migration(&self) -> Option<costs::migration::Migration> {
        None
    }
}

/// All projections.
pub fn all() -> Vec<Box<dyn Projection>> {
    all_keeping(usage::Retention::default(), costs::LabelSettings::default())
}

/// The last event that every projection in a store has folded. The source of a migration counts too, since the previous
/// release would resume it.
pub fn least_revision(store: &dyn quorate_store::Read) -> Result<Revision, ProjectionError> {
    let source = Views::new(store, costs::migration::SOURCE).revision()?;
    all().iter().try_fold(source.unwrap_or(Revision::MAX), |least, projection| {
        Ok(least.min(Views::new(store, projection.about()).revision()?.unwrap_or(0)))
    })
}

pub fn all_keeping(retention: usage::Retention, labels: costs::LabelSettings) -> Vec<Box<dyn Projection>> {
    vec![
        Box::<proofs::Proofs>::default(),
        Box::new(usage::Usage::keeping(retention)),
        Box::<history::History>::default(),
        Box::<holders::Holders>::default(),
        Box::<denials::Denials>::default(),
        Box::new(costs::Costs::new(labels)),
    ]
}

/// A scope and a resource, by their numbers.
type Account = (u32, u32);

/// One of so many places for a number of which there are many in a row, and a resource.
#[inline]
fn place_among(places: usize, (number, resource): (u32, u32)) -> usize {
    (number ^ resource.wrapping_mul(0x9E37_79B1)) as usize % places
}

/// Where events come from and views go.
pub trait Journal: Send + Sync + 'static {
    /// Raised when everything is replaced.
    fn generation(&self) -> u64;

    /// The last event there is.
    fn head(&self) -> Revision;

    /// How many scopes there are.
    fn scopes(&self) -> usize;

    /// Shows the state, which may be ahead of `head`. The ledger waits meanwhile.
    fn with_state(&self, read: &mut dyn FnMut(&State));

    /// Events up to here may be removed at any time.
    fn let_go(&self) -> Revision;

    /// Events up to here are not stored any more.
    fn horizon(&self) -> Result<Revision, StoreError>;

    /// Visits the event blocks from the one with an event on until `visit` returns false. They come as they are stored.
    fn blocks(&self, from: Revision, visit: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), StoreError>;

    /// The blocks of some of the newest events from a revision on, until they have so many bytes, if they
    /// need not be read. They are given once, and may be abridged.
    fn fresh(&self, from: Revision, bytes: usize) -> Vec<Bytes>;

    /// Writes views made from a generation; see [`Written`].
    fn write(&self, generation: u64, batch: Batch) -> Result<Written, StoreError>;

    /// Where views are read.
    fn store(&self) -> &Arc<dyn StateStore>;
}

/// What became of a batch of views.
#[derive(Debug)]
pub enum Written {
    /// It is written.
    Done,
    /// Nothing was written: try again later.
    Busy(Batch),
    /// Nothing was written: everything was replaced.
    Gone,
}
