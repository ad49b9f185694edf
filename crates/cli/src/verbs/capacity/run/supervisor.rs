//! The process that has the hold: it reserves, runs the command, stops what is left of it, and settles.

use std::io;
use std::process::Command;
use std::time::Duration;

use futures_util::FutureExt;
use quorate_client::{Client, ClientError, Lease, LeaseEvent, granted_lines, v1};
use quorate_describe::sentence;
use rustix::process::{Signal, setsid};
use tokio::time::sleep;

use super::acquire::{Renewal, acquire};
use super::descendants::Descendants;
use super::notice::Announcer;
use super::recheck::time_until;
use super::signals::Signals;
use super::{
    FAILED, HOLD_LOST, NOT_EXECUTABLE, NOT_FOUND, RunArgs, descendants, exit_with, launcher, report, settle,
    signals, system_failure,
};
use crate::args::job;
use crate::call::context::{Context, now_ms};
use crate::call::failure::Failure;
use crate::render::time::utc_and_distance;
use crate::verbs::capacity::waiting::LEFT_BEHIND;

enum End {
    Exited(u8),
    HoldLost(String),
    LauncherKilled,
}

/// The last notice that the command got.
#[derive(Clone, Copy)]
struct Notice {
    until_ms: u64,
    is_withdrawn: bool,
}

impl RunArgs {
    pub(crate) async fn supervise(&self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (client, grace, request) = (&context.client, self.grace()?, self.request()?);
        context.questions = crate::call::advice::questions_of(&request, self.wait.is_some());
        let mut processes = Descendants::adopt().map_err(|error| system_failure("adopt orphans", &error))?;
        let mut signals = Signals::listen().map_err(|error| system_failure("listen for signals", &error))?;
        let wait = Duration::from_millis(self.wait.unwrap_or_default());
        let renewal = Renewal { grace, ttl_ms: self.renewal_ttl_ms() };
        let (mut lease, grant) =
            match Box::pin(acquire(client, request.clone(), renewal, wait, &mut signals)).await {
                // The usual advice, to repeat under the same request id, would have two commands share a hold.
                Err(failure @ Failure::Client(ClientError::Unknown { .. })) if !context.output.is_json() => {
                    report(&format!("{failure}; the command was not started; {LEFT_BEHIND}"));
                    return exit_with(FAILED);
                }
                result => result?,
            };
        let (hold_id, lines) = (lease.hold_id(), granted_lines(&request, &grant));
        if let Err(code) = self.start(&grant, lines, &mut processes, &mut signals) {
            settle::release(client, hold_id).await;
            return exit_with(code);
        }
        let mut announcer = Announcer::default();
        let end = self.attend(client, &mut lease, &mut processes, &mut signals, &mut announcer).await;
        // Before any message: writing to a full pipe blocks. The hold lasts for the grace without a renewal.
        let has_stopped = processes.stop(lease.grace()).await;
        announcer.flush().await;
        let code = match end {
            End::Exited(code) => code,
            End::HoldLost(why) => {
                let stopped = if has_stopped { "was stopped" } else { "was told to stop" };
                report(&format!("the command {stopped}, as hold {hold_id} is lost: {why}"));
                HOLD_LOST
            }
            End::LauncherKilled => {
                report(&format!("killed; hold {hold_id} is left to expire"));
                return exit_with(FAILED);
            }
        };
        if has_stopped
            && !lease.is_closed()
            && let Err(error) = settle::settle(client, hold_id, lines).await
        {
            report(&format!("warning: settle hold {hold_id}: {error}"));
        }
        exit_with(code)
    }

