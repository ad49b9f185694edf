//! The compliance report of a subtree: a function of a verified export and a query, computed in one pass.
//!
//! | file | subject |
//! |---|---|
//! | `report` | checks, findings and verdicts |
//! | `conditions`, `timeline` | findings that last, from the state: its conditions at one time, and their intervals |
//! | `actions`, `changes` | findings of single events: force and access; changes of limits, with their authors |
//! | `coverage` | how much of the window the export has evidence for |
//! | `render`, `html` | JSON and CSV; the page |
//!
//! Knows nothing of clocks, or of where the export comes from.

mod actions;
mod changes;
mod conditions;
mod coverage;
mod html;
mod render;
mod report;
mod timeline;

use std::io::BufRead;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_codec::proof::signed_note::NoteVerifier;
use quorate_describe::utc;
use quorate_ledger::{LogTime, Path};
use unicode_normalization::UnicodeNormalization as _;

use self::changes::Changes;
use self::coverage::Coverage;
pub use self::report::Report;
use self::report::{Findings, SignedCheckpoint};
use self::timeline::Timeline;
use super::verify::Step;
use super::{AuditError, verify};

/// The scope above all trees.
const TOP: &str = "/";

const DISCLAIMER: &str = "This report states facts from the ledger's events. It is not a certification of compliance with any standard.";

/// The subject of a report.
#[derive(Debug, Clone)]
pub struct Query {
    /// `None` for all trees.
    root: Option<Path>,
    /// Inclusive.
    from: Option<LogTime>,
    /// Exclusive.
    until: Option<LogTime>,
    /// Of each check, so many findings are listed.
    max_findings: usize,
}

impl Query {
    pub fn new(
        scope: &str,
        from: Option<LogTime>,
        until: Option<LogTime>,
        max_findings: usize,
    ) -> Result<Self, String> {
        if let Some(until) = until.filter(|until| *until <= from.unwrap_or(0)) {
            return Err(format!("the window is empty: --until {} is not after --from", utc(until)));
        }
        let path: String = scope.strip_suffix('/').unwrap_or(scope).nfc().collect();
        let root = (scope != TOP).then(|| Path::parse(&path)).transpose();
        let root = root.map_err(|error| format!("the scope {scope:?}: {error}"))?;
        Ok(Self { root, from, until, max_findings })
    }

    fn scope(&self) -> &str {
        self.root.as_ref().map_or(TOP, Path::as_str)
    }

    pub fn start(&self) -> LogTime {
        self.from.unwrap_or(0)
    }

    fn end(&self) -> LogTime {
        self.until.unwrap_or(LogTime::MAX)
    }

    fn includes(&self, time: LogTime) -> bool {
        (self.start()..self.end()).contains(&time)
    }

    /// Whether the time from `since` up to `until` meets the window. It may be less than a millisecond.
    fn overlaps(&self, since: LogTime, until: LogTime) -> bool {
        since < self.end() && (until > self.start() || since >= self.start())
    }

    /// Whether a path is in the subtree.
    fn contains(&self, path: &str) -> bool {
        is_within(path, self.scope())
    }

    /// Whether a path is in the subtree or above it.
    fn concerns(&self, path: &str) -> bool {
        self.contains(path) || is_within(self.scope(), path)
    }
}

fn is_within(path: &str, above: &str) -> bool {
    above == TOP || path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The reason why there is no report. Deterministic, unless the export could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    #[error(transparent)]
    Audit(#[from] AuditError),
    #[error("not found: there was no scope {0} at any time in the window")]
    UnknownScope(String),
}

/// Verifies an export as [`verify::verify`] does, and reports on it.
pub fn compute(export: impl BufRead, keys: &[NoteVerifier], query: &Query) -> Result<Report, ReportError> {
    let mut findings = Findings::new(query.max_findings);
    let mut coverage = Coverage::new(query);
    let mut changes = Changes::new(query);
    let mut timeline = Timeline::new(query);
    let (verified, note) = verify::entries(export, keys, |step| {
        let entry = match step {
            Step::Entry(entry) => entry,
            Step::State(state, is_replayed) => {
                if state.time() < query.start() {
                    coverage.resume(state.time(), is_replayed);
                    changes.resume(&state);
                    timeline.resume(*state, &mut findings);
                }
                return Ok(());
            }
        };
        for (at, event) in entry.iter().enumerate() {
            coverage.take(event, &mut findings);
            changes.take(event, &entry[at + 1..], &mut findings);
            if query.includes(event.log_time_ms) {
                actions::take(query, event, coverage.has_state().then(|| timeline.state()), &mut findings);
            }
        }
        if !coverage.has_state() {
            return Ok(());
        }
        // Events that were not decided again may be forged, and break the invariants of the state.
        let next = timeline.state().revision() + 1;
        catch_unwind(AssertUnwindSafe(|| timeline.take(entry, &mut findings)))
            .map_err(|_| AuditError::event(next, "its log entry does not fit the state"))?
    })?;
    let checkpoint = verified.checkpoint;
    if verified.to < checkpoint.size {
        let problem = format!(
            "it ends with event {} of {} that were signed; a report needs an export without --to",
            verified.to, checkpoint.size
        );
        return Err(AuditError::Checkpoint(problem).into());
    }
    if coverage.has_state() {
        if !timeline.has_seen_scope() {
            return Err(ReportError::UnknownScope(query.scope().to_owned()));
        }
        timeline.finish(checkpoint.time, &mut findings);
    }
    let (window, notes) = coverage.finish(&mut findings);
    Ok(Report {
        scope: query.scope().to_owned(),
        checks: findings.into_results(&window, verified.from),
        window,
        notes,
        checkpoint: SignedCheckpoint {
            origin: checkpoint.origin,
            size: checkpoint.size,
            root: checkpoint.root.to_string(),
            log_time_ms: checkpoint.time,
            state_digest: checkpoint.state.to_string(),
            signed_by: verified.signer,
            note,
            export_from_revision: verified.from,
        },
        max_findings: query.max_findings,
        disclaimer: DISCLAIMER,
    })
}
