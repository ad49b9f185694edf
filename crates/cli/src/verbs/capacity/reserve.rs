//! The verb that reserves.
//!
//! Knows nothing of policy: a denial is put into words elsewhere.

use clap::Args;
use quorate_client::{Client, ClientError, v1};

use super::run::Signals;
use super::waiting;
use crate::args::job::{JobArgs, choice_text};
use crate::args::times::span;
use crate::args::values;
use crate::call::advice::questions_of;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::render::hold::{summary, warnings};
use crate::render::output::{notes, one_line, replayed};
use crate::render::time::utc_and_distance;

const HELP: &str = "\
All lines are granted together with all scopes above them, or nothing is. An amount is in the
unit of the resource or has its own (3Gi, 750m); a duration is like 90s or 1h30m.
Exit codes: 0 granted, 3 denied, locked or not granted within --wait, 4 another sequence or a name in use.";

const ENDED: &str = "has ended since, and holds nothing; to reserve again, use a new key or request id";

/// How long the grant of a killed `reserve --wait` lasts.
const ACKNOWLEDGE_WITHIN_MS: u64 = 60_000;

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct ReserveArgs {
    /// SCOPE:RESOURCE=AMOUNT[@SEQUENCE], such as acme/ml:memory_gb=16 or =3Gi; with @SEQUENCE only if the
    /// quota is still at that sequence; with --partial or --overdraft also SCOPE:RESOURCE=LEAST..MOST
    #[arg(required = true, value_name = "LINE", value_parser = values::line)]
    lines: Vec<v1::Line>,
    #[command(flatten)]
    terms: JobArgs,
    /// Take what fits, in the order of the lines, each down to its least; without LEAST.. all of a
    /// line
    #[arg(long, group = "mode")]
    partial: bool,
    /// Only ask what would be answered: nothing is taken and nothing recorded
    #[arg(long, group = "mode")]
    check: bool,
    /// Go over the limits if need be, but not over a lock; it is recorded
    #[arg(long, group = "mode")]
    force: bool,
    /// For a call of unknown size: grant it if each LEAST fits, and hold each MOST even above the limits; needs the
    /// permission actuals
    #[arg(long, requires = "ttl", conflicts_with_all = ["partial", "force"])]
    overdraft: bool,
    /// With --overdraft: count the line of this resource only if a quota on its path limits it; may be given several times
    #[arg(long, value_name = "RESOURCE", requires = "overdraft")]
    optional: Vec<String>,
    /// Make it final at once
    #[arg(long, conflicts_with = "ttl")]
    commit: bool,
    /// How long it is held, such as 10m [default: what the quotas say, or for ever]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    ttl: Option<u64>,
    /// Draw on the open window of this booking; the hold ends with it at the latest
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    booking: Option<u64>,
    /// Wait in the queue for up to this long, and reclaim a guarantee; an interrupt gives up the place
    #[arg(long, value_name = "DURATION", value_parser = span, conflicts_with_all = ["partial", "force"])]
    wait: Option<u64>,
    /// Return as soon as the request is granted or queued, with exit code 0
    #[arg(long, requires = "wait")]
    no_block: bool,
    /// A higher one is granted earlier, and preempted later
    #[arg(long, value_name = "N", default_value_t = 0, allow_negative_numbers = true)]
    priority: i32,
    /// Borrow the idle guarantees of others, which can reclaim them after a notice
    #[arg(long, conflicts_with = "booking")]
    preemptible: bool,
    /// Once preempted, count until the release, even after the notice; needs the permission force at the root
    #[arg(long, requires = "preemptible")]
    confirm_release: bool,
    /// Count as committed for bookings and guarantees despite the time to live, so that they cannot refuse the commit
    #[arg(long)]
    lasting: bool,
    /// Capacities cost nothing until `quorate hold start-cost`; needs the permission force
    #[arg(long)]
    defer_cost: bool,
    /// A slice of one budget to spend locally; it counts as spent if it expires. See: quorate lease --help
    #[arg(long, requires = "ttl",
        conflicts_with_all = ["force", "booking", "wait", "priority", "preemptible", "lasting", "defer_cost"])]
    lease: bool,
    /// Your estimate of the cost; it is charged if a line has no price, or under `quorate price markup`. With
    /// --overdraft also LEAST..MOST
    #[arg(long, value_name = "USD", value_parser = cost_range)]
    cost: Option<(String, String)>,
    /// Name the hold within its scope until it ends; settle it with --scope and --name
    #[arg(long, value_name = "TEXT", value_parser = crate::args::key::parse)]
    name: Option<String>,
    /// What it is for, to find it by
    #[arg(long, default_value = "", hide_default_value = true)]
    job: String,
    /// Whom it is for, to find it by
    #[arg(long, default_value = "", hide_default_value = true)]
    consumer: String,
    /// To find it by; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// How many of the largest holders a denial names for each blocking quota
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=10))]
    largest_holders: u32,
}

