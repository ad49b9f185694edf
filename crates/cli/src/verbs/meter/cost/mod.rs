//! The cost report, as a table, JSON or CSV.

mod sheet;

use std::io;
use std::str::FromStr;

use clap::{Args, Subcommand};
use jiff::civil::Date;
use jiff::fmt::temporal::Pieces;
use quorate_client::{Client, v1};
use quorate_describe::utc;
use quorate_ledger::value::Sum;

use self::sheet::Sheet;
use crate::args::times::Bound;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::read::ReadArgs;
use crate::render::output::table;

#[derive(Debug, Subcommand)]
pub enum CostCommand {
    /// Show the cost, calls and quantities of a scope and everything below it, and the projected cost of the period
    Report(ReportArgs),
}

#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Such as acme/ml
    scope: String,
    /// From this minute: 2026-11-21T12:00:00Z, 2026-11-21, or how long ago like 2h [default: the beginning]
    #[arg(long, value_name = "TIME")]
    from: Option<Edge>,
    /// Up to this minute, which is not included [default: no end]
    #[arg(long, value_name = "TIME")]
    until: Option<Edge>,
    /// What a row is: scope, resource, consumer, label:KEY, day or month; may be given several times
    #[arg(long, value_name = "GROUP", default_value = "scope")]
    by: Vec<String>,
    /// Count only the use with this label, such as model=large; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// The time zone of days, months and dates, such as Asia/Tokyo [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = values::wanted)]
    tz: Option<String>,
    /// Show credit payments and, by resource, unit prices; several groups, day or month imply it
    #[arg(long)]
    itemize: bool,
    /// Write the rows as CSV; the total and the projection go to standard error
    #[arg(long)]
    csv: bool,
    #[command(flatten)]
    read: ReadArgs,
}

/// One end of the span.
#[derive(Debug, Clone, Copy)]
struct Edge {
    time: Bound,
    /// If it was given without a time of day.
    date: Option<Date>,
}

impl FromStr for Edge {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let date =
            Pieces::parse(text).ok().filter(|pieces| pieces.time().is_none()).map(|pieces| pieces.date());
        Ok(Self { time: text.parse()?, date })
    }
}

impl CostCommand {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self::Report(ReportArgs { scope, from, until, by, labels, tz, itemize, csv, read }) = self;
        let now_ms = context.now_ms();
        let edge = |edge: Option<Edge>| match edge {
            Some(Edge { date: Some(date), .. }) if tz.is_some() => (0, date.to_string()),
            // 0 would be no end.
            _ => (edge.map_or(0, |edge| edge.time.ms(now_ms).max(1)), String::new()),
        };
        let ((from_ms, from_date), (to_ms, to_date)) = (edge(from), edge(until));
        let tz = tz.unwrap_or_default();
        let labels = values::labels(labels).map_err(Failure::Usage)?;
        let mut message = v1::GetCostReportRequest {
            scope,
            from_ms,
            to_ms,
            tz,
            from_date,
            to_date,
            labels,
            ..Default::default()
        };
        let by: Vec<_> = by.iter().map(|group| lowercase(group)).collect();
        let client = read.client(context);
        let (report, sheet) = if itemize || by.len() > 1 || ["day", "month"].contains(&&*by[0]) {
            message.group_by.clone_from(&by);
            let report = whole_invoice(&client, message).await?;
            let sheet = Sheet::invoice(&by, &report);
            (report, sheet)
        } else {
            message.by.clone_from(&by[0]);
            let report = client.get_cost_report(message).await?;
            let sheet = Sheet::ranking(&by[0], &report);
            (report, sheet)
        };
        if csv {
            context.output.raw(&sheet.csv()?)?;
            context.output.note(&summary(&report));
            return Ok(());
        }
        let headers: Vec<_> = sheet.headers.iter().map(String::as_str).collect();
        context.output.show(&report, |report| {
            read.told(&format!("{}\n{}", table(&headers, sheet.rows), summary(report)), report.revision)
        })?;
        Ok(())
    }
}

