//! The verbs of requests for more quota.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_describe::utc;

use crate::args::names::QuotaName;
use crate::args::times::Moment;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::Preview;
use crate::call::read::ReadArgs;
use crate::render::increase::{last_reason, state_text, target_text, terms_text};
use crate::render::output::{fields, one_line, table, text_or_dash};

#[derive(Debug, Subcommand)]
pub enum IncreaseCommand {
    /// Ask for a higher limit, cap or guarantee
    Ask(AskArgs),
    /// Approve a request, also for less or for less time
    Approve(ApproveArgs),
    /// Deny a request
    Deny(DenyArgs),
    /// Withdraw your own open request
    Withdraw(Target),
    /// Show a request
    Get(GetArgs),
    /// List open requests, raises, and each quota's last closed requests
    List(ListArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    At(Moment),
    Period,
    Never,
}

fn end(text: &str) -> Result<End, String> {
    match text.to_ascii_lowercase().as_str() {
        "period" => Ok(End::Period),
        "never" => Ok(End::Never),
        _ => text.parse().map(End::At).map_err(|problem| format!("{problem}; or 'period' or 'never'")),
    }
}

/// Without a window, a limit or a guarantee.
#[derive(Debug, Clone)]
struct Wanted {
    amount: String,
    window: String,
    selector: String,
}

fn wanted(text: &str) -> Result<Wanted, String> {
    let (amount, cap) = text.split_once('/').map_or((text, None), |(amount, cap)| (amount, Some(cap)));
    let (window, selector) = cap.map_or(("", ""), |cap| cap.split_once(',').unwrap_or((cap, "")));
    if cap.is_some() && window.trim().is_empty() {
        return Err("write a cap with its window, like 50/day".to_owned());
    }
    Ok(Wanted { amount: values::amount(amount)?, window: window.to_owned(), selector: selector.to_owned() })
}

#[derive(Debug, Args)]
pub struct AskArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// The new limit, not the difference; or a new cap, such as 50/day or 10/month,model=large
    #[arg(value_parser = wanted)]
    amount: Wanted,
    /// Ask for a guarantee of this amount, instead of a limit
    #[arg(long)]
    guarantee: bool,
    /// Why you need it; the approver reads this
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// The end of the raise: a date, a time, +7d, 'period' or 'never' [default: the end of the cap's window, or of the quota's period]
    #[arg(long, value_name = "TIME", value_parser = end)]
    until: Option<End>,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct Target {
    /// The id of the request
    increase_id: u64,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ApproveArgs {
    #[command(flatten)]
    target: Target,
    /// A lower amount than was asked for
    #[arg(long, value_parser = values::amount)]
    amount: Option<String>,
    /// An earlier end than was asked for: a date, a time, or from now like +7d
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    /// A remark for the asker
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

#[derive(Debug, Args)]
pub struct DenyArgs {
    #[command(flatten)]
    target: Target,
    /// Why not; the asker reads this
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

#[derive(Debug, Args)]
pub struct GetArgs {
    /// The id of the request
    increase_id: u64,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// At and below this scope [default: all that you may read]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Only those of this resource
    #[arg(value_parser = values::wanted)]
    resource: Option<String>,
    /// Only the open ones
    #[arg(long)]
    open: bool,
    /// Only the open ones that you may decide
    #[arg(long)]
    inbox: bool,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl IncreaseCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Ask(ask) => !ask.preview.is_wanted(),
            Self::Approve(ApproveArgs { target, .. })
            | Self::Deny(DenyArgs { target, .. })
            | Self::Withdraw(target) => !target.preview.is_wanted(),
            Self::Get(_) | Self::List(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let validate_only = !self.has_request_id();
        let (preview, response) = match self {
            Self::Get(arguments) => return arguments.run(context).await,
            Self::List(arguments) => return arguments.run(context).await,
            Self::Ask(arguments) => (arguments.preview, arguments.send(context).await?),
            Self::Approve(arguments) => (arguments.target.preview, arguments.send(context).await?),
            Self::Deny(DenyArgs { target: Target { increase_id, preview }, reason }) => {
                let message =
                    v1::DenyIncreaseRequest { increase_id, reason, validate_only, ..Default::default() };
                (preview, context.send(message, Client::deny_increase).await?)
            }
            Self::Withdraw(Target { increase_id, preview }) => {
                let message =
                    v1::WithdrawIncreaseRequest { increase_id, validate_only, ..Default::default() };
                (preview, context.send(message, Client::withdraw_increase).await?)
            }
        };
        let done = outcome_text(context, &response).await;
        Ok(context.output.show(&response, |response| preview.sentence(&done, &response.into()))?)
    }
}

async fn fetch(client: &Client, increase_id: u64) -> Result<v1::GetIncreaseResponse, Failure> {
    Ok(client.get_increase(v1::GetIncreaseRequest { increase_id, read: None }).await?)
}

/// The command has taken effect, so a failed read only leaves the terms out.
async fn outcome_text(context: &Context<'_>, response: &v1::IncreaseResponse) -> String {
    let (id, state) = (response.increase_id, response.state());
    let word = if state == v1::IncreaseState::Open { "asked".into() } else { state_text(state) };
    if id == 0 || context.output.is_json() {
        return format!("{word}: the increase");
    }
    let found = fetch(&context.client, id).await.ok().and_then(|found| found.increase);
    let terms = found.map(|it| format!(" of {} {} to {}", it.scope, it.resource, terms_text(&it)));
    format!("{word}: increase {id}{}", terms.unwrap_or_default())
}

impl AskArgs {
    async fn send(self, context: &mut Context<'_>) -> Result<v1::IncreaseResponse, Failure> {
        let Self { quota: QuotaName { scope, resource }, amount, guarantee, reason, until, preview } = self;
        let Wanted { amount, window, selector } = amount;
        let moment = if let Some(End::At(moment)) = until { Some(moment) } else { None };
        let message = v1::AskIncreaseRequest {
            scope,
            resource,
            amount,
            window,
            selector,
            guarantee,
            reason,
            // 0 would mean the default.
            until_ms: context.log_time_of(moment).await?.max(moment.is_some().into()),
            until_from_now_ms: context.distance_of(moment),
            lasting: until == Some(End::Never),
            until_period_end: until == Some(End::Period),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        Ok(context.send(message, Client::ask_increase).await?)
    }
}

impl ApproveArgs {
    async fn send(self, context: &mut Context<'_>) -> Result<v1::IncreaseResponse, Failure> {
        let Self { target: Target { increase_id, preview }, amount, until, reason } = self;
        let asked = if amount.is_some() { fetch(&context.client, increase_id).await?.increase } else { None };
        let message = v1::ApproveIncreaseRequest {
            increase_id,
            amount: amount.unwrap_or_default(),
            resource: asked.map(|it| it.resource).unwrap_or_default(),
            until_ms: context.log_time_of(until).await?.max(until.is_some().into()),
            until_from_now_ms: context.distance_of(until),
            reason: reason.unwrap_or_default(),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        Ok(context.send(message, Client::approve_increase).await?)
    }
}

impl GetArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let response = fetch(&self.read.client(context), self.increase_id).await?;
        let details = response.increase.as_ref().map(details).unwrap_or_default();
        Ok(context.output.show(&response, |response| self.read.told(&details, response.revision))?)
    }
}

impl ListArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, resource, open, inbox, extent, read } = self;
        let filters = &v1::ListIncreasesRequest {
            scope: scope.unwrap_or_default(),
            resource: resource.unwrap_or_default(),
            state: if open { v1::IncreaseState::Open.into() } else { 0 },
            inbox,
            ..Default::default()
        };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.list_increases(v1::ListIncreasesRequest { page_size, page_token, ..filters.clone() })
        };
        let response = extent.collect(page).await?;
        let headers =
            ["#increase", "scope", "resource", "in use", "state", "new limit", "asked by", "reason"];
        let row = |it: v1::Increase| {
            let (usage, state, terms, reason) =
                (use_text(&it), state_text(it.state()), terms_text(&it), last_reason(&it));
            vec![it.increase_id.to_string(), it.scope, it.resource, usage, state, terms, it.asked_by, reason]
        };
        context.output.show(&response, |response| {
            read.told(&table(&headers, response.increases.iter().cloned().map(row)), response.revision)
        })?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn use_text(it: &v1::Increase) -> String {
    format!("{} of {}", it.current_use, text_or_dash(&it.current_limit))
}

fn details(it: &v1::Increase) -> String {
    let by_policy = it.approved.is_some() && it.decided_by.is_empty();
    let mut rows = vec![
        ("increase", it.increase_id.to_string()),
        ("quota", format!("{} {}", it.scope, it.resource)),
        ("in use", use_text(it)),
        ("state", format!("{} since {}", state_text(it.state()), utc(it.changed_at_ms))),
        ("asked for", target_text(it, &it.amount, it.until_ms)),
        ("asked by", format!("{} at {}", it.asked_by, utc(it.asked_at_ms))),
        ("reason", one_line(&it.reason)),
        ("approved", it.approved.as_ref().map(|_| terms_text(it)).unwrap_or_default()),
        ("decided by", if by_policy { "the policy".into() } else { it.decided_by.clone() }),
        ("outcome", one_line(&it.outcome)),
    ];
    rows.retain(|(_, value)| !value.is_empty());
    fields(&rows)
}