/// The minimum, which may be empty, and the amount.
fn cost_range(text: &str) -> Result<(String, String), String> {
    match text.split_once("..") {
        Some((least, most)) => Ok((values::amount(least)?, values::amount(most)?)),
        None => Ok((String::new(), values::amount(text)?)),
    }
}

impl ReserveArgs {
    pub(crate) fn has_request_id(&self) -> bool {
        !self.check
    }

    pub(crate) fn blocks(&self) -> bool {
        self.wait.is_some() && !self.no_block && !self.check
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (check, blocks, no_block) = (self.check, self.blocks(), self.no_block);
        let message = self.message().map_err(Failure::Usage)?;
        let request = message.clone();
        context.questions = questions_of(&message, message.wait_ms.is_some());
        let response = if check {
            context.client.check(message).await?
        } else if blocks {
            Box::pin(reserve_and_wait(context, message)).await?
        } else {
            context.send(message, Client::reserve).await?
        };
        if no_block && !check {
            waiting::check_replay(context, &response).await?;
        }
        if response.hold_ended {
            return Err(Failure::WaitEnded(response.hold_id, v1::HoldState::Unspecified));
        }
        let now_ms = context.now_ms();
        context.output.show(&response, |response| match check {
            true if response.outcome() == v1::Outcome::Waiting => would_wait(response),
            true => format!(
                "it fits, as of revision {}{}{}",
                response.revision,
                choice(&request, response),
                warnings(&response.warnings, response.warnings_omitted) + &notes(&response.notes)
            ),
            false => granted(response, &request, now_ms),
        })?;
        Ok(())
    }

    fn message(self) -> Result<v1::ReserveRequest, String> {
        if !self.partial && !self.overdraft && self.lines.iter().any(|line| !line.minimum.is_empty()) {
            return Err("a line with a least amount (LEAST..MOST) needs --partial or --overdraft".to_owned());
        }
        let (minimum_cost, cost) = self.cost.unwrap_or_default();
        if !self.overdraft && !minimum_cost.is_empty() {
            return Err("a cost with a least amount (LEAST..MOST) needs --overdraft".to_owned());
        }
        let mode = match (self.partial, self.force) {
            _ if self.overdraft => v1::Mode::Overdraft,
            (true, _) => v1::Mode::Partial,
            (_, true) => v1::Mode::Force,
            _ => v1::Mode::Strict,
        };
        Ok(v1::ReserveRequest {
            lines: self.lines,
            alternatives: self.terms.alternatives,
            run_ms: self.terms.run,
            mode: mode.into(),
            commit: self.commit,
            ttl_ms: self.ttl,
            booking_id: self.booking.unwrap_or_default(),
            wait_ms: self.wait,
            priority: self.priority,
            preemptible: self.preemptible,
            confirm_release: self.confirm_release,
            lasting: self.lasting,
            defer_cost: self.defer_cost,
            lease: self.lease,
            cost,
            minimum_cost,
            optional_resources: self.optional,
            name: self.name.unwrap_or_default(),
            job: self.job,
            consumer: self.consumer,
            labels: values::labels(self.labels)?,
            largest_holders: self.largest_holders,
            ..Default::default()
        })
    }
}

async fn reserve_and_wait(
    context: &mut Context<'_>,
    mut message: v1::ReserveRequest,
) -> Result<v1::ReserveResponse, Failure> {
    let request_id = Some(context.settle_request_id().await?);
    // An overdraft always has a time to live, and a missed grant would end the user's other waits too.
    message.acknowledge_within_ms = (message.mode() != v1::Mode::Overdraft).then_some(ACKNOWLEDGE_WITHIN_MS);
    // Before the request is sent, so that no signal leaves a waiter behind.
    let mut signals =
        Signals::listen().map_err(|error| Failure::File(format!("listen for signals: {error}")))?;
    let note = |text: &str| context.output.note(text);
    let reservation = Box::pin(context.send(message.clone(), Client::reserve));
    let mut response = waiting::until_answered(&context.client, reservation, &mut signals, note).await??;
    if response.outcome() == v1::Outcome::Waiting {
        note(&waiting::queued_text(&response, context.now_ms()));
        response.notes.drain(..).for_each(|text| note(&format!("note: {}", one_line(&text))));
    }
    match waiting::until_granted(&context.client, &message, &response, &mut signals, note).await {
        Err(Failure::Client(ClientError::Unknown { last, .. })) => {
            Err(ClientError::Unknown { request_id, last }.into())
        }
        outcome => outcome,
    }
}

fn choice(request: &v1::ReserveRequest, response: &v1::ReserveResponse) -> String {
    choice_text(request, response).map(|text| format!("\n  {}", one_line(&text))).unwrap_or_default()
}

fn would_wait(response: &v1::ReserveResponse) -> String {
    let mut text = format!("it would wait, as of revision {}", response.revision);
    text.extend(
        response.displaced.iter().map(|hold| format!("\n  it would displace {}", one_line(&summary(hold)))),
    );
    if response.displaced_omitted > 0 {
        text.push_str(&format!("\n  and {} more", response.displaced_omitted));
    }
    text + &notes(&response.notes)
}

