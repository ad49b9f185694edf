//! Costs: spending of `cost_usd`, by minute, scope, priced resource, unit price, consumer and labels.
//!
//! | key | value |
//! |---|---|
//! | 0; minute, 8 bytes; first revision of the stretch, 8 bytes; page, 8 bytes | `CostSums` |
//! | 1; revision, 8 bytes | `ScopeMoved`; a deleted scope has no `to` |
//! | 2; hold, 8 bytes | `CostSum` with the labels of a live hold |
//! | 3; path, with 1 for `/`; 0; a [`Slot`](slot::Slot); `CostSum` without scope and figures | cost, quantity and credits, as text |
//! | 4 | `UpkeepCursor` of `index` |
//! | 5; tree; 0; label | the cardinality sketch of `aggregate` |
//!
//! Sums are append-only and keep the path that their scope had at the time. Each sum covers one *stretch* of events,
//! which ends at a flush, a scope move or a scope deletion. No move or deletion falls inside a stretch, so `report`
//! finds a sum's current path by replaying those that follow the first revision of its stretch. From cluster version 14
//! on they stay only until `index` has merged them.

mod aggregate;
mod figures;
mod index;
mod lines;
mod moves;
mod report;
mod slot;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use quorate_codec::event::stored::Happened;
use quorate_codec::{Corrupt, local};
use quorate_ledger::money::COST;
use quorate_ledger::{HoldId, LogTime, Revision};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use quorate_store::Space;

#[doc(hidden)]
pub use self::figures::Figures;
use self::lines::Article;
#[doc(hidden)]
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

/// What is summed together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    scope: String,
    article: Article,
    consumer: String,
    labels: Labels,
}

impl Item {
    fn encode(self, figures: &Figures) -> storage::CostSum {
        let (Self { scope, article, consumer, labels }, [cost, quantity, credits_paid]) =
            (self, figures.texts());
        let (priced_id, price) = match article {
            Article::Priced(resource, price) => (Some(resource), price),
            Article::Direct | Article::Debt => (None, None),
        };
        let unit_price = price.map(|price| price.to_string()).unwrap_or_default();
        let debt = article == Article::Debt;
        storage::CostSum {
            scope,
            priced_id,
            consumer,
            labels,
            cost,
            unit_price,
            quantity,
            credits_paid,
            debt,
            omitted: Vec::new(),
        }
    }
}

/// The fold.
#[derive(Debug, Default)]
pub struct Costs {
    /// By the number of a resource, whether it is `cost_usd`, once an event has told. Numbers are never reused.
    is_cost: Vec<Option<bool>>,
    /// By minute and stretch.
    sums: BTreeMap<(u64, Revision), BTreeMap<Item, Figures>>,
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

    /// Decodes an event in full only if it may concern `cost_usd`.
    fn fold_spend(
        &mut self,
        event: &Folded<'_>,
        hold: Option<HoldId>,
        consumer: &[u8],
    ) -> Result<(), Corrupt> {
        let is_other = |resource: u32| self.is_cost.get(resource as usize) == Some(&Some(false));
        if event.touched.iter().all(|touched| is_other(touched.resource)) {
            return Ok(());
        }
        let message = v1::Event::decode(event.bytes).map_err(|error| Corrupt::new(WHAT, error))?;
        for touched in &message.touched {
            let resource = touched.resource_id as usize;
            self.is_cost.resize(self.is_cost.len().max(resource + 1), None);
            self.is_cost[resource] = Some(touched.resource == COST);
        }
        if let Some(Body::Reserved(reserved)) = &message.body
            && !reserved.labels.is_empty()
            && reserved.lines.iter().any(|line| line.resource == COST)
        {
            self.labels.insert(reserved.hold_id, reserved.labels.clone());
            self.changed_holds.insert(reserved.hold_id);
        }
        let told = match &message.body {
            Some(Body::Reserved(body)) => Some(&body.labels),
            Some(Body::Consumed(body)) => Some(&body.labels),
            Some(Body::Refunded(body)) => Some(&body.labels),
            _ => message.cost.as_ref().map(|cost| &cost.labels),
        };
        let labels = told.filter(|labels| !labels.is_empty()).or_else(|| self.labels.get(&hold?));
        let all = lines::of(&message, !matches!(event.happened, Happened::Other))?.into_iter();
        for (origin, ((scope, article), figures)) in
            all.flat_map(|(origin, lines)| std::iter::repeat(origin).zip(lines))
        {
            let minute = origin.map_or_else(|| spent_at(&message), |(date, _)| date) / MINUTE;
            let pricing = origin
                .into_iter()
                .flat_map(|(_, labels)| labels.clone())
                .filter(|(_, value)| !value.is_empty());
            let item = Item {
                scope: scope.to_owned(),
                article,
                consumer: String::from_utf8_lossy(consumer).into_owned(),
                labels: labels.cloned().into_iter().flatten().chain(pricing).collect(),
            };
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

/// The time at which reports date the cost of an event.
fn spent_at(event: &v1::Event) -> LogTime {
    match &event.body {
        Some(Body::Accrued(accrued)) => accrued.through_ms.saturating_sub(1),
        Some(Body::Refunded(refund)) if refund.spent_at_ms > 0 => refund.spent_at_ms.min(event.log_time_ms),
        _ => event
            .itemization
            .as_ref()
            .map(|it| it.spent_at_ms)
            .filter(|ms| *ms > 0)
            .unwrap_or(event.log_time_ms),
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
            let mut sums = sums.into_iter().map(|(item, figures)| item.encode(&figures)).peekable();
            let mut page = 0;
            while sums.peek().is_some() {
                let record = storage::CostSums { sums: sums.by_ref().take(PAGE).collect() };
                batch.put_message(&key(SUMS, &[minute, stretch, page]), &record);
                page += 1;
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
