//! Checks, their findings and their verdicts. The structs are the JSON form.

use std::collections::BTreeMap;

use quorate_describe::span_text;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Governed,
    OverLimit,
    ForcedGrants,
    Enforcement,
    LimitChanges,
    Access,
    Retention,
}

impl Check {
    /// In the order of their declaration.
    pub(super) const ALL: [Self; 7] = [
        Self::Governed,
        Self::OverLimit,
        Self::ForcedGrants,
        Self::Enforcement,
        Self::LimitChanges,
        Self::Access,
        Self::Retention,
    ];

    /// Whether it depends on the state, and so on all events before the window.
    pub(super) fn needs_state(self) -> bool {
        matches!(self, Self::Governed | Self::OverLimit | Self::Enforcement | Self::Access)
    }

    /// Its id, title and criterion.
    fn texts(self) -> [&'static str; 3] {
        match self {
            Self::Governed => [
                "governed",
                "Every scope governed",
                "Every scope had a limit of its own on at least one resource.",
            ],
            Self::OverLimit => [
                "over_limit",
                "Time over a limit",
                "Usage was never above an effective limit, except in an allowed burst.",
            ],
            Self::ForcedGrants => {
                ["forced_grants", "Forced grants", "No request was forced over a limit or a booking."]
            }
            Self::Enforcement => ["enforcement", "Enforcement", "No quota was set to warn, shadow or off."],
            Self::LimitChanges => [
                "limit_changes",
                "Changes of limits",
                "Every change names a principal, an actor, a rule or autoscaling.",
            ],
            Self::Access => ["access", "Grants of access", "Nobody had access without authentication."],
            Self::Retention => ["retention", "Retention", "The export has every event of the window."],
        }
    }
}

/// The author of a change. Empty texts were not recorded.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Author {
    /// "request", "schedule", "loan", "rule" or "autoscaling".
    pub(super) source: &'static str,
    pub(super) principal: String,
    pub(super) actor: String,
    pub(super) reason: String,
}

impl Author {
    pub(super) fn of(event: &v1::Event) -> Self {
        Self {
            source: if event.request_id.is_empty() { "" } else { "request" },
            principal: event.principal.clone(),
            actor: event.actor.clone(),
            reason: event.reason.clone(),
        }
    }
}

/// One fact: an event, or a condition that lasted.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Finding {
    pub(super) kind: &'static str,
    /// Whether it fails its check.
    pub(super) violation: bool,
    pub(super) scope: String,
    /// Stays through moves, and tells apart the scopes of a reused path.
    pub(super) scope_id: Option<u32>,
    pub(super) resource: String,
    /// Of a condition: its start, but not before the window's.
    pub(super) time_ms: LogTime,
    /// Of a condition: its length within the window.
    pub(super) duration_ms: Option<u64>,
    /// Whether the condition still held where the window or the evidence ends.
    pub(super) ongoing: bool,
    pub(super) detail: String,
    #[serde(flatten)]
    pub(super) author: Author,
    pub(super) revisions: Vec<Revision>,
}

impl Finding {
    pub(super) fn of(event: &v1::Event, kind: &'static str, scope: &str, detail: String) -> Self {
        Self {
            kind,
            scope: scope.to_owned(),
            time_ms: event.log_time_ms,
            detail,
            author: Author::of(event),
            revisions: vec![event.revision],
            ..Self::default()
        }
    }

    pub(super) fn at(event: &v1::Event, kind: &'static str, quota: &v1::Touched, detail: String) -> Self {
        Self {
            scope_id: Some(quota.scope_id),
            resource: quota.resource.clone(),
            ..Self::of(event, kind, &quota.scope, detail)
        }
    }
}

#[derive(Debug, Default)]
struct Tally {
    /// Violations first, so that the bound drops them last; then by time and arrival.
    listed: BTreeMap<(bool, LogTime, u64), Finding>,
    total: u64,
    violations: u64,
    violation_ms: u64,
    missing_evidence: Option<&'static str>,
}

