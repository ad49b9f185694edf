//! The verbs of prices.

use clap::{Args, Subcommand, ValueEnum};
use quorate_client::{Client, v1};

use super::output::{one_line, table};
use super::pages::{Extent, Page};
use super::preview::{Preview, Told, was_unchanged};
use super::read::ReadArgs;
use super::times::{Moment, utc};
use super::{Context, Failure, arguments};

#[derive(Debug, Subcommand)]
pub enum PriceCommand {
    /// Set the price of a resource, from now or a later time on
    Set(SetPriceArgs),
    /// Show past, current and scheduled prices
    List(ListPricesArgs),
}

const EXAMPLES: &str = "\
Examples:
  quorate price set api_calls 0.0002
  quorate price set concurrent_gpus 2.50 --per hour --scope acme
  quorate price set concurrent_gpus 1 --per hour --into gpu_hours";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct SetPriceArgs {
    /// What is priced, such as api_calls
    resource: String,
    /// Per unit; 0 is free, and 'inherit' ends the price of this scope
    #[arg(value_parser = amount)]
    amount: String,
    /// For a capacity: per unit and hour
    #[arg(long = "per", value_enum, value_name = "TIME")]
    per_hour: Option<Per>,
    /// Where it holds, with everything below [default: in every tree]
    #[arg(long, value_parser = arguments::wanted)]
    scope: Option<String>,
    /// The budget that a capacity accrues [default: cost_usd]
    #[arg(long, value_name = "BUDGET")]
    into: Option<String>,
    /// When it takes effect: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: at once]
    #[arg(long, value_name = "TIME")]
    at: Option<Moment>,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Per {
    Hour,
}

fn amount(text: &str) -> Result<String, String> {
    if text.eq_ignore_ascii_case("inherit") { Ok("inherit".to_owned()) } else { arguments::amount(text) }
}

#[derive(Debug, Args)]
pub struct ListPricesArgs {
    /// Only those of this resource
    #[arg(value_parser = arguments::wanted)]
    resource: Option<String>,
    /// Only those set at, above or below this scope
    #[arg(long, value_parser = arguments::wanted)]
    scope: Option<String>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl PriceCommand {
    pub(super) fn has_request_id(&self) -> bool {
        matches!(self, Self::Set(set) if !set.preview.is_wanted())
    }

    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Set(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
        }
    }
}

impl SetPriceArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { resource, amount, per_hour, scope, into, at, preview } = self;
        let effective_at_ms = context.log_time_of(at).await?;
        let per = if per_hour.is_some() { " per hour" } else { "" };
        let place = scope.as_deref().unwrap_or("every tree");
        let mut done = format!("set: the price of {resource} to {amount}{per} in {place}");
        let message = v1::SetPriceRequest {
            resource,
            amount,
            per_hour: per_hour.is_some(),
            scope: scope.unwrap_or_default(),
            into: into.unwrap_or_default(),
            effective_at_ms,
            effective_from_now_ms: context.distance_of(at),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::set_price).await?;
        if at.is_some() {
            done = format!("{done} from {}", context.time_text(at, effective_at_ms, response.replayed));
        }
        let unchanged = was_unchanged(context, preview, response.revision).await;
        context.output.show(&response, |response| {
            let mut text =
                preview.sentence(&done, &Told { unchanged, ..response.into() }).trim_end().to_owned();
            for v1::QuotaName { scope, resource } in &response.zero_limits {
                let name = one_line(&format!("{scope} {resource}"));
                text.push_str(&format!(
                    "\n  warning: {name} has a limit of 0: nothing priced is admitted there"
                ));
            }
            text
        })?;
        Ok(())
    }
}

impl ListPricesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { resource, scope, extent, read } = self;
        let (scope, resource) = (scope.unwrap_or_default(), resource.unwrap_or_default());
        let filters = &v1::ListPricesRequest { scope, resource, ..Default::default() };
        let client = &read.client(context);
        let page = |page_size, page_token: String| async move {
            let page = client
                .list_prices(v1::ListPricesRequest { page_size, page_token, ..filters.clone() })
                .await?;
            Ok(Page { items: page.prices, next_token: page.next_page_token, revision: page.revision })
        };
        let listing = extent.collect(page).await?;
        let cut = extent.cut(&listing);
        let response = v1::ListPricesResponse {
            prices: listing.items,
            next_page_token: listing.next_token,
            revision: listing.revision,
        };
        let headers = ["resource", "scope", "#price", "per", "into", "from", "current"];
        context.output.show(&response, |response| {
            read.told(&table(&headers, response.prices.iter().map(row)), response.revision)
        })?;
        context.output.note_cut(cut);
        Ok(())
    }
}

fn row(price: &v1::Price) -> Vec<String> {
    vec![
        price.resource.clone(),
        if price.scope.is_empty() { "(every tree)".to_owned() } else { price.scope.clone() },
        price.amount.as_deref().unwrap_or("inherit").to_owned(),
        if price.per_hour { "unit and hour" } else { "unit" }.to_owned(),
        price.into.clone(),
        utc(price.effective_at_ms),
        if price.current { "yes" } else { "no" }.to_owned(),
    ]
}
