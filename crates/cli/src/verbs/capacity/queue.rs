//! The verbs of the queue.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_describe::{distance, reasons_at};

use crate::args::names::HoldName;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, show_change};
use crate::call::read::ReadArgs;
use crate::render::hold::{earmark_text, job_words, lines_text, purpose, summary};
use crate::render::output::{fields, table, text_or_dash};
use crate::render::time::utc_and_distance;

#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// Show the queued requests, in the order in which they would be examined now
    List(ListArgs),
    /// Show the position of a queued request among those that you may see, and why it waits
    Explain(ExplainArgs),
    /// Change the priority of a queued request; needs the permission quotas
    Prioritize(PrioritizeArgs),
    /// Give notice to borrowers until a quota's use fits its limit, as after a cut; needs the permission quotas
    Reclaim(ReclaimArgs),
}

#[derive(Debug, Args)]
pub struct PrioritizeArgs {
    #[command(flatten)]
    name: HoldName,
    /// A higher one is granted earlier, and preempted later
    #[arg(allow_negative_numbers = true)]
    priority: i32,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ReclaimArgs {
    /// The scope of the limit
    scope: String,
    /// A capacity
    resource: String,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// With a line at or below this scope [default: any]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// With a line of this resource
    #[arg(long, value_parser = values::wanted)]
    resource: Option<String>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    #[command(flatten)]
    name: HoldName,
    #[command(flatten)]
    read: ReadArgs,
}

impl QueueCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::List(_) | Self::Explain(_) => false,
            Self::Prioritize(PrioritizeArgs { preview, .. }) | Self::Reclaim(ReclaimArgs { preview, .. }) => {
                !preview.is_wanted()
            }
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::List(arguments) => arguments.run(context).await,
            Self::Prioritize(PrioritizeArgs { name, priority, preview }) => {
                let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
                let done = format!("prioritized: hold {hold} with priority {priority}");
                let (priority, validate_only) = (Some(priority), preview.is_wanted());
                let message = v1::UpdateHoldRequest {
                    hold_id,
                    hold_key,
                    hold_scope,
                    hold_name,
                    priority,
                    validate_only,
                    ..Default::default()
                };
                let response = context.send(message, Client::update_hold).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::Reclaim(ReclaimArgs { scope, resource, preview }) => {
                let (done, validate_only) = (format!("reclaimed: {scope} {resource}"), preview.is_wanted());
                let message = v1::ReclaimRequest { scope, resource, validate_only, ..Default::default() };
                let response = context.send(message, Client::reclaim).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::Explain(ExplainArgs { name, read }) => {
                let (hold_id, [hold_key, hold_scope, hold_name], _) = name.parts();
                let message = v1::ExplainWaiterRequest {
                    hold_id,
                    hold_key,
                    hold_scope,
                    hold_name,
                    ..Default::default()
                };
                let response = read.client(context).explain_waiter(message).await?;
                let text = explanation(&response, context.now_ms());
                Ok(context.output.show(&response, |response| read.told(&text, response.revision))?)
            }
        }
    }
}

impl ListArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, resource, extent, read } = self;
        let filters = &v1::ListQueueRequest {
            scope: scope.unwrap_or_default(),
            resource: resource.unwrap_or_default(),
            ..Default::default()
        };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.list_queue(v1::ListQueueRequest { page_size, page_token, ..filters.clone() })
        };
        let response = extent.collect(page).await?;
        let headers =
            ["#position", "#hold", "lines", "#priority", "standing", "queued", "deadline", "actor", "for"];
        let now_ms = context.now_ms();
        context.output.show(&response, |response| {
            read.told(
                &table(&headers, response.waiters.iter().map(|waiter| row(waiter, now_ms))),
                response.revision,
            )
        })?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn row(waiter: &v1::Waiter, now_ms: u64) -> Vec<String> {
    let hold = waiter.hold.clone().unwrap_or_default();
    vec![
        waiter.position.to_string(),
        hold.hold_id.to_string(),
        lines_text(&hold),
        hold.priority.to_string(),
        standing(waiter, &hold),
        distance(hold.created_at_ms, now_ms),
        distance(hold.deadline_ms, now_ms),
        text_or_dash(&hold.actor),
        text_or_dash(&purpose(&hold)),
    ]
}

fn standing(waiter: &v1::Waiter, hold: &v1::Hold) -> String {
    let kind = if hold.preemptible { "preemptible" } else { "firm" };
    let words = [Some(kind), waiter.entitled.then_some("entitled"), earmark_text(waiter.earmark())];
    let terms = job_words(0, hold.run_ms, hold.unacknowledged);
    words.into_iter().flatten().map(str::to_owned).chain(terms).collect::<Vec<_>>().join(", ")
}

fn explanation(response: &v1::ExplainWaiterResponse, now_ms: u64) -> String {
    let waiter = response.waiter.clone().unwrap_or_default();
    let hold = waiter.hold.clone().unwrap_or_default();
    let mut rows = vec![
        ("waiter", summary(&hold)),
        ("position", waiter.position.to_string()),
        ("standing", standing(&waiter, &hold)),
        ("queued", utc_and_distance(hold.created_at_ms, now_ms)),
        ("deadline", utc_and_distance(hold.deadline_ms, now_ms)),
    ];
    match &response.obstacle {
        Some(obstacle) => {
            rows.extend(reasons_at(obstacle, Some(now_ms)).into_iter().map(|why| ("blocked by", why)));
        }
        None => rows.push(("blocked by", "nothing: it awaits its turn".to_owned())),
    }
    for victim in &response.victims {
        let end = utc_and_distance(victim.notice_ends_at_ms, now_ms);
        rows.push(("victim", format!("{}; notice until {end}", summary(victim))));
    }
    rows.extend(
        (response.victims_omitted > 0).then(|| ("victim", format!("and {} more", response.victims_omitted))),
    );
    if !response.no_reclaim_reason.is_empty() {
        rows.push(("no reclaim", response.no_reclaim_reason.clone()));
    }
    let start = match response.estimated_start_ms {
        0 => "no estimate: holds ahead have no run time, or something other than room blocks it".to_owned(),
        ms if ms > hold.deadline_ms => {
            format!("estimated by {}, which is after its deadline", utc_and_distance(ms, now_ms))
        }
        ms => format!("estimated by {}", utc_and_distance(ms, now_ms)),
    };
    rows.push(("start", start));
    fields(&rows)
}
