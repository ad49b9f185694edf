//! Folds the events into a state, and turns its conditions into intervals.
//!
//! Only the subjects that an event has changed are examined, and those that time has changed. A condition that begins
//! and ends within one log entry never held, since no time passes there.

use std::collections::{BTreeMap, BTreeSet};

use quorate_codec as codec;
use quorate_ledger::command::AccessChange;
use quorate_ledger::{Body, Event, LogTime, ResourceId, Revision, ScopeId, State};
use quorate_proto::v1;

use super::Query;
use super::conditions::{Condition, Observation, Sample, Subject};
use super::report::{Author, Finding, Findings};
use crate::AuditError;

/// A condition that still holds.
struct Interval {
    since: LogTime,
    began_by: Revision,
    author: Author,
    /// The newest sample, with its time and revision in its finding.
    last: Sample,
    /// The sample with the largest excess among the earlier ones that held in the window.
    peak: Option<Sample>,
}

impl Interval {
    /// Notes that the newest sample held until `now`.
    fn hold_until(&mut self, query: &Query, now: LogTime) {
        if query.overlaps(self.last.finding.time_ms, now)
            && self.peak.as_ref().is_none_or(|peak| peak.excess < self.last.excess)
        {
            self.peak = Some(self.last.clone());
        }
    }

    /// Its part within the window, if any.
    fn into_finding(self, query: &Query, end: LogTime, ended_by: Option<Revision>) -> Option<Finding> {
        let Sample { mut finding, excess } = self.peak?;
        if excess.is_zero() {
            finding.revisions.clear();
        }
        finding.revisions.extend(ended_by.into_iter().chain([self.began_by]));
        let time_ms = self.since.max(query.start());
        Some(Finding {
            scope: self.last.finding.scope,
            time_ms,
            duration_ms: Some(end.saturating_sub(time_ms)),
            author: self.author,
            ..finding
        })
    }
}

/// A subject that has conditions, or will have.
#[derive(Default)]
struct Tracked {
    intervals: BTreeMap<Condition, Interval>,
    changes_at: Option<LogTime>,
}

/// The occasion on which a subject is examined.
struct Occasion {
    time: LogTime,
    /// The last event that changed the subject.
    revision: Revision,
    author: Author,
    /// The first revision of the log entry; `None` when only time has passed.
    entry: Option<Revision>,
}

