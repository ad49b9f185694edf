//! Mail that only some recipients got. The channel's cursor moves on, so that one mailbox delays no other; recipients
//! with a transient refusal are retried from this node's memory.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::Channel;
use super::health::OPEN_FACTOR;
use super::smtp::{Remainder, recipients};
use super::transport::Transport;

const MAX_MAILS: usize = 100;
/// An hour by default, which outlasts greylisting.
const MAX_RETRIES: u32 = 60;

/// Each mail with its retries so far.
#[derive(Default)]
pub(super) struct Queue(Mutex<VecDeque<(Remainder, u32)>>);

impl Queue {
    fn mails(&self) -> MutexGuard<'_, VecDeque<(Remainder, u32)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Queues the recipients that are worth another attempt, and reports the others.
pub(super) fn take(channel: &Channel, Remainder { mail, refused }: Remainder, retries: u32) {
    let may_retry = retries < MAX_RETRIES && channel.deferred.mails().len() < MAX_MAILS;
    let (later, lost): (Vec<_>, Vec<_>) = refused.into_iter().partition(|(_, code)| may_retry && *code < 500);
    if !lost.is_empty() {
        let problem = format!("did not deliver to {}", recipients(&lost));
        tracing::error!(channel = %channel.name, "{problem}");
        let mut health = channel.health();
        health.failures += 1;
        health.note_loss(problem);
    }
    if !later.is_empty() {
        tracing::warn!(channel = %channel.name, "mail is deferred for {}", recipients(&later));
        channel.deferred.mails().push_back((Remainder { mail, refused: later }, retries));
    }
}

/// Never ends. It goes on when the node loses leadership, since no other node has these mails.
pub(super) async fn run(channel: Arc<Channel>) {
    let Transport::Email(mailer) = &channel.transport else { return std::future::pending().await };
    let limit = Duration::from_millis(channel.settings.timeout_ms);
    loop {
        sleep(Duration::from_millis(channel.settings.retry_ms * OPEN_FACTOR)).await;
        let due = channel.deferred.mails().len();
        for _ in 0..due {
            let Some((mut remainder, retries)) = channel.deferred.mails().pop_front() else { break };
            let to: Vec<_> = remainder.refused.iter().map(|(address, _)| address.clone()).collect();
            match timeout(limit, Box::pin(mailer.submit(&to, &remainder.mail))).await {
                Ok(Ok(refused)) => remainder.refused = refused,
                _ => channel.health().failures += 1,
            }
            take(&channel, remainder, retries + 1);
            sleep(channel.transport.pace()).await;
        }
    }
}
