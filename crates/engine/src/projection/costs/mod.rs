//! Costs: the use of every budget and its cost, by period, scope and labels.
//!
//! A charge increments the total of its scope and of each ancestor, for its minute, hour, day and month. The store adds the
//! increments up, so a flush reads no sum, and nothing is aggregated later. A report reads the fewest periods that make up
//! its span, and only the totals of its own scope, or of the children if it groups by scope.
//!
//! A label with many values would make the totals as large as their input. The totals omit such a label, and the scope that
//! was charged gets a second sum with it. See [`labels::Cardinality`].
//!
//! | key | value |
//! |---|---|
//! | 0 to 4; see `sums` | counters; see `figures` |
//! | 5; hold, 8 bytes | `CostHold` |
//! | 6; scope, 8 bytes; revision, 8 bytes | `CostPlacement` |
//! | 7; root, 8 bytes; label | the number of its values, 8 bytes |
//! | 8; root, 8 bytes; label; 0; value | nothing |
//! | 9 | `UpkeepCursor`: how far the sums have expired |
//! | 10 | the minute after the last migrated sum, 8 bytes |
//! | 11; budget, 8 bytes | 1 for `cost_usd`, or else 0 |

mod budgets;
mod event;
mod figures;
mod holds;
mod labels;
mod lines;
pub(super) mod migration;
mod periods;
mod placements;
mod report;
mod sums;

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_base::planted::{Bug, planted};
use quorate_codec::event::stored::Happened;
use quorate_codec::{Corrupt, keys};
use quorate_ledger::value::version::Version;
use quorate_ledger::{HoldId, LogTime, Revision, ScopeId};
use quorate_proto::storage::v1::{CostHold, UpkeepCursor};
use quorate_proto::v1;
use quorate_store::Space;

use self::budgets::{Budgets, budgets_of};
use self::event::CostEvent;
pub use self::figures::{Article, Figures};
use self::holds::Holds;
pub use self::labels::{CONSUMER, LabelSettings};
use self::labels::{Census, Label};
use self::lines::{Accounts, Lines};
use self::migration::Migration;
use self::periods::{Expired, Grain};
use self::placements::{Lineage, Placements};
pub use self::report::{Entry, Query, Report};
use self::sums::Increments;
use super::upkeep::Upkeep;
use super::views::{ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError};

/// What it is.
pub const ABOUT: About = About {
    name: "costs",
    purpose: "the use and the cost of every budget, by period, scope, consumer and labels",
    space: Space::Views,
    number: 0x16,
    version: 1,
    needs_all_events: true,
};

/// The milliseconds that are summed together.
pub const MINUTE: LogTime = 60_000;

/// From this cluster version on, no node can need the sums in the format of the previous release.
pub const SOLE_FORMAT_SINCE: Version = 17;

const WHAT: &str = "a record of costs";

const UNIQUE_SUMS: u8 = 4;
const HOLDS: u8 = 5;
const PLACEMENTS: u8 = 6;
const LABEL_COUNTS: u8 = 7;
const LABEL_VALUES: u8 = 8;
const EXPIRED: u8 = 9;
const MIGRATED: u8 = 10;
const BUDGETS: u8 = 11;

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

/// The paths from the root down to a scope.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end]).chain([path])
}

fn expired(views: &Views<'_>) -> Result<Expired, ProjectionError> {
    Ok(views.message::<UpkeepCursor>(&[EXPIRED])?.unwrap_or_default().into())
}

fn first_unmigrated_minute(views: &Views<'_>) -> Result<u64, ProjectionError> {
    Ok(views.get(&[MIGRATED])?.and_then(|bytes| keys::number(&bytes)).unwrap_or(0))
}

/// The first minute of the first month that has a sum.
fn first_month(views: &Views<'_>) -> Result<Option<u64>, ProjectionError> {
    let mut first = None;
    views.try_scan(&[Grain::Month as u8], &[Grain::Month as u8 + 1], |key, _| {
        first = Some(number_in(key, 0)?);
        Ok(false)
    })?;
    Ok(first)
}

