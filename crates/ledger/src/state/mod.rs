//! The whole state that rules need, and how it is looked up.
//!
//! Everything is ordered: no walk over it depends on addresses or hashes. It changes in `evolve`
//! and when rows are loaded or put back (`rows`), nowhere else.

mod access;
mod archive;
mod changed;
mod deadlines;
mod epoch;
mod money;
mod pool;
mod retry;
mod reversal;
mod rows;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use crate::access::{Directory, Permissions};
use crate::automation::Automation;
use crate::hold::index::HoldIndex;
use crate::hold::{ClosedHolds, Closing, Hold, HoldId, HoldLine, HoldTable, PackedHold, UnsettledHolds};
use crate::money::{Billing, Burn, Lot, PriceKey, PriceList, PriceStep, Receipt, Wallet};
use crate::outcome::{Grant, Note};
use crate::pool::{Booking, BookingId, Pool, Timeline};
use crate::retry::{Decided, HoldKeys, KeyTable, RequestId, RequestTable};
use crate::tree::{
    Account, Floors, PathHistory, PathIndex, PeriodLength, Place, Resource, ResourceId, Scope, ScopeId,
    Template, TemplateId, Transfer, TreeRules, catalogue,
};
use crate::value::rules::{self, Since};
use crate::value::version::{self, Version};
use crate::value::{Name, Path, Rising, Settings, Width};
use crate::{LogTime, Revision};

pub use self::archive::*;
pub use self::changed::*;
pub use self::deadlines::*;
pub use self::epoch::*;
pub(crate) use self::money::*;
pub(crate) use self::reversal::*;
pub use self::rows::*;

/// The ledger at one revision. Two states are equal when their rows are.
#[derive(Debug, Clone)]
pub struct State {
    pub(super) revision: Revision,
    pub(super) time: LogTime,
    /// Events up to here were let go of.
    pub(super) compacted_at: Revision,
    pub(super) globals: Globals,
    pub(super) resources: Vec<Resource>,
    /// The last that was registered under each name; it may be deleted.
    pub(super) resource_ids: BTreeMap<Name, ResourceId>,
    pub(super) templates: Vec<Arc<Template>>,
    pub(super) template_ids: BTreeMap<Name, TemplateId>,
    /// By number. A number is never used again: boxed, so that what is gone leaves little behind.
    pub(super) scopes: Vec<Option<Box<Scope>>>,
    pub(super) trees: BTreeMap<Box<str>, ScopeId>,
    /// Follows from the scopes.
    pub(super) paths: PathIndex,
    pub(super) transfers: BTreeMap<Revision, Transfer>,
    /// Both sides of each transfer; follows from them.
    pub(super) loans: BTreeSet<(ScopeId, ResourceId, Revision)>,
    pub(super) holds: HoldTable,
    /// Follows from the holds, lazily.
    pub(super) hold_index: HoldIndex,
    /// By scope number: the live holds and booked windows whose first line is at or below it.
    pub(super) hold_counts: Vec<isize>,
    pub(super) closed: ClosedHolds,
    pub(super) requests: RequestTable,
    pub(super) keys: KeyTable,
    pub(super) hold_keys: HoldKeys,
    pub(super) directory: Directory,
    /// `None` is the top.
    pub(super) path_histories: BTreeMap<Option<ScopeId>, PathHistory>,
    /// Rules, autoscaling and alerts.
    pub(super) automation: Automation,
    pub(super) prices: BTreeMap<PriceKey, Vec<PriceStep>>,
    pub(super) price_lists: BTreeMap<PriceKey, PriceList>,
    pub(super) wallets: BTreeMap<Place, Wallet>,
    pub(super) unsettled: UnsettledHolds,
    pub(super) pool: Pool,
    pub(super) billings: BTreeMap<HoldId, Billing>,
    /// Follows from the billings.
    pub(super) burns: BTreeMap<Place, Burn>,
    pub(super) lots: BTreeMap<Place, Vec<Lot>>,
    pub(super) receipts: BTreeMap<HoldId, Receipt>,
    /// The quotas among the deadlines.
    pub(super) quota_deadlines: BTreeSet<(ResourceId, ScopeId)>,
    /// Of the last request, by event.
    pub(super) notes: Vec<(Revision, Note)>,
    pub(super) bookings: BTreeMap<BookingId, Booking>,
    /// Both follow from the bookings and the holds.
    pub(super) draws: BTreeMap<HoldId, BookingId>,
    pub(super) timelines: BTreeMap<Place, Timeline>,
    /// Denials that no event has counted yet. It has no rows and decides nothing; a restart forgets it.
    pub(super) unrecorded_denials: BTreeMap<Place, u64>,
    /// What is promised directly below a scope: the sum of the first limits on every way down, in
    /// units; follows from the rows of quotas. Nothing is not kept.
    pub(super) promised: BTreeMap<(ScopeId, ResourceId, PeriodLength), i128>,
    /// When something is due on quotas and transfers; follows from their rows.
    pub(super) policy_deadlines: BTreeSet<(LogTime, Due)>,
    /// The same for billings and exhaustions, which may have a backlog.
    pub(super) cost_deadlines: BTreeSet<(LogTime, Due)>,
    /// When holds expire; follows from their rows.
    pub(super) hold_deadlines: Rising<(LogTime, HoldId), ()>,
    /// What the parts of a request did whose last part has not been folded yet.
    pub(super) parts: Vec<Grant>,
    /// Rows changed since they were last taken.
    pub(super) changed: Changed,
    /// While a change may have to be taken back: what rows were before, in the order of change.
    pub(super) undo: Option<Vec<(RowKey, Option<Row>)>>,
}

