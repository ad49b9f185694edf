//! The verbs of credits.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_describe::utc;

use crate::args::times::Moment;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told};
use crate::call::read::ReadArgs;
use crate::render::output::{or_dash, table};

#[derive(Debug, Subcommand)]
pub enum CreditCommand {
    /// Issue a credit, which pays for spends above the limit of a quota
    Add(AddArgs),
    /// Show the credits of a scope, ended ones too
    List(ListArgs),
    /// Show the credit balances and debts at and below a scope
    Balances(BalancesArgs),
    /// Postpone the expiry of a credit
    Extend(ExtendArgs),
    /// End a credit, or void a part of it; live holds keep the part that they pin
    Void(VoidArgs),
}

#[derive(Debug, Args)]
struct CreditName {
    /// Such as acme/ada
    scope: String,
    /// A budget, such as cost_usd
    resource: String,
    /// Unique at its quota, such as the id of a payment
    #[arg(long)]
    name: String,
}

const ADD_HELP: &str = "\
A repeat with the same name and amount adds nothing. A limit of 0 with credits is a prepaid account.
Exit codes: 0 issued, now or before; 4 the name has another amount, or the quota has no limit.";

#[derive(Debug, Args)]
#[command(after_help = ADD_HELP)]
pub struct AddArgs {
    #[command(flatten)]
    credit: CreditName,
    /// In the unit of the budget
    #[arg(value_parser = values::amount, allow_negative_numbers = true)]
    amount: String,
    /// The lowest is spent first [default: 50]
    #[arg(long, value_name = "N")]
    priority: Option<u32>,
    /// Its start: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: now]
    #[arg(long, value_name = "TIME")]
    from: Option<Moment>,
    /// Its expiry [default: none]
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    /// Lower the open month of a customer instead; it needs no quota, and raises no limit
    #[arg(long, conflicts_with_all = ["priority", "from", "until"])]
    discount: bool,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Such as acme/ada
    scope: String,
    /// Only those of this budget
    #[arg(value_parser = values::wanted)]
    resource: Option<String>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct BalancesArgs {
    /// Such as acme [default: all that you may view]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct ExtendArgs {
    #[command(flatten)]
    credit: CreditName,
    /// Its new expiry: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +30d
    #[arg(long, value_name = "TIME", required_unless_present = "never_expires")]
    until: Option<Moment>,
    /// Remove its expiry
    #[arg(long, conflicts_with = "until")]
    never_expires: bool,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct VoidArgs {
    /// Only so much; the rest goes on
    #[arg(long, value_parser = values::amount)]
    amount: Option<String>,
    #[command(flatten)]
    credit: CreditName,
    #[command(flatten)]
    preview: Preview,
}

impl CreditCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Add(AddArgs { preview, .. })
            | Self::Extend(ExtendArgs { preview, .. })
            | Self::Void(VoidArgs { preview, .. }) => !preview.is_wanted(),
            Self::List(_) | Self::Balances(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Add(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
            Self::Balances(arguments) => arguments.run(context).await,
            Self::Extend(arguments) => arguments.run(context).await,
            Self::Void(arguments) => arguments.run(context).await,
        }
    }
}

impl AddArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self {
            credit: CreditName { scope, resource, name },
            amount,
            priority,
            from,
            until,
            discount,
            preview,
        } = self;
        let noun = if discount { "discount" } else { "credit" };
        let done = format!("added: {noun} {name} of {amount} to {scope} {resource}");
        let message = v1::AddCreditRequest {
            scope,
            resource,
            name,
            amount,
            priority,
            discount,
            from_ms: context.log_time_of(from).await?,
            // 0 would mean no expiry.
            until_ms: context.log_time_of(until).await?.max(until.is_some().into()),
            start_from_now_ms: context.distance_of(from),
            until_from_now_ms: context.distance_of(until),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::add_credit).await?;
        show(context, preview, &done, &response)
    }
}

