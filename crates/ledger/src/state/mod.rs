//! The whole state that rules need, and how it is looked up.
//!
//! Everything is ordered: no walk over it depends on addresses or hashes. Its rows change only in `evolve`.

mod access;
mod bounds;
mod changed;
mod deadlines;
mod epoch;
mod increases;
mod label_caps;
mod legacy;
mod money;
mod position;
mod reads;
mod reversal;
mod rows;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::access::{Asker, Directory, Permissions};
use crate::automation::Automation;
use crate::hold::{Closing, Holds};
use crate::money::Money;
use crate::outcome::Note;
use crate::pool::{Bookings, Pool};
use crate::retry::{Owner, Retries, TenantTag, owner_of};
use crate::tree::{Floors, IncreaseId, catalogue};
use crate::value::rules::Since;
use crate::value::version::{self, Version};
use crate::value::{Setting, Settings, Width};
use crate::{
    Grant, HoldId, HoldLine, LogTime, Name, PackedHold, Path, Place, RequestId, Resource, ResourceId,
    Revision, ScopeId, Tree, rules,
};

pub(crate) use self::position::Position;
pub(crate) use self::reversal::*;
pub use self::{bounds::*, changed::*, deadlines::*, epoch::*, increases::*, label_caps::*, rows::*};

/// The ledger at one revision. Two states are equal when their rows are.
#[derive(Debug, Clone)]
pub struct State {
    pub(crate) revision: Revision,
    pub(crate) time: LogTime,
    /// Events up to here were let go of.
    pub(crate) compacted_at: Revision,
    pub(crate) globals: Globals,
    pub(crate) tree: Tree,
    pub(crate) holds: Holds,
    pub(crate) retries: Retries,
    pub(crate) directory: Directory,
    /// Of the last request, at a generation and a time.
    last_asker: Option<(u64, LogTime, Arc<Asker>)>,
    /// Rules, autoscaling and alerts.
    pub(crate) automation: Automation,
    pub(crate) money: Money,
    pub(crate) pool: Pool,
    /// The roots that need a pass. It lasts only for one log entry.
    pub(crate) woken: BTreeSet<ScopeId>,
    /// Of the last request, by event.
    pub(crate) notes: Vec<(Revision, Note)>,
    pub(crate) bookings: Bookings,
    /// Denials that no event has counted yet. It has no rows and decides nothing; a restart forgets it.
    pub(crate) unrecorded_denials: BTreeMap<Place, u64>,
    pub(crate) deadlines: Deadlines,
    /// The quota of each request for more; follows from the accounts.
    pub(crate) increases: BTreeMap<IncreaseId, Place>,
    /// What the parts of a request did whose last part has not been folded yet.
    pub(crate) parts: Vec<Grant>,
    /// Rows changed since they were last taken.
    pub(crate) changed: Changed,
    /// While a change may have to be taken back: what rows were before, in the order of change.
    pub(crate) undo: Option<Vec<(RowKey, Option<Row>)>>,
}

/// Values of the whole ledger that seldom change. At the oldest cluster version they are the default, and have no row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Globals {
    /// The cluster version.
    pub version: Version,
    /// They keep their rows, so that numbers stay indexes and old events can be decoded.
    pub deleted_resources: BTreeSet<ResourceId>,
    /// The first revision of each minute of log time within the window of requests; minutes count from the Unix epoch.
    pub recent_minutes: BTreeMap<u64, Revision>,
    /// Those after the original one, oldest first.
    pub epochs: Vec<Epoch>,
    /// What new versions and sequences of quotas must exceed.
    pub floors: Floors,
    /// The cluster settings that were ever changed.
    pub settings: Settings,
    /// The custom roles; `None` while authentication is off.
    pub roles: Option<BTreeMap<Name, Permissions>>,
    /// For a principal, by the hash of its name: the greatest request id that was evicted from its share.
    pub request_floors: BTreeMap<u64, RequestId>,
    pub archived: Archived,
}

impl Default for Globals {
    fn default() -> Self {
        Self {
            version: version::OLDEST,
            deleted_resources: BTreeSet::new(),
            recent_minutes: BTreeMap::new(),
            epochs: Vec::new(),
            floors: Floors::default(),
            settings: Settings::default(),
            roles: None,
            request_floors: BTreeMap::new(),
            archived: Archived::default(),
        }
    }
}

impl Default for State {
    fn default() -> Self {
        let mut state = Self::empty();
        for resource in catalogue() {
            let id = state.tree.add_resource(resource);
            state.changed.note(RowKey::Resource(id));
        }
        let shipped = crate::tree::shipped(|name| {
            let name = Name::parse(name).expect("a resource has a name");
            let id = state.resource_id(&name).expect("tiers speak of resources of the catalogue");
            (id, state.resource(id).decimals)
        });
        for template in shipped {
            let id = state.tree.put_template(Arc::new(template));
            state.changed.note(RowKey::Template(id));
        }
        // No checkpoint has written these yet.
        state.changed.note(RowKey::Ledger);
        state
    }
}

