//! `price markup`, which chooses reported cost.

use clap::Args;
use quorate_client::{Client, v1};
use quorate_ledger::money::COST;

use crate::args::times::Moment;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::Preview;

#[derive(Debug, Args)]
pub struct MarkupArgs {
    /// Such as 0% or 12.5%; 'inherit' ends the markup of this scope
    #[arg(value_parser = percent)]
    percent: String,
    /// Where it holds, with everything below [default: in every tree]
    #[arg(long, value_parser = values::wanted)]
    scope: Option<String>,
    /// When it takes effect: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: at once]
    #[arg(long, value_name = "TIME")]
    at: Option<Moment>,
    #[command(flatten)]
    pub(super) preview: Preview,
}

/// A bare 1.2 could be a factor.
fn percent(text: &str) -> Result<String, &'static str> {
    let is_clear = text.ends_with('%') || text.eq_ignore_ascii_case("inherit");
    is_clear.then(|| text.to_owned()).ok_or("write a percentage like 0% or 12.5%, or inherit")
}

impl MarkupArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { percent, scope, at, preview } = self;
        let place = scope.as_deref().unwrap_or("every tree");
        let mut done = format!("set: the markup on reported cost to {percent} in {place}");
        let effective_at_ms = context.log_time_of(at).await?;
        let message = v1::SetPriceRequest {
            resource: COST.to_owned(),
            amount: percent,
            scope: scope.unwrap_or_default(),
            effective_at_ms,
            effective_from_now_ms: context.distance_of(at),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::set_price).await?;
        if at.is_some() {
            done = format!("{done} from {}", context.time_text(at, effective_at_ms, response.replayed));
        }
        Ok(context.output.show(&response, |response| preview.sentence(&done, &response.into()))?)
    }
}