impl ExtendArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { credit: CreditName { scope, resource, name }, until, never_expires, preview } = self;
        let done = format!("extended: credit {name} of {scope} {resource}");
        let message = v1::AmendCreditRequest {
            scope,
            resource,
            name,
            until_ms: context.log_time_of(until).await?,
            until_from_now_ms: context.distance_of(until),
            never_expires,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::amend_credit).await?;
        show(context, preview, &done, &response)
    }
}

impl BalancesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (scope, client) = (&self.scope.unwrap_or_default(), &self.read.client(context));
        let page = |page_size, page_token| {
            client.list_balances(v1::ListBalancesRequest {
                scope: scope.clone(),
                page_size,
                page_token,
                read: None,
            })
        };
        let response = Extent::ALL.collect(page).await?;
        let row = |v1::Balance { scope, resource, balance, pinned, debt, expires_at_ms }| {
            vec![
                scope,
                resource,
                balance,
                pinned,
                debt,
                or_dash((expires_at_ms > 0).then(|| utc(expires_at_ms))),
            ]
        };
        let headers = ["scope", "resource", "#balance", "#pinned", "#debt", "next expiry"];
        Ok(context.output.show(&response, |it| {
            self.read.told(&table(&headers, it.balances.iter().cloned().map(row)), it.revision)
        })?)
    }
}

impl VoidArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { credit: CreditName { scope, resource, name }, amount, preview } = self;
        let validate_only = preview.is_wanted();
        if let Some(void_amount) = amount {
            let done = format!("voided: {void_amount} of credit {name} of {scope} {resource}");
            let message = v1::AmendCreditRequest {
                scope,
                resource,
                name,
                void_amount,
                validate_only,
                ..Default::default()
            };
            let response = context.send(message, Client::amend_credit).await?;
            return show(context, preview, &done, &response);
        }
        let done = format!("voided: credit {name} of {scope} {resource}");
        let message = v1::VoidCreditRequest { scope, resource, name, validate_only, ..Default::default() };
        let response = context.send(message, Client::void_credit).await?;
        show(context, preview, &done, &response)
    }
}

fn show(
    context: &mut Context<'_>,
    preview: Preview,
    done: &str,
    response: &v1::CreditChangeResponse,
) -> Result<(), Failure> {
    let told = Told { unchanged: response.unchanged, ..response.into() };
    Ok(context.output.show(response, |_| preview.sentence(done, &told))?)
}

impl ListArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, resource, extent, read } = self;
        let filters =
            &v1::ListCreditsRequest { scope, resource: resource.unwrap_or_default(), ..Default::default() };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.list_credits(v1::ListCreditsRequest { page_size, page_token, ..filters.clone() })
        };
        let response = extent.collect(page).await?;
        context.output.show(&response, |response| {
            read.told(&table(&HEADERS, response.credits.iter().cloned().map(row)), response.revision)
        })?;
        if response.credits.is_empty() {
            context.output.note(&format!(
                "this lists only the credits of {} itself, not of scopes above or below",
                filters.scope
            ));
        }
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

const HEADERS: [&str; 13] = [
    "resource",
    "name",
    "state",
    "#priority",
    "#issued",
    "#spent",
    "#pinned",
    "#left",
    "#lapsed",
    "#voided",
    "from",
    "until",
    "kind",
];

fn row(credit: v1::Credit) -> Vec<String> {
    let state = credit.state().as_str_name().trim_start_matches("CREDIT_STATE_").to_lowercase();
    let kind = credit.kind().as_str_name().trim_start_matches("CREDIT_KIND_").to_lowercase();
    let kind = or_dash((credit.kind != 0).then_some(kind));
    let (from, until) = (utc(credit.from_ms), or_dash((credit.until_ms > 0).then(|| utc(credit.until_ms))));
    let v1::Credit { resource, name, priority, issued, spent, pinned, left, lapsed, voided, .. } = credit;
    vec![
        resource,
        name,
        state,
        priority.to_string(),
        issued,
        spent,
        pinned,
        left,
        lapsed,
        voided,
        from,
        until,
        kind,
    ]
}
