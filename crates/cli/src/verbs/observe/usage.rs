//! The verbs of usage: what is taken, by whom, since when, and what was not granted.
//!
//! Knows nothing of how it is counted.

use clap::{Args, Subcommand, ValueEnum};
use quorate_client::v1::get_history_request::Of;
use quorate_client::{Client, ClientError, v1};
use quorate_describe::utc;

use super::standing::{LinkArgs, ViewArgs};
use crate::args::names::QuotaName;
use crate::args::{times, values};
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::read::ReadArgs;
use crate::call::spelling;
use crate::render::event::line;
use crate::render::output::{or_dash, table, text_or_dash};

/// So many periods are asked for at once: a node tells 1,500.
const PERIODS: u64 = 1_440;

#[derive(Debug, Subcommand)]
pub enum UsageCommand {
    /// Show usage by scope, with totals
    Tree(TreeArgs),
    /// Show the usage of a quota by minute, hour or day
    Series(SeriesArgs),
    /// Show the top consumers of a quota
    Holders(HoldersArgs),
    /// Count denials and rejections by reason
    Denials(DenialsArgs),
    /// Show where a scope stands: how much it can take, which limit binds, and how to get more
    View(ViewArgs),
    /// Make a short-lived, read-only link to the standing of one scope
    Link(LinkArgs),
}

#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.help("Show at most this many scopes [default: all]")))]
pub struct TreeArgs {
    /// Such as acme/ml [default: all trees]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Only this resource
    #[arg(long, value_name = "NAME", value_parser = values::wanted)]
    resource: Option<String>,
    /// Only scopes at most this many levels below
    #[arg(long, value_name = "N")]
    depth: Option<u32>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct SeriesArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// How long each period is; minutes are kept for two days, hours for 90 days
    #[arg(long, value_enum, default_value_t = Period::Hour)]
    by: Period,
    /// How far back, such as 24h [default: 60 periods]
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    last: Option<u64>,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Period {
    Minute,
    Hour,
    Day,
}

impl Period {
    /// In milliseconds: how long each is, and for how long they are kept.
    fn length_and_kept(self) -> (u64, u64) {
        const HOUR: u64 = 3_600_000;
        match self {
            Self::Minute => (HOUR / 60, 48 * HOUR),
            Self::Hour => (HOUR, 90 * 24 * HOUR),
            Self::Day => (24 * HOUR, u64::MAX),
        }
    }
}

#[derive(Debug, Args)]
pub struct HoldersArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct DenialsArgs {
    /// At and below this scope [default: everywhere]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// How far back, in whole hours, such as 24h [default: from the beginning]
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    last: Option<u64>,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Subcommand)]
pub enum HistoryCommand {
    /// Of a quota: its policy changes, reservations and releases
    Quota(HistoryOfQuota),
    /// Of a hold
    Hold(HistoryOfHold),
    /// Of all holds of a job
    Job(HistoryOfJob),
}

#[derive(Debug, Args)]
pub struct HistoryOfQuota {
    #[command(flatten)]
    quota: QuotaName,
    /// Also show the requests that this quota denied, by its limit or its lock
    #[arg(long)]
    denials: bool,
    #[command(flatten)]
    how: HistoryArgs,
}

#[derive(Debug, Args)]
pub struct HistoryOfHold {
    /// Its number
    hold: u64,
    #[command(flatten)]
    how: HistoryArgs,
}

#[derive(Debug, Args)]
pub struct HistoryOfJob {
    /// As it was given to reserve
    job: String,
    #[command(flatten)]
    how: HistoryArgs,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct HistoryArgs {
    /// Begin with the last event
    #[arg(long)]
    newest_first: bool,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Subcommand)]
pub enum ProjectionCommand {
    /// List the node's projections and their lag
    List,
    /// Rebuild a projection from the events, online
    Rebuild(RebuildArgs),
}

#[derive(Debug, Args)]
pub struct RebuildArgs {
    /// As `quorate projection list` shows it
    name: String,
}

impl UsageCommand {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Tree(arguments) => arguments.run(context).await,
            Self::Series(arguments) => arguments.run(context).await,
            Self::Holders(arguments) => arguments.run(context).await,
            Self::Denials(arguments) => arguments.run(context).await,
            Self::View(arguments) => arguments.run(context).await,
            Self::Link(arguments) => arguments.run(context).await,
        }
    }
}

