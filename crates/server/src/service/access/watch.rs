//! A watch shows what its caller sees now, and ends with its permission.

use std::pin::Pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use quorate_ledger::access::Permission;
use quorate_ledger::{HoldId, Revision};
use quorate_node::Read;
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use quorate_proto::v1::watch_request::Start;
use quorate_proto::v1::watch_response::Item;
use tokio::time::{Instant, timeout};

use super::Need;
use super::limits::Slot;
use crate::service::call::sight::Sight;
use crate::service::{Caller, DEFAULT_TIMEOUT, Failure, Service};

/// What a watch says.
pub(crate) type Watched = Pin<Box<dyn Stream<Item = Result<v1::WatchResponse, Failure>> + Send>>;

/// How often a silent watch looks at its permission.
const POLL: Duration = Duration::from_millis(200);
/// A replica that cannot confirm to be this current says nothing more: it may have missed a revocation.
const MAX_LAG_MS: u64 = 750;

/// A caller that may read a hold may follow it, so that a waiter learns of its grant and a victim of its notice.
const FOLLOWS_HOLD: Need = Need::Filtered(&[Permission::Events, Permission::View, Permission::Settle]);

/// A caller that may list the waiters may follow the ends of their waits, as a gateway does for all its calls.
const FOLLOWS_WAITERS: Need = Need::Filtered(&[Permission::Events, Permission::View]);

/// A watch that was authorized.
pub(in crate::service) struct Guard {
    service: Service,
    caller: Caller,
    need: Need,
    scope: String,
    /// The one hold that it follows.
    hold: Option<HoldId>,
    /// Whether it follows one hold or the waiters, and so may lack the permission `events`.
    follows_holds: bool,
    omit_commands: bool,
    _slot: Option<Slot>,
}

impl Service {
    /// Makes the request ask for the commands of events, which tell whose an event is, if the guard needs them.
    pub(in crate::service) async fn guard_watch(
        &self,
        caller: &Caller,
        need: Need,
        request: &mut v1::WatchRequest,
    ) -> Result<Guard, Failure> {
        let mut scope = request.filter.as_ref().map(|filter| filter.scope.clone()).unwrap_or_default();
        let filter = request.filter.as_ref().filter(|_| !matches!(request.start, Some(Start::Snapshot(_))));
        let hold = filter.map(|filter| filter.hold_id).filter(|id| *id != 0);
        let follows_holds = hold.is_some() || filter.is_some_and(|filter| filter.ends_wait);
        let need = match hold {
            Some(_) => FOLLOWS_HOLD,
            None if follows_holds => FOLLOWS_WAITERS,
            None => need,
        };
        let caller = self.authorize(caller, need, Some(&mut scope)).await?.unwrap_or_else(|| caller.clone());
        let slot =
            caller.session.account().map(|principal| self.gate.limits.open_watch(principal)).transpose()?;
        let omit_commands = (follows_holds || caller.sight.confined().is_some())
            && std::mem::take(&mut request.omit_commands);
        Ok(Guard {
            service: self.clone(),
            caller,
            need,
            scope,
            hold,
            follows_holds,
            omit_commands,
            _slot: slot,
        })
    }
}

impl Guard {
    /// Watches share initial snapshots, and an older one may have another's scope at a path of this caller.
    pub(in crate::service) fn oldest_snapshot(&self) -> Revision {
        self.caller.session.rights.last_arrival()
    }

    pub(in crate::service) fn over(self, messages: Watched) -> Watched {
        Box::pin(stream::try_unfold((self, messages), async |(mut guard, mut messages)| {
            Ok(guard.next(&mut messages).await?.map(|message| (message, (guard, messages))))
        }))
    }

    async fn next(&mut self, messages: &mut Watched) -> Result<Option<v1::WatchResponse>, Failure> {
        loop {
            let next = match self.caller.session.account() {
                Some(_) => timeout(POLL, messages.next()).await.ok(),
                None => Some(messages.next().await),
            };
            let message = match next {
                Some(Some(message)) => Some(message?),
                Some(None) => return Ok(None),
                None => None,
            };
            self.check(message.is_some()).await?;
            if let Some(message) = message {
                return Ok(Some(self.shown(message)));
            }
        }
    }