/// What a reservation got, in one sentence; below it the lines that got less, and the warnings.
pub(crate) fn granted(response: &v1::ReserveResponse, asked: &v1::ReserveRequest, now_ms: u64) -> String {
    if response.hold_ended {
        return format!(
            "ended: hold {} of revision {} (replayed) {ENDED}",
            response.hold_id, response.revision
        );
    }
    let how = match (response.outcome(), asked.commit) {
        (v1::Outcome::Waiting, _) => return waiting::queued_text(response, now_ms) + &notes(&response.notes),
        (v1::Outcome::Partial, false) => "granted in part",
        (v1::Outcome::Partial, true) => "granted in part and committed",
        (_, false) => "granted",
        (_, true) => "granted and committed",
    };
    let until = match response.expires_at_ms {
        0 => String::new(),
        ms => format!(", until {}", utc_and_distance(ms, now_ms)),
    };
    let v1::ReserveResponse { hold_id, revision, replayed: again, .. } = response;
    let what = if response.ttl_ms > 0 { "lease" } else { "hold" };
    let mut text = format!("{how}: {what} {hold_id} at revision {revision}{until}{}", replayed(*again));
    text.push_str(&choice(asked, response));
    if !response.held_cost.is_empty() {
        text.push_str(&format!("\n  held: {} cost_usd", response.held_cost));
    }
    for (resource, amount) in response.overdraft.iter().flat_map(|terms| &terms.covered) {
        text.push_str(&format!("\n  overdraft: the quotas cover only {amount} {resource}"));
    }
    for (line, got) in asked.lines.iter().zip(&response.granted) {
        text.push_str(&format!("\n  {}:{}={got} of {}", line.scope, line.resource, line.amount));
    }
    text.push_str(&warnings(&response.warnings, response.warnings_omitted));
    text + &crate::render::charge::charged("", response.charge_id) + &notes(&response.notes)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        reserve: ReserveArgs,
    }

    fn message(words: &str) -> Result<v1::ReserveRequest, String> {
        let words = std::iter::once("reserve").chain(words.split(' '));
        Line::try_parse_from(words).expect("well formed").reserve.message()
    }

    fn response() -> v1::ReserveResponse {
        v1::ReserveResponse { hold_id: 17, revision: 17, ..Default::default() }
    }

    #[test]
    fn a_grant_is_one_sentence_that_says_when_it_is_a_repeat() {
        let asked = |commit| v1::ReserveRequest { commit, ..Default::default() };
        assert_eq!(granted(&response(), &asked(false), 0), "granted: hold 17 at revision 17");
        let again = v1::ReserveResponse { replayed: true, ..response() };
        assert_eq!(granted(&again, &asked(false), 0), "granted: hold 17 at revision 17 (replayed)");
        assert_eq!(granted(&response(), &asked(true), 0), "granted and committed: hold 17 at revision 17");
        let ends = v1::ReserveResponse { expires_at_ms: 600_000, ..response() };
        let text = granted(&ends, &asked(false), 0);
        assert_eq!(text, "granted: hold 17 at revision 17, until 1970-01-01T00:10:00.000Z (in 10 min)");
    }

    #[test]
    fn a_part_says_what_each_line_got() {
        let asked = message("acme:gpu=8..16 acme:cpu=4 --partial").expect("well formed");
        assert_eq!(asked.mode(), v1::Mode::Partial);
        let part = v1::ReserveResponse {
            outcome: v1::Outcome::Partial.into(),
            granted: vec!["9".into(), "4".into()],
            ..response()
        };
        assert_eq!(
            granted(&part, &asked, 0),
            "granted in part: hold 17 at revision 17\n  acme:gpu=9 of 16\n  acme:cpu=4 of 4"
        );
    }

    #[test]
    fn everything_that_is_said_is_in_the_message() {
        let asked =
            message("acme:gpu=8 --force --ttl 10m --job j --consumer c --label a=b --largest-holders 3");
        let asked = asked.expect("well formed");
        assert_eq!(asked.mode(), v1::Mode::Force);
        assert_eq!((asked.ttl_ms, asked.job.as_str(), asked.consumer.as_str()), (Some(600_000), "j", "c"));
        assert_eq!((asked.labels["a"].as_str(), asked.largest_holders), ("b", 3));
    }

    #[test]
    fn a_least_amount_needs_the_mode_that_reads_it() {
        assert!(message("acme:gpu=8..16").expect_err("strict").contains("--partial"));
        assert!(message("acme:gpu=8..16 --force").is_err());
    }

    #[test]
    fn modes_exclude_each_other() {
        for words in ["--partial --force", "--check --force", "--commit --ttl 1m", "--largest-holders 11"] {
            let line = format!("reserve acme:gpu=1 {words}");
            assert!(Line::try_parse_from(line.split(' ')).is_err(), "{words}");
        }
    }
}