impl TreeArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, resource, depth, extent, read } = self;
        let message = &v1::GetUsageRequest {
            scope: scope.unwrap_or_default(),
            resource: resource.unwrap_or_default(),
            depth,
            ..Default::default()
        };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.get_usage(v1::GetUsageRequest { page_size, page_token, ..message.clone() })
        };
        let response = extent.collect(page).await?;
        context.output.show(&response, usage_text)?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn usage_text(response: &v1::GetUsageResponse) -> String {
    let rows = response.usages.iter().map(|usage| {
        vec![
            format!("{}{}", "  ".repeat(usage.depth as usize), usage.scope),
            usage.resource.clone(),
            or_dash(usage.effective_limit.as_ref()),
            usage.used.clone(),
            usage.held.clone(),
            crate::render::quota::obtainable_text(usage.obtainable.as_deref(), usage.hidden_limit),
            or_dash(usage.available.as_ref()),
            or_dash(usage.utilisation.as_deref().map(percent)),
        ]
    });
    let headers =
        ["scope", "resource", "#limit", "#used", "#held", "#obtainable", "#available", "#utilization"];
    let mut text = table(&headers, rows);
    for sum in &response.sums {
        text.push_str(&format!("\n{}: used {}, held {}", sum.resource, sum.used, sum.held));
        if let Some(counts) = &sum.counts {
            let v1::UsageCounts { scopes, quotas, over, idle, .. } = counts;
            text.push_str(&format!(
                "; {scopes} scopes, {quotas} quotas, {over} over their limit, {idle} not used"
            ));
            if !counts.fullest_scope.is_empty() {
                let share = percent(&counts.fullest_utilisation);
                text.push_str(&format!("; fullest: {} at {share}", counts.fullest_scope));
            }
        }
    }
    text
}

/// A share as percent: "0.8333" is 83.33 %.
fn percent(share: &str) -> String {
    match share.parse::<rust_decimal::Decimal>().ok().and_then(|share| share.checked_mul(100.into())) {
        Some(percent) => format!("{} %", percent.normalize()),
        None => share.to_owned(),
    }
}

impl SeriesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let period = match self.by {
            Period::Minute => v1::UsagePeriod::Minute,
            Period::Hour => v1::UsagePeriod::Hour,
            Period::Day => v1::UsagePeriod::Day,
        };
        let now = context.now_ms();
        let message = v1::GetUsageSeriesRequest {
            scope: self.quota.scope,
            resource: self.quota.resource,
            period: period.into(),
            ..Default::default()
        };
        let client = self.read.client(context);
        let response = match self.last {
            None => client.get_usage_series(message).await?,
            Some(last) => {
                let (length, kept) = self.by.length_and_kept();
                let from = now.saturating_sub(last.min(kept));
                series(&client, message, (from, now), length).await?
            }
        };
        Ok(context.output.show(&response, |response| {
            let rows = response.buckets.iter().map(|bucket| {
                let amounts = [&bucket.last, &bucket.peak, &bucket.average];
                std::iter::once(utc(bucket.start_ms)).chain(amounts.map(String::clone)).collect()
            });
            let text = table(&["from", "#last", "#peak", "#average"], rows);
            format!("{text}\nnow: used {}, held {}", response.used, response.held)
        })?)
    }
}

/// All periods of a series from a time on, however many those are that a node tells at once.
async fn series(
    client: &Client,
    message: v1::GetUsageSeriesRequest,
    (from, now): (u64, u64),
    length: u64,
) -> Result<v1::GetUsageSeriesResponse, ClientError> {
    let mut all = v1::GetUsageSeriesResponse::default();
    for (from_ms, to_ms) in parts(from, now, length) {
        let part = v1::GetUsageSeriesRequest { from_ms, to_ms, ..message.clone() };
        let mut response = client.get_usage_series(part).await?;
        all.buckets.append(&mut response.buckets);
        all = v1::GetUsageSeriesResponse { buckets: all.buckets, ..response };
    }
    Ok(all)
}

/// The time from one moment to past another, in parts of so many periods as are asked for at once. The node may be a
/// moment ahead.
fn parts(from: u64, now: u64, length: u64) -> impl Iterator<Item = (u64, u64)> {
    let end = move |from: u64| (from / length + PERIODS) * length;
    let next = move |(_, to): &(u64, u64)| (*to <= now + length).then(|| (*to, end(*to)));
    std::iter::successors(Some((from, end(from))), next)
}

