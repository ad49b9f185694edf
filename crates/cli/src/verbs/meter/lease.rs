//! The verbs of a lease. `reserve --lease` opens one.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};

use crate::args::names::HoldName;
use crate::args::times::span;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::{Preview, Told};
use crate::render::charge::charged;
use crate::render::hold::warnings;
use crate::render::time::utc_and_distance;

pub(crate) const HELP: &str = "\
A lease is a slice of a budget that a client spends locally. It counts as spent if it expires.
`quorate reserve --lease` opens one, and `quorate hold list` shows those that are open.";

#[derive(Debug, Subcommand)]
pub enum LeaseCommand {
    /// Record its use, and top it up and renew it
    Report(ReportArgs),
    /// Record its use, and return the rest
    Close(UseArgs),
}

#[derive(Debug, Args)]
pub struct UseArgs {
    #[command(flatten)]
    name: HoldName,
    /// The cumulative use; an earlier, higher report stands
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount)]
    used: String,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ReportArgs {
    #[command(flatten)]
    usage: UseArgs,
    /// The most to add; near the end of the budget it gets less, or nothing
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount)]
    top_up: Option<String>,
    /// Renew it for this long from now, such as 30s
    #[arg(long, value_name = "DURATION", value_parser = span)]
    ttl: Option<u64>,
}

impl LeaseCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        let (Self::Report(ReportArgs { usage, .. }) | Self::Close(usage)) = self;
        !usage.preview.is_wanted()
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (UseArgs { name, used, preview }, top_up, ttl_ms, close) = match self {
            Self::Report(ReportArgs { usage, top_up, ttl }) => {
                (usage, top_up.unwrap_or_default(), ttl, false)
            }
            Self::Close(usage) => (usage, String::new(), None, true),
        };
        let ((hold_id, [hold_key, hold_scope, hold_name], hold), validate_only) =
            (name.parts(), preview.is_wanted());
        let message = v1::ReportLeaseRequest {
            hold_id,
            hold_key,
            hold_scope,
            hold_name,
            used,
            top_up,
            ttl_ms,
            close,
            validate_only,
            ..Default::default()
        };
        let response = context.send(message, Client::report_lease).await?;
        let now_ms = context.now_ms();
        context.output.show(&response, |response| {
            let until = utc_and_distance(response.expires_at_ms, now_ms);
            let done = match response.closed {
                true => format!("closed: lease {hold}"),
                false => format!("reported: lease {hold} has {} in all, until {until},", response.total),
            };
            let over = warnings(&response.warnings, response.warnings_omitted);
            format!(
                "{}{}{over}",
                preview.sentence(&done, &Told::from(response)).trim_end(),
                charged(&response.charged, response.charge_id)
            )
        })?;
        Ok(())
    }
}
