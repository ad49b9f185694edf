//! The verbs that show charges, and the money in an answer.

use std::collections::BTreeMap;

use clap::Subcommand;
use quorate_client::v1;

use super::output::{fields, one_line, table, text_or_dash};
use super::pages::{Extent, Page};
use super::read::ReadArgs;
use super::spend::lines_text;
use super::times::utc;
use super::{Context, Failure, arguments};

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
        scope: String,
        /// Only those that spent this budget [default: cost_usd]
        #[arg(value_parser = arguments::wanted)]
        resource: Option<String>,
        #[command(flatten)]
        extent: Extent,
        #[command(flatten)]
        read: ReadArgs,
    },
}

impl ChargeCommand {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Get { charge: charge_id } => {
                let response =
                    context.client.get_charge(v1::GetChargeRequest { charge_id, read: None }).await?;
                context.output.show(&response, |response| response.charge.iter().map(receipt).collect())?;
            }
            Self::List { scope, resource, extent, read } => {
                let filters = &v1::ListChargesRequest {
                    scope,
                    resource: resource.unwrap_or_default(),
                    ..Default::default()
                };
                let client = &read.client(context);
                let page = |page_size, page_token: String| async move {
                    let page = client
                        .list_charges(v1::ListChargesRequest { page_size, page_token, ..filters.clone() })
                        .await?;
                    Ok(Page {
                        items: page.charges,
                        next_token: page.next_page_token,
                        revision: page.revision,
                    })
                };
                let listing = extent.collect(page).await?;
                let (cut, revision) = (extent.cut(&listing), listing.revision);
                let response = v1::ListChargesResponse {
                    charges: listing.items,
                    next_page_token: listing.next_token,
                    revision,
                };
                context.output.show(&response, |it| {
                    read.told(&table(&HEADERS, it.charges.iter().flat_map(rows)), revision)
                })?;
                context.output.note_cut(cut);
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

pub(super) fn kind(basis: v1::Basis) -> String {
    ["usage", "estimate", "forfeited lease", "refund"][basis as usize].into()
}

pub(super) fn labels(labels: &BTreeMap<String, String>) -> String {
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

fn payer(payment: &v1::Payment) -> String {
    match payment.payer() {
        v1::Payer::Credit if payment.credit.is_empty() => "the credits".into(),
        v1::Payer::Credit => format!("credit {}", one_line(&payment.credit)),
        v1::Payer::Debt => "the debt".into(),
        v1::Payer::Allowance | v1::Payer::Unspecified => "the allowance".into(),
    }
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

/// The charge of an answer, each line begun by a line break; nothing without one.
pub(super) fn charged(cost: &str, id: u64) -> String {
    let cost = (!cost.is_empty()).then(|| format!("\n  charge: {cost} cost_usd"));
    cost.into_iter().chain((id > 0).then(|| format!("\n  charge id: {id}"))).collect()
}

/// The same for a refund.
pub(super) fn returned(returned: Option<&v1::Returned>) -> String {
    let Some(v1::Returned { lines, repayments }) = returned else { return String::new() };
    let repaid = repayments.iter().filter_map(|it| {
        let paid = it.payment.as_ref()?;
        let end = match paid.payer() {
            _ if !it.forfeited => "",
            v1::Payer::Credit => " (forfeited: the credit has ended)",
            v1::Payer::Debt => " (written off already)",
            _ => " (of an earlier period)",
        };
        let to = if paid.payer() == v1::Payer::Debt { "off" } else { "to" };
        Some(format!("\n    {} {} {to} {} of {}{end}", paid.amount, it.resource, payer(paid), it.scope))
    });
    format!("\n  returned: {}{}", lines_text(lines), repaid.collect::<String>())
}
