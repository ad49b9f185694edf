//! The verbs of customers and their statements.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_describe::utc;
use quorate_ledger::value::Month;

use super::charge::{kind, labels};
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::{Preview, show_change};
use crate::render::output::{fields, table, text_or_dash};
use crate::render::progress;

#[derive(Debug, Subcommand)]
pub enum InvoiceCommand {
    /// Make a customer of a scope, whose use from now on goes on monthly statements
    Enable {
        /// Such as acme/ml
        scope: String,
        /// Make a customer of each present and future child instead
        #[arg(long)]
        each_child: bool,
        /// The time zone of the months, such as Asia/Tokyo [default: UTC]
        #[arg(long, value_name = "ZONE", value_parser = values::wanted)]
        tz: Option<String>,
        #[command(flatten)]
        preview: Preview,
    },
    /// Undo enable; statements stay, and open months can still be closed
    Disable {
        /// The scope at which invoices were enabled
        scope: String,
        #[command(flatten)]
        preview: Preview,
    },
    /// Issue and show the statements of the customers at and below a scope; a repeat shows the same ones
    Close {
        /// Such as acme; / for every tree
        #[arg(value_parser = values::wanted)]
        scope: String,
        /// An ended month, such as 2026-12; earlier open ones are closed and shown too
        #[arg(long, value_parser = Month::parse)]
        month: Month,
        #[command(flatten)]
        form: Form,
    },
    /// Show the statements of the customers at and below a scope
    List {
        /// Such as acme [default: all that you may view]
        #[arg(value_parser = values::wanted)]
        scope: Option<String>,
        /// Only those of this month, such as 2026-12
        #[arg(long, value_parser = Month::parse)]
        month: Option<Month>,
        /// Show the months that are not closed instead, as they stand
        #[arg(long)]
        open: bool,
        #[command(flatten)]
        form: Form,
    },
    /// Show one statement with its lines
    Get {
        /// Its number
        number: String,
        #[command(flatten)]
        form: Form,
    },
}

#[derive(Debug, Clone, Copy, Args)]
pub struct Form {
    /// Write the lines as CSV; those of a statement add up to its amount due
    #[arg(long)]
    csv: bool,
    /// Write that CSV with the columns of the FinOps FOCUS specification
    #[arg(long)]
    focus: bool,
}

impl Form {
    fn format(self) -> i32 {
        match self {
            Self { focus: true, .. } => v1::StatementFormat::Focus.into(),
            Self { csv: true, .. } => v1::StatementFormat::Csv.into(),
            _ => 0,
        }
    }
}

impl InvoiceCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        matches!(self, Self::Enable { preview, .. } | Self::Disable { preview, .. } if !preview.is_wanted())
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let subtree = |scope: String| if scope == "/" { String::new() } else { scope };
        match self {
            Self::Enable { scope, each_child, tz, preview } => {
                let done =
                    format!("enabled: invoices of {}{scope}", if each_child { "each child of " } else { "" });
                let (tz, validate_only) = (tz.unwrap_or_default(), preview.is_wanted());
                let message =
                    v1::EnableInvoicesRequest { scope, each_child, tz, validate_only, ..Default::default() };
                let response = context.send(message, Client::enable_invoices).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::Disable { scope, preview } => {
                let done = format!("disabled: invoices at {scope}");
                let message = v1::DisableInvoicesRequest {
                    scope,
                    validate_only: preview.is_wanted(),
                    ..Default::default()
                };
                let response = context.send(message, Client::disable_invoices).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::Close { scope, month, form } => {
                let (scope, month) = (subtree(scope), month.to_string());
                let mut closed_since_revision = u64::MAX;
                let mut step =
                    v1::CloseInvoicesRequest { scope, month, cursor: Some(0), ..Default::default() };
                while let Some(cursor) = step.cursor {
                    progress::tell(format_args!("{cursor} scopes"));
                    let done = context.send(step.clone(), Client::close_invoices).await?;
                    (step.cursor, closed_since_revision) =
                        (done.next_cursor, done.revision.min(closed_since_revision));
                }
                let v1::CloseInvoicesRequest { scope, month, .. } = step;
                list(
                    context,
                    v1::ListStatementsRequest {
                        scope,
                        month,
                        closed_since_revision,
                        format: form.format(),
                        ..Default::default()
                    },
                )
                .await
            }
            Self::List { scope, month, open, form } => {
                let (scope, month) =
                    (subtree(scope.unwrap_or_default()), month.iter().map(Month::to_string).collect());
                list(
                    context,
                    v1::ListStatementsRequest {
                        scope,
                        month,
                        open,
                        format: form.format(),
                        ..Default::default()
                    },
                )
                .await
            }
            Self::Get { number, form } => {
                let request = v1::GetStatementRequest { number, format: form.format(), read: None };
                let response = context.client.get_statement(request).await?;
                if !response.csv.is_empty() {
                    return Ok(context.output.raw(response.csv.as_bytes())?);
                }
                Ok(context
                    .output
                    .show(&response, |response| response.statement.iter().map(sheet).collect())?)
            }
        }
    }
}

