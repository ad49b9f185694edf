//! Tells the command that its hold will end.

use clap::ValueEnum;
use rustix::process::Signal;
use tokio::task::JoinHandle;

use super::descendants::Descendants;
use super::report;

#[derive(Debug, Clone, Copy, ValueEnum)]
#[value(rename_all = "UPPER")]
pub(super) enum NoticeSignal {
    #[value(alias = "SIGHUP")]
    Hup,
    #[value(alias = "SIGINT")]
    Int,
    #[value(alias = "SIGTERM")]
    Term,
    #[value(alias = "SIGUSR1")]
    Usr1,
    #[value(alias = "SIGUSR2")]
    Usr2,
    #[value(alias = "SIGURG")]
    Urg,
}

impl From<NoticeSignal> for Signal {
    fn from(signal: NoticeSignal) -> Self {
        match signal {
            NoticeSignal::Hup => Self::HUP,
            NoticeSignal::Int => Self::INT,
            NoticeSignal::Term => Self::TERM,
            NoticeSignal::Usr1 => Self::USR1,
            NoticeSignal::Usr2 => Self::USR2,
            NoticeSignal::Urg => Self::URG,
        }
    }
}

/// Messages are written on other threads: a full pipe must not keep the supervisor from stopping the command.
#[derive(Default)]
pub(super) struct Announcer(Vec<JoinHandle<()>>);

impl Announcer {
    pub(super) fn announce(&mut self, processes: &Descendants, signal: NoticeSignal, text: String) {
        processes.signal(signal.into());
        self.say(text);
    }

    #[allow(clippy::disallowed_methods)] // No simulation runs a command.
    pub(super) fn say(&mut self, text: String) {
        self.0.retain(|write| !write.is_finished());
        self.0.push(tokio::task::spawn_blocking(move || report(&text)));
    }

    pub(super) async fn flush(self) {
        futures_util::future::join_all(self.0).await;
    }
}