pub(super) struct Timeline<'a> {
    query: &'a Query,
    state: State,
    tracked: BTreeMap<Subject, Tracked>,
    /// With the revision of the state from which each follows.
    deadlines: BTreeMap<(LogTime, Subject), Revision>,
    had_scope: bool,
    /// Whether the events so far have only set the cluster version.
    is_pristine: bool,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(query: &'a Query) -> Self {
        Self {
            query,
            state: State::default(),
            tracked: BTreeMap::new(),
            deadlines: BTreeMap::new(),
            had_scope: false,
            is_pristine: true,
        }
    }

    /// Begins with the conditions of a state.
    pub(super) fn resume(&mut self, state: State, findings: &mut Findings) {
        let scopes =
            state.trees().flat_map(|tree| state.subtree(tree.id)).map(|scope| Subject::Scope(scope.id));
        let principals = state.principals_after("").map(|found| Subject::Principal(found.name.to_string()));
        let subjects: Vec<_> = scopes.chain(principals).chain([Subject::Cluster]).collect();
        let occasion = Occasion {
            time: state.time(),
            revision: state.revision(),
            author: Author::default(),
            entry: None,
        };
        (self.is_pristine, self.state) = (state.revision() == 1, state);
        subjects.into_iter().for_each(|subject| self.examine(subject, &occasion, findings));
    }

    pub(super) fn state(&self) -> &State {
        &self.state
    }

    /// Whether the scope exists, or did at an earlier time of the window.
    pub(super) fn has_seen_scope(&self) -> bool {
        self.had_scope || self.query.root.as_ref().is_none_or(|path| self.state.scope_at(path).is_some())
    }

    /// Takes in a log entry.
    pub(super) fn take(&mut self, entry: Vec<v1::Event>, findings: &mut Findings) -> Result<(), AuditError> {
        let time = entry.first().map(|event| event.log_time_ms);
        let Some(now) = time.filter(|time| *time < self.query.end()) else { return Ok(()) };
        self.advance(now, findings);
        let first = self.state.revision() + 1;
        for message in entry {
            self.had_scope = self.query.includes(now) && self.has_seen_scope();
            let (revision, author) = (message.revision, Author::of(&message));
            let is_upgrade = matches!(message.body, Some(v1::event::Body::ClusterUpgraded(_)));
            let decimals =
                |id: ResourceId| self.state.resources().get(id.0 as usize).map(|resource| resource.decimals);
            let event = codec::event::decode(message, &decimals)
                .map_err(|corrupt| AuditError::event(revision, corrupt))?;
            self.state.follow(&event);
            if self.is_pristine && self.state.has_auth() {
                self.excuse_bootstrap();
            }
            self.is_pristine &= is_upgrade;
            let occasion = Occasion { time: now, revision, author, entry: Some(first) };
            for subject in self.subjects(&event) {
                self.examine(subject, &occasion, findings);
            }
        }
        Ok(())
    }

    /// A cluster that is closed from the start must set its version before it can record its first key.
    fn excuse_bootstrap(&mut self) {
        let cluster = self.tracked.get_mut(&Subject::Cluster);
        for interval in cluster.into_iter().flat_map(|tracked| tracked.intervals.values_mut()) {
            let finding = &mut interval.last.finding;
            (finding.kind, finding.violation) = ("bootstrap", false);
            "the ledger was empty until authentication was turned on".clone_into(&mut finding.detail);
        }
    }

    /// The subjects whose conditions an event may have changed.
    fn subjects(&self, event: &Event) -> BTreeSet<Subject> {
        let (query, state) = (self.query, &self.state);
        let touched = event.touched.iter().filter(|touched| query.contains(touched.path.as_str()));
        let mut subjects: BTreeSet<Subject> = touched.map(|touched| Subject::Scope(touched.scope)).collect();
        subjects.extend((event.revision == 1).then_some(Subject::Cluster));
        let subtree = |id: ScopeId| state.subtree(id).map(|scope| Subject::Scope(scope.id));
        let principal = |name: &str| Subject::Principal(name.to_owned());
        let mut reshaped: BTreeSet<Subject> = BTreeSet::new();
        match &event.body {
            Body::ScopeCreated { scope, .. } => subjects.extend([Subject::Scope(*scope)]),
            Body::ScopeMoved { scope, from, to, .. }
                if query.concerns(from.as_str()) || query.concerns(to.as_str()) =>
            {
                reshaped.extend(subtree(*scope));
            }
            Body::ScopeDeleted { scope, path, below } if query.concerns(path.as_str()) => {
                reshaped.extend(below.iter().chain([scope]).copied().map(Subject::Scope));
            }
            // It changes how fast live holds accrue.
            Body::PriceSet { .. } => {
                let trees = state.trees().filter(|tree| query.concerns(tree.path.as_str()));
                subjects.extend(trees.flat_map(|tree| subtree(tree.id)));
            }
            Body::AccessChanged(change) => match &**change {
                AccessChange::Init { .. } => {
                    subjects.insert(Subject::Cluster);
                    subjects.extend(state.principals_after("").map(|found| principal(found.name.as_str())));
                }
                AccessChange::CreateKey(key, ..)
                | AccessChange::RotateKey(key)
                | AccessChange::RotateKeyOverlapping(key, _) => {
                    subjects.insert(principal(key.name.as_str()));
                }
                AccessChange::RevokeKey(name) => {
                    subjects.insert(principal(name.as_str()));
                }
                AccessChange::RevokeKeyCascading(_) => {
                    let is_gone = |subject: &&Subject| matches!(subject, Subject::Principal(name) if state.principal(name).is_none());
                    subjects.extend(self.tracked.keys().filter(is_gone).cloned());
                }
                AccessChange::Grant(grant) | AccessChange::Revoke(grant) => {
                    subjects.insert(principal(grant.principal.as_str()));
                }
                AccessChange::PutRole(..) | AccessChange::DeleteRole(_) => {}
            },
            _ => {}
        }
        if !reshaped.is_empty() {
            // Grants move and end with their scopes.
            let holders = state.principals_after("").filter(|found| {
                found
                    .grants
                    .iter()
                    .any(|(scope, _)| scope.is_some_and(|id| reshaped.contains(&Subject::Scope(id))))
            });
            subjects.extend(holders.map(|found| principal(found.name.as_str())));
            subjects.extend(reshaped);
        }
        subjects
    }

    /// Lets time pass: periods turn, cost accrues and keys expire without events.
    fn advance(&mut self, now: LogTime, findings: &mut Findings) {
        while let Some(first) = self.deadlines.first_entry().filter(|first| first.key().0 <= now) {
            let ((time, subject), revision) = first.remove_entry();
            let occasion = Occasion { time, revision, author: Author::default(), entry: None };
            self.examine(subject, &occasion, findings);
        }
    }

    fn examine(&mut self, subject: Subject, occasion: &Occasion, findings: &mut Findings) {
        let Occasion { time: now, revision, entry, .. } = *occasion;
        let Observation { conditions, changes_at } = Observation::of(self.query, &self.state, &subject, now);
        let mut before = self.tracked.remove(&subject).unwrap_or_default();
        before.intervals.values_mut().for_each(|interval| interval.hold_until(self.query, now));
        let mut intervals = BTreeMap::new();
        for (condition, mut last) in conditions {
            (last.finding.time_ms, last.finding.revisions) = (now, vec![revision]);
            let interval = match before.intervals.remove(&condition) {
                Some(interval) => Interval { last, ..interval },
                None => {
                    let author = occasion.author.clone();
                    Interval { since: now, began_by: revision, author, last, peak: None }
                }
            };
            intervals.insert(condition, interval);
        }
        for (condition, interval) in before.intervals {
            if entry.is_none_or(|first| interval.began_by < first)
                && let Some(finding) = interval.into_finding(self.query, now, entry.and(Some(revision)))
            {
                findings.add(condition.check(), finding);
            }
        }
        if let Some(time) = before.changes_at {
            self.deadlines.remove(&(time, subject.clone()));
        }
        if let Some(time) = changes_at {
            self.deadlines.insert((time, subject.clone()), revision);
        }
        if changes_at.is_some() || !intervals.is_empty() {
            self.tracked.insert(subject, Tracked { intervals, changes_at });
        }
    }

    /// Reports the conditions that still hold at the end of the window, or at the checkpoint if that is earlier.
    pub(super) fn finish(mut self, checkpoint: LogTime, findings: &mut Findings) {
        let last = checkpoint.min(self.query.end() - 1);
        self.advance(last, findings);
        for (condition, mut interval) in self.tracked.into_values().flat_map(|tracked| tracked.intervals) {
            interval.hold_until(self.query, last + 1);
            if let Some(finding) = interval.into_finding(self.query, checkpoint.min(self.query.end()), None) {
                findings.add(condition.check(), Finding { ongoing: true, ..finding });
            }
        }
    }
}
