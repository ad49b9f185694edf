//! The verbs that spend a budget without a hold, and take a spend back.

use clap::Args;
use quorate_client::{Client, request_time_ms, v1};

use crate::args::times::Bound;
use crate::args::values;
use crate::call::advice::questions;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::{Preview, Told};
use crate::render::charge::{charged, lines_text, returned};
use crate::render::hold::warnings;

#[derive(Debug, Args)]
struct Spend {
    /// SCOPE:RESOURCE=AMOUNT of a budget, such as acme/ml:api_calls=1
    #[arg(required = true, value_name = "LINE", value_parser = values::hold_line)]
    lines: Vec<v1::HoldAmount>,
    /// What it is for, to find it by
    #[arg(long, default_value = "", hide_default_value = true)]
    job: String,
    /// Whom it is for, to group a cost report by
    #[arg(long, default_value = "", hide_default_value = true)]
    consumer: String,
    /// To group a cost report by; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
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
    /// When the usage happened, if earlier: 2026-11-21T12:00:00Z, or how long ago like 2h
    #[arg(long, value_name = "TIME")]
    used_at: Option<Bound>,
    /// The cost that you computed; it is charged if a line has no price, or under `quorate price markup`
    #[arg(long, value_name = "USD", value_parser = values::amount)]
    cost: Option<String>,
    /// Count the line of this resource only if a quota on its path limits it; may be given several times
    #[arg(long, value_name = "RESOURCE")]
    optional: Vec<String>,
    /// Mark the charge as an estimate
    #[arg(long)]
    estimated: bool,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

const REFUND_HELP: &str = "\
Without --charge it takes the scope's newest spends that agree with the labels. It returns no tokens to a rate.
Exit codes: 0 refunded, 4 more than is left.";

#[derive(Debug, Args)]
// The node refuses `--job`, and says what to do instead.
#[command(mut_arg("job", |job| job.hide(true)))]
#[command(after_help = REFUND_HELP, mut_arg("lines", |lines| lines.required(false).required_unless_present("charge")))]
pub struct RefundArgs {
    #[command(flatten)]
    spend: Spend,
    /// Take back this charge: the lines, or all that is left of it
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    #[arg(conflicts_with_all = ["job", "consumer", "labels", "spent_at"])]
    charge: Option<u64>,
    /// When it was spent, for the price and the period: 2026-11-21T12:00:00Z, or how long ago like 2h [default: now]
    #[arg(long, value_name = "TIME")]
    spent_at: Option<Bound>,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

/// A past time in a command; 0 for none.
async fn past(context: &mut Context<'_>, flag: &str, time: Option<Bound>) -> Result<u64, Failure> {
    Ok(match time {
        None => 0,
        Some(Bound::At(ms)) => ms,
        Some(Bound::Ago(_)) if context.key.is_some() => {
            let problem = "a repeat under --key would mean another time; give it like 2026-11-21T12:00:00Z";
            return Err(Failure::Usage(format!("{flag}: {problem}")));
        }
        // From the time in the request id, so that a repeat is the same command.
        Some(ago) => ago.ms(request_time_ms(context.settle_request_id().await?)),
    })
}

impl ConsumeArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self {
            spend: Spend { lines, job, consumer, labels },
            force,
            used_at,
            cost,
            optional,
            estimated,
            preview,
        } = self;
        let done = format!("consumed: {}", lines_text(&lines));
        let labels = values::labels(labels).map_err(Failure::Usage)?;
        let validate_only = preview.is_wanted();
        let message = v1::ConsumeRequest {
            lines,
            job,
            consumer,
            labels,
            force,
            used_at_ms: past(context, "--used-at", used_at).await?,
            estimated,
            cost: cost.unwrap_or_default(),
            optional_resources: optional,
            validate_only,
            ..Default::default()
        };
        let asked = message.lines.iter().map(|it| [&*it.scope, &*it.resource, &*it.amount]);
        context.questions = questions(asked, &message.labels, false);
        let response = context.send(message, Client::consume).await?;
        context.output.show(&response, |response| {
            let over = charged(&response.charged, response.charge_id)
                + &warnings(&response.warnings, response.warnings_omitted);
            format!("{}{over}", preview.sentence(&done, &Told::from(response)).trim_end())
        })?;
        Ok(())
    }
}

impl RefundArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { spend: Spend { lines, job, consumer, labels }, charge, spent_at, preview } = self;
        let done = match charge {
            None => format!("refunded: {}", lines_text(&lines)),
            Some(id) => format!("refunded: {}charge {id}", if lines.is_empty() { "" } else { "a part of " }),
        };
        let labels = values::labels(labels).map_err(Failure::Usage)?;
        let spent_at_ms = past(context, "--spent-at", spent_at).await?;
        let validate_only = preview.is_wanted();
        let message = v1::RefundRequest {
            lines,
            job,
            consumer,
            labels,
            spent_at_ms,
            charge_id: charge.unwrap_or(0),
            validate_only,
            ..Default::default()
        };
        let response = context.send(message, Client::refund).await?;
        context.output.show(&response, |response| {
            format!(
                "{}{}",
                preview.sentence(&done, &Told::from(response)).trim_end(),
                returned(response.returned.as_ref())
            )
        })?;
        Ok(())
    }
}
