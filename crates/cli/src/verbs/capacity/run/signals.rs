//! The signals that are passed on to the command, and SIGCHLD.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix;

use super::launcher;

const FORWARDED: [Signal; 7] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2, Signal::ALARM];

pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        let status = match std::fs::read_to_string("/proc/self/status") {
            // `reserve --wait` also runs on systems without it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            status => status?,
        };
        // A handler would undo `nohup`: only a signal that stays ignored is ignored by the command.
        let forwarded = FORWARDED.into_iter().filter(|signal| !is_ignored(&status, *signal));
        let mut streams = Vec::new();
        for signal in forwarded.chain([Signal::CHILD]) {
            streams.push((signal, unix::signal(unix::SignalKind::from_raw(signal.as_raw()))?));
        }
        Ok(Self(streams))
    }

    /// Cancel-safe.
    pub(super) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            for (signal, stream) in &mut self.0 {
                if stream.poll_recv(context).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }

    /// Completes with an exit code when waiting should be given up. Cancel-safe.
    pub(crate) async fn interruption(&mut self) -> u8 {
        while !launcher::is_dead() {
            let signal = self.next().await;
            if signal != Signal::CHILD {
                return exit_code(signal.as_raw());
            }
        }
        exit_code(Signal::KILL.as_raw())
    }
}

/// The code that a shell reports for a process that the signal ended.
pub(super) fn exit_code(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(u8::MAX)
}

fn is_ignored(status: &str, signal: Signal) -> bool {
    let mask =
        status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
}
