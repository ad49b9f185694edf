//! The task of one channel. It sends one message at a time in revision order, and moves the cursor before the next,
//! so a new leader repeats at most the last message.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::panics::{Isolated, isolate};
use quorate_codec::automation::encode_notification;
use quorate_ledger::Revision;
use quorate_ledger::command::{Action, AutomationChange};
use quorate_node::Node;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::message::{Item, Message};
use super::transport::{SendError, Transport};
use super::{Channel, deferred};

/// Polling, because a wake-up for every log entry would cost the write path.
const POLL: Duration = Duration::from_millis(100);
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);
/// A backlog of so many notifications is sent in groups.
const STORM: usize = 5;
/// After so many refusals of a notification, those behind it are tried.
const MAX_REFUSALS: u32 = 3;
/// So many refused notifications in a row are the fault of the channel.
const LOOKAHEAD: usize = 100;

const OUT_OF_SCOPE: &str = "its alert is outside the channel's scopes";

/// Never ends.
pub(super) async fn run(node: Arc<Node>, channel: Arc<Channel>) {
    loop {
        let mut delivery = Delivery { node: &node, channel: &channel, retry: None, singly_through: 0 };
        while node.is_leader() && delivery.oldest().is_some() {
            let until = Box::pin(delivery.round()).await;
            while node.is_leader() && Instant::now() < until {
                sleep_until(until.min(Instant::now() + POLL)).await;
            }
        }
        channel.health().close();
        sleep(POLL).await;
    }
}

/// A message that failed. It is repeated with the same members, and so with the same id.
#[derive(Clone, Copy)]
struct Retry {
    first: Revision,
    count: usize,
    refusals: u32,
}

struct Delivery<'a> {
    node: &'a Node,
    channel: &'a Channel,
    retry: Option<Retry>,
    /// The end of a refused group, whose members go one by one.
    singly_through: Revision,
}