/// The fold.
#[derive(Default)]
pub struct Costs {
    budgets: Budgets,
    holds: Holds,
    placements: Placements,
    census: Census,
    increments: Increments,
    /// The id of a request and the cost that it reported, for its later events. Only the first has the command.
    stated_cost: (Vec<u8>, String),
}

impl Costs {
    pub(super) fn new(settings: LabelSettings) -> Self {
        Self { census: Census::new(settings), ..Self::default() }
    }

    /// `consumer` is `None` for an event that is no spend. Such an event may change counters too, but can only pay debt.
    fn fold_event(
        &mut self,
        views: &Views<'_>,
        event: &Folded<'_>,
        hold: Option<HoldId>,
        consumer: Option<&[u8]>,
    ) -> Result<(), ProjectionError> {
        let budgets = || event.touched.iter().filter(|touched| self.budgets.contains(touched.resource));
        // A spend may begin with the event that creates its scope.
        if consumer.is_some() && budgets().next().is_none() {
            return Ok(());
        }
        let mut message = CostEvent::decode(event.bytes).map_err(|error| Corrupt::new(WHAT, error))?;
        if let Some(command) = message.command.take() {
            self.stated_cost = (message.request_id.clone(), command.into_cost());
        }
        let mut hold = hold;
        if let Some(reserved) = message.reserved.take()
            && reserved.lines.iter().any(|line| self.budgets.contains(line.resource_id))
        {
            let reported_cost = message.itemization.reported.base.clone();
            self.holds.open(reserved.hold_id, CostHold { labels: reserved.labels, reported_cost });
            hold = Some(reserved.hold_id);
        }
        if !message.moves_cost() && budgets().all(|touched| touched.used_change.is_zero()) {
            return Ok(());
        }
        let Self { budgets, holds, placements, census, increments, stated_cost } = self;
        let hold = hold.and_then(|id| holds.get(id));
        let (labels, reported_cost) = (message.labels(hold), message.reported_cost(stated_cost, hold));
        let accounts = Accounts::of(event.touched, budgets)?;
        let spent = if consumer.is_some() { accounts.spent(&message, reported_cost)? } else { Lines::new() };
        let consumer = String::from_utf8_lossy(consumer.unwrap_or_default());
        for (refunded, mut lines) in accounts.settle(&message, spent)? {
            let minute = refunded.map_or_else(|| message.spent_at(event.time), |charge| charge.date) / MINUTE;
            if minute < event.time / MINUTE && minute < first_unmigrated_minute(views)? {
                // Migrated sums lack free use, so a refund of it would leave a negative quantity.
                lines.retain(|(_, article), figures| {
                    !matches!(article, Article::Resource(_, None)) || !figures.cost.is_zero()
                });
            }
            let mut pairs: BTreeMap<&str, &str> = BTreeMap::new();
            let pricing = refunded.iter().flat_map(|charge| charge.pricing_labels);
            let named = labels.iter().chain(pricing).map(|(name, value)| (name.as_str(), value.as_str()));
            pairs.extend(named.chain([(CONSUMER, &*consumer)]).filter(|(_, value)| !value.is_empty()));
            let lines: Vec<_> = lines.iter().filter(|(_, figures)| !figures.is_zero()).collect();
            for of_scope in lines.chunk_by(|one, next| one.0.0 == next.0.0) {
                let charged_at = refunded.map(|charge| charge.revision);
                let path = of_scope[0].0.0;
                let lineage = lineage(views, placements, &accounts, path, event.revision, charged_at)?;
                let mut labels = Vec::with_capacity(pairs.len());
                for (&name, &value) in &pairs {
                    let cardinality =
                        census.count(views, (lineage[0], placements.scopes()), (name, value))?;
                    labels.push(Label { name, value, cardinality });
                }
                let rows =
                    figures::encode(of_scope.iter().map(|((_, article), figures)| (*article, **figures)));
                increments.add(minute, &lineage, &labels, &rows);
            }
        }
        Ok(())
    }
}