/// Values of the whole ledger that seldom change. At the oldest cluster version they are the default, and have no row.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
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
    #[doc(hidden)]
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
            let id = state.add_resource(resource);
            state.changed.note(RowKey::Resource(id));
        }
        let shipped = crate::tree::shipped(|name| {
            let name = Name::parse(name).expect("a resource has a name");
            let id = state.resource_id(&name).expect("tiers speak of resources of the catalogue");
            (id, state.resource(id).decimals)
        });
        for template in shipped {
            let id = state.add_template(Arc::new(template));
            state.changed.note(RowKey::Template(id));
        }
        // No checkpoint has written these yet.
        state.changed.note(RowKey::Ledger);
        state
    }
}

impl State {
    /// An empty ledger without even what is built in: what rows are loaded into.
    pub(super) fn empty() -> Self {
        Self {
            revision: 0,
            time: 0,
            compacted_at: 0,
            globals: Globals::default(),
            resources: Vec::new(),
            resource_ids: BTreeMap::new(),
            templates: Vec::new(),
            template_ids: BTreeMap::new(),
            scopes: Vec::new(),
            trees: BTreeMap::new(),
            paths: PathIndex::default(),
            transfers: BTreeMap::new(),
            loans: BTreeSet::new(),
            holds: HoldTable::default(),
            hold_index: HoldIndex::default(),
            hold_counts: Vec::new(),
            closed: ClosedHolds::default(),
            requests: RequestTable::default(),
            keys: KeyTable::default(),
            hold_keys: HoldKeys::default(),
            directory: Directory::default(),
            path_histories: BTreeMap::new(),
            automation: Automation::default(),
            prices: BTreeMap::new(),
            price_lists: BTreeMap::new(),
            wallets: BTreeMap::new(),
            unsettled: UnsettledHolds::default(),
            pool: Pool::default(),
            billings: BTreeMap::new(),
            burns: BTreeMap::new(),
            lots: BTreeMap::new(),
            receipts: BTreeMap::new(),
            quota_deadlines: BTreeSet::new(),
            notes: Vec::new(),
            bookings: BTreeMap::new(),
            draws: BTreeMap::new(),
            timelines: BTreeMap::new(),
            unrecorded_denials: BTreeMap::new(),
            promised: BTreeMap::new(),
            policy_deadlines: BTreeSet::new(),
            cost_deadlines: BTreeSet::new(),
            hold_deadlines: Rising::default(),
            parts: Vec::new(),
            changed: Changed::default(),
            undo: None,
        }
    }

    pub(super) fn add_resource(&mut self, resource: Resource) -> ResourceId {
        let id = ResourceId(u32::try_from(self.resources.len()).expect("fewer than 2^32 resources"));
        self.resource_ids.insert(resource.name.clone(), id);
        self.resources.push(resource);
        id
    }

    /// Undoes [`State::add_resource`].
    pub(super) fn pop_resource(&mut self) {
        let resource = self.resources.pop().expect("a new resource is the last one");
        // Its predecessor's deletion may be undone next.
        let mut deleted = self.globals.deleted_resources.iter().rev();
        match deleted.find(|id| self.resource(**id).name == resource.name) {
            Some(id) => self.resource_ids.insert(resource.name, *id),
            None => self.resource_ids.remove(&resource.name),
        };
    }

