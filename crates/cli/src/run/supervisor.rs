//! The process that has the hold: it reserves, runs the command, stops what is left of it, and settles.

use std::io;
use std::process::Command;
use std::time::Duration;

use futures_util::FutureExt;
use quorate_client::ClientError;
use rustix::process::{Signal, setsid};

use super::acquire::acquire;
use super::descendants::Descendants;
use super::lease::Lease;
use super::signals::Signals;
use super::{
    FAILED, HOLD_LOST, NOT_EXECUTABLE, NOT_FOUND, RunArgs, descendants, exit_with, launcher, report,
    system_failure,
};
use crate::{Context, Failure};

enum End {
    Exited(u8),
    HoldLost(String),
    LauncherKilled,
}

impl RunArgs {
    pub(crate) async fn supervise(&self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (timing, request) = (self.timing()?, self.request()?);
        let mut processes = Descendants::adopt().map_err(|error| system_failure("adopt orphans", &error))?;
        let mut signals = Signals::listen().map_err(|error| system_failure("listen for signals", &error))?;
        let wait = Duration::from_millis(self.wait.unwrap_or_default());
        let mut lease = match Box::pin(acquire(&context.client, &request, timing, wait, &mut signals)).await {
            // The usual advice, to repeat under the same request id, would have two commands share a hold.
            Err(failure @ Failure::Client(ClientError::Unknown { .. })) if !context.output.is_json() => {
                report(&format!(
                    "{failure}; the command was not started, and a hold that was made will expire"
                ));
                return exit_with(FAILED);
            }
            result => result?,
        };
        if let Err(code) = self.start(&lease, &mut processes, &mut signals) {
            lease.release().await;
            return exit_with(code);
        }
        let end = tokio::select! {
            biased;
            end = follow(&mut processes, &mut signals) => end,
            why = Box::pin(lease.keep_alive()) => End::HoldLost(why),
        };
        // Before any message: writing to a full pipe blocks. The hold lasts for the grace without a renewal.
        let has_stopped = processes.stop(timing.grace).await;
        let code = match end {
            End::Exited(code) => code,
            End::HoldLost(why) => {
                let stopped = if has_stopped { "was stopped" } else { "was told to stop" };
                report(&format!("the command {stopped}, as hold {} is lost: {why}", lease.hold_id));
                HOLD_LOST
            }
            End::LauncherKilled => {
                report(&format!("killed; hold {} is left to expire", lease.hold_id));
                return exit_with(FAILED);
            }
        };
        if has_stopped {
            Box::pin(lease.settle()).await;
        }
        exit_with(code)
    }

    /// The error is the exit code.
    fn start(&self, lease: &Lease<'_>, processes: &mut Descendants, signals: &mut Signals) -> Result<(), u8> {
        if let Some(code) = signals.interruption().now_or_never() {
            return Err(code);
        }
        let (program, arguments) = self.command.split_first().expect("clap requires the command");
        let mut command = Command::new(program);
        command.args(arguments).env_remove(launcher::VARIABLE).env("QUORATE_HOLD", lease.hold_id.to_string());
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

async fn follow(processes: &mut Descendants, signals: &mut Signals) -> End {
    loop {
        if let Some(status) = processes.status() {
            return End::Exited(descendants::exit_code(status));
        }
        if launcher::is_dead() {
            return End::LauncherKilled;
        }
        let signal = signals.next().await;
        if signal != Signal::CHILD {
            processes.signal_child(signal);
        }
    }
}
