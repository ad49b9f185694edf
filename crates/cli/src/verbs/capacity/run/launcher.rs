//! The process that the caller sees. It passes signals down and the exit code up, and knows nothing of the hold.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid};
use signal_hook::low_level::emulate_default_handler;

use super::descendants::Descendants;
use super::signals::Signals;
use super::{RunArgs, descendants, exit_with, report, signals, system_failure};
use crate::call::failure::Failure;

/// Has the launcher's process id in the environment of the supervisor, and of no other process.
pub(super) const VARIABLE: &str = "QUORATE_RUN_LAUNCHER";

/// The exit code of a Rust program that panics.
const PANICKED: u8 = 101;

impl RunArgs {
    pub(crate) fn is_launcher(&self) -> bool {
        std::env::var_os(VARIABLE).is_none()
    }

    pub(crate) async fn launch(&self) -> Result<(), Failure> {
        let grace = self.grace()?;
        exit_with(relay(grace).await.map_err(|error| system_failure("start the supervisor", &error))?)
    }
}

/// Whether the launcher of this supervisor has died.
pub(super) fn is_dead() -> bool {
    let parent = Pid::as_raw(getppid()).to_string();
    std::env::var(VARIABLE).is_ok_and(|launcher| launcher != parent)
}

async fn relay(grace: Duration) -> io::Result<u8> {
    let mut processes = Descendants::adopt()?;
    let mut signals = Signals::listen()?;
    // This path still works after an upgrade has replaced the file.
    let mut program = Command::new("/proc/self/exe");
    program.arg0("quorate").args(std::env::args_os().skip(1)).env(VARIABLE, std::process::id().to_string());
    processes.spawn(&mut program)?;
    let mut saw_ctrl_c = false;
    let status = loop {
        let signal = signals.next().await;
        if signal == Signal::CHILD {
            if let Some(status) = processes.status() {
                break status;
            }
        } else if [Signal::INT, Signal::QUIT].contains(&signal) && descendants::is_in_foreground() {
            // The terminal has sent it to the command too, and many take a second one for "abort".
            saw_ctrl_c |= signal == Signal::INT;
        } else {
            processes.signal(signal);
        }
    };
    let code = descendants::exit_code(status);
    if status.signaled() || code == PANICKED {
        processes.stop(grace).await;
    }
    if status.signaled() {
        report("the supervisor was killed; the hold is left to expire");
    }
    if saw_ctrl_c && code == signals::exit_code(Signal::INT.as_raw()) {
        // A shell leaves its loop or script only if its child died of the signal.
        emulate_default_handler(Signal::INT.as_raw())?;
    }
    Ok(code)
}