    /// Renews the hold and passes its news on, until the command or the hold ends. If the command ends during a notice,
    /// the processes that it leaves get the rest of that notice.
    async fn attend(
        &self,
        client: &Client,
        lease: &mut Lease,
        processes: &mut Descendants,
        signals: &mut Signals,
        announcer: &mut Announcer,
    ) -> End {
        let mut notice: Option<Notice> = None;
        let mut exit_code = None;
        let end = loop {
            let has_exited = exit_code.is_some();
            // The lease ends no withdrawn notice, and a leftover daemon must not keep the hold for ever.
            let withdrawn = notice.filter(|notice| has_exited && notice.is_withdrawn);
            let event = tokio::select! {
                biased;
                end = follow(processes, signals, has_exited) => {
                    let End::Exited(code) = end else { return end };
                    exit_code = Some(code);
                    if has_exited || notice.is_none_or(|notice| notice.is_withdrawn) || !processes.any_left() {
                        break end;
                    }
                    let news = "the command has ended; its other processes get the rest of the notice";
                    announcer.announce(processes, self.notice_signal, news.to_owned());
                    continue;
                }
                Some(why) = async {
                    sleep(Box::pin(time_until(client, withdrawn?.until_ms)).await).await;
                    Some("its notice ends".to_owned())
                } => LeaseEvent::Lost(why),
                event = Box::pin(lease.next()) => event,
            };
            let time = |ms| utc_and_distance(ms, now_ms());
            let (signal, news) = match event {
                LeaseEvent::Lost(why) => break exit_code.map_or(End::HoldLost(why), End::Exited),
                LeaseEvent::Preempted { until_ms } => {
                    notice = Some(Notice { until_ms, is_withdrawn: false });
                    let news = if lease.is_out_of_time() {
                        "reaches the end of its run time at"
                    } else {
                        "is preempted, and ends by"
                    };
                    (self.notice_signal, format!("{news} {}", time(until_ms)))
                }
                LeaseEvent::NoticeWithdrawn => {
                    notice = notice.map(|notice| Notice { is_withdrawn: true, ..notice });
                    announcer.say(format!("hold {} runs on: its notice is withdrawn", lease.hold_id()));
                    continue;
                }
                LeaseEvent::Booked { at_ms } => {
                    (self.warning_signal, format!("must yield to a booking by {}", time(at_ms)))
                }
                LeaseEvent::RenewalDenied(why) => {
                    (self.warning_signal, format!("ends soon, as its renewal is {}", sentence(&why)))
                }
            };
            announcer.announce(processes, signal, format!("hold {} {news}", lease.hold_id()));
        };
        let killed_by_notice = signals::exit_code(Signal::from(self.notice_signal).as_raw());
        match end {
            // Also after a withdrawal: the command may still die of the signal that it got.
            End::Exited(code) if notice.is_some() && code == killed_by_notice => {
                let why = if lease.is_out_of_time() { "its run time ends" } else { "it was preempted" };
                End::HoldLost(why.to_owned())
            }
            end => end,
        }
    }

    /// The error is the exit code.
    fn start(
        &self,
        grant: &v1::ReserveResponse,
        lines: &[v1::Line],
        processes: &mut Descendants,
        signals: &mut Signals,
    ) -> Result<(), u8> {
        if let Some(code) = signals.interruption().now_or_never() {
            return Err(code);
        }
        let (program, arguments) = self.command.split_first().expect("clap requires the command");
        let mut command = Command::new(program);
        command.args(arguments).env_remove(launcher::VARIABLE).env("QUORATE_HOLD", grant.hold_id.to_string());
        command
            .env("QUORATE_ALTERNATIVE", grant.alternative.to_string())
            .env("QUORATE_LINES", job::lines_text(lines));
        if let Err(error) = processes.spawn(&mut command) {
            report(&format!("{}: {error}", program.to_string_lossy()));
            return Err(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE });
        }
        // The command stays in the caller's job. Outside it, renewals go on after Ctrl-Z.
        if let Err(error) = setsid() {
            report(&format!("warning: leave the process group: {error}"));
        }
        Ok(())
    }
}

/// Forwards signals until the command has ended, and with `awaits_all` its descendants too.
async fn follow(processes: &mut Descendants, signals: &mut Signals, awaits_all: bool) -> End {
    loop {
        if let Some(status) = processes.status()
            && !(awaits_all && processes.any_left())
        {
            return End::Exited(descendants::exit_code(status));
        }
        if launcher::is_dead() {
            return End::LauncherKilled;
        }
        let signal = signals.next().await;
        if signal != Signal::CHILD {
            processes.signal(signal);
        }
    }
}
