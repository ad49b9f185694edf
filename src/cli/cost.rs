//! The cost report, as a table, JSON or CSV.

use std::io;

use clap::{Args, Subcommand};
use quorate_client::v1;

use super::output::table;
use super::read::ReadArgs;
use super::times::{Bound, utc};
use super::{Context, Failure};

#[derive(Debug, Subcommand)]
pub enum CostCommand {
    /// Show what a scope and everything below it has spent, and the projected cost of the period
    Report(ReportArgs),
}

#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Such as acme/ml
    scope: String,
    /// From this minute: 2026-11-21T12:00:00Z, 2026-11-21, or how long ago like 2h [default: the beginning]
    #[arg(long, value_name = "TIME")]
    from: Option<Bound>,
    /// Up to this minute, which is not included [default: no end]
    #[arg(long, value_name = "TIME")]
    until: Option<Bound>,
    /// What a row is: scope, resource, consumer or label:KEY
    #[arg(long, value_name = "GROUP", default_value = "scope")]
    by: String,
    /// Write the rows as CSV; the total and the projection go to standard error
    #[arg(long)]
    csv: bool,
    #[command(flatten)]
    read: ReadArgs,
}

impl CostCommand {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self::Report(ReportArgs { scope, from, until, by, csv, read }) = self;
        let now_ms = context.now_ms();
        let by = match by.split_once(':') {
            Some((word, key)) => format!("{}:{key}", word.to_ascii_lowercase()),
            None => by.to_ascii_lowercase(),
        };
        let message = v1::GetCostReportRequest {
            scope,
            from_ms: from.map_or(0, |time| time.ms(now_ms)),
            // 0 would be no end.
            to_ms: until.map_or(0, |time| time.ms(now_ms).max(1)),
            by: by.clone(),
            ..Default::default()
        };
        let report = read.client(context).get_cost_report(message).await?;
        if csv {
            context.output.raw(&csv_of(&by, &report)?)?;
            context.output.note(&summary(&report));
            return Ok(());
        }
        context.output.show(&report, |report| {
            let rows = table(&[by.as_str(), "#cost_usd"], rows(report));
            read.told(&format!("{rows}\n{}", summary(report)), report.revision)
        })?;
        Ok(())
    }
}

/// They add up to the total.
fn rows(report: &v1::GetCostReportResponse) -> impl Iterator<Item = Vec<String>> {
    let name = |group: &str| if group.is_empty() { "(none)" } else { group }.to_owned();
    let rest = report.omitted_cost.iter().map(|cost| vec!["(others)".to_owned(), cost.clone()]);
    report.rows.iter().map(move |row| vec![name(&row.group), row.cost.clone()]).chain(rest)
}

fn csv_of(by: &str, report: &v1::GetCostReportResponse) -> io::Result<Vec<u8>> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record([by, "cost_usd"])?;
    for mut row in rows(report) {
        // Clients choose the names, and a spreadsheet would run this one as a formula.
        if row[0].starts_with(['=', '+', '-', '@']) {
            row[0].insert(0, '\'');
        }
        writer.write_record(row)?;
    }
    writer.into_inner().map_err(csv::IntoInnerError::into_error)
}

fn summary(report: &v1::GetCostReportResponse) -> String {
    let mut text = format!("total: {}", report.total);
    if let Some(v1::CostProjection { start_ms, end_ms, spent, projected, limit, uncharged, hourly_cost }) =
        &report.period
    {
        let limit = limit.as_ref().map(|limit| format!(", limit {limit}")).unwrap_or_default();
        let (start, end) = (utc(*start_ms), utc(*end_ms));
        text.push_str(&format!("\nperiod {start} to {end}: spent {spent}, projected {projected}{limit}"));
        // An older node sends neither.
        if !matches!(hourly_cost.as_str(), "" | "0") {
            text.push_str(&format!(
                "\nlive holds: {hourly_cost} per hour; {uncharged} is spent and not yet in the total"
            ));
        }
    }
    text
}
