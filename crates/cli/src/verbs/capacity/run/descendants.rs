//! A child process and all that it starts.
//!
//! They are found by parentage in `/proc`. A process group would cut the command off from its terminal, and miss
//! whatever starts a group of its own.

use std::io;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, wait};
use tokio::time::{Instant, sleep};

use super::{FAILED, report, signals};

const POLL: Duration = Duration::from_millis(20);
/// A process that outlasts SIGKILL by this much is another user's, or stuck in the kernel.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Descendants {
    child: Option<Pid>,
    status: Option<WaitStatus>,
    /// Children from before an `exec quorate run`, which are not the command's.
    inherited: Vec<Pid>,
}

impl Descendants {
    /// Makes this process the parent of orphans below it, and has SIGCHLD tell the death of its own parent too.
    pub(super) fn adopt() -> io::Result<Self> {
        become_subreaper()?;
        let mut all = Self { child: None, status: None, inherited: Vec::new() };
        if all.reap() {
            all.inherited = all.list();
        }
        Ok(all)
    }

    pub(super) fn spawn(&mut self, command: &mut Command) -> io::Result<()> {
        self.child = Some(command.spawn().map(|child| Pid::from_child(&child))?);
        Ok(())
    }

    /// How the child has ended, if it has.
    pub(super) fn status(&mut self) -> Option<WaitStatus> {
        self.reap();
        self.status
    }

    /// Signals the child, or once that has ended, the processes that it has left.
    pub(super) fn signal(&self, signal: Signal) {
        let Some(child) = self.child else { return self.signal_all(&[signal]) };
        if let Err(error) = kill_process(child, signal) {
            report(&format!("pass on signal {}: {error}", signal.as_raw()));
        }
    }

    /// Sends all of them SIGTERM, and SIGKILL after the grace. Returns whether all have ended.
    pub(super) async fn stop(&mut self, grace: Duration) -> bool {
        let kill_at = Instant::now() + grace;
        if self.any_left() {
            // A suspended process cannot act on SIGTERM.
            self.signal_all(&[Signal::TERM, Signal::CONT]);
        }
        while self.any_left() {
            if Instant::now() >= kill_at {
                self.signal_all(&[Signal::KILL]);
            }
            if Instant::now() >= kill_at + KILL_TIMEOUT {
                report("some processes of the command cannot be killed");
                return false;
            }
            sleep(POLL).await;
        }
        true
    }

    fn signal_all(&self, signals: &[Signal]) {
        for pid in self.list() {
            for signal in signals {
                // It has ended meanwhile, or `stop` reports that it is left.
                let _ = kill_process(pid, *signal);
            }
        }
    }

    pub(super) fn any_left(&mut self) -> bool {
        self.reap() && (self.inherited.is_empty() || !self.list().is_empty())
    }

    /// Collects the children that have ended, and returns whether there are others.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if Some(pid) == self.child => {
                    self.child = None;
                    self.status = Some(status);
                }
                Ok(Some(_)) => {}
                Ok(None) => return true,
                // ECHILD: a call that does not block has no other error.
                Err(_) => return false,
            }
        }
    }

    /// Parents come before their children.
    fn list(&self) -> Vec<Pid> {
        // Processes vanish while they are read.
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let mut others: Vec<(Pid, i32)> = entries
            .filter_map(|entry| {
                let name = entry.file_name().into_string().ok()?;
                Some((Pid::from_raw(name.parse().ok()?)?, Stat::read(&name)?.parent))
            })
            .filter(|(pid, _)| !self.inherited.contains(pid))
            .collect();
        let mut found = vec![getpid()];
        let mut next = 0;
        while let Some(parent) = found.get(next).copied() {
            found.extend(others.extract_if(.., |other| other.1 == parent.as_raw_pid()).map(|(pid, _)| pid));
            next += 1;
        }
        found.split_off(1)
    }
}

#[cfg(target_os = "linux")]
fn become_subreaper() -> io::Result<()> {
    rustix::process::set_child_subreaper(Some(getpid()))?;
    Ok(rustix::process::set_parent_process_death_signal(Some(Signal::CHILD))?)
}

#[cfg(not(target_os = "linux"))]
fn become_subreaper() -> io::Result<()> {
    Err(io::Error::other("`quorate run` needs Linux"))
}

pub(super) fn exit_code(status: WaitStatus) -> u8 {
    match status.terminating_signal() {
        Some(signal) => signals::exit_code(signal),
        None => status.exit_status().and_then(|code| u8::try_from(code).ok()).unwrap_or(FAILED),
    }
}

/// Whether the keys of a terminal signal the group of this process.
pub(super) fn is_in_foreground() -> bool {
    Stat::read("self").is_some_and(|stat| stat.is_in_foreground)
}

/// A part of `/proc/PID/stat`.
struct Stat {
    parent: i32,
    is_in_foreground: bool,
}

impl Stat {
    fn read(process: &str) -> Option<Self> {
        Self::parse(&String::from_utf8_lossy(&std::fs::read(format!("/proc/{process}/stat")).ok()?))
    }

    fn parse(text: &str) -> Option<Self> {
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
        let [_state, parent, group, _session, _terminal, foreground, ..] = fields[..] else { return None };
        Some(Self { parent: parent.parse().ok()?, is_in_foreground: group == foreground })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_process_is_not_taken_for_its_fields() {
        let stat = Stat::parse("9 (a) S 1 (b) S 7 8 5 34816 8 4194304").unwrap();
        assert_eq!((stat.parent, stat.is_in_foreground), (7, true));
        assert!(!Stat::parse("9 (sh) S 7 8 5 0 -1 4194304").unwrap().is_in_foreground);
    }
}
