//! The verbs of what is reserved: commit, release, renew, resize, and showing it.
//!
//! Knows nothing of how a reservation is made.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_describe::{hold_state, span_text, utc};

use crate::args::names::HoldName;
use crate::args::times::span;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told, show_change};
use crate::call::read::ReadArgs;
use crate::render::charge::{charged, returned};
use crate::render::hold::{flag_words, job_words, lines_text, purpose, scheduling_words, warnings};
use crate::render::output::{table, text_or_dash};
use crate::render::time::utc_and_distance;

#[derive(Debug, Args)]
struct Condition {
    /// Only if the hold has not changed after this revision
    #[arg(long, value_name = "REVISION")]
    if_unchanged: Option<u64>,
    /// The epoch in which that revision was read, after a restore or a recovery; 0 is the original one
    #[arg(long, value_name = "ID", requires = "if_unchanged")]
    epoch_id: Option<u64>,
}

impl Condition {
    fn message(self) -> Option<Box<v1::HoldCondition>> {
        self.if_unchanged.map(|revision| {
            Box::new(v1::HoldCondition { revision, epoch_id: self.epoch_id, ..Default::default() })
        })
    }
}

#[derive(Debug, Args)]
pub struct CommitArgs {
    #[command(flatten)]
    name: HoldName,
    /// SCOPE:RESOURCE=AMOUNT: how much of which lines [default: all that is held]
    #[arg(value_name = "LINE", value_parser = values::hold_line)]
    lines: Vec<v1::HoldAmount>,
    /// Keep held what is not committed, instead of giving it back
    #[arg(long, requires = "lines")]
    keep_rest: bool,
    /// Close the hold too: budget stays spent, and everything else is given back
    #[arg(long, conflicts_with = "keep_rest")]
    close: bool,
    /// Record what it really cost, even over a limit or a rate, but not over a lock
    #[arg(long)]
    force: bool,
    /// The lines are the actual use of the held call: record them whatever the limits, also after the hold has
    /// expired, and close it
    #[arg(long, requires = "lines", conflicts_with_all = ["keep_rest", "force"])]
    actual: bool,
    /// With --actual: the cost that you computed; it is charged if a line has no price, or under `quorate price markup`
    #[arg(long, value_name = "USD", value_parser = values::amount, requires = "actual")]
    cost: Option<String>,
    /// With --actual: count the line of this resource only if a quota on its path limits it; may be given several times
    #[arg(long, value_name = "RESOURCE", requires = "actual")]
    optional: Vec<String>,
    /// With --actual: mark the charge as an estimate
    #[arg(long, requires = "actual")]
    estimated: bool,
    /// With --actual: replaces the hold's label with this key; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label, requires = "actual")]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Args)]
pub struct ReleaseArgs {
    #[command(flatten)]
    name: HoldName,
    /// SCOPE:RESOURCE=AMOUNT: how much of which lines [default: all that is live]
    #[arg(value_name = "LINE", value_parser = values::hold_line)]
    lines: Vec<v1::HoldAmount>,
    #[command(flatten)]
    condition: Condition,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Args)]
pub struct RenewArgs {
    #[command(flatten)]
    name: HoldName,
    /// How long it lives from now on, such as 10m
    #[arg(value_name = "DURATION", value_parser = span)]
    ttl: u64,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Args)]
pub struct ResizeArgs {
    #[command(flatten)]
    name: HoldName,
    /// SCOPE:RESOURCE=AMOUNT: what the line takes afterwards, held and committed together; 0 removes it
    #[arg(required = true, value_name = "LINE", value_parser = values::hold_line)]
    lines: Vec<v1::HoldAmount>,
    #[command(flatten)]
    condition: Condition,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Subcommand)]
pub enum HoldCommand {
    /// Show one hold: waiting, live, or closed not long ago
    Get(GetHoldArgs),
    /// Show live holds, the oldest first
    List(ListHoldsArgs),
    /// Start the cost of a hold that was reserved with --defer-cost
    StartCost(StartCostArgs),
    /// Give a hold another run time, before its commit or its notice
    Extend(ExtendArgs),
}

#[derive(Debug, Args)]
pub struct ExtendArgs {
    #[command(flatten)]
    name: HoldName,
    /// The hold ends this long from now; the quotas' --max-run counts from its grant
    #[arg(long = "for", value_name = "DURATION", value_parser = span)]
    run: u64,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Args)]
