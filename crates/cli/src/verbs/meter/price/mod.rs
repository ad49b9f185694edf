//! The verbs of prices.

mod markup;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_describe::utc;
use quorate_document::prices::unit::{MILLION, Per, decimal, rounding_warning};
use rust_decimal::Decimal;
use unicode_normalization::UnicodeNormalization as _;

use self::markup::MarkupArgs;
use crate::args::times::Moment;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told, was_unchanged};
use crate::call::read::ReadArgs;
use crate::plan::apply::{show_apply, show_diff};
use crate::plan::document;
use crate::plan::document::PriceFile;
use crate::render::output::{name_warnings, one_line, table};

#[derive(Debug, Subcommand)]
pub enum PriceCommand {
    /// Set the price of a resource, from now or a later time on
    Set(SetPriceArgs),
    /// Show past, current and scheduled prices
    List(ListPricesArgs),
    /// Reject requests to which no price applies, even if the resource has no prices by label
    Require(RequirePriceArgs),
    /// Charge the cost that a gateway reports, with this markup, in place of the prices
    Markup(MarkupArgs),
    /// Set the prices of a CSV or of LiteLLM's price file
    Import(ImportPricesArgs),
}

#[derive(Debug, Args)]
pub struct SetPriceArgs {
    /// What is priced, such as api_calls
    resource: String,
    /// Per unit; 0 is free, and 'inherit' ends the price of this scope
    #[arg(value_parser = amount)]
    amount: String,
    /// So many units of a budget, or a unit and hour of a capacity
    #[arg(long, value_enum, value_name = "UNIT", default_value = "unit")]
    per: Per,
    /// Only for requests with this label; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// Where it holds, with everything below [default: in every tree]
    #[arg(long, value_parser = values::wanted)]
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

#[derive(Debug, Args)]
pub struct RequirePriceArgs {
    /// A budget, such as input_tokens
    resource: String,
    /// Where it holds, with everything below [default: in every tree]
    #[arg(long, value_parser = values::wanted)]
    scope: Option<String>,
    /// Admit such requests for free instead, unless another scope on their path requires a price
    #[arg(long)]
    off: bool,
    #[command(flatten)]
    preview: Preview,
}

const IMPORT_HELP: &str = "\
A CSV has a row for each price, or a column for each resource:

  resource,model,price,per            model,input_tokens,output_tokens,per
  input_tokens,large,2.50,million     large,2.50,10,million

LiteLLM's file prices input_tokens, output_tokens and cached_tokens by the label model.
Only prices that differ are set, and others stay. Notes name everything that is skipped.";

#[derive(Debug, Args)]
#[command(after_help = IMPORT_HELP)]
pub struct ImportPricesArgs {
    #[command(flatten)]
    file: PriceFile,
    #[command(flatten)]
    preview: Preview,
}

fn amount(text: &str) -> Result<String, String> {
    if text.eq_ignore_ascii_case("inherit") { Ok("inherit".to_owned()) } else { values::amount(text) }
}

#[derive(Debug, Args)]
pub struct ListPricesArgs {
    /// Only those of this resource
    #[arg(value_parser = values::wanted)]
    resource: Option<String>,
    /// Only those set at, above or below this scope
    #[arg(long, value_parser = values::wanted)]
    scope: Option<String>,
    /// Only those with this label; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl PriceCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Set(SetPriceArgs { preview, .. })
            | Self::Require(RequirePriceArgs { preview, .. })
            | Self::Markup(MarkupArgs { preview, .. })
            | Self::Import(ImportPricesArgs { preview, .. }) => !preview.is_wanted(),
            Self::List(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Set(arguments) => arguments.run(context).await,
            Self::Require(arguments) => arguments.run(context).await,
            Self::Import(arguments) => Box::pin(arguments.run(context)).await,
            Self::Markup(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
        }
    }
}

impl SetPriceArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { resource, amount, per, labels, scope, into, at, preview } = self;
        let labels = values::labels(labels).map_err(Failure::Usage)?;
        let effective_at_ms = context.log_time_of(at).await?;
        let place = scope.as_deref().unwrap_or("every tree");
        let selected =
            if labels.is_empty() { String::new() } else { format!(" for {}", labels_text(&labels)) };
        let mut done = format!("set: the price of {resource}{selected} to {amount}{} in {place}", per.text());
        let (amount, per_million) = per.convert(amount).map_err(Failure::Usage)?;
        let rounding = match per_million && !context.output.is_json() {
            true => rounding_warning(&document::resources(&context.client).await?, [amount.as_str()]),
            false => None,
        };
        let message = v1::SetPriceRequest {
            resource,
            amount,
            per_hour: per == Per::Hour,
            per_million,
            labels,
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
            text + &name_warnings(rounding.as_slice())
        })?;
        Ok(())
    }
}

