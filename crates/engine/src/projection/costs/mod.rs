//! Costs: spending of `cost_usd`, by minute, scope, priced resource, unit price, consumer and labels.
//!
//! | key | value |
//! |---|---|
//! | 0; minute, 8 bytes; first revision of the stretch, 8 bytes; page, 8 bytes | `CostSums` |
//! | 1; revision, 8 bytes | `ScopeMoved`; a deleted scope has no `to` |
//! | 2; hold, 8 bytes | `CostSum` with the labels of a live hold |
//! | 3; path, with 1 for `/`; 0; a [`Slot`](slot::Slot); `CostSum` without scope and figures | cost, quantity and credits, as text |
//! | 3; path; 0; a minute's slot; 0; a number, 8 bytes | `CostPack`, from cluster version 15 |
//! | 4 | `UpkeepCursor` of `index` |
//! | 5; tree; 0; label | the cardinality sketch of `aggregate` |
//!
//! Sums are append-only and keep the path that their scope had at the time. Each sum covers one *stretch* of events,
//! which ends at a flush, a scope move or a scope deletion. No move or deletion falls inside a stretch, so `report`
//! finds a sum's current path by replaying those that follow the first revision of its stretch. From cluster version 14
//! on they stay only until `index` has merged them.

mod aggregate;
mod event;
mod figures;
mod index;
mod lines;
mod moves;
mod record;
mod report;
mod slot;

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use prost::Message as _;
use quorate_codec::event::stored::Happened;
use quorate_codec::fields::Writer;
use quorate_codec::{Corrupt, block, local};
use quorate_ledger::money::COST;
use quorate_ledger::{HoldId, LogTime, Revision};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_store::Space;

use self::event::CostEvent;
pub use self::figures::Figures;
use self::lines::Article;
pub use self::report::Entry;
pub use self::report::{Group, Grouping, Report};
use super::upkeep::Upkeep;
use super::views::{ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError};

/// What it is.
pub const ABOUT: About = About {
    name: "costs",
    purpose: "what was spent of cost_usd, by minute, scope, resource, consumer and labels",
    space: Space::Views,
    number: 0x15,
    version: 1,
    needs_all_events: true,
};

/// The milliseconds that are summed together.
pub const MINUTE: LogTime = 60_000;

const WHAT: &str = "a record of costs";

const SUMS: u8 = 0;
const MOVES: u8 = 1;
const HOLDS: u8 = 2;
const INDEX: u8 = 3;
const CURSOR: u8 = 4;
const SKETCHES: u8 = 5;

/// Most sums of one record.
const PAGE: usize = if cfg!(test) { 2 } else { 256 };

type Labels = BTreeMap<String, String>;

fn key(kind: u8, numbers: &[u64]) -> Vec<u8> {
    std::iter::once(kind).chain(numbers.iter().flat_map(|number| number.to_be_bytes())).collect()
}

/// One of the numbers of a key.
fn number_in(key: &[u8], position: usize) -> Result<u64, Corrupt> {
    let bytes = key.get(1 + 8 * position..).and_then(<[u8]>::first_chunk);
    bytes.copied().map(u64::from_be_bytes).ok_or_else(|| Corrupt::new(WHAT, "its key is too short"))
}

fn parent(path: &str) -> Option<&str> {
    path.rsplit_once('/').map(|(parent, _)| parent)
}