/// A list is never cut: a missing statement would be a missing bill.
async fn list(context: &mut Context<'_>, mut request: v1::ListStatementsRequest) -> Result<(), Failure> {
    request.page_size = 1_000;
    let mut whole = context.client.list_statements(request.clone()).await?;
    while !whole.next_page_token.is_empty() {
        progress::tell(format_args!("{} statements", whole.statements.len()));
        request.page_token = whole.next_page_token;
        let page = context.client.list_statements(request.clone()).await?;
        whole.statements.extend(page.statements);
        (whole.csv, whole.next_page_token) = (whole.csv + &page.csv, page.next_page_token);
    }
    if whole.csv.is_empty() {
        let headers =
            ["#number", "customer", "month", "#cost_usd", "#credits", "#carried in", "#due", "#carried out"];
        let row = |it: &v1::Statement| {
            let cells = [
                &it.number,
                &it.scope,
                &it.month,
                &it.cost,
                &it.credits_applied,
                &it.carried_in,
                &it.due,
                &it.carried_out,
            ];
            cells.map(|cell| text_or_dash(cell)).to_vec()
        };
        context.output.show(&whole, |whole| table(&headers, whole.statements.iter().map(row)))?;
    } else {
        context.output.raw(whole.csv.as_bytes())?;
    }
    if whole.statements.is_empty() {
        context.output.note("statements begin with the month of `quorate invoice enable`; for the running month: quorate invoice list --open");
    }
    Ok(())
}

fn sheet(statement: &v1::Statement) -> String {
    let v1::Statement {
        number,
        scope,
        month,
        tz,
        lines,
        cost,
        credits_applied,
        discounts,
        payments,
        carried_in,
        due,
        carried_out,
        ..
    } = statement.clone();
    let head = [
        ("statement", number),
        ("customer", scope),
        ("month", format!("{month} in {tz}")),
        ("closed", utc(statement.closed_at_ms)),
    ];
    let row = |line: &v1::StatementLine| {
        let name = if line.resource.is_empty() { "(other)" } else { &line.resource };
        let texts = [
            kind(line.basis()),
            format!("{name}{}", if line.per_hour { " hours" } else { "" }),
            labels(&line.labels),
        ];
        texts
            .into_iter()
            .chain([&line.adjusts, &line.quantity, &line.unit_price, &line.cost].map(|it| text_or_dash(it)))
            .collect()
    };
    let lines = table(
        &["kind", "resource", "labels", "adjusts", "#quantity", "#unit price", "#cost_usd"],
        lines.iter().map(row),
    );
    let mut totals = vec![("cost", cost)];
    if discounts.is_empty() {
        totals.push(("credits applied", credits_applied));
    } else {
        totals.extend([("credits applied", payments), ("discounts", discounts)]);
    }
    totals.extend([("carried in", carried_in), ("amount due", due), ("carried out", carried_out)]);
    [fields(&head), lines, fields(&totals)].map(|part| part.trim_end().to_owned()).join("\n\n")
}