/// The key of a label keeps its case.
fn lowercase(group: &str) -> String {
    match group.split_once(':') {
        Some((word, key)) => format!("{}:{key}", word.to_ascii_lowercase()),
        None => group.to_ascii_lowercase(),
    }
}

/// Joins all pages. Spending goes on between them, so the totals are summed from the lines.
async fn whole_invoice(
    client: &Client,
    mut message: v1::GetCostReportRequest,
) -> Result<v1::GetCostReportResponse, Failure> {
    let mut whole = client.get_cost_report(message.clone()).await?;
    while !whole.next_page_token.is_empty() {
        crate::render::progress::tell(format_args!("{} lines", whole.lines.len()));
        message.page_token = whole.next_page_token;
        let page = client.get_cost_report(message.clone()).await?;
        whole.lines.extend(page.lines);
        whole.next_page_token = page.next_page_token;
        whole.revision = whole.revision.min(page.revision);
        whole.approximate_until_ms = whole.approximate_until_ms.max(page.approximate_until_ms);
    }
    let sum = |figure: fn(&v1::CostLine) -> &str| {
        let sum: Option<Sum> = whole.lines.iter().map(|line| Sum::parse(figure(line))).sum();
        sum.map(|sum| sum.to_string())
            .ok_or_else(|| io::Error::other("the node sent a cost that is not a number"))
    };
    let (total, credits_paid) = (sum(|line| &line.cost)?, sum(|line| &line.credits_paid)?);
    let reported_cost =
        Some(sum(|line| line.reported_cost.as_deref().unwrap_or("0"))?).filter(|cost| cost != "0");
    Ok(v1::GetCostReportResponse { total, credits_paid, reported_cost, omitted_cost: None, ..whole })
}

fn summary(report: &v1::GetCostReportResponse) -> String {
    let mut text = format!("total: {}", report.total);
    if !report.credits_paid.is_empty() {
        for (word, time) in [("from", report.from_ms), ("until", report.to_ms)] {
            text.extend((time > 0).then(|| format!(" {word} {}", utc(time))));
        }
        text.push_str(&format!("\ncredits paid: {}", report.credits_paid));
    }
    if let Some(cost) = &report.reported_cost {
        text.push_str(&format!("\nreported cost: {cost}"));
    }
    if report.migrated_until_ms > 0 {
        text.push_str(&format!(
            "\nwarning: calls, free use and reported cost are counted only from {} on; the cost is complete",
            utc(report.migrated_until_ms)
        ));
    }
    if report.labels_expired_until_ms > 0 {
        text.push_str(&format!(
            "\nwarning: a label of this report is kept only from {} on, so earlier use counts as if it lacked the label; \
             to keep a label permanently, add it to costs.keep_labels",
            utc(report.labels_expired_until_ms)
        ));
    }
    if report.approximate_until_ms > 0 {
        text.push_str(&format!(
"\nwarning: days are approximate up to the one that starts at {}: old sums are kept by the hour or day in UTC; months are exact",
utc(report.approximate_until_ms)));
    }
    if let Some(v1::CostProjection {
        start_ms,
        end_ms,
        spent,
        projected,
        limit,
        uncharged,
        hourly_cost,
        credit_balance,
        debt,
    }) = &report.period
    {
        let figures = [
            ("limit", limit.as_ref()),
            ("credit balance", credit_balance.as_ref()),
            ("debt", debt.as_ref().filter(|it| *it != "0")),
        ];
        let limit: String =
            figures.iter().filter_map(|(name, amount)| Some(format!(", {name} {}", (*amount)?))).collect();
        let (start, end) = (utc(*start_ms), utc(*end_ms));
        text.push_str(&format!("\nperiod {start} to {end}: spent {spent}, projected {projected}{limit}"));
        if hourly_cost != "0" {
            text.push_str(&format!(
                "\nlive holds: {hourly_cost} per hour; {uncharged} is spent and not yet in the total"
            ));
        }
    }
    text
}
