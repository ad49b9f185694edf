//! `quorate run`: a command under a hold.
//!
//! It is two processes, so that either can stop the command when the other is killed. The one that was started is the
//! `launcher`. It starts the program again as the `supervisor`, which has the hold and is the command's parent.

mod acquire;
mod descendants;
mod launcher;
mod notice;
mod recheck;
mod settle;
mod signals;
mod supervisor;

use std::ffi::OsString;
use std::io;
use std::io::Write;
use std::time::Duration;

use clap::Args;
use quorate_client::{ClientOptions, v1};
use quorate_describe::escape;

use self::notice::NoticeSignal;
pub(crate) use self::signals::Signals;
use crate::args::job::{JobArgs, line};
use crate::args::times::span;
use crate::args::values;
use crate::call::failure::{DENIED, Failure};

// Just below the codes of a shell, where few commands have their own.
const NO_ROOM: u8 = 123;
const HOLD_LOST: u8 = 124;
const FAILED: u8 = 125;
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;

const MIN_TTL_MS: u64 = 1_000;
const DEFAULT_TTL_MS: u64 = 60_000;
/// Outlasts an outage of five minutes. A fifth passes between renewals and a tenth is the margin, which leaves 336 s
/// for the outage, a grace of up to 30 s and the pause of 5 s before a retry.
const LONG_TTL_MS: u64 = 480_000;
const DEFAULT_GRACE_MS: u64 = 10_000;

const HELP: &str = "\
The hold is renewed while the command runs, and its id is in $QUORATE_HOLD. At the end,
capacity is released and budgets are spent. If the hold is lost, the command is stopped.
$QUORATE_LINES has the granted lines, and $QUORATE_ALTERNATIVE is 0, or N for the Nth --or.

The exit code is the command's, or:
  123    denied or locked, also after --wait
  124    the hold was lost, preempted or out of run time, and the command was stopped
  125    any other failure before the command started
  126    the command cannot be executed
  127    the command was not found
  128+N  ended by signal N";

/// The amounts to hold, and the command to run meanwhile.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct RunArgs {
    /// SCOPE:RESOURCE=AMOUNT
    #[arg(required = true, value_name = "LINE", value_parser = values::hold_line)]
    lines: Vec<v1::HoldAmount>,
    #[command(flatten)]
    terms: JobArgs,
    /// Wait this long in the queue [default: fail at once]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    wait: Option<u64>,
    /// A higher one is granted earlier, and preempted later
    #[arg(long, value_name = "N", default_value_t = 0, allow_negative_numbers = true)]
    priority: i32,
    /// Borrow the idle guarantees of others, which can reclaim them after a notice
    #[arg(long, conflicts_with = "booking")]
    preemptible: bool,
    /// The signal that tells the command that it is preempted, or that its run time ends
    #[arg(long, value_name = "SIGNAL", value_enum, default_value_t = NoticeSignal::Term)]
    notice_signal: NoticeSignal,
    /// The signal that warns of a booking or a denied renewal; a command without a handler ignores URG
    #[arg(long, value_name = "SIGNAL", value_enum, default_value_t = NoticeSignal::Urg)]
    warning_signal: NoticeSignal,
    /// Draw on this booking; with --wait, wait for its window
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    booking: Option<u64>,
    /// How long the hold outlives its last renewal; at least 1s. Without it, a non-preemptible hold with --for is renewed for 8m, or
    /// for the quotas' --max-ttl if less [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    ttl: Option<u64>,
    /// Time between SIGTERM and SIGKILL; at most half of --ttl [default: 10s, or a quarter of --ttl if less]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    grace: Option<u64>,
    /// The job that the hold is for, to find it by
    #[arg(long, default_value = "", hide_default_value = true)]
    job: String,
    /// Name the hold within its scope, so that the command cannot run twice at once
    #[arg(long, value_name = "TEXT", value_parser = crate::args::key::parse)]
    name: Option<String>,
    /// The consumer that the hold is for, to find it by
    #[arg(long, default_value = "", hide_default_value = true)]
    consumer: String,
    /// A label of the hold; may be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl RunArgs {
    /// A node that hangs must leave time to renew at another.
    pub(crate) fn try_timeout(&self) -> Duration {
        ClientOptions::default().try_timeout.min(Duration::from_millis(self.ttl_ms() / 6))
    }

    fn ttl_ms(&self) -> u64 {
        self.ttl.unwrap_or(DEFAULT_TTL_MS)
    }

    /// Only renewals ask for the long one: a reservation would pass over an alternative whose `max_ttl` is less.
    fn renewal_ttl_ms(&self) -> u64 {
        self.ttl.unwrap_or(if self.terms.run.is_some() && !self.preemptible {
            LONG_TTL_MS
        } else {
            DEFAULT_TTL_MS
        })
    }

    fn grace(&self) -> Result<Duration, Failure> {
        checked_grace(self.ttl_ms(), self.grace).map_err(|problem| Failure::Usage(problem.to_owned()))
    }

    fn request(&self) -> Result<v1::ReserveRequest, Failure> {
        Ok(v1::ReserveRequest {
            lines: self.lines.iter().cloned().map(line).collect(),
            alternatives: self.terms.alternatives.clone(),
            run_ms: self.terms.run,
            mode: v1::Mode::Strict.into(),
            ttl_ms: Some(self.ttl_ms()),
            priority: self.priority,
            preemptible: self.preemptible,
            booking_id: self.booking.unwrap_or_default(),
            job: self.job.clone(),
            name: self.name.clone().unwrap_or_default(),
            consumer: self.consumer.clone(),
            labels: values::labels(self.labels.clone()).map_err(Failure::Usage)?,
            ..Default::default()
        })
    }
}