    /// The number that a new template gets.
    pub(super) fn next_template(&self) -> TemplateId {
        TemplateId(u32::try_from(self.templates.len()).expect("fewer than 2^32 templates"))
    }

    pub(super) fn add_template(&mut self, template: Arc<Template>) -> TemplateId {
        let id = self.next_template();
        self.template_ids.insert(template.name.clone(), id);
        self.templates.push(template);
        id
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
        let policy = self
            .policy_deadlines
            .first()
            .into_iter()
            .chain(self.cost_deadlines.first())
            .map(|(time, _)| *time);
        let hold = self.hold_deadlines.first().map(|((time, _), ())| time);
        policy
            .chain(hold)
            .chain(self.pool.next_deadline())
            .chain(self.automation.next_deadline(self.time))
            .min()
    }

    /// How many scopes there are.
    pub fn scope_count(&self) -> usize {
        self.paths.len()
    }

    /// The scope at a path.
    #[inline]
    pub fn scope_at(&self, path: &Path) -> Option<&Scope> {
        let id = self.paths.get(path, |id| self.scope(id).path == *path)?;
        Some(self.scope(id))
    }

    /// A scope by its number, which must be of a scope that is there.
    #[inline]
    pub fn scope(&self, id: ScopeId) -> &Scope {
        self.find_scope(id).expect("a scope number names a scope")
    }

    #[inline]
    pub(super) fn scope_mut(&mut self, id: ScopeId) -> &mut Scope {
        self.scopes
            .get_mut(id.0 as usize)
            .and_then(Option::as_deref_mut)
            .expect("a scope number names a scope")
    }

    /// The use of a resource at and below a scope; `None` when it was never touched, or the scope is gone.
    pub fn account(&self, scope: ScopeId, resource: ResourceId) -> Option<&Account> {
        self.scopes.get(scope.0 as usize)?.as_deref()?.account(resource)
    }

    /// All that is counted at a scope; nothing when it is gone.
    pub fn accounts(&self, scope: ScopeId) -> &[Account] {
        let scope = self.scopes.get(scope.0 as usize).and_then(Option::as_deref);
        scope.map_or(&[], |scope| &scope.accounts)
    }

    /// A scope and its ancestors, from itself up to the root.
    /// Empty for a deleted scope: see [`Self::lines_of`].
    #[inline]
    pub fn path_up(&self, id: ScopeId) -> impl Iterator<Item = &Scope> {
        std::iter::successors(self.find_scope(id), |scope| scope.parent.map(|parent| self.scope(parent)))
    }