impl State {
    /// An empty ledger without even what is built in: what rows are loaded into.
    pub(crate) fn empty() -> Self {
        Self {
            revision: 0,
            time: 0,
            compacted_at: 0,
            globals: Globals::default(),
            tree: Tree::default(),
            holds: Holds::default(),
            retries: Retries::default(),
            directory: Directory::default(),
            last_asker: None,
            automation: Automation::default(),
            money: Money::default(),
            pool: Pool::default(),
            woken: BTreeSet::new(),
            notes: Vec::default(),
            bookings: Bookings::default(),
            unrecorded_denials: BTreeMap::default(),
            deadlines: Deadlines::default(),
            increases: BTreeMap::new(),
            parts: Vec::default(),
            changed: Changed::default(),
            undo: None,
        }
    }

    /// The last event that was folded in.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Events up to here were let go of; 0 for none.
    pub fn compacted_at(&self) -> Revision {
        self.compacted_at
    }

    /// The log time of the last event.
    pub fn time(&self) -> LogTime {
        self.time
    }

    /// When something next happens by itself; what is due already counts.
    pub fn next_deadline(&self) -> Option<LogTime> {
        let hold = self.holds.deadlines().next();
        self.deadlines
            .first_times()
            .chain(hold.map(|(time, _)| time))
            .chain(self.pool.next_deadline())
            .chain(self.automation.next_deadline(self.time))
            .min()
    }

    /// The lines of a hold with their paths, except orphans: version 13 could delete the scope of a line that was
    /// committed and refunded in full. An orphan counts nowhere.
    pub fn lines_of<'a>(&'a self, hold: &'a PackedHold) -> impl Iterator<Item = (&'a HoldLine, &'a Path)> {
        hold.lines.iter().filter_map(|line| Some((line, &self.find_scope(line.scope)?.path)))
    }

    /// The number of a resource.
    pub fn resource_id(&self, name: &Name) -> Option<ResourceId> {
        self.tree.last_resource(name.as_str()).filter(|id| !self.globals.deleted_resources.contains(id))
    }

    /// The resources that can be named, in the order of registration.
    pub fn catalogue(&self) -> impl Iterator<Item = (ResourceId, &Resource)> {
        let all = (0..).map(ResourceId).zip(self.resources());
        all.filter(|(id, resource)| self.resource_id(&resource.name) == Some(*id))
    }

    /// How a hold ended, if it did so not long ago.
    pub fn closing(&self, id: HoldId) -> Option<&Closing> {
        self.holds.closed.get(id)
    }

    /// The remembered ends of holds among some events, ascending.
    pub fn closings(&self, revisions: RangeInclusive<Revision>) -> impl Iterator<Item = &Closing> {
        self.holds
            .closed
            .iter_from(*revisions.start())
            .take_while(move |closing| closing.revision <= *revisions.end())
    }

    /// The cluster version.
    pub fn version(&self) -> Version {
        self.globals.version
    }

    #[inline]
    pub(crate) fn has(&self, rule: Since) -> bool {
        rule.holds_at(self.version())
    }

    /// The cluster settings.
    #[inline]
    pub fn settings(&self) -> &Settings {
        &self.globals.settings
    }

    #[inline]
    pub(crate) fn width(&self) -> Width {
        if self.has(rules::WIDE_ARITHMETIC) { Width::Wide } else { Width::Narrow }
    }

    /// Indexes up to `most` more holds. That makes lookups by job, consumer and size faster, and changes no answer.
    pub fn index_holds(&mut self, most: usize) {
        self.holds.index_holds(&self.tree, most);
    }

    pub fn archived(&self) -> Archived {
        self.globals.archived
    }

    /// Milliseconds until the table, or the largest tenant's share, is full at the recent rate; `None` if it holds that rate.
    pub fn key_table_full_in(&self, now: LogTime) -> Option<u64> {
        let settings = self.settings();
        let (capacity, window) = (settings.get(Setting::KeyCapacity), settings.get(Setting::KeyWindow));
        self.retries.keys.full_in(self.largest_key_tenant(), capacity, window, now)
    }

    /// A principal with a grant at the top is no tenant, and has the whole table.
    pub(crate) fn largest_key_tenant(&self) -> Option<TenantTag> {
        let exempt: BTreeSet<_> = self
            .directory
            .granted_at_top()
            .map(|principal| TenantTag::named(principal.name.as_str()))
            .collect();
        self.retries.keys.largest_tenant(&exempt)
    }

    /// The greatest id that is refused as expired at a log time.
    #[inline]
    pub(crate) fn request_floor_at(&self, now: LogTime) -> RequestId {
        let floor = self.retries.requests.floor();
        if self.has(rules::REQUEST_FLOOR) { floor } else { legacy::request_floor(floor, now) }
    }

    /// The same for the requests of a principal, or of none.
    #[inline]
    pub(crate) fn request_floor_of(&self, owner: Option<Owner>, now: LogTime) -> RequestId {
        let own = owner.and_then(|owner| self.globals.request_floors.get(&owner));
        self.request_floor_at(now).max(own.copied().unwrap_or_default())
    }

    /// The first millisecond of which a principal's ids are accepted; "" is none.
    pub fn first_request_ms_of(&self, principal: &str, now: LogTime) -> u64 {
        self.request_floor_of((!principal.is_empty()).then(|| owner_of(principal)), now).time_ms() + 1
    }

    /// The time of the highest floor that any principal has.
    pub fn highest_request_floor_ms(&self) -> u64 {
        let floors = self.globals.request_floors.values().copied();
        floors.fold(self.retries.requests.floor(), RequestId::max).time_ms()
    }
}

/// The archive must have the events after `expired_through`, up to `through`. Neither ever falls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Archived {
    pub through: Revision,
    pub expired_through: Revision,
}