pub struct StartCostArgs {
    #[command(flatten)]
    name: HoldName,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

#[derive(Debug, Args)]
pub struct GetHoldArgs {
    #[command(flatten)]
    name: HoldName,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct ListHoldsArgs {
    /// With a line at or below this scope [default: any]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// For this job
    #[arg(long, value_parser = values::wanted)]
    job: Option<String>,
    /// Reserved with this --name
    #[arg(long, value_parser = values::wanted)]
    name: Option<String>,
    /// For this consumer
    #[arg(long, value_parser = values::wanted)]
    consumer: Option<String>,
    /// With this label; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// Also the requests in the queue, which take nothing yet
    #[arg(long)]
    include_waiters: bool,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl CommitArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, lines, keep_rest, close, force, actual, cost, optional, estimated, labels, preview } =
            self;
        let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
        let message = v1::CommitRequest {
            hold_id,
            hold_key,
            hold_scope,
            hold_name,
            lines,
            close,
            force,
            actual,
            estimated,
            cost: cost.unwrap_or_default(),
            optional_resources: optional,
            labels: values::labels(labels).map_err(Failure::Usage)?,
            r#final: keep_rest.then_some(false),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let done = if close || actual { "committed and closed" } else { "committed" };
        let response = context.send(message, Client::commit).await?;
        context.output.show(&response, |response| {
            let told = Told::from(response);
            let over = charged(&response.charged, response.charge_id)
                + &warnings(&response.warnings, response.warnings_omitted);
            format!("{}{over}", preview.sentence(&format!("{done}: hold {hold}"), &told).trim_end())
        })?;
        Ok(())
    }
}

impl ReleaseArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, lines, condition, preview } = self;
        let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
        let part = if lines.is_empty() { "" } else { "a part of " };
        let validate_only = preview.is_wanted();
        let message = v1::ReleaseRequest {
            hold_id,
            hold_key,
            hold_scope,
            hold_name,
            lines,
            validate_only,
            if_unchanged: condition.message(),
            ..Default::default()
        };
        let response = context.send(message, Client::release).await?;
        context.output.show(&response, |response| {
            let told = Told::from(response);
            preview.sentence(&format!("released: {part}hold {hold}"), &told)
        })?;
        Ok(())
    }
}

impl RenewArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, ttl: ttl_ms, preview } = self;
        let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
        let validate_only = preview.is_wanted();
        let message = v1::RenewRequest {
            hold_id,
            hold_key,
            hold_scope,
            hold_name,
            ttl_ms,
            validate_only,
            ..Default::default()
        };
        let response = context.send(message, Client::renew_with).await?;
        let now_ms = context.now_ms();
        context.output.show(&response, |response| {
            let until = utc_and_distance(response.expires_at_ms, now_ms);
            let told = Told::from(response);
            preview.sentence(&format!("renewed: hold {hold} until {until}"), &told)
        })?;
        Ok(())
    }
}

impl ResizeArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, lines, condition, preview } = self;
        let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
        let validate_only = preview.is_wanted();
        let message = v1::ResizeRequest {
            hold_id,
            hold_key,
            hold_scope,
            hold_name,
            lines,
            validate_only,
            if_unchanged: condition.message(),
            ..Default::default()
        };
        let response = context.send(message, Client::resize_with).await?;
        context.output.show(&response, |response| {
            let told = Told { unchanged: response.unchanged, ..Told::from(response) };
            let over = returned(response.returned.as_ref())
                + &charged("", response.charge_id)
                + &warnings(&response.warnings, response.warnings_omitted);
            format!("{}{over}", preview.sentence(&format!("resized: hold {hold}"), &told).trim_end())
        })?;
        Ok(())
    }
}

impl HoldCommand {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Get(GetHoldArgs { name, read }) => {
                let response = match name.parts() {
                    (_, [_, scope, name], _) if !name.is_empty() => {
                        read.client(context).get_hold_by_name(&scope, &name).await?
                    }
                    (hold, [key, ..], _) if key.is_empty() => read.client(context).get_hold(hold).await?,
                    (_, [key, ..], _) => read.client(context).get_hold_by_key(&key).await?,
                };
                let now_ms = context.now_ms();
                context.output.show(&response, |response| {
                    let mut text = holds(response.hold.as_slice(), now_ms);
                    if let Some(id @ 1..) = response.hold.as_ref().map(|hold| hold.epoch_id) {
                        text = format!("{}\nepoch id: {id}\n", text.trim_end());
                    }
                    read.told(&text, response.revision)
                })?;
                Ok(())
            }
            Self::List(arguments) => arguments.run(context).await,
            Self::Extend(ExtendArgs { name, run, preview }) => {
                let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
                let (run_ms, validate_only) = (Some(run), preview.is_wanted());
                let message = v1::UpdateHoldRequest {
                    hold_id,
                    hold_key,
                    hold_scope,
                    hold_name,
                    run_ms,
                    validate_only,
                    ..Default::default()
                };
                let response = context.send(message, Client::update_hold).await?;
                let done = format!("extended: hold {hold} to end in {}", span_text(run));
                show_change(context, preview, &done, &response).await
            }
            Self::StartCost(StartCostArgs { name, preview }) => {
                let (hold_id, [hold_key, hold_scope, hold_name], hold) = name.parts();
                let validate_only = preview.is_wanted();
                let message = v1::StartCostRequest {
                    hold_id,
                    hold_key,
                    hold_scope,
                    hold_name,
                    validate_only,
                    ..Default::default()
                };
                let response = context.send(message, Client::start_cost).await?;
                context.output.show(&response, |response| {
                    preview.sentence(&format!("cost started: hold {hold}"), &Told::from(response))
                })?;
                Ok(())
            }
        }
    }
}

