//! The verbs that show charges.

use std::collections::BTreeMap;

use clap::Subcommand;
use quorate_client::v1;
use quorate_describe::utc;

use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::read::ReadArgs;
use crate::render::charge::payer;
use crate::render::output::{fields, one_line, table, text_or_dash};

#[derive(Debug, Subcommand)]
pub enum ChargeCommand {
    /// Show the receipt of a charge: its prices, payers and refunds
    Get {
        /// From the answer to its command
        charge: u64,
    },
    /// Show the charges at and below a scope, newest first
    List {
        /// Such as acme/ml
        #[arg(required_unless_present = "job")]
        scope: Option<String>,
        /// Only those that spent this budget [default: cost_usd]
        #[arg(value_parser = values::wanted)]
        resource: Option<String>,
        /// Only those of this job, such as LiteLLM's call id
        #[arg(long, value_parser = values::wanted, conflicts_with = "resource")]
        job: Option<String>,
        #[command(flatten)]
        extent: Extent,
        #[command(flatten)]
        read: ReadArgs,
    },
}

impl ChargeCommand {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Get { charge: charge_id } => {
                let response =
                    context.client.get_charge(v1::GetChargeRequest { charge_id, read: None }).await?;
                context.output.show(&response, |response| response.charge.iter().map(receipt).collect())?;
            }
            Self::List { scope, resource, job, extent, read } => {
                let filters = &v1::ListChargesRequest {
                    scope: scope.unwrap_or_default(),
                    job: job.unwrap_or_default(),
                    resource: resource.unwrap_or_default(),
                    ..Default::default()
                };
                let client = &read.client(context);
                let page = |page_size, page_token| {
                    client.list_charges(v1::ListChargesRequest { page_size, page_token, ..filters.clone() })
                };
                let response = extent.collect(page).await?;
                context.output.show(&response, |it| {
                    read.told(&table(&HEADERS, it.charges.iter().flat_map(rows)), it.revision)
                })?;
                context.output.note_cut(extent.cut(&response));
            }
        }
        Ok(())
    }
}

const HEADERS: [&str; 10] = [
    "#charge",
    "date",
    "kind",
    "labels",
    "scope",
    "resource",
    "#quantity",
    "#unit price",
    "#cost_usd",
    "refunded",
];

/// The first columns are those of the whole charge.
const SHARED: usize = 4;

pub(crate) fn kind(basis: v1::Basis) -> String {
    ["usage", "estimate", "forfeited lease", "refund"][basis as usize].into()
}

pub(crate) fn labels(labels: &BTreeMap<String, String>) -> String {
    let said =
        labels.iter().filter(|(_, value)| !value.is_empty()).map(|(key, value)| format!("{key}={value}"));
    text_or_dash(&said.collect::<Vec<_>>().join(" "))
}

fn rows(charge: &v1::RecordedCharge) -> impl Iterator<Item = Vec<String>> {
    charge.receipt.iter().flat_map(move |receipt| {
        receipt.lines.iter().map(move |line| {
            let refunded = match (line.refunded_quantity.as_str(), line.refunded_cost.as_str()) {
                (quantity, "") => quantity.to_owned(),
                ("", cost) => format!("{cost} cost_usd"),
                (quantity, cost) => format!("{quantity} for {cost} cost_usd"),
            };
            let own = [&line.scope, &line.resource, &line.quantity, &line.unit_price, &line.cost, &refunded];
            let shared = [
                receipt.charge_id.to_string(),
                utc(line.spent_at_ms),
                kind(receipt.basis()),
                labels(&charge.labels),
            ];
            shared.into_iter().chain(own.map(|cell| text_or_dash(cell))).collect()
        })
    })
}

fn receipt(charge: &v1::RecordedCharge) -> String {
    let v1::Receipt { since_ms, lines, .. } = charge.receipt.clone().unwrap_or_default();
    let names = HEADERS[..SHARED].iter().map(|name| name.trim_start_matches('#'));
    let mut head: Vec<_> = names.zip(rows(charge).next().unwrap_or_default()).collect();
    head.extend(
        lines.first().filter(|line| since_ms < line.spent_at_ms).map(|_| ("accrued since", utc(since_ms))),
    );
    head.extend((charge.hold_id > 0).then(|| ("hold", charge.hold_id.to_string())));
    head.extend([("job", one_line(&charge.job)), ("consumer", one_line(&charge.consumer))]);
    head.retain(|(_, value)| !matches!(value.as_str(), "" | "-"));
    let sheet = table(&HEADERS[SHARED..], rows(charge).map(|row| row[SHARED..].to_vec()));
    let mut text = format!("{}\n\n{}\n", fields(&head).trim_end(), sheet.trim_end());
    for (line, posting) in lines.iter().flat_map(|line| line.postings.iter().map(move |it| (line, it))) {
        for paid in &posting.payments {
            text += &format!(
                "\n{}: {} {} from {} of {}",
                line.resource,
                paid.amount,
                posting.resource,
                payer(paid),
                posting.scope
            );
        }
    }
    text.trim_end().into()
}
