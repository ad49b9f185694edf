//! Fills a projection that has no usable records. If events are gone, it takes over the sums of storage formats 13 to 16.
//!
//! | key in the source | value |
//! |---|---|
//! | 0; minute, 8 bytes; revision, 8 bytes; page, 8 bytes | `CostSums`, with the paths of that revision |
//! | 1; revision, 8 bytes | `ScopeMoved`; a deleted scope has no `to` |
//! | 2; hold, 8 bytes | `CostSum` with the labels of a live hold |
//! | 3; path, with 1 for `/`; 0; minute, 8 bytes; `CostSum` with the labels | cost, quantity and credits, as text |
//! | 3; path; 0; minute, 8 bytes; 0; a number, 8 bytes | `CostPack` |
//! | 3; path; 0; a byte other than 0; … | an aggregate, which repeats the above |
//! | 4 | `UpkeepCursor`, whose revision is that of the paths under 3 |
//!
//! The sums are placed in the tree as it is at the migration, as reports of those formats showed them. The source stays until
//! the cluster is at [`SOLE_FORMAT_SINCE`], because a node of the previous release may still get this store.

use std::collections::{BTreeMap, HashMap};

use prost::Message as _;
use quorate_codec::event::stored::{Happened, Stored};
use quorate_codec::{Corrupt, block, local};
use quorate_ledger::value::Sum;
use quorate_ledger::value::version::Version;
use quorate_ledger::{Revision, ScopeId, State};
use quorate_proto::storage::v1::{CostHold, CostPack, CostSum, CostSums, UpkeepCursor};
use quorate_proto::v1;
use quorate_store::Batch;

use super::labels::{Cardinality, Label};
use super::periods::Expired;
use super::{
    ABOUT, Article, CONSUMER, Costs, EXPIRED, Figures, LabelSettings, MIGRATED, SOLE_FORMAT_SINCE, WHAT,
    ancestors, budgets_of, figures, lines, number_in, parent,
};
use crate::projection::upkeep::Page;
use crate::projection::views::{ViewBatch, Views};
use crate::projection::{About, Journal, Projection as _, ProjectionError};

pub(in crate::projection) const SOURCE: About = About { number: 0x15, version: 1, ..ABOUT };

const UNINDEXED: u8 = 0;
const MOVES: u8 = 1;
const HOLDS: u8 = 2;
const INDEX: u8 = 3;
const CURSOR: u8 = 4;

pub(super) fn remove_source(
    views: &Views<'_>,
    batch: &mut ViewBatch<'_>,
    version: Version,
) -> Result<(), ProjectionError> {
    if version >= SOLE_FORMAT_SINCE && views.of(SOURCE).revision()?.is_some() {
        batch.of(SOURCE).clear();
    }
    Ok(())
}

/// By the path that was left: when, in ascending order, and for which path. That is empty for a deletion.
#[derive(Default)]
struct Moves(BTreeMap<String, Vec<(Revision, String)>>);

impl Moves {
    fn add(&mut self, revision: Revision, from: String, to: String) {
        self.0.entry(from).or_default().push((revision, to));
    }

    /// Adds the moves of the events after one revision and up to another.
    fn add_events(
        &mut self,
        journal: &dyn Journal,
        after: Revision,
        through: Revision,
    ) -> Result<(), ProjectionError> {
        let mut add_block = |stored: &[u8]| {
            for event in block::events(&block::in_full(stored)?)? {
                let event = Stored::new(event)?;
                match event.happened()? {
                    _ if event.revision > through => return Ok(false),
                    _ if event.revision <= after => {}
                    Happened::ScopeMoved(moved) => self.add(event.revision, moved.from, moved.to),
                    Happened::ScopeDeleted(deleted) => self.add(event.revision, deleted.path, String::new()),
                    _ => {}
                }
            }
            Ok::<_, Corrupt>(true)
        };
        let mut result = Ok(true);
        journal.blocks(after + 1, &mut |stored| {
            result = add_block(stored);
            result == Ok(true)
        })?;
        Ok(result.map(drop)?)
    }

