//! The verbs that change alerts.

use clap::{Args, Subcommand, ValueEnum};
use quorate_client::{Client, v1};
use quorate_describe::span_text;

use super::alert_list::ListArgs;
use super::channel;
use crate::args::{times, values};
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::lookup::Target;
use crate::call::preview::{Preview, show_change};

const PUT_HELP: &str = "\
A message may have {alert}, {state}, {severity}, {entity_id}, {entity_type}, {scope}, {resource},
{utilization}, {used}, {limit}, {threshold} and {detail}.";

#[derive(Debug, Subcommand)]
pub enum AlertCommand {
    /// Create or replace an alert on the quotas of a subtree
    Put(Box<PutArgs>),
    /// Show alerts, what is firing, or what is undelivered
    List(ListArgs),
    /// Remove an alert, and resolve its incidents
    Delete(DeleteArgs),
    /// Keep an alert from firing for a while
    Silence(SilenceArgs),
    /// Send a test notification, and say for each channel whether it arrived
    Test(channel::TestArgs),
    /// Show the channels and their backlogs
    Channels(channel::ChannelsArgs),
    /// Drop the backlog of a channel without delivering it
    Discard(channel::DiscardArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum Kind {
    /// Use has reached a percentage of the limit; for a budget, its spend in the limit or in a cap
    #[value(alias = "utilisation")]
    Utilization,
    /// The same for budgets alone
    Budget,
    /// The same for cost_usd, or the budget of --resource
    Cost,
    /// The grace over a soft limit is about to end
    Grace,
    /// A quota denies requests
    Denials,
    /// A quota is forecast to run out
    Forecast,
    /// Usage had an anomaly
    Anomaly,
    /// The credit balance of a quota is low
    Balance,
    /// A preempted hold has not confirmed its release by the end of its notice
    Overdue,
    /// A request for more quota is open
    Increase,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Severity {
    Info,
    Warning,
    Critical,
}

#[derive(Debug, Args)]
#[command(after_help = PUT_HELP)]
pub struct PutArgs {
    /// Unique at its scope
    name: String,
    /// It watches the quotas at and below this scope
    #[arg(long)]
    scope: String,
    /// The condition
    #[arg(long = "on", value_enum, default_value_t = Kind::Utilization)]
    kind: Kind,
    /// Only quotas of this resource
    #[arg(long, value_parser = values::wanted)]
    resource: Option<String>,
    /// The threshold of a warning [default: 80, unless --critical is given]
    #[arg(long = "warning", value_name = "PERCENT", value_parser = values::threshold)]
    warning_percent: Option<u32>,
    /// The critical threshold [default: 95, unless --warning is given]
    #[arg(long = "critical", value_name = "PERCENT", value_parser = values::threshold)]
    critical_percent: Option<u32>,
    /// It resolves more than this many points below its threshold [default: 5]
    #[arg(long = "hysteresis", value_name = "POINTS", value_parser = values::percent)]
    hysteresis_percent: Option<u32>,
    /// The window or lead time [default: grace 1h, denials 5m, forecast 7d, anomaly 3h]
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    within: Option<u64>,
    /// The number of denials that fires it [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    /// The credit balance under which it fires, in whole units [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    below: Option<u32>,
    /// Of the conditions without thresholds [default: warning]
    #[arg(long, value_enum)]
    severity: Option<Severity>,
    /// Where to send it, as `alert channels` shows; may be given several times [default: it is only an event]
    #[arg(long = "channel", value_name = "NAME", value_delimiter = ',')]
    channels: Vec<String>,
    /// The text of its notifications, with placeholders
    #[arg(long, value_name = "TEMPLATE")]
    message: Option<String>,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct DeleteArgs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct SilenceArgs {
    #[command(flatten)]
    target: Target,
    /// For how long; 'none' ends a silence. What still holds afterwards fires then
    #[arg(id = "for", long = "for", value_name = "DURATION", default_value = "1h")]
    #[arg(value_parser = values::span_or_none)]
    for_ms: u64,
    #[command(flatten)]
    preview: Preview,
}

impl From<Kind> for v1::AlertKind {
    fn from(given: Kind) -> Self {
        match given {
            Kind::Utilization => Self::Utilization,
            Kind::Budget | Kind::Cost => Self::Budget,
            Kind::Grace => Self::Grace,
            Kind::Denials => Self::Denials,
            Kind::Forecast => Self::Forecast,
            Kind::Anomaly => Self::Anomaly,
            Kind::Balance => Self::Balance,
            Kind::Overdue => Self::Overdue,
            Kind::Increase => Self::Increase,
        }
    }
}

impl From<Severity> for v1::Severity {
    fn from(given: Severity) -> Self {
        match given {
            Severity::Info => Self::Info,
            Severity::Warning => Self::Warning,
            Severity::Critical => Self::Critical,
        }
    }
}

impl AlertCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Put(arguments) => !arguments.preview.is_wanted(),
            Self::Delete(DeleteArgs { preview, .. })
            | Self::Silence(SilenceArgs { preview, .. })
            | Self::Test(channel::TestArgs { preview, .. })
            | Self::Discard(channel::DiscardArgs { preview, .. }) => !preview.is_wanted(),
            Self::List(_) | Self::Channels(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Put(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
            Self::Delete(arguments) => arguments.run(context).await,
            Self::Silence(arguments) => arguments.run(context).await,
            Self::Test(arguments) => arguments.run(context).await,
            Self::Channels(arguments) => arguments.run(context).await,
            Self::Discard(arguments) => arguments.run(context).await,
        }
    }
}

impl PutArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let is_balance = self.kind == Kind::Balance;
        if is_balance && self.count.is_some() || !is_balance && self.below.is_some() {
            return Err(Failure::Usage(
                "--below is for --on balance, and --count for --on denials".to_owned(),
            ));
        }
        let (done, preview) = (format!("put: alert {} of {}", self.name, self.scope), self.preview);
        let implied = if self.kind == Kind::Cost { "cost_usd" } else { "" };
        let alert = v1::Alert {
            scope: self.scope,
            name: self.name,
            kind: v1::AlertKind::from(self.kind).into(),
            resource: self.resource.unwrap_or_else(|| implied.to_owned()),
            warning_percent: self.warning_percent.unwrap_or_default(),
            critical_percent: self.critical_percent.unwrap_or_default(),
            hysteresis_percent: self.hysteresis_percent,
            within_ms: self.within.unwrap_or_default(),
            count: self.count.or(self.below).unwrap_or_default(),
            severity: self.severity.map(v1::Severity::from).unwrap_or_default().into(),
            channels: self.channels,
            message: self.message.unwrap_or_default(),
        };
        let message = v1::PutAlertRequest {
            alert: Some(alert),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::put_alert).await?;
        show_change(context, preview, &done, &response).await
    }
}

impl DeleteArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { target, preview } = self;
        let scope = target.alert_scope(&context.client).await?;
        let done = format!("deleted: alert {} of {scope}", target.name);
        let message = v1::DeleteAlertRequest {
            scope,
            name: target.name,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::delete_alert).await?;
        show_change(context, preview, &done, &response).await
    }
}

impl SilenceArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { target, for_ms, preview } = self;
        let scope = target.alert_scope(&context.client).await?;
        let name = target.name;
        let done = match for_ms {
            0 => format!("no longer silenced: alert {name} of {scope}"),
            ms => format!("silenced: alert {name} of {scope} for {}", span_text(ms)),
        };
        let message = v1::SilenceAlertRequest {
            scope,
            name,
            for_ms,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::silence_alert).await?;
        show_change(context, preview, &done, &response).await
    }
}