fn checked_grace(ttl_ms: u64, grace_ms: Option<u64>) -> Result<Duration, &'static str> {
    let grace_ms = grace_ms.unwrap_or(DEFAULT_GRACE_MS.min(ttl_ms / 4));
    if ttl_ms < MIN_TTL_MS {
        return Err("--ttl is too short to renew: give at least 1s");
    }
    if grace_ms > ttl_ms / 2 {
        return Err("--grace must end before the hold expires: give at most half of --ttl, or raise that");
    }
    Ok(Duration::from_millis(grace_ms))
}

pub(crate) fn exit_code(failure: &Failure) -> u8 {
    match failure {
        Failure::Answered(code) => *code,
        failure if failure.exit_code() == DENIED => NO_ROOM,
        Failure::Client(error) if recheck::awaits_booking(error) => NO_ROOM,
        _ => FAILED,
    }
}

fn exit_with(code: u8) -> Result<(), Failure> {
    if code == 0 { Ok(()) } else { Err(Failure::Answered(code)) }
}

fn system_failure(action: &str, error: &io::Error) -> Failure {
    Failure::File(format!("{action}: {error}"))
}

/// Standard output is the command's, and the prefix tells our lines from its own.
fn report(text: &str) {
    let line = format!("quorate run: {}\n", escape::line(text));
    // There is nowhere to report that standard error is closed.
    drop(io::stderr().write_all(line.as_bytes()));
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        run: RunArgs,
    }

    #[test]
    fn only_a_firm_hold_with_a_run_time_and_no_ttl_is_renewed_for_long() {
        for (flags, seconds) in
            [("--for 7d", 480), ("--for 7d --preemptible", 60), ("--for 7d --ttl 1m", 60), ("--wait 1h", 60)]
        {
            let line = Line::parse_from(format!("run a:gpu=1 {flags} -- true").split(' '));
            assert_eq!(line.run.renewal_ttl_ms(), seconds * 1_000, "{flags}");
        }
    }

    #[test]
    fn a_schedule_that_leaves_no_time_to_renew_is_refused() {
        assert!(checked_grace(999, None).is_err());
        assert!(checked_grace(60_000, Some(30_001)).is_err());
    }
}
