//! The differences that a replay found, and the counts of what it could not decide.

use std::collections::{BTreeMap, BTreeSet};

use crate::access::Identity;
use crate::{QuotaName, Rejection, Revision};

const MAX_GROUPS: usize = 50_000;
const MAX_SAMPLES: usize = 5;

/// How a decision differs under the plan.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shift {
    Denied,
    Admitted,
    Amounts,
}

/// Numbers of requests.
#[derive(Debug, Default)]
pub struct Counts {
    pub denied: u64,
    pub admitted: u64,
    pub amounts: u64,
}

impl Counts {
    fn add(&mut self, shift: Shift) {
        match shift {
            Shift::Denied => self.denied += 1,
            Shift::Admitted => self.admitted += 1,
            Shift::Amounts => self.amounts += 1,
        }
    }

    pub fn sum(&self) -> u64 {
        self.denied + self.admitted + self.amounts
    }
}

/// The differences of one actor at one quota.
#[derive(Debug, Default)]
pub struct Group {
    pub counts: Counts,
    pub samples: Vec<Revision>,
    /// The refusal of the first, under the plan or in fact.
    pub rejection: Option<Rejection>,
}

/// The result of a replay.
#[derive(Debug, Default)]
pub struct Report {
    pub requests: u64,
    pub counts: Counts,
    /// By line and actor.
    pub groups: BTreeMap<(QuotaName, String), Group>,
    /// Differences for which there was no room in `groups`.
    pub ungrouped: u64,
    /// Recorded denials that have no event.
    pub counted_denials: u64,
    /// Holds and bookings that only the fork made.
    pub assumed_holds: u64,
    /// Commands on holds and bookings that the fork did not make, or not for that time.
    pub orphaned: u64,
    /// Requests that the queue grants later under the plan.
    pub granted_later: u64,
    pub granted_sooner: u64,
    pub preempted_in_fact: u64,
    pub preempted_under_plan: u64,
    /// Recorded changes that gave way to the plan.
    pub overridden: u64,
    /// Other recorded commands that the fork refused.
    pub diverged: u64,
    /// The scopes and resources of the plan that never existed.
    pub unapplied: Vec<String>,
}

impl Report {
    /// Counts a request under those of its lines that a limit refused, or else under all.
    pub(super) fn add(
        &mut self,
        shift: Shift,
        actor: &str,
        revision: Revision,
        lines: BTreeSet<QuotaName>,
        rejection: Option<&Rejection>,
    ) {
        self.counts.add(shift);
        let rejection = match rejection {
            Some(Rejection::PartFailed { rejection, .. }) => Some(&**rejection),
            other => other,
        };
        let blocking = if let Some(Rejection::Denied(blocking)) = rejection { &blocking[..] } else { &[] };
        let blocker = |line: &QuotaName| {
            blocking.iter().find(|limit| {
                limit.quota.resource == line.resource && line.scope.is_within(&limit.quota.scope)
            })
        };
        let has_blocked_line = lines.iter().any(|line| blocker(line).is_some());
        for line in lines.into_iter().filter(|line| !has_blocked_line || blocker(line).is_some()) {
            let limit = blocker(&line).or(blocking.first());
            let key = (line, Identity::of(actor).0.to_owned());
            if self.groups.len() >= MAX_GROUPS && !self.groups.contains_key(&key) {
                self.ungrouped += 1;
                continue;
            }
            let group = self.groups.entry(key).or_default();
            group.counts.add(shift);
            if group.samples.is_empty() {
                group.rejection =
                    limit.map(|limit| Rejection::Denied(vec![limit.clone()])).or_else(|| rejection.cloned());
            }
            if group.samples.len() < MAX_SAMPLES {
                group.samples.push(revision);
            }
        }
    }
}