impl RequirePriceArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { resource, scope, off, preview } = self;
        let amount = if off { "optional" } else { "required" }.to_owned();
        let done =
            format!("set: a price of {resource} is {amount} in {}", scope.as_deref().unwrap_or("every tree"));
        let (scope, validate_only) = (scope.unwrap_or_default(), preview.is_wanted());
        let message = v1::SetPriceRequest { resource, amount, scope, validate_only, ..Default::default() };
        let response = context.send(message, Client::set_price).await?;
        Ok(context.output.show(&response, |response| preview.sentence(&done, &response.into()))?)
    }
}

impl ImportPricesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let resources = document::resources(&context.client).await?;
        let loaded = self.file.load(&resources)?;
        match self.preview.is_wanted() {
            true => show_diff(context, loaded, false).await.map(drop),
            false => show_apply(context, loaded, false).await,
        }
    }
}

impl ListPricesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { resource, scope, labels, extent, read } = self;
        let labels: &Vec<(String, String)> =
            &labels.iter().map(|(key, value)| (key.nfc().collect(), value.nfc().collect())).collect();
        let (scope, resource) = (scope.unwrap_or_default(), resource.unwrap_or_default());
        let filters = &v1::ListPricesRequest { scope, resource, ..Default::default() };
        let client = &read.client(context);
        let page = |page_size, page_token: String| async move {
            let mut page = client
                .list_prices(v1::ListPricesRequest { page_size, page_token, ..filters.clone() })
                .await?;
            page.prices
                .retain(|price| labels.iter().all(|(key, value)| price.labels.get(key) == Some(value)));
            Ok(page)
        };
        let response = extent.collect(page).await?;
        let has_labels = response.prices.iter().any(|price| !price.labels.is_empty());
        let mut headers = vec!["resource", "scope", "#price", "per", "into", "from", "current"];
        headers.extend(has_labels.then_some("labels"));
        context.output.show(&response, |response| {
            read.told(
                &table(&headers, response.prices.iter().map(|price| row(price, has_labels))),
                response.revision,
            )
        })?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn labels_text(labels: &BTreeMap<String, String>) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}

fn row(price: &v1::Price, has_labels: bool) -> Vec<String> {
    let is_tiny =
        |amount: &Decimal| !price.labels.is_empty() && !amount.is_zero() && *amount < Decimal::new(1, 3);
    let (amount, per) = match (price.required, decimal(price.amount()).filter(is_tiny)) {
        _ if !price.markup.is_empty() => (price.markup.clone(), "reported cost"),
        (Some(required), _) => (if required { "required" } else { "optional" }.to_owned(), "-"),
        (None, Some(amount)) => ((amount * MILLION).normalize().to_string(), "million"),
        (None, None) => (
            price.amount.as_deref().unwrap_or("inherit").to_owned(),
            if price.per_hour { "unit and hour" } else { "unit" },
        ),
    };
    let mut row = vec![
        price.resource.clone(),
        if price.scope.is_empty() { "(every tree)".to_owned() } else { price.scope.clone() },
        amount,
        per.to_owned(),
        price.into.clone(),
        utc(price.effective_at_ms),
        if price.current { "yes" } else { "no" }.to_owned(),
    ];
    row.extend(has_labels.then(|| labels_text(&price.labels)));
    row
}