/// The scopes whose totals count a line of an event. A refund counts where its charge did.
fn lineage(
    views: &Views<'_>,
    placements: &mut Placements,
    accounts: &Accounts<'_>,
    path: &str,
    revision: Revision,
    charged_at: Option<Revision>,
) -> Result<Lineage, ProjectionError> {
    let scope = || accounts.id_of(path).ok_or_else(|| Corrupt::new(WHAT, format!("no event touched {path}")));
    let present = accounts.lineage(path);
    if (charged_at.is_some() || present.is_none())
        && let Some(placement) = placements.at(views, scope()?, charged_at.unwrap_or(revision))?
    {
        return Ok(placements::lineage_of(&placement));
    }
    // A scope whose debt came with a moved child may never have been charged itself.
    let lineage: Vec<ScopeId> = match present {
        Some(lineage) => lineage,
        None => vec![scope()?],
    };
    placements.note(views, revision, path, &lineage)?;
    Ok(lineage)
}

impl Projection for Costs {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self {
            budgets: Budgets::load(views)?,
            holds: Holds::load(views)?,
            placements: Placements::load(views)?,
            ..Self::new(self.census.settings.clone())
        };
        Ok(())
    }

    fn records(&self) -> usize {
        self.increments.records() + self.holds.records() + self.placements.records() + self.census.records()
    }

    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        match &event.happened {
            Happened::ResourceRegistered(registered) => {
                let resource = registered.resource.as_ref();
                if let Some(budget) = resource.filter(|resource| resource.kind() == v1::ResourceKind::Budget)
                {
                    self.budgets.register(registered.resource_id, &budget.name);
                }
            }
            Happened::Reserved(origin) | Happened::Spent(origin) => {
                self.fold_event(views, event, None, Some(origin.consumer))?;
            }
            Happened::Changed(hold, origin) => {
                self.fold_event(views, event, Some(*hold), Some(origin.consumer))?;
            }
            Happened::Closed(hold, origin) => {
                self.fold_event(views, event, Some(*hold), Some(origin.consumer))?;
                self.holds.close(*hold);
            }
            Happened::Other => self.fold_event(views, event, None, None)?,
            _ => {}
        }
        Ok(())
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        std::mem::take(&mut self.increments).write(batch, expired(views)?);
        self.holds.write(batch);
        self.placements.write(batch);
        self.census.write(batch);
        self.budgets.write(batch);
        Ok(())
    }

    fn upkeep(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        upkeep: &Upkeep,
    ) -> Result<(), ProjectionError> {
        migration::remove_source(views, batch, upkeep.version)?;
        let before = expired(views)?;
        let after = Expired {
            minutes_before: before.minutes_before.max(upkeep.hours_before / MINUTE),
            hours_before: before.hours_before.max(upkeep.days_before / MINUTE),
        };
        if after == before {
            return Ok(());
        }
        if let Some(first) = first_month(views)? {
            let newly_expired = |grain| before.before(grain).max(first)..after.before(grain);
            let parts = Grain::ALL
                .into_iter()
                .flat_map(|grain| grain.expiring(newly_expired(grain)).map(move |part| (grain as u8, part)));
            for (series, part) in parts.chain([(UNIQUE_SUMS, newly_expired(Grain::Minute))]) {
                let (from, to) = sums::range(series, &part);
                batch.delete_range(&from, &to);
            }
        }
        batch.put_message(&[EXPIRED], &UpkeepCursor::from(after));
        Ok(())
    }

    /// The events that registered the budgets may be gone.
    fn clear(
        &mut self,
        _: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        horizon: Revision,
    ) -> Result<Revision, ProjectionError> {
        if !planted(Bug::RebuildOnTop) {
            batch.delete_range(&[], &[BUDGETS]);
        }
        Ok(horizon)
    }

    fn migration(&self) -> Option<Migration> {
        Some(Migration::new(self.census.settings.clone()))
    }
}
