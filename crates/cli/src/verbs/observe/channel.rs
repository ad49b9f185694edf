//! The verbs of delivery: `alert test`, `alert channels` and `alert discard`.

use std::time::Duration;

use clap::Args;
use quorate_client::{Client, ClientError, v1};
use quorate_describe::utc;
use serde_json::json;
use tokio::time::Instant;
use tonic::Status;

use crate::args::times;
use crate::call::context::Context;
use crate::call::failure::{ERROR, Failure};
use crate::call::lookup::Target;
use crate::call::preview::{Preview, Told, show_change};
use crate::call::read::ReadArgs;
use crate::render::output::{json_value, one_line, or_dash, table, text_or_dash};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 every channel took it, 1 some have not yet; it stays queued for those."
)]
pub struct TestArgs {
    #[command(flatten)]
    target: Target,
    /// How long to wait for the channels
    #[arg(long, value_name = "DURATION", value_parser = times::timeout, default_value = "10s")]
    wait: Duration,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Args)]
pub struct ChannelsArgs {
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct DiscardArgs {
    /// As `alert channels` shows it
    channel: String,
    /// Only the notifications up to this revision; give it to repeat the command under a key or a request id [default: all]
    #[arg(long, value_name = "REVISION")]
    through: Option<u64>,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

impl TestArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { target, wait, preview } = self;
        let v1::Alert { scope, name, channels, .. } = target.alert(&context.client).await?;
        let done = format!("tested: alert {name} of {scope}");
        let message = v1::TestAlertRequest {
            scope: scope.clone(),
            name,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::test_alert).await?;
        if preview.is_wanted() {
            return show_change(context, preview, &done, &response).await;
        }
        if !context.output.is_json() {
            let remark = if channels.is_empty() { "; it has no channel, so nothing is sent" } else { "" };
            context.output.line(&format!("{}{remark}", preview.sentence(&done, &Told::from(&response))))?;
        }
        let waiting = await_delivery(&context.client, scope, response.revision, wait).await?;
        let known = context.client.list_channels(v1::ListChannelsRequest::default()).await?.channels;
        let results = channels.iter().map(|name| {
            let delivered = !waiting.contains(name);
            let status = known.iter().find(|status| !delivered && status.name == *name);
            (name, delivered, status.map_or("", |status| status.last_error.as_str()))
        });
        if context.output.is_json() {
            let mut answer = json_value(&response)?;
            answer["channels"] = results.map(|(name, delivered, error)| json!({"name": name, "delivered": delivered, "last_error": error})).collect();
            context.output.line(&answer.to_string())?;
        } else {
            for (name, delivered, error) in results {
                context.output.line(&one_line(&match (delivered, error) {
                    (true, _) => format!("  {name}: delivered"),
                    (false, "") => format!("  {name}: not delivered yet, and still queued"),
                    (false, error) => format!("  {name}: not delivered yet, and still queued: {error}"),
                }))?;
            }
        }
        if waiting.is_empty() { Ok(()) } else { Err(Failure::Answered(ERROR)) }
    }
}

/// The channels that have not taken the notification of `revision` within `wait`.
async fn await_delivery(
    client: &Client,
    scope: String,
    revision: u64,
    wait: Duration,
) -> Result<Vec<String>, ClientError> {
    let deadline = Instant::now() + wait;
    let request =
        v1::ListUndeliveredRequest { scope, from_revision: revision, page_size: 1, ..Default::default() };
    loop {
        let page = client.list_undelivered(request.clone()).await?;
        let queued = page.notifications.into_iter().find(|notification| notification.revision == revision);
        let waiting = queued.and_then(|notification| notification.notice).unwrap_or_default().channels;
        if waiting.is_empty() || Instant::now() >= deadline {
            return Ok(waiting);
        }
        tokio::time::sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
    }
}

impl ChannelsArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let response = self.read.client(context).list_channels(v1::ListChannelsRequest::default()).await?;
        let headers = ["channel", "kind", "#undelivered", "oldest", "#dropped", "breaker", "last error"];
        let rows = response.channels.iter().map(channel_row);
        Ok(context
            .output
            .show(&response, |response| self.read.told(&table(&headers, rows), response.revision))?)
    }
}

fn channel_row(channel: &v1::ChannelStatus) -> Vec<String> {
    // A tenant is told no figures, which must not read as 0.
    let count = |count: u64| or_dash((count > 0).then_some(count));
    vec![
        channel.name.clone(),
        if channel.kind.is_empty() { "not configured".to_owned() } else { channel.kind.clone() },
        count(channel.undelivered),
        or_dash((channel.oldest_ms > 0).then(|| utc(channel.oldest_ms))),
        count(channel.dropped),
        text_or_dash(&channel.breaker),
        text_or_dash(&channel.last_error),
    ]
}

impl DiscardArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { channel, through, preview } = self;
        let through_revision = match through {
            Some(revision) => revision,
            None => {
                let known = context.client.list_channels(v1::ListChannelsRequest::default()).await?;
                if !known.channels.iter().any(|status| status.name == channel) {
                    let status = Status::not_found(format!(
                        "there is no channel {channel}; see: quorate alert channels"
                    ));
                    return Err(ClientError::Rejected { status, rejection: None }.into());
                }
                known.revision
            }
        };
        let done = format!("discarded: the backlog of {channel} up to revision {through_revision},");
        let message = v1::AdvanceChannelRequest {
            channel,
            through_revision,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::advance_channel).await?;
        show_change(context, preview, &done, &response).await
    }
}
