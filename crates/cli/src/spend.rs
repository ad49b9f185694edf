//! The verbs that spend a budget without a hold, and take a spend back.

use clap::Args;
use quorate_client::{Client, request_time_ms, v1};

use super::preview::{Preview, Told};
use super::reserve::warnings;
use super::times::Bound;
use super::{Context, Failure, arguments};

#[derive(Debug, Args)]
struct Spend {
    /// SCOPE:RESOURCE=AMOUNT of a budget, such as acme/ml:api_calls=1
    #[arg(required = true, value_name = "LINE", value_parser = arguments::hold_line)]
    lines: Vec<v1::HoldAmount>,
    /// What it is for, to find it by
    #[arg(long, default_value = "", hide_default_value = true)]
    job: String,
    /// Whom it is for, to group a cost report by
    #[arg(long, default_value = "", hide_default_value = true)]
    consumer: String,
    /// To group a cost report by; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = arguments::label)]
    labels: Vec<(String, String)>,
}

const CONSUME_HELP: &str = "\
Limits, periods, rates and cost are checked together, at every level. No hold is left.
Exit codes: 0 spent, 3 denied or locked.";

#[derive(Debug, Args)]
#[command(after_help = CONSUME_HELP)]
pub struct ConsumeArgs {
    #[command(flatten)]
    spend: Spend,
    /// Go over limits and rates if need be, but not over a lock; it is recorded
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub(super) preview: Preview,
}

const REFUND_HELP: &str = "\
A refund is at most what the scope has spent itself. It returns no tokens to a rate.
Exit codes: 0 refunded, 4 more than was spent.";

#[derive(Debug, Args)]
#[command(after_help = REFUND_HELP)]
pub struct RefundArgs {
    #[command(flatten)]
    spend: Spend,
    /// When it was spent, for the price and the period: 2026-11-21T12:00:00Z, or how long ago like 2h [default: now]
    #[arg(long, value_name = "TIME")]
    spent_at: Option<Bound>,
    #[command(flatten)]
    pub(super) preview: Preview,
}

/// Lines as they are written.
pub(super) fn lines_text(lines: &[v1::HoldAmount]) -> String {
    let text = |line: &v1::HoldAmount| format!("{}:{}={}", line.scope, line.resource, line.amount);
    lines.iter().map(text).collect::<Vec<_>>().join(" ")
}

/// The charge of an answer on a line of its own, begun by a line break; nothing without one.
pub(super) fn charge(charged: &str) -> String {
    if charged.is_empty() { String::new() } else { format!("\n  charge: {charged} cost_usd") }
}

impl ConsumeArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { spend: Spend { lines, job, consumer, labels }, force, preview } = self;
        let done = format!("consumed: {}", lines_text(&lines));
        let labels = arguments::labels(labels).map_err(Failure::Usage)?;
        let validate_only = preview.is_wanted();
        let message =
            v1::ConsumeRequest { lines, job, consumer, labels, force, validate_only, ..Default::default() };
        let response = context.send(message, Client::consume).await?;
        context.output.show(&response, |response| {
            let over = charge(&response.charged) + &warnings(&response.warnings, response.warnings_omitted);
            format!("{}{over}", preview.sentence(&done, &Told::from(response)).trim_end())
        })?;
        Ok(())
    }
}

impl RefundArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { spend: Spend { lines, job, consumer, labels }, spent_at, preview } = self;
        let done = format!("refunded: {}", lines_text(&lines));
        let labels = arguments::labels(labels).map_err(Failure::Usage)?;
        let spent_at_ms = match spent_at {
            None => 0,
            Some(Bound::At(ms)) => ms,
            Some(Bound::Ago(_)) if context.key.is_some() => {
                let problem = "--spent-at: a repeat under --key would mean another time; give it like 2026-11-21T12:00:00Z";
                return Err(Failure::Usage(problem.to_owned()));
            }
            // From the time in the request id, so that a repeat is the same command.
            Some(ago) => ago.ms(request_time_ms(context.settle_request_id().await?)),
        };
        let validate_only = preview.is_wanted();
        let message = v1::RefundRequest {
            lines,
            job,
            consumer,
            labels,
            spent_at_ms,
            validate_only,
            ..Default::default()
        };
        let response = context.send(message, Client::refund).await?;
        context.output.show(&response, |response| preview.sentence(&done, &Told::from(response)))?;
        Ok(())
    }
}