impl Delivery<'_> {
    fn oldest(&self) -> Option<Revision> {
        self.node.state().undelivered(&self.channel.name).next().map(|oldest| oldest.revision)
    }

    fn backlog(&self, most: usize) -> Result<Vec<Item>, SendError> {
        Ok(isolate("the backlog of a channel", || {
            let waiting: Vec<_> = self
                .node
                .state()
                .undelivered(&self.channel.name)
                .take(most)
                .map(encode_notification)
                .collect();
            let epoch_at = |revision| self.node.epochs().get().id_at(revision);
            let mut items: Vec<_> =
                waiting.into_iter().map(|one| Item::new(self.node.cluster(), one, epoch_at)).collect();
            if let Transport::Email(mailer) = &self.channel.transport {
                let state = self.node.state();
                items
                    .iter_mut()
                    .for_each(|item| item.recipient = mailer.address_of(&state, &item.notice.scope));
            }
            items
        })?)
    }

    fn covers(&self, item: &Item) -> bool {
        self.channel.covers(&item.notice.alert_scope)
    }

    /// Returns when the next round is due.
    async fn round(&mut self) -> Instant {
        if !self.still_leads().await {
            return Instant::now() + POLL;
        }
        let Channel { name, settings, transport, .. } = self.channel;
        let Err(error) = self.deliver_oldest().await else { return Instant::now() + transport.pace() };
        let wait = self.channel.health().back_off(&error, settings.retry_ms, self.node.random());
        tracing::warn!(channel = %name, error = %error.problem, ?wait, "a notification was not delivered");
        Instant::now() + wait.max(transport.pace())
    }

    /// A deposed leader may not know it, and a new one may not have applied the cursor yet.
    async fn still_leads(&self) -> bool {
        Box::pin(self.node.linearize(Instant::now() + QUORUM_TIMEOUT)).await.is_ok() && self.node.is_leader()
    }

    async fn deliver_oldest(&mut self) -> Result<(), SendError> {
        let items = self.backlog(self.channel.transport.max_group(self.channel.settings.group))?;
        let Some(first) = items.first().map(|item| item.revision) else { return Ok(()) };
        let covered = items.iter().take_while(|item| self.covers(item)).count();
        if covered == 0 {
            let mut through = first;
            for item in items.iter().take_while(|item| !self.covers(item)) {
                self.discard(item, OUT_OF_SCOPE);
                through = item.revision;
            }
            self.advance(through).await;
            return Ok(());
        }
        let count = if covered >= STORM && first > self.singly_through { covered } else { 1 };
        let fresh = Retry { first, count, refusals: 0 };
        let mut retry = self.retry.take().filter(|retry| retry.first == first).unwrap_or(fresh);
        let items = &items[..retry.count.min(covered)];
        let last = items[items.len() - 1].revision;
        let Err(error) = self.send(items).await else {
            self.advance(last).await;
            return Ok(());
        };
        if error.is_refusal && items.len() > 1 {
            self.singly_through = last;
            return Err(error);
        }
        retry.refusals = if error.is_refusal { retry.refusals.saturating_add(1) } else { 0 };
        self.retry = Some(retry);
        if retry.refusals < MAX_REFUSALS { Err(error) } else { self.skip_poison(first, error).await }
    }

    /// A wrong routing key is refused just like a bad message. So refused notifications are discarded only once the
    /// receiver has taken a later one.
    async fn skip_poison(&self, poison: Revision, mut error: SendError) -> Result<(), SendError> {
        let items = self.backlog(LOOKAHEAD)?;
        for (at, item) in items.iter().enumerate().skip(1) {
            if !self.covers(item) {
                continue;
            }
            sleep(self.channel.transport.pace().max(POLL)).await;
            let may_go_on = error.is_refusal && error.retry_after.is_zero() && self.still_leads().await;
            if !may_go_on || self.oldest() != Some(poison) {
                break;
            }
            if let Err(next) = self.send(std::slice::from_ref(item)).await {
                error = next;
                continue;
            }
            return self.resend(&items[..at], item).await;
        }
        Err(error)
    }

    /// The receiver may have recovered just before the probe, so only what it refuses after that is discarded.
    async fn resend(&self, skipped: &[Item], probe: &Item) -> Result<(), SendError> {
        for item in skipped {
            sleep(self.channel.transport.pace()).await;
            if !self.still_leads().await {
                return Ok(());
            }
            if self.covers(item) {
                match self.send(std::slice::from_ref(item)).await {
                    // The probe is sent again in its turn, so that a resolve follows its trigger.
                    Ok(()) => {
                        self.advance(item.revision).await;
                        return Ok(());
                    }
                    Err(error) if error.is_refusal => self.discard(item, &error.problem),
                    Err(error) => return Err(error),
                }
            } else {
                self.discard(item, OUT_OF_SCOPE);
            }
            self.advance(item.revision).await;
        }
        self.advance(probe.revision).await;
        Ok(())
    }

    async fn send(&self, items: &[Item]) -> Result<(), SendError> {
        self.channel.health().note_attempt();
        let limit = Duration::from_millis(self.channel.settings.timeout_ms);
        let sending = Box::pin(self.channel.transport.send(Message(items), self.node.clock_ms()));
        let sent = timeout(limit, async { Isolated::new("a notification", sending).await? }).await;
        let sent = sent.unwrap_or_else(|_| Err(SendError::new(format!("no answer within {limit:?}"))));
        let sent =
            sent.map(|remainder| remainder.into_iter().for_each(|it| deferred::take(self.channel, it, 0)));
        let mut health = self.channel.health();
        if sent.is_ok() {
            health.delivered += items.len() as u64;
            health.close();
        } else {
            health.failures += 1;
        }
        sent
    }

    fn discard(&self, item: &Item, reason: &str) {
        let problem = format!("discarded the notification of revision {}: {reason}", item.revision);
        tracing::error!(channel = %self.channel.name, id = %item.id, "{problem}");
        self.channel.health().note_discard(problem);
    }

    /// Repeats the command, not the message, for as long as this node leads.
    async fn advance(&self, through: Revision) {
        let name = &self.channel.name;
        while self.node.is_leader() && self.oldest().is_some_and(|oldest| oldest <= through) {
            let change = AutomationChange::AdvanceChannel { channel: name.clone(), through };
            let outcome = self.node.decide_own(Action::Automation(Box::new(change)).into()).await;
            match outcome.map(|outcome| outcome.verdict) {
                Some(Ok(_)) => return,
                Some(Err(rejection)) => {
                    tracing::warn!(channel = %name, ?rejection, "the cursor was not moved");
                }
                None => {}
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}