/// A `CostSum` without figures, by which sums are told apart.
fn item(scope: &str, article: Article, consumer: &[u8], labels: &Labels) -> Vec<u8> {
    let mut item = Vec::with_capacity(64);
    let mut fields = Writer(&mut item);
    fields.text(1, scope);
    if let Article::Priced(resource, _) = article {
        prost::encoding::uint32::encode(2, &resource, fields.0);
    }
    fields.text(3, &String::from_utf8_lossy(consumer));
    fields.labels(4, labels.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    if let Article::Priced(_, Some(price)) = article {
        fields.decimal(6, price);
    }
    fields.number(9, article == Article::Debt);
    item
}

/// The fold.
#[derive(Debug, Default)]
pub struct Costs {
    /// By the number of a resource, whether it is `cost_usd`, once an event has told. Numbers are never reused.
    is_cost: Vec<Option<bool>>,
    /// By minute and stretch.
    sums: BTreeMap<(u64, Revision), IndexMap<Vec<u8>, Figures>>,
    items: usize,
    stretch: Option<Revision>,
    /// Before the first sum, moves have nothing to take along.
    has_sums: bool,
    moves: Vec<(Revision, v1::ScopeMoved)>,
    /// Of live holds with a line of `cost_usd`: their later events have no labels.
    labels: BTreeMap<HoldId, Labels>,
    changed_holds: BTreeSet<HoldId>,
    index_resume: Vec<u8>,
    drop_labels: Vec<String>,
}

impl Costs {
    /// Its roll-ups drop these labels.
    pub(super) fn dropping(labels: &[String]) -> Self {
        Self { drop_labels: labels.to_vec(), ..Self::default() }
    }

    fn note_move(&mut self, revision: Revision, from: &str, to: &str) {
        if self.has_sums {
            self.stretch = None;
            self.moves
                .push((revision, v1::ScopeMoved { from: from.into(), to: to.into(), ..Default::default() }));
        }
    }

    /// Decodes an event only if it concerns `cost_usd`.
    fn fold_spend(
        &mut self,
        event: &Folded<'_>,
        hold: Option<HoldId>,
        consumer: &[u8],
    ) -> Result<(), Corrupt> {
        let is_cost = |known: &[Option<bool>], resource: u32| known.get(resource as usize).copied().flatten();
        if event.touched.iter().any(|touched| is_cost(&self.is_cost, touched.resource).is_none()) {
            for touched in block::event(event.bytes)?.touched {
                let resource = touched.resource_id as usize;
                self.is_cost.resize(self.is_cost.len().max(resource + 1), None);
                self.is_cost[resource] = Some(touched.resource == COST);
            }
        }
        let is_cost = |resource| is_cost(&self.is_cost, resource) == Some(true);
        let accounts = event.touched.iter().filter(|touched| is_cost(touched.resource));
        let accounts: Vec<_> = accounts.map(lines::Account::of).collect::<Result<_, _>>()?;
        if accounts.is_empty() {
            return Ok(());
        }
        let message = CostEvent::decode(event.bytes).map_err(|error| Corrupt::new(WHAT, error))?;
        if let Some(reserved) = &message.reserved
            && !reserved.labels.is_empty()
            && reserved.lines.iter().any(|line| is_cost(line.resource_id))
        {
            self.labels.insert(reserved.hold_id, reserved.labels.clone());
            self.changed_holds.insert(reserved.hold_id);
        }
        if !message.moves_cost() && accounts.iter().all(|account| account.used_change.is_zero()) {
            return Ok(());
        }
        let told = message.labels();
        let labels = hold.filter(|_| told.is_empty()).and_then(|hold| self.labels.get(&hold)).unwrap_or(told);
        let all = lines::of(&message, &accounts, !matches!(event.happened, Happened::Other))?.into_iter();
        for (origin, ((scope, article), figures)) in
            all.flat_map(|(origin, lines)| std::iter::repeat(origin).zip(lines))
        {
            let minute = origin.map_or_else(|| message.spent_at(event.time), |(date, _)| date) / MINUTE;
            let with_pricing = origin.map(|(_, pricing)| {
                let pricing = pricing.clone().into_iter().filter(|(_, value)| !value.is_empty());
                labels.clone().into_iter().chain(pricing).collect()
            });
            let item = item(scope, article, consumer, with_pricing.as_ref().unwrap_or(labels));
            let stretch = *self.stretch.get_or_insert(event.revision);
            let sum = self.sums.entry((minute, stretch)).or_default().entry(item).or_insert_with(|| {
                self.items += 1;
                Figures::default()
            });
            *sum += figures;
            self.has_sums = true;
        }
        Ok(())
    }
}

impl Projection for Costs {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        let has = |kind: u8| views.last(&[kind], &[kind + 1]).map(|last| last.is_some());
        *self = Self { has_sums: has(INDEX)? || has(SUMS)?, ..Self::dropping(&self.drop_labels) };
        views.try_scan(&[HOLDS], &[HOLDS + 1], |key, value| {
            self.labels.insert(number_in(key, 0)?, local::message::<storage::CostSum>(WHAT, value)?.labels);
            Ok(true)
        })
    }

    fn records(&self) -> usize {
        self.items + self.moves.len() + self.changed_holds.len()
    }

    fn fold(&mut self, _: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        match &event.happened {
            Happened::ScopeMoved(moved) => self.note_move(event.revision, &moved.from, &moved.to),
            Happened::ScopeDeleted(deleted) => self.note_move(event.revision, &deleted.path, ""),
            Happened::Reserved(origin) | Happened::Spent(origin) => {
                self.fold_spend(event, None, origin.consumer)?;
            }
            Happened::Changed(hold, origin) => self.fold_spend(event, Some(*hold), origin.consumer)?,
            Happened::Closed(hold, origin) => {
                self.fold_spend(event, Some(*hold), origin.consumer)?;
                if self.labels.remove(hold).is_some() {
                    self.changed_holds.insert(*hold);
                }
            }
            // A new credit pays debt.
            Happened::Other => self.fold_spend(event, None, &[])?,
            _ => {}
        }
        Ok(())
    }

    fn upkeep(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        upkeep: &Upkeep,
    ) -> Result<(), ProjectionError> {
        index::Indexer::step(views, batch, &mut self.index_resume, upkeep, &self.drop_labels)
    }

    fn write(&mut self, _: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        (self.items, self.stretch) = (0, None);
        for ((minute, stretch), sums) in std::mem::take(&mut self.sums) {
            let mut sums: Vec<_> = sums.iter().collect();
            // The index merges neighbours faster.
            sums.sort_unstable_by_key(|(item, _)| *item);
            for (page, sums) in (0..).zip(sums.chunks(PAGE)) {
                batch.put_fields(&key(SUMS, &[minute, stretch, page]), |record| {
                    for (item, figures) in sums {
                        record.message(1, |sum| {
                            sum.0.extend_from_slice(item);
                            figures.write(sum);
                        });
                    }
                });
            }
        }
        for (revision, moved) in self.moves.drain(..) {
            batch.put_message(&key(MOVES, &[revision]), &moved);
        }
        for hold in std::mem::take(&mut self.changed_holds) {
            let key = key(HOLDS, &[hold]);
            match self.labels.get(&hold).cloned() {
                Some(labels) => batch.put_message(&key, &storage::CostSum { labels, ..Default::default() }),
                None => batch.delete(&key),
            }
        }
        Ok(())
    }
}