    /// The lines of a hold with their paths, except orphans: version 13 could delete the scope of a line that was
    /// committed and refunded in full. An orphan counts nowhere.
    #[doc(hidden)]
    pub fn lines_of<'a>(&'a self, hold: &'a PackedHold) -> impl Iterator<Item = (&'a HoldLine, &'a Path)> {
        hold.lines.iter().filter_map(|line| Some((line, &self.find_scope(line.scope)?.path)))
    }

    /// Whether a scope is another one or lies below it.
    pub fn is_within(&self, id: ScopeId, above: ScopeId) -> bool {
        self.path_up(id).any(|scope| scope.id == above)
    }

    /// A scope and everything below it, each before its children, children by name.
    pub fn subtree(&self, id: ScopeId) -> impl Iterator<Item = &Scope> {
        self.subtree_pruned(id, |_| true)
    }

    /// A subtree without what lies below scopes for which `descend` says no.
    pub(super) fn subtree_pruned(
        &self,
        id: ScopeId,
        descend: impl Fn(&Scope) -> bool,
    ) -> impl Iterator<Item = &Scope> {
        let mut stack = vec![id];
        std::iter::from_fn(move || {
            let scope = self.scope(stack.pop()?);
            if descend(scope) {
                stack.extend(scope.children.values().rev());
            }
            Some(scope)
        })
    }

    /// The roots of all trees, by name.
    pub fn trees(&self) -> impl Iterator<Item = &Scope> {
        self.trees.values().map(|id| self.scope(*id))
    }

    /// As [`State::trees`], from a name on.
    pub fn trees_from<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Scope> + use<'a> {
        let names = (Bound::Included(name), Bound::Unbounded);
        self.trees.range::<str, _>(names).map(|(_, id)| self.scope(*id))
    }

    /// What holds for the tree of a scope.
    pub fn rules(&self, id: ScopeId) -> &TreeRules {
        let root = self.path_up(id).last().expect("a path has a root");
        root.rules.as_deref().expect("the root of a tree has its rules")
    }

    /// A resource by its number, which must be of a registered resource.
    #[inline]
    pub fn resource(&self, id: ResourceId) -> &Resource {
        self.resources.get(id.0 as usize).expect("a resource number names a resource")
    }

    /// The number of a resource.
    pub fn resource_id(&self, name: &Name) -> Option<ResourceId> {
        self.resource_ids.get(name).copied().filter(|id| !self.globals.deleted_resources.contains(id))
    }

    /// The least name of a resource that is not before a text.
    #[doc(hidden)]
    pub fn resource_from(&self, text: &str) -> Option<&Name> {
        let names = (Bound::Included(text), Bound::Unbounded);
        self.resource_ids.range::<str, _>(names).next().map(|(name, _)| name)
    }

    /// Every resource that was ever registered, indexed by its number. Listings use [`State::catalogue`].
    pub fn resources(&self) -> &[Resource] {
        &self.resources
    }

    /// The resources that can be named, in the order of registration.
    pub fn catalogue(&self) -> impl Iterator<Item = (ResourceId, &Resource)> {
        let all = (0..).map(ResourceId).zip(&self.resources);
        all.filter(|(id, resource)| self.resource_id(&resource.name) == Some(*id))
    }

    /// A template by its name.
    pub fn template(&self, name: &Name) -> Option<&Arc<Template>> {
        self.templates.get(self.template_ids.get(name)?.0 as usize)
    }

    /// All templates, by name.
    pub fn templates(&self) -> impl Iterator<Item = &Arc<Template>> {
        self.template_ids.values().map(|id| &self.templates[id.0 as usize])
    }

    /// The transfers that will go back to or from a quota, oldest first.
    pub fn loans(&self, scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = &Transfer> {
        let of_quota = (scope, resource, Revision::MIN)..=(scope, resource, Revision::MAX);
        self.loans.range(of_quota).map(|(.., id)| &self.transfers[id])
    }

    /// As [`State::loans`], of all resources of a scope.
    pub(super) fn loans_at(&self, scope: ScopeId) -> impl Iterator<Item = &Transfer> {
        let of_scope =
            (scope, ResourceId(u32::MIN), Revision::MIN)..=(scope, ResourceId(u32::MAX), Revision::MAX);
        self.loans.range(of_scope).map(|(.., id)| &self.transfers[id])
    }

    /// A live hold.
    ///
    /// The state stores holds packed. The first call of this or of [`Self::holds_from`] unpacks all of them into a copy,
    /// which the state then keeps up to date.
    pub fn hold(&self, id: HoldId) -> Option<&Hold> {
        self.holds.unpacked().get(&id)
    }

    /// Live holds from an id on, oldest first.
    pub fn holds_from(&self, id: HoldId) -> impl Iterator<Item = &Hold> {
        self.holds.unpacked().range(id..).map(|(_, hold)| hold)
    }

    /// As [`Self::hold`], without the copy.
    #[inline]
    #[doc(hidden)]
    pub fn live_hold(&self, id: HoldId) -> Option<&PackedHold> {
        self.holds.get(id)
    }

    /// As [`Self::holds_from`], without the copy.
    #[doc(hidden)]
    pub fn live_holds_from(&self, id: HoldId) -> impl Iterator<Item = &PackedHold> {
        self.holds.iter_from(id)
    }

    /// How a hold ended, if it did so not long ago.
    pub fn closing(&self, id: HoldId) -> Option<&Closing> {
        self.closed.get(id)
    }

    /// The remembered ends of holds among some events, ascending.
    pub fn closings(&self, revisions: RangeInclusive<Revision>) -> impl Iterator<Item = &Closing> {
        self.closed
            .iter_from(*revisions.start())
            .take_while(move |closing| closing.revision <= *revisions.end())
    }

    /// What was decided about a request, if it is remembered.
    pub fn decided(&self, id: RequestId) -> Option<&Decided> {
        self.requests.get(id)
    }

    /// The remembered requests from an id on, ascending.
    pub fn decided_from(&self, id: RequestId) -> impl Iterator<Item = (RequestId, &Decided)> {
        self.requests.iter_from(id)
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
    pub(super) fn width(&self) -> Width {
        if self.has(rules::WIDE_ARITHMETIC) { Width::Wide } else { Width::Narrow }
    }
}