impl ListHoldsArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, job, name, consumer, labels, include_waiters, extent, read } = self;
        let labels = values::labels(labels).map_err(Failure::Usage)?;
        let filters = &v1::ListHoldsRequest {
            scope: scope.unwrap_or_default(),
            job: job.unwrap_or_default(),
            name: name.unwrap_or_default(),
            consumer: consumer.unwrap_or_default(),
            include_waiters,
            labels,
            ..Default::default()
        };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.list_holds(v1::ListHoldsRequest { page_size, page_token, ..filters.clone() })
        };
        let response = extent.collect(page).await?;
        let now_ms = context.now_ms();
        context
            .output
            .show(&response, |response| read.told(&holds(&response.holds, now_ms), response.revision))?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn holds(holds: &[v1::Hold], now_ms: u64) -> String {
    let mut headers = vec!["#hold", "state", "created", "expires", "actor", "#revision", "lines", "for"];
    let has_notes = holds.iter().any(|hold| !notes(hold, now_ms).is_empty());
    headers.extend(has_notes.then_some("notes"));
    let row = |hold| {
        let mut row = hold_row(hold, now_ms);
        row.extend(has_notes.then(|| text_or_dash(&notes(hold, now_ms))));
        row
    };
    table(&headers, holds.iter().map(row))
}

fn notes(hold: &v1::Hold, now_ms: u64) -> String {
    let mut words = scheduling_words(hold.priority, hold.preemptible, hold.confirm_release);
    words.extend(flag_words(hold.lasting, hold.defer_cost));
    words.extend(hold.overdraft.as_ref().map(|_| "overdraft mode".to_owned()));
    let covered = hold.overdraft.iter().flat_map(|terms| &terms.covered);
    words.extend(covered.map(|(resource, amount)| format!("{amount} {resource} covered")));
    words.extend(hold.lease.then(|| "lease".to_owned()));
    // A waiter shows all its alternatives.
    let granted = if hold.alternatives.is_empty() { hold.alternative } else { 0 };
    words.extend(job_words(granted, hold.run_ms, hold.unacknowledged));
    let notice = match hold.overdue {
        true => "overdue since",
        false if hold.notice_ends_at_ms == hold.ends_at_ms => "notice until",
        false => "preempted with notice until",
    };
    let times = [
        ("queued until", hold.deadline_ms),
        ("run time ends", hold.ends_at_ms),
        (notice, hold.notice_ends_at_ms),
    ];
    for (label, ms) in times {
        words.extend((ms > 0).then(|| format!("{label} {}", utc_and_distance(ms, now_ms))));
    }
    words.join(", ")
}

fn hold_row(hold: &v1::Hold, now_ms: u64) -> Vec<String> {
    let expires = match hold.expires_at_ms {
        0 => "-".to_owned(),
        ms => utc_and_distance(ms, now_ms),
    };
    vec![
        hold.hold_id.to_string(),
        hold_state(hold.state()).to_owned(),
        // The ledger forgets when a closed hold was created.
        if hold.created_at_ms == 0 { "-".to_owned() } else { utc(hold.created_at_ms) },
        expires,
        text_or_dash(&hold.actor),
        hold.revision.to_string(),
        text_or_dash(&lines_text(hold)),
        text_or_dash(&purpose(hold)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::hold::line_text;

    fn line(scope: &str, held: &str, used: &str) -> v1::HoldLine {
        v1::HoldLine { scope: scope.into(), resource: "gpu".into(), held: held.into(), used: used.into() }
    }

    #[test]
    fn a_hold_shows_its_lines_as_they_are_written() {
        let hold = v1::Hold {
            hold_id: 17,
            state: v1::HoldState::Held.into(),
            lines: vec![line("acme/ml", "2", "0"), line("acme/web", "2", "1.5")],
            revision: 17,
            expires_at_ms: 600_000,
            job: "train-7".into(),
            labels: [("team".to_owned(), "vision".to_owned())].into(),
            ..Default::default()
        };
        assert_eq!(
            hold_row(&hold, 0),
            [
                "17",
                "held",
                "-",
                "1970-01-01T00:10:00.000Z (in 10 min)",
                "-",
                "17",
                "acme/ml:gpu=2 acme/web:gpu=2 (and 1.5 committed)",
                "job train-7, team=vision"
            ]
        );
    }

    #[test]
    fn what_is_only_committed_is_shown_as_one_amount() {
        assert_eq!(line_text(&line("acme", "0", "3")), "acme:gpu=3");
    }
}
