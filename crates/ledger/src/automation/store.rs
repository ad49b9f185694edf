//! The state of rules, autoscaling and alerts as rows, and the indexes that follow from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{
    Assignment, AssignmentRule, Condition, ConditionKey, Cursor, Monitor, Named, Notice, Notification,
    Scaler, Scan,
};
use crate::tree::places_at;
use crate::{LogTime, Name, Path, Place, ResourceId, Revision, ScopeId, Tree};

/// A rule or an alert at its scope, which it follows through moves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placed<T> {
    /// The revision that made it.
    pub id: Revision,
    /// The root of its subtree.
    pub scope: ScopeId,
    /// Unique at the scope.
    pub name: Name,
    /// The rest.
    pub value: T,
}

/// Names an [`Entry`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is the key of the entry with its name")]
pub enum EntryKey {
    Rule(Revision),
    Assignment(ScopeId),
    Scan(ScopeId),
    Scaler(ScopeId, ResourceId),
    Alert(Revision),
    Condition(ConditionKey),
    Notification(Revision),
    Cursors,
}

/// One row.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is described by its type")]
pub enum Entry {
    Rule(Placed<AssignmentRule>),
    Assignment(ScopeId, Assignment),
    Scan(ScopeId, Scan),
    Scaler(ScopeId, ResourceId, Scaler),
    Alert(Placed<Monitor>),
    Condition(ConditionKey, Condition),
    Notification(Notification),
    Cursors(BTreeMap<Name, Cursor>),
}