    async fn check(&mut self, has_message: bool) -> Result<(), Failure> {
        let service = &self.service;
        if has_message && self.caller.session.account().is_some() {
            service.refresh.note(MAX_LAG_MS);
            let read = Read::Stale(Duration::from_millis(MAX_LAG_MS));
            service.node.reach(read, Instant::now() + DEFAULT_TIMEOUT).await?;
        }
        if let Some(session) = service.renewed(&self.caller.session)? {
            let renewed = self.caller.renewed(session);
            self.caller =
                service.authorize_locally(&renewed, self.need, Some(&mut self.scope))?.unwrap_or(renewed);
        }
        Ok(())
    }

    /// Without the permission `events`, only the changes of the holds themselves are shown: no commands, counters or cost.
    fn shown_of_holds(&self, events: Vec<v1::Event>) -> Vec<v1::Event> {
        let auditor = Sight::under(&self.caller.session.rights, &[Permission::Events]);
        let shown = |mut event: v1::Event| {
            let mut whole = event.clone();
            if auditor.event(&mut whole) {
                return Some(whole);
            }
            let (sight, body) = (&self.caller.sight, event.body.as_ref()?);
            let hold = changed_hold(body).filter(|id| self.hold.is_none_or(|wanted| wanted == *id))?;
            // A renewal names no scope.
            let is_own = matches!(body, Body::Renewed(_))
                && sight
                    .as_of(event.revision)
                    .as_ref()
                    .unwrap_or(sight)
                    .sees_hold(&self.service.node.state(), hold);
            let is_shown = is_own || sight.event(&mut event);
            let v1::Event { revision, log_time_ms, body, .. } = event;
            is_shown.then(|| v1::Event { revision, log_time_ms, body, ..Default::default() })
        };
        events.into_iter().filter_map(shown).collect()
    }

    fn shown(&self, mut message: v1::WatchResponse) -> v1::WatchResponse {
        let (sight, rights) = (&self.caller.sight, &self.caller.session.rights);
        message.confined = sight.confined().is_some();
        match &mut message.item {
            Some(Item::Events(v1::WatchedEvents { events })) => {
                let log_time_ms = events.last().map_or(0, |event| event.log_time_ms);
                if self.follows_holds {
                    *events = self.shown_of_holds(std::mem::take(events));
                } else {
                    sight.events(events);
                }
                if self.omit_commands {
                    events.iter_mut().for_each(|event| (event.command, event.batch) = (None, None));
                }
                if events.is_empty() {
                    message.item = Some(Item::Bookmark(v1::Bookmark { log_time_ms }));
                }
            }
            Some(Item::Snapshot(part)) if !rights.top().has(Permission::View) => {
                let viewed = Sight::under(rights, &[Permission::View]);
                // A subtree may have come to its path while the parts were sent.
                let viewed = viewed.as_of(message.revision).unwrap_or(viewed);
                *part = viewed.snapshot(std::mem::take(part));
            }
            _ => {}
        }
        message
    }
}

fn changed_hold(body: &Body) -> Option<HoldId> {
    match body {
        Body::Queued(v1::Queued { hold_id, .. })
        | Body::Earmarked(v1::Earmarked { hold_id, .. })
        | Body::Dequeued(v1::Dequeued { hold_id, .. })
        | Body::Reserved(v1::Reserved { hold_id, .. })
        | Body::Preempted(v1::Preempted { hold_id, .. })
        | Body::PreemptionOverdue(v1::PreemptionOverdue { hold_id, .. })
        | Body::NoticeWithdrawn(v1::NoticeWithdrawn { hold_id, .. })
        | Body::HoldUpdated(v1::HoldUpdated { hold_id, .. })
        | Body::CostStarted(v1::CostStarted { hold_id, .. })
        | Body::Renewed(v1::Renewed { hold_id, .. })
        | Body::Committed(v1::Committed { hold_id, .. })
        | Body::Consumed(v1::Consumed { hold_id, .. })
        | Body::Resized(v1::Resized { hold_id, .. })
        | Body::LeaseReported(v1::LeaseReported { hold_id, .. })
        | Body::Released(v1::Released { hold_id, .. })
        | Body::Expired(v1::Expired { hold_id, .. }) => Some(*hold_id),
        _ => None,
    }
}