    /// The present path of what was spent at a path and a revision; `None` if its tree was deleted.
    fn follow(&self, mut path: String, mut since: Revision) -> Option<String> {
        loop {
            let next = ancestors(&path).filter_map(|from| {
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

fn malformed() -> Corrupt {
    Corrupt::new(WHAT, "a sum of an earlier format is malformed")
}

/// A sum of the index. `tags` has its consumer and labels, and `figures` the rest.
fn indexed_sum(path: &str, tags: &[u8], figures: &[u8]) -> Option<CostSum> {
    let mut figures = str::from_utf8(figures).ok()?.splitn(3, ' ');
    let [cost, quantity, credits_paid] = [(); 3].map(|()| figures.next().unwrap_or_default().to_owned());
    Some(CostSum {
        scope: path.replace('\u{1}', "/"),
        cost,
        quantity,
        credits_paid,
        ..CostSum::decode(tags).ok()?
    })
}

/// The minute and the sums of a record of the index, without the first byte of its key.
fn indexed_sums(key: &[u8], value: &[u8]) -> Option<(u64, Vec<CostSum>)> {
    let (path, rest) = key.split_at(key.iter().position(|byte| *byte == 0)?);
    let (path, (minute, tags)) = (str::from_utf8(path).ok()?, rest[1..].split_first_chunk::<8>()?);
    let sums = match (minute, tags) {
        ([1..=u8::MAX, ..], _) => Vec::new(),
        (_, [0, ..]) => {
            let pack = local::message::<CostPack>(WHAT, value).ok()?;
            pack.sums.iter().map(|sum| indexed_sum(path, &sum.tags, &sum.figures)).collect::<Option<_>>()?
        }
        _ => vec![indexed_sum(path, tags, value)?],
    };
    Some((u64::from_be_bytes(*minute), sums))
}

enum Stage {
    Start,
    /// The tree is copied at the revision `through`, whose events may not be stored yet.
    Moves {
        through: Revision,
    },
    Sums {
        next_key: Vec<u8>,
    },
    Done,
}

/// The projection's revision is written last, so an interrupted migration starts over.
pub struct Migration {
    stage: Stage,
    costs: Costs,
    /// The projection folds the events after this one.
    revision: Revision,
    scopes: HashMap<String, ScopeId>,
    moves: Moves,
    /// The revision of the paths in the source's index.
    indexed_at: Revision,
    /// The minute after the last sum that was taken over.
    end_minute: u64,
}

impl Migration {
    pub(super) fn new(settings: LabelSettings) -> Self {
        Self {
            stage: Stage::Start,
            costs: Costs::new(settings),
            revision: 0,
            scopes: HashMap::new(),
            moves: Moves::default(),
            indexed_at: 0,
            end_minute: 0,
        }
    }

    /// The next batch, which must be written before the next step. After the last batch the projection has a revision.
    pub(in crate::projection) fn step(&mut self, journal: &dyn Journal) -> Result<Batch, ProjectionError> {
        let (views, mut batch) = (Views::new(&**journal.store(), ABOUT), Batch::default());
        let (source, mut part) = (views.of(SOURCE), ViewBatch::new(&mut batch, ABOUT));
        self.stage = match std::mem::replace(&mut self.stage, Stage::Done) {
            Stage::Start => self.start(journal, &source, &mut part)?,
            Stage::Moves { through } if journal.head() < through => Stage::Moves { through },
            Stage::Moves { through } => self.read_moves(journal, through, &source, &mut part)?,
            Stage::Sums { next_key } => {
                let page = Page::read(&source, &next_key, &[CURSOR])?;
                page.records.iter().try_for_each(|(key, value)| self.take_record(&views, key, value))?;
                self.costs.write(&views, &mut part)?;
                part.put(&[MIGRATED], self.end_minute.to_be_bytes().to_vec());
                if page.next.is_empty() { Stage::Done } else { Stage::Sums { next_key: page.next } }
            }
            Stage::Done => Stage::Done,
        };
        if matches!(self.stage, Stage::Done) {
            part.reached(self.revision);
        }
        Ok(batch)
    }

    fn start(
        &mut self,
        journal: &dyn Journal,
        source: &Views<'_>,
        batch: &mut ViewBatch<'_>,
    ) -> Result<Stage, ProjectionError> {
        let removed = journal.horizon()?;
        // The events tell more than the source: quantities, calls, and where a scope stood.
        let taken_over = source.revision()?.filter(|_| journal.let_go().max(removed) > 0);
        self.revision = taken_over.unwrap_or(0).max(removed);
        let mut stage = Stage::Done;
        journal.with_state(&mut |state: &State| {
            budgets_of(state).iter().for_each(|(id, name)| self.costs.budgets.register(*id, name));
            if taken_over.is_some() {
                let scopes = state.trees().flat_map(|root| state.subtree(root.id));
                self.scopes = scopes.map(|scope| (scope.path.to_string(), scope.id)).collect();
                stage = Stage::Moves { through: state.revision() };
            }
        });
        batch.clear();
        self.costs.budgets.write(batch);
        Ok(stage)
    }

    fn read_moves(
        &mut self,
        journal: &dyn Journal,
        through: Revision,
        source: &Views<'_>,
        batch: &mut ViewBatch<'_>,
    ) -> Result<Stage, ProjectionError> {
        tracing::info!(revision = self.revision, "migrating the sums of cost reports");
        source.try_scan(&[MOVES], &[MOVES + 1], |key, value| {
            let moved: v1::ScopeMoved = local::message(WHAT, value)?;
            self.moves.add(number_in(key, 0)?, moved.from, moved.to);
            Ok(true)
        })?;
        self.moves.add_events(journal, self.revision, through)?;
        let cursor: UpkeepCursor = source.message(&[CURSOR])?.unwrap_or_default();
        self.indexed_at = cursor.revision;
        batch.put_message(&[EXPIRED], &UpkeepCursor::from(Expired::from(cursor)));
        Ok(Stage::Sums { next_key: vec![UNINDEXED] })
    }

    fn take_record(&mut self, views: &Views<'_>, key: &[u8], value: &[u8]) -> Result<(), ProjectionError> {
        let (minute, paths_at, sums) = match key {
            [UNINDEXED, ..] => {
                (number_in(key, 0)?, number_in(key, 1)?, local::message::<CostSums>(WHAT, value)?.sums)
            }
            [INDEX, rest @ ..] => {
                let (minute, sums) = indexed_sums(rest, value).ok_or_else(malformed)?;
                (minute, self.indexed_at, sums)
            }
            [HOLDS, ..] => {
                let labels = local::message::<CostSum>(WHAT, value)?.labels;
                self.costs.holds.open(number_in(key, 0)?, CostHold { labels, ..CostHold::default() });
                return Ok(());
            }
            _ => return Ok(()),
        };
        sums.into_iter().try_for_each(|sum| self.take_sum(views, minute, paths_at, sum))
    }

    fn take_sum(
        &mut self,
        views: &Views<'_>,
        minute: u64,
        paths_at: Revision,
        sum: CostSum,
    ) -> Result<(), ProjectionError> {
        let Some(path) = self.moves.follow(sum.scope, paths_at) else { return Ok(()) };
        let lineage: Vec<_> = ancestors(&path).map_while(|path| self.scopes.get(path).copied()).collect();
        let Some(&tree) = lineage.first() else { return Ok(()) };
        self.end_minute = self.end_minute.max(minute + 1);
        let Costs { placements, census, increments, .. } = &mut self.costs;
        placements.note(views, 0, &path, &lineage)?;

        let consumer = [(CONSUMER, sum.consumer.as_str())].into_iter();
        let pairs = consumer.chain(sum.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let mut labels = Vec::new();
        for (name, value) in pairs.filter(|(_, value)| !value.is_empty()) {
            // The source kept every label permanently, unless the operator had it dropped.
            let most = if census.settings.drops(name) { Cardinality::Unique } else { Cardinality::Many };
            let cardinality = census.count(views, (tree, placements.scopes()), (name, value))?.min(most);
            labels.push(Label { name, value, cardinality });
        }
        let article = match sum.priced_id {
            Some(resource) => lines::priced(resource, &sum.unit_price)?,
            None if sum.debt => Article::Debt,
            None => Article::Direct,
        };
        let number =
            |text: &str| if text.is_empty() { Ok(Sum::ZERO) } else { Sum::parse(text).ok_or_else(malformed) };
        let (cost, quantity, credits_paid) =
            (number(&sum.cost)?, number(&sum.quantity)?, number(&sum.credits_paid)?);
        let line = (article, Figures { cost, quantity, credits_paid, ..Figures::default() });
        increments.add(minute, &lineage, &labels, &figures::encode([line].into_iter()));
        Ok(())
    }
}