impl Entry {
    /// Its name.
    pub fn key(&self) -> EntryKey {
        match self {
            Self::Rule(rule) => EntryKey::Rule(rule.id),
            Self::Assignment(scope, _) => EntryKey::Assignment(*scope),
            Self::Scan(scope, _) => EntryKey::Scan(*scope),
            Self::Scaler(scope, resource, _) => EntryKey::Scaler(*scope, *resource),
            Self::Alert(alert) => EntryKey::Alert(alert.id),
            Self::Condition(key, _) => EntryKey::Condition(*key),
            Self::Notification(notification) => EntryKey::Notification(notification.revision),
            Self::Cursors(_) => EntryKey::Cursors,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Registry<T> {
    by_id: BTreeMap<Revision, Arc<Placed<T>>>,
    by_scope: BTreeMap<ScopeId, BTreeMap<Name, Arc<Placed<T>>>>,
}

impl<T> Default for Registry<T> {
    fn default() -> Self {
        Self { by_id: BTreeMap::new(), by_scope: BTreeMap::new() }
    }
}

impl<T> Registry<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(crate) fn get(&self, id: Revision) -> Option<&Placed<T>> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    pub(crate) fn named(&self, scope: ScopeId, name: &Name) -> Option<&Placed<T>> {
        self.by_scope.get(&scope)?.get(name).map(Arc::as_ref)
    }

    pub(crate) fn at(&self, scope: ScopeId) -> impl Iterator<Item = &Placed<T>> {
        self.by_scope.get(&scope).into_iter().flat_map(BTreeMap::values).map(Arc::as_ref)
    }

    pub(super) fn starting(&self, id: Revision) -> impl Iterator<Item = &Placed<T>> {
        self.by_id.range(id..).map(|(_, placed)| &**placed)
    }

    fn insert(&mut self, placed: Placed<T>) {
        let placed = Arc::new(placed);
        self.by_scope.entry(placed.scope).or_default().insert(placed.name.clone(), Arc::clone(&placed));
        self.by_id.insert(placed.id, placed);
    }

    fn remove(&mut self, id: Revision) -> Option<Arc<Placed<T>>> {
        let placed = self.by_id.remove(&id)?;
        let siblings = self.by_scope.get_mut(&placed.scope).expect("it is indexed");
        siblings.remove(&placed.name);
        if siblings.is_empty() {
            self.by_scope.remove(&placed.scope);
        }
        Some(placed)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Automation {
    pub(crate) rules: Registry<AssignmentRule>,
    pub(super) assignments: BTreeMap<ScopeId, Assignment>,
    pub(super) scans: BTreeMap<ScopeId, Scan>,
    pub(super) scalers: BTreeMap<Place, Scaler>,
    pub(crate) alerts: Registry<Monitor>,
    pub(super) conditions: BTreeMap<ConditionKey, Condition>,
    pub(super) notifications: BTreeMap<Revision, Notification>,
    pub(super) cursors: BTreeMap<Name, Cursor>,
    // The indexes.
    is_active: bool,
    deadlines: BTreeSet<(LogTime, EntryKey)>,
    thresholds: BTreeSet<(u32, Revision)>,
    pub(super) lowest_threshold: Option<u32>,
    /// The scopes with a clamped quota.
    pub(super) clamped: BTreeSet<ScopeId>,
    pub(super) turns: BTreeSet<(Revision, ScopeId)>,
    pub(super) incidents: BTreeMap<Revision, Arc<Notice>>,
    pub(super) backlogs: BTreeMap<Name, BTreeSet<Revision>>,
}

impl Automation {
    /// A ledger that uses none of it pays one branch.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        self.is_active
    }

    #[inline]
    pub(crate) fn due_by(&self, now: LogTime) -> Option<EntryKey> {
        self.deadlines.first().filter(|(time, _)| *time <= now).map(|(_, key)| *key)
    }

    /// A scan is always due.
    pub(crate) fn next_deadline(&self, now: LogTime) -> Option<LogTime> {
        self.deadlines.first().map(|(time, _)| *time).into_iter().chain(self.turns.first().map(|_| now)).min()
    }

    pub(crate) fn get(&self, key: EntryKey) -> Option<Entry> {
        Some(match key {
            EntryKey::Rule(id) => Entry::Rule(self.rules.get(id)?.clone()),
            EntryKey::Assignment(scope) => Entry::Assignment(scope, self.assignments.get(&scope)?.clone()),
            EntryKey::Scan(scope) => Entry::Scan(scope, self.scans.get(&scope)?.clone()),
            EntryKey::Scaler(scope, resource) => {
                Entry::Scaler(scope, resource, *self.scalers.get(&(scope, resource))?)
            }
            EntryKey::Alert(id) => Entry::Alert(self.alerts.get(id)?.clone()),
            EntryKey::Condition(key) => Entry::Condition(key, self.conditions.get(&key)?.clone()),
            EntryKey::Notification(id) => Entry::Notification(self.notifications.get(&id)?.clone()),
            EntryKey::Cursors if self.cursors.is_empty() => return None,
            EntryKey::Cursors => Entry::Cursors(self.cursors.clone()),
        })
    }

    /// In the order of their keys.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry> {
        (self.rules.by_id.keys().copied().map(EntryKey::Rule))
            .chain(self.assignments.keys().copied().map(EntryKey::Assignment))
            .chain(self.scans.keys().copied().map(EntryKey::Scan))
            .chain(self.scalers.keys().map(|(scope, resource)| EntryKey::Scaler(*scope, *resource)))
            .chain(self.alerts.by_id.keys().copied().map(EntryKey::Alert))
            .chain(self.conditions.keys().copied().map(EntryKey::Condition))
            .chain(self.notifications.keys().copied().map(EntryKey::Notification))
            .chain([EntryKey::Cursors])
            .filter_map(|key| self.get(key))
    }

    /// The one way to change a row, so that the indexes follow.
    pub(crate) fn set(&mut self, key: EntryKey, entry: Option<Entry>) {
        self.remove(key);
        entry.into_iter().for_each(|entry| self.insert(entry));
        self.lowest_threshold = self.thresholds.first().map(|(percent, _)| *percent);
        self.is_active = !(self.rules.is_empty()
            && self.assignments.is_empty()
            && self.scans.is_empty()
            && self.scalers.is_empty()
            && self.alerts.is_empty()
            && self.conditions.is_empty());
    }

    fn insert(&mut self, entry: Entry) {
        let key = entry.key();
        match entry {
            Entry::Rule(rule) => self.rules.insert(rule),
            Entry::Assignment(scope, assignment) => {
                self.clamped.extend(assignment.clamped().next().map(|_| scope));
                self.assignments.insert(scope, assignment);
            }
            Entry::Scan(scope, scan) => {
                self.turns.insert((scan.turn, scope));
                self.scans.insert(scope, scan);
            }
            Entry::Scaler(scope, resource, scaler) => {
                self.deadlines.extend(scaler.due.map(|due| (due, key)));
                self.scalers.insert((scope, resource), scaler);
            }
            Entry::Alert(monitor) => {
                self.thresholds
                    .extend(monitor.value.alert.lowest_threshold().map(|percent| (percent, monitor.id)));
                self.alerts.insert(monitor);
            }
            Entry::Condition(at, condition) => {
                self.deadlines.extend(condition.due.map(|due| (due, key)));
                self.incidents
                    .extend(condition.incidents.iter().map(|notice| (notice.incident, Arc::clone(notice))));
                self.conditions.insert(at, condition);
            }
            Entry::Notification(notification) => {
                for channel in &notification.notice.channels {
                    self.backlogs.entry(channel.clone()).or_default().insert(notification.revision);
                }
                self.notifications.insert(notification.revision, notification);
            }
            Entry::Cursors(cursors) => self.cursors = cursors,
        }
    }

    /// Stops early where there is nothing more to take out.
    fn remove(&mut self, key: EntryKey) -> Option<()> {
        match key {
            EntryKey::Rule(id) => drop(self.rules.remove(id)),
            EntryKey::Assignment(scope) => {
                self.assignments.remove(&scope);
                self.clamped.remove(&scope);
            }
            EntryKey::Scan(scope) => drop(self.turns.remove(&(self.scans.remove(&scope)?.turn, scope))),
            EntryKey::Scaler(scope, resource) => {
                self.deadlines.remove(&(self.scalers.remove(&(scope, resource))?.due?, key));
            }
            EntryKey::Alert(id) => {
                self.thresholds.remove(&(self.alerts.remove(id)?.value.alert.lowest_threshold()?, id));
            }
            EntryKey::Condition(at) => {
                let condition = self.conditions.remove(&at)?;
                for notice in &condition.incidents {
                    self.incidents.remove(&notice.incident);
                }
                self.deadlines.remove(&(condition.due?, key));
            }
            EntryKey::Notification(id) => {
                for channel in &self.notifications.remove(&id)?.notice.channels {
                    self.backlogs.get_mut(channel).expect("it is indexed").remove(&id);
                }
            }
            EntryKey::Cursors => self.cursors.clear(),
        }
        Some(())
    }

    /// Whether a subtree has `least` rules and alerts besides those of one name.
    pub(crate) fn has_definitions(&self, tree: &Tree, root: &Path, except: &Named, least: u64) -> bool {
        let Automation { rules, alerts, .. } = self;
        let all = rules
            .starting(0)
            .map(|rule| (rule.scope, &rule.name))
            .chain(alerts.starting(0).map(|alert| (alert.scope, &alert.name)));
        let within = all
            .map(|(scope, name)| (&tree.scope(scope).path, name))
            .filter(|(path, name)| path.is_within(root) && (*path, *name) != (&except.scope, &except.name));
        (rules.by_id.len() + alerts.by_id.len()) as u64 >= least && within.count() as u64 >= least
    }

    pub(crate) fn has_alerts_at(&self, scope: ScopeId) -> bool {
        self.alerts.at(scope).next().is_some()
    }

    pub(crate) fn scans(&self) -> &BTreeMap<ScopeId, Scan> {
        &self.scans
    }

    pub(crate) fn cursors(&self) -> &BTreeMap<Name, Cursor> {
        &self.cursors
    }

    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn lowest_threshold(&self) -> Option<u32> {
        self.lowest_threshold
    }

    /// The scan whose turn is next, of those that began or advanced from a revision on.
    pub(crate) fn next_turn(&self, since: Revision) -> Option<&(Revision, ScopeId)> {
        self.turns.range((since, ScopeId(0))..).next()
    }

    pub(crate) fn scalers_at(&self, scope: ScopeId) -> impl Iterator<Item = (&Place, &Scaler)> {
        self.scalers.range(places_at(scope))
    }
}