impl HoldersArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let QuotaName { scope, resource } = self.quota;
        let message = &v1::ListHoldersRequest { scope, resource, ..Default::default() };
        let client = &self.read.client(context);
        let extent = Extent::up_to(self.limit);
        let page = |limit, page_token| {
            client.list_holders(v1::ListHoldersRequest { limit, page_token, ..message.clone() })
        };
        let response = extent.collect(page).await?;
        context.output.show(&response, |response| {
            let rows = response.holders.iter().map(|holder| {
                let (consumer, actor) = (text_or_dash(&holder.consumer), text_or_dash(&holder.actor));
                vec![consumer, actor, holder.used.clone(), holder.held.clone()]
            });
            table(&["consumer", "actor", "#used", "#held"], rows)
        })?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

impl DenialsArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let now = context.now_ms();
        let scope = self.scope.unwrap_or_default();
        let message = v1::GetDenialsRequest {
            scope: scope.clone(),
            from_ms: self.last.map_or(0, |last| now.saturating_sub(last)),
            ..Default::default()
        };
        let response = self.read.client(context).get_denials(message).await?;
        context.output.show(&response, |response| {
            let rows = response.denials.iter().map(|denial| {
                let rule = match denial.rule() {
                    v1::Rule::Unspecified => "-".to_owned(),
                    rule => quorate_describe::rule_text(rule).to_owned(),
                };
                vec![
                    denial.count.to_string(),
                    denial.reason.clone(),
                    rule,
                    text_or_dash(&denial.scope),
                    text_or_dash(&denial.resource),
                    utc(denial.last_ms),
                    denial.last_revision.to_string(),
                ]
            });
            table(&["#count", "reason", "rule", "scope", "resource", "last", "#event"], rows)
        })?;
        context.output.note_omitted(response.omitted);
        if response.denials.is_empty() {
            spelling::note_unknown(context, &scope, "").await;
        }
        Ok(())
    }
}

impl HistoryCommand {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let denials = matches!(self, Self::Quota(HistoryOfQuota { denials: true, .. }));
        let (of, HistoryArgs { newest_first, extent, read }) = match self {
            Self::Quota(HistoryOfQuota { quota: QuotaName { scope, resource }, how, .. }) => {
                (Of::Quota(v1::QuotaName { scope, resource }), how)
            }
            Self::Hold(HistoryOfHold { hold, how }) => (Of::HoldId(hold), how),
            Self::Job(HistoryOfJob { job, how }) => (Of::Job(job), how),
        };
        let message = &v1::GetHistoryRequest { of: Some(of), newest_first, denials, ..Default::default() };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.get_history(v1::GetHistoryRequest { page_size, page_token, ..message.clone() })
        };
        let listing = extent.collect(page).await?;
        for event in &listing.events {
            context.output.show(event, line)?;
        }
        match message.of.as_ref().filter(|_| listing.events.is_empty()) {
            Some(Of::Job(_)) => {
                context.output.note("no retained event names this job; see: quorate hold list");
            }
            Some(Of::HoldId(_)) => {
                context.output.note("there is no such hold, or its events have been compacted");
            }
            Some(Of::Quota(_)) | None => {}
        }
        context.output.note_cut(extent.cut(&listing));
        Ok(())
    }
}

impl ProjectionCommand {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::List => {
                let response = context.client.list_projections().await?;
                Ok(context.output.show(&response, |response| {
                    let rows = response.projections.iter().map(|projection| {
                        let state = if projection.rebuilding { "rebuilding" } else { "-" };
                        vec![
                            projection.name.clone(),
                            projection.revision.to_string(),
                            projection.lag.to_string(),
                            state.to_owned(),
                            projection.purpose.clone(),
                        ]
                    });
                    table(&["name", "#revision", "#lag", "state", "what it shows"], rows)
                })?)
            }
            Self::Rebuild(RebuildArgs { name }) => {
                context.client.rebuild_projection(&name).await?;
                let done = v1::RebuildProjectionResponse {};
                Ok(context.output.show(&done, |_| {
                    format!("{name} is being rebuilt; for its progress, see: quorate projection list")
                })?)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_series_is_asked_for_in_parts_without_a_gap_that_a_node_answers() {
        let (length, kept) = Period::Hour.length_and_kept();
        let now = 20_000 * 24 * length + 17;
        for from in [now - kept, now - 1] {
            let parts: Vec<_> = parts(from, now, length).collect();
            assert_eq!(parts[0].0, from);
            assert!(parts.windows(2).all(|pair| pair[0].1 == pair[1].0), "{parts:?}");
            assert!(parts.iter().all(|(from, to)| from < to && (to - from).div_ceil(length) <= 1_500));
            assert!(parts[parts.len() - 1].1 > now, "{parts:?}");
            assert_eq!(parts.len(), if from == now - 1 { 1 } else { 2 });
        }
    }
}
