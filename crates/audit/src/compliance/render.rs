//! A report as JSON and CSV, and the texts that all forms share.

use std::io;

use quorate_describe::{escape, utc};

use super::report::{CheckResult, Finding, Report};

const COLUMNS: [&str; 16] = [
    "record",
    "check",
    "verdict",
    "kind",
    "detail",
    "revisions",
    "scope",
    "scope_id",
    "resource",
    "time",
    "duration_ms",
    "ongoing",
    "source",
    "principal",
    "actor",
    "reason",
];

impl Report {
    /// The query and the checkpoint: all that is needed to make the report again.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let checkpoint = &self.checkpoint;
        vec![
            ("scope", self.scope.clone()),
            ("from", self.window.from_ms.map_or_else(|| "the start of the ledger".to_owned(), utc)),
            ("until", self.window.until_ms.map_or_else(|| "the checkpoint".to_owned(), utc)),
            ("ledger", checkpoint.origin.clone()),
            ("events", format!("{} to {}", checkpoint.export_from_revision, checkpoint.size)),
            ("checkpoint", utc(checkpoint.log_time_ms)),
            ("root", checkpoint.root.clone()),
            ("state", checkpoint.state_digest.clone()),
            ("signed by", checkpoint.signed_by.clone()),
            ("max findings", self.max_findings.to_string()),
        ]
    }

    pub fn json(&self) -> io::Result<String> {
        Ok(format!("{}\n", escape::line(&serde_json::to_string(self)?)))
    }

    pub fn csv(&self) -> io::Result<String> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        let mut row = |cells: &[&str]| {
            writer.write_record(
                (0..COLUMNS.len()).map(|at| escape::csv_cell(cells.get(at).copied().unwrap_or(""))),
            )
        };
        row(&COLUMNS)?;
        for (name, value) in self.facts() {
            row(&["report", "", "", name, &value])?;
        }
        row(&["report", "", "", "signed note", &self.checkpoint.note])?;
        for note in self.notes.iter().map(String::as_str).chain([self.disclaimer]) {
            row(&["report", "", "", "note", note])?;
        }
        for check in &self.checks {
            row(&["check", check.id, check.verdict, "", &check.summary, &check.revisions_text()])?;
            for finding in &check.findings {
                row(&[
                    "finding",
                    check.id,
                    if finding.violation { "fail" } else { "" },
                    finding.kind,
                    &finding.detail,
                    &finding.revisions_text(),
                    &finding.scope,
                    &finding.scope_id.map(|id| id.to_string()).unwrap_or_default(),
                    &finding.resource,
                    &utc(finding.time_ms),
                    &finding.duration_ms.map(|ms| ms.to_string()).unwrap_or_default(),
                    if finding.ongoing { "true" } else { "false" },
                    finding.author.source,
                    &finding.author.principal,
                    &finding.author.actor,
                    &finding.author.reason,
                ])?;
            }
        }
        let bytes = writer.into_inner().map_err(csv::IntoInnerError::into_error)?;
        String::from_utf8(bytes).map_err(io::Error::other)
    }
}

impl CheckResult {
    pub fn revisions_text(&self) -> String {
        self.from_revision
            .zip(self.to_revision)
            .map_or_else(|| "none".to_owned(), |(from, to)| format!("{from} to {to}"))
    }
}

impl Finding {
    pub(super) fn revisions_text(&self) -> String {
        self.revisions.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
    }
}
