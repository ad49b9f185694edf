//! The reads that the state passes on to one of its parts: the public ones, and the common ones of the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::State;
use crate::access::{Principal, TokenHash};
use crate::automation::{
    Assignment, AssignmentRule, Candidate, Condition, ConditionKey, Cursor, Monitor, Named, Notice,
    Notification, Placed, Scaler,
};
use crate::hold::{BookingId, HoldFlags, HoldName, JobTerms, Overdraft, PlannedHold, Tag};
use crate::money::{Billing, Credit, OldLot, PriceEntry, PriceKey, PriceStep};
use crate::pool::{Booking, Demand, Jump, Preemptible, View, Waiter};
use crate::retry::{Decided, HoldKey, Key, KeyOutcome, KeySlot, KeyUsage};
use crate::tree::{Account, PathHistory, PeriodLength, Promise, Sharing, Template, Transfer, TreeRules};
use crate::{
    Amount, HoldId, HoldLine, Labels, LogTime, Name, PackedHold, Path, Place, Quota, Rejection, RequestId,
    Resource, ResourceId, Revision, Scope, ScopeId,
};

/// `fn f(a: A) -> R = part(other);` is `self.part.f(&self.other, a)`.
macro_rules! delegate {
    ($(#[$all:meta])? impl: $($(#[$meta:meta])* $vis:vis fn $name:ident$(<$life:lifetime>)?
        ($($arg:ident: $type:ty),*) -> $result:ty = $part:ident$(($($other:ident),+))?;)*) => {
        $(#[$all])?
        impl State {$(
            $(#[$meta])*
            #[inline]
            $vis fn $name$(<$life>)?(&$($life)? self, $($arg: $type),*) -> $result {
                self.$part.$name($($(&self.$other,)+)? $($arg),*)
            }
        )*}
    };
}

delegate! { impl:
    /// A resource by its number, which must be of a registered resource.
    pub fn resource(id: ResourceId) -> &Resource = tree;
    /// Every resource that was ever registered, indexed by its number. Listings use [`State::catalogue`].
    pub fn resources() -> &[Resource] = tree;
    /// A template by its name.
    pub fn template(name: &Name) -> Option<&Arc<Template>> = tree;
    /// All templates, by name.
    pub fn templates() -> impl Iterator<Item = &Arc<Template>> = tree;
    /// How many scopes there are.
    pub fn scope_count() -> usize = tree;
    /// The scope at a path.
    pub fn scope_at(path: &Path) -> Option<&Scope> = tree;
    /// A scope by its number, which must be of a scope that is there.
    pub fn scope(id: ScopeId) -> &Scope = tree;
    /// The use of a resource at and below a scope; `None` when it was never touched, or the scope is gone.
    pub fn account(scope: ScopeId, resource: ResourceId) -> Option<&Account> = tree;
    /// All that is counted at a scope; nothing when it is gone.
    pub fn accounts(scope: ScopeId) -> &[Account] = tree;
    /// A scope and its ancestors, from itself up to the root.
    /// Empty for a deleted scope: see [`Self::lines_of`].
    pub fn path_up(id: ScopeId) -> impl Iterator<Item = &Scope> = tree;
    /// Whether a scope is another one or lies below it.
    pub fn is_within(id: ScopeId, above: ScopeId) -> bool = tree;
    /// A scope and everything below it, each before its children, children by name.
    pub fn subtree(id: ScopeId) -> impl Iterator<Item = &Scope> = tree;
    /// The roots of all trees, by name.
    pub fn trees() -> impl Iterator<Item = &Scope> = tree;
    /// As [`State::trees`], from a name on.
    pub fn trees_from<'a>(name: &str) -> impl Iterator<Item = &'a Scope> + use<'a> = tree;
    /// What holds for the tree of a scope.
    pub fn rules(id: ScopeId) -> &TreeRules = tree;
    /// The transfers that will go back to or from a quota, oldest first.
    pub fn loans(scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = &Transfer> = tree;
    /// How many holds wait for [`State::index_holds`].
    pub fn unindexed_holds() -> usize = holds;
    /// What a live hold costs, if anything.
    pub fn billing(hold: HoldId) -> Option<&Billing> = money;
    /// All prices from a key on, each with its steps, oldest first.
    pub fn prices_from(key: Option<PriceKey>) -> impl Iterator<Item = (PriceKey, &[PriceStep])> = money;
    /// A booking that has not ended.
    pub fn booking(id: BookingId) -> Result<&Booking, Rejection> = bookings;
    /// The bookings from an id on, oldest first.
    pub fn bookings_from(id: BookingId) -> impl Iterator<Item = &Booking> = bookings;
    /// The booking that a live hold draws on.
    pub fn booking_of(hold: HoldId) -> Option<&Booking> = bookings;
    /// A principal by its name.
    pub fn principal(name: &str) -> Option<&Principal> = directory;
    /// The API key whose token has this hash.
    pub fn principal_with_token(hash: &TokenHash) -> Option<&Principal> = directory;
    /// The principals after a name, ascending.
    pub fn principals_after<'a>(name: &str) -> impl Iterator<Item = &'a Principal> + use<'a> = directory;
    /// Alerts by id, from this one on.
    pub fn alerts_from(id: Revision) -> impl Iterator<Item = &Placed<Monitor>> = automation;
    /// The alerts that were put at a scope, by name.
    pub fn alerts_at(scope: ScopeId) -> impl Iterator<Item = &Placed<Monitor>> = automation;
    /// The alert with this id.
    pub fn alert(id: Revision) -> Option<&Placed<Monitor>> = automation;
    /// None if no rule has ever matched the scope.
    pub fn assignment(scope: ScopeId) -> Option<&Assignment> = automation;
    /// Whether a quota is one that rules may change.
    pub fn is_assigned(scope: ScopeId, resource: ResourceId) -> bool = automation;
    /// Whether the winning rule has yet to reach the scope.
    pub fn is_rule_pending(scope: &Scope) -> bool = automation(tree);
    /// What has fired and not resolved, by incident id, from this one on.
    pub fn incidents_from(id: Revision) -> impl Iterator<Item = &Notice> = automation;
    /// The state of an alert on a quota.
    pub fn condition(key: ConditionKey) -> &Condition = automation;
    /// All undelivered notifications, from a revision on.
    pub fn notifications_from(revision: Revision) -> impl Iterator<Item = &Notification> = automation;
    /// The backlog of a channel, oldest first.
    pub fn undelivered<'a>(channel: &Name) -> impl Iterator<Item = &'a Notification> + use<'a> = automation;
    /// Its length.
    pub fn backlog(channel: &Name) -> usize = automation;
    /// Every channel that ever had a notification.
    pub fn channels() -> impl Iterator<Item = (&Name, &Cursor)> = automation;
    /// Rules by id, from this one on.
    pub fn rules_from(id: Revision) -> impl Iterator<Item = &Placed<AssignmentRule>> = automation;
    /// The rules that were put at a scope, by name.
    pub fn rules_at(scope: ScopeId) -> impl Iterator<Item = &Placed<AssignmentRule>> = automation;
    /// The rule that governs a scope.
    pub fn winning_rule(scope: &Scope) -> Option<&Placed<AssignmentRule>> = automation(tree);
    /// The rules above a scope by precedence, matches first: each with whether it matches, and why it wins or not.
    /// No reason names another rule, which the reader may not be allowed to see.
    pub fn explain_rules(scope: &Scope) -> Vec<(&Placed<AssignmentRule>, bool, String)> = automation(tree);
    /// The controller of an autoscaled quota.
    pub fn scaler(quota: Place) -> Option<&Scaler> = automation;
    /// Whether a change at this scope has yet to reach all of its subtree.
    pub fn is_scanning(root: ScopeId) -> bool = automation;
    /// The key of a live hold.
    pub fn hold_key(hold: HoldId) -> Option<&HoldKey> = retries;
    /// The keys of live holds from an id on, ascending.
    pub fn hold_keys_from(hold: HoldId) -> impl Iterator<Item = (HoldId, &HoldKey)> = retries;
    /// The hold that was reserved under a key: a live one, or a closed one within the key's window.
    pub fn hold_with_key(key: &Key, now: LogTime) -> Result<HoldId, Rejection> = retries;
    /// The rows of keys from a slot on, ascending.
    pub fn keys_from(slot: KeySlot) -> impl Iterator<Item = (KeySlot, KeyOutcome)> = retries;
    /// How much of the table is taken by keys that have not expired at a time.
    pub fn key_usage(now: LogTime) -> KeyUsage = retries;
    /// What was decided about a request, if it is remembered.
    pub fn decided(id: RequestId) -> Option<&Decided> = retries;
    /// The remembered requests from an id on, ascending.
    pub fn decided_from(id: RequestId) -> impl Iterator<Item = (RequestId, &Decided)> = retries;
}

delegate! { #[doc(hidden)] impl:
    pub fn resource_from(text: &str) -> Option<&Name> = tree;
    pub fn root_of(scope: ScopeId) -> ScopeId = tree;
    pub fn find_scope(id: ScopeId) -> Option<&Scope> = tree;
    pub fn live_hold(id: HoldId) -> Option<&PackedHold> = holds;
    pub fn live_holds_from(id: HoldId) -> impl Iterator<Item = &PackedHold> = holds;
    pub fn hold_count(scope: ScopeId) -> isize = holds;
    pub fn job_terms(id: HoldId) -> JobTerms = holds;
    pub fn hold_name(id: HoldId) -> Option<&HoldName> = holds;
    pub fn awaits_sweep(id: HoldId, now: LogTime) -> bool = holds;
    pub fn hold_flags(id: HoldId) -> HoldFlags = holds;
    pub fn holds_maybe_tagged<'a>(tag: Tag<'_>, from: HoldId)
        -> impl Iterator<Item = &'a PackedHold> + use<'a> = holds;
    pub fn overdraft(id: HoldId) -> Option<&Arc<Overdraft>> = money;
    pub fn credits(scope: ScopeId, resource: ResourceId) -> &[Credit] = money;
    pub fn wallets_at(scope: ScopeId) -> impl Iterator<Item = (ScopeId, ResourceId)> = money;
    pub fn open_credits(place: Place) -> impl Iterator<Item = &Credit> = money;
    pub fn price_entries(key: PriceKey) -> &[PriceEntry] = money;
    pub fn waiter(id: HoldId) -> Option<&Waiter> = pool;
    pub fn waiters_from(id: HoldId) -> impl Iterator<Item = &Waiter> = pool;
    pub fn queue_depth(scope: ScopeId) -> usize = pool;
    pub fn preemptible(id: HoldId) -> Option<&Preemptible> = pool;
    pub fn victims() -> impl Iterator<Item = HoldId> = pool;
    pub fn victims_of(claimant: HoldId) -> impl Iterator<Item = HoldId> = pool;
    pub fn scalers() -> impl Iterator<Item = &Scaler> = automation;
    pub fn scan_count() -> usize = automation;
    pub fn above_request_floor_ms() -> u64 = retries;
    pub fn request_table_used() -> u64 = retries;
}

delegate! { impl:
    pub(crate) fn zero(resource: ResourceId) -> Amount = tree;
    pub(crate) fn id_of(path: &Path) -> ScopeId = tree;
    pub(crate) fn path_of(id: ScopeId) -> Option<&Path> = tree;
    pub(crate) fn taken_at(place: Place) -> i128 = tree;
    pub(crate) fn path_history(at: Option<ScopeId>) -> PathHistory = tree;
    pub(crate) fn period_length(scope: ScopeId, resource: ResourceId) -> PeriodLength = tree;
    pub(crate) fn promise(scope: ScopeId, resource: ResourceId) -> Promise = tree;
    pub(crate) fn quota_at(place: Place) -> Option<&Quota> = tree;
    pub(crate) fn sharing_at(place: Place) -> &Sharing<Amount> = tree;
    pub(crate) fn demand(lines: &[HoldLine]) -> Demand = tree;
    pub(crate) fn spread(demand: &Demand) -> BTreeMap<Place, i128> = tree;
    pub(crate) fn planned<'a>(hold: &'a PackedHold) -> PlannedHold<'a> = holds;
    pub(crate) fn is_below(place: Place, above: Place) -> bool = tree;
    pub(crate) fn places_up(place: Place) -> impl Iterator<Item = Place> = tree;
    pub(crate) fn resources_held_within(scope: ScopeId) -> BTreeSet<ResourceId> = holds(tree);
    pub(crate) fn holds_within(scope: ScopeId) -> impl Iterator<Item = &PackedHold> = holds(tree);
    pub(crate) fn holds_with(within: Option<ScopeId>, wanted: impl Fn(ResourceId) -> bool,
        matches: impl Fn(&HoldLine) -> bool) -> impl Iterator<Item = &PackedHold> = holds(tree);
    pub(crate) fn sole_scope_of(id: HoldId) -> Option<&Path> = holds(tree);
    pub(crate) fn credit_count(place: Place) -> u32 = money;
    pub(crate) fn lots_at(place: Place) -> &[OldLot] = money;
    pub(crate) fn priced_through(resource: ResourceId) -> BTreeSet<ResourceId> = money(tree);
    pub(crate) fn price_steps(key: PriceKey, entry: Option<&Labels>) -> &[PriceStep] = money;
    pub(crate) fn has_price_list(resource: ResourceId) -> bool = money;
    pub(crate) fn booked_places(line: Place) -> impl Iterator<Item = Place> = bookings(tree);
    pub(crate) fn relief(hold: &PlannedHold<'_>, booking: Option<&Booking>) -> Vec<Jump> = bookings(tree);
    pub(crate) fn load_at(place: Place, view: View) -> i128 = pool(tree);
    pub(crate) fn is_shared(place: Place) -> bool = pool(tree);
    pub(crate) fn is_pooled(place: Place) -> bool = pool(tree);
    pub(crate) fn wanted_rule(scope: &Scope) -> Option<(Revision, Name, u64)> = automation(tree);
    pub(crate) fn assignment_cost(scope: ScopeId) -> usize = automation(tree);
    pub(crate) fn alerts_over(scope: ScopeId) -> impl Iterator<Item = &Placed<Monitor>> = automation(tree);
    pub(crate) fn rules_over(parent: Option<ScopeId>)
        -> impl Iterator<Item = &Placed<AssignmentRule>> = automation(tree);
    pub(crate) fn matching_rules<'a>(candidate: Candidate<'_>)
        -> impl Iterator<Item = &'a Placed<AssignmentRule>> = automation(tree);
    pub(crate) fn has_definitions(root: &Path, except: &Named, least: u64) -> bool = automation(tree);
}
