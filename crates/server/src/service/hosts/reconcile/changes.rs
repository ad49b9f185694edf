//! The keys that were reserved or released after an inventory was taken.
//!
//! They come from the events. The state forgets the key of a closed hold, and finds keys only for their principal.

use std::collections::BTreeSet;

use quorate_codec::command::Message;
use quorate_ledger::{HoldId, Revision};
use quorate_node::watch::NoEvents;
use quorate_proto::v1;
use quorate_proto::v1::event::Body;

use super::compare::{Entry, base_key};
use super::{pause, stale};
use crate::service::{Caller, Failure, Service};

const MAX_EVENTS: u64 = 1_000_000;
const PAGE: usize = 1_000;

pub(super) struct Changes {
    root: String,
    subkeys: bool,
    /// The revision of the inventory.
    pub since: Revision,
    /// The last event that was read.
    read: Revision,
    keys: BTreeSet<String>,
    /// The scopes of closed holds whose key was compacted away. Any item there may be one of them.
    scopes: BTreeSet<String>,
}

impl Changes {
    pub(super) fn new(request: &v1::ReconcileRequest) -> Self {
        let (root, subkeys, since) = (request.scope.clone(), request.subkeys, request.revision);
        Self { root, subkeys, since, read: since, keys: BTreeSet::new(), scopes: BTreeSet::new() }
    }

    pub(super) fn affect(&self, key: &str, entry: &Entry) -> bool {
        let mut in_doubt = entry.wanted.0.iter().filter(|(place, _)| self.scopes.contains(place.0.as_str()));
        self.keys.contains(key) || in_doubt.any(|(place, amount)| entry.held().get(place) < *amount)
    }

    pub(super) async fn read_through(
        &mut self,
        service: &Service,
        caller: &Caller,
        last: Revision,
    ) -> Result<(), Failure> {
        // Earlier events under this path may be another tenant's.
        if caller.sight.as_of(self.since).is_some_and(|then| !then.sees(self.root.as_str())) {
            return Err(stale("the scope got its path later", last));
        }
        if last.saturating_sub(self.read) > MAX_EVENTS {
            return Err(stale(&format!("more than {MAX_EVENTS} events have followed it"), last));
        }
        while self.read < last {
            pause(caller).await?;
            let events = match events_from(service, self.read + 1, PAGE).await {
                Err(NoEvents::Compacted { .. }) => return Err(stale("events after it are compacted", last)),
                events => events?,
            };
            if events.is_empty() {
                // The state is ahead of the store until its write is done.
                tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            }
            for event in &events {
                if let Some(hold) = self.note(caller, event)? {
                    self.note_closed(service, hold, event).await?;
                }
                self.read = event.revision;
            }
        }
        Ok(())
    }

    /// Returns the hold of the subtree that the event may have closed.
    fn note(&mut self, caller: &Caller, event: &v1::Event) -> Result<Option<HoldId>, Failure> {
        let root = self.root.as_str();
        let is_inside = event.touched.iter().any(|touched| is_within(&touched.scope, root));
        let is_related = |path: &str| is_within(path, root) || is_within(root, path);
        let has_line_inside = |lines: &[v1::EventLine]| lines.iter().any(|line| is_within(&line.scope, root));
        match &event.body {
            // A move changes the paths of holds, and not their revisions.
            Some(Body::ScopeMoved(moved)) if is_related(&moved.from) || is_related(&moved.to) => {
                return Err(stale("a scope has been moved since", event.revision));
            }
            Some(Body::Reserved(_)) if is_inside => self.note_key(&event.key),
            Some(Body::Queued(queued)) if has_line_inside(&queued.lines) => self.note_key(&event.key),
            Some(Body::Dequeued(ended)) if has_line_inside(&ended.lines) => return Ok(Some(ended.hold_id)),
            Some(
                Body::Released(v1::Released { hold_id, .. })
                | Body::Expired(v1::Expired { hold_id, .. })
                | Body::Consumed(v1::Consumed { hold_id, .. }),
            ) if is_inside && *hold_id != 0 => return Ok(Some(*hold_id)),
            // The owner found no hold to release, but the item is gone all the same.
            Some(Body::Rejected(_)) if event.principal == caller.session.principal => {
                if let Some(v1::BatchCommand { command: Some(Message::Release(release)), .. }) =
                    &event.command
                {
                    self.note_key(&release.hold_key);
                }
            }
            _ => {}
        }
        Ok(None)
    }

    async fn note_closed(
        &mut self,
        service: &Service,
        hold: HoldId,
        event: &v1::Event,
    ) -> Result<(), Failure> {
        // This inventory's own repairs take only a surplus, which leaves no item missing.
        if event.key == super::repair::step_key(hold, self.since, "release") {
            return Ok(());
        }
        let made = service.node.state().revision_of_hold(hold);
        let Some(made) = made.filter(|made| *made <= self.since) else { return Ok(()) };
        match events_from(service, made, 1).await {
            Err(NoEvents::Compacted { .. }) => {
                self.scopes.extend(event.touched.iter().map(|touched| touched.scope.clone()));
                if let Some(Body::Dequeued(ended)) = &event.body {
                    self.scopes.extend(ended.lines.iter().map(|line| line.scope.clone()));
                }
            }
            reserved => reserved?.iter().for_each(|reserved| self.note_key(&reserved.key)),
        }
        Ok(())
    }

    fn note_key(&mut self, key: &str) {
        self.keys.insert(base_key(key, self.subkeys).to_owned());
    }
}

/// Compacted events leave each node's disk at another time, and the answer must not depend on the node.
async fn events_from(service: &Service, from: Revision, limit: usize) -> Result<Vec<v1::Event>, NoEvents> {
    let at = service.node.compacted_at();
    if from <= at {
        return Err(NoEvents::Compacted { at });
    }
    service.node.events_from(from, limit).await
}

/// An empty `top` is above every tree.
pub(super) fn is_within(path: &str, top: &str) -> bool {
    top.is_empty() || path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