impl Tally {
    fn summary(&self) -> String {
        let count =
            |number: u64, noun: &str| format!("{number} {noun}{}", if number == 1 { "" } else { "s" });
        let mut parts =
            vec![format!("{}, {}", count(self.total, "finding"), count(self.violations, "violation"))];
        if self.violation_ms > 0 {
            parts.push(format!("{} in violation, summed", span_text(self.violation_ms)));
        }
        if self.omitted() > 0 {
            parts.push(format!("{} not listed", self.omitted()));
        }
        parts.extend(self.missing_evidence.map(str::to_owned));
        parts.join("; ")
    }

    fn omitted(&self) -> u64 {
        self.total - self.listed.len() as u64
    }
}

/// Counts all findings, and keeps a bounded number of them.
pub(super) struct Findings {
    tallies: [Tally; Check::ALL.len()],
    max_listed: usize,
}

impl Findings {
    pub(super) fn new(max_listed: usize) -> Self {
        Self { tallies: Default::default(), max_listed }
    }

    pub(super) fn add(&mut self, check: Check, mut finding: Finding) {
        let tally = &mut self.tallies[check as usize];
        tally.total += 1;
        if finding.violation {
            tally.violations += 1;
            tally.violation_ms = tally.violation_ms.saturating_add(finding.duration_ms.unwrap_or(0));
        }
        finding.revisions.sort_unstable();
        finding.revisions.dedup();
        tally.listed.insert((!finding.violation, finding.time_ms, tally.total), finding);
        if tally.listed.len() > self.max_listed {
            tally.listed.pop_last();
        }
    }

    /// Keeps a check from passing.
    pub(super) fn lack_evidence(&mut self, check: Check, why: &'static str) {
        self.tallies[check as usize].missing_evidence = Some(why);
    }

    pub(super) fn into_results(self, window: &Window, first_exported: Revision) -> Vec<CheckResult> {
        let result = |(check, tally): (Check, Tally)| {
            let [id, title, criterion] = check.texts();
            let from = if check.needs_state() { Some(first_exported) } else { window.first_revision };
            let (from_revision, to_revision) = from.zip(window.last_revision).unzip();
            CheckResult {
                id,
                title,
                criterion,
                verdict: match (tally.violations, tally.missing_evidence) {
                    (0, None) => "pass",
                    (0, Some(_)) => "unknown",
                    _ => "fail",
                },
                summary: tally.summary(),
                missing_evidence: tally.missing_evidence,
                from_revision,
                to_revision,
                violations: tally.violations,
                violation_ms: tally.violation_ms,
                findings_omitted: tally.omitted(),
                findings: tally.listed.into_values().collect(),
            }
        };
        Check::ALL.into_iter().zip(self.tallies).map(result).collect()
    }
}

#[derive(Debug, Serialize)]
pub struct CheckResult {
    pub(super) id: &'static str,
    pub title: &'static str,
    pub(super) criterion: &'static str,
    pub verdict: &'static str,
    pub summary: String,
    pub(super) missing_evidence: Option<&'static str>,
    /// The events that the verdict rests on.
    pub(super) from_revision: Option<Revision>,
    pub(super) to_revision: Option<Revision>,
    pub(super) violations: u64,
    pub(super) violation_ms: u64,
    pub(super) findings_omitted: u64,
    pub(super) findings: Vec<Finding>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Window {
    pub(super) from_ms: Option<LogTime>,
    pub(super) until_ms: Option<LogTime>,
    /// The first event in it.
    pub(super) first_revision: Option<Revision>,
    /// The last event before its end.
    pub(super) last_revision: Option<Revision>,
    pub(super) ends_after_checkpoint: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct SignedCheckpoint {
    pub(super) origin: String,
    pub(super) size: u64,
    pub(super) root: String,
    pub(super) log_time_ms: LogTime,
    pub(super) state_digest: String,
    pub(super) signed_by: String,
    pub(super) note: String,
    pub(super) export_from_revision: Revision,
}

#[derive(Debug, Serialize)]
pub struct Report {
    pub(super) scope: String,
    pub(super) window: Window,
    pub(super) checkpoint: SignedCheckpoint,
    /// The limits of the evidence.
    pub notes: Vec<String>,
    pub checks: Vec<CheckResult>,
    pub(super) max_findings: usize,
    pub disclaimer: &'static str,
}
