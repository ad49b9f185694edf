//! The event stream: a page of it, or all that comes.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, stream};
use quorate_base::panics::isolate_stream;
use quorate_codec::event::filter::Filter;
use quorate_ledger::access::Permission;
use quorate_ledger::value::rules::EPOCH_FENCES;
use quorate_ledger::{HoldId, Malformed, Revision};
use quorate_node::Node;
use quorate_node::watch::{Item, Message, NoEvents, Start, Wanted, Watcher};
use quorate_proto::v1;
use quorate_proto::v1::watch_response;

use crate::service::access::{Need, Watched};
use crate::service::call::normalize::text;
use crate::service::call::sight::Sight;
use crate::service::call::{page, size};
use crate::service::{Caller, Failure, Operation, Service};

/// How long a watch may be silent when its client does not say, in milliseconds.
const DEFAULT_BOOKMARK_MS: u32 = 5_000;

/// How long it may be silent if it does.
const BOOKMARK_MS: std::ops::RangeInclusive<u32> = 100..=600_000;

/// How many events are read at once for a page.
const READ: usize = 1_000;

impl Service {
    pub(in crate::service) async fn list_events(
        &self,
        caller: &Caller,
        request: v1::ListEventsRequest,
    ) -> Result<v1::ListEventsResponse, Failure> {
        let size = page::size(request.page_size)?;
        let filter = filter(request.filter.clone())?;
        let revision = self.reach(caller, request.read).await?;
        let (from_revision, omit_commands) = (request.from_revision, request.omit_commands);
        if request.epoch_id.is_some() {
            self.check_position(from_revision, request.epoch_id)?;
        }
        let compacted_at = self.node.compacted_at();
        let from = if from_revision == 0 { compacted_at + 1 } else { from_revision };
        if from <= compacted_at {
            return Err(Failure::from(NoEvents::Compacted { at: compacted_at }));
        }
        // Log time never goes back: what is before the time that is wanted is passed over at once.
        let from = self.node.first_at(filter.from_ms(), from, revision, caller.deadline).await?;
        let (events, next_revision) = self
            .page(from..revision.saturating_add(1), size, (&filter, &caller.sight), omit_commands)
            .await?;
        let epoch_id = self.node.epochs().get().id_at(next_revision.saturating_sub(1));
        Ok(v1::ListEventsResponse { events, next_revision, revision, compacted_at, epoch_id })
    }

    /// The events that pass the filter of the request, as they come.
    pub(crate) async fn watch(&self, caller: &Caller, request: v1::WatchRequest) -> Result<Watched, Failure> {
        self.watch_with(caller, Operation::Watch.need(), request).await
    }

    /// The same for an adapter that passes on only what a viewer may read.
    pub(crate) async fn watch_usage(
        &self,
        caller: &Caller,
        request: v1::WatchRequest,
    ) -> Result<Watched, Failure> {
        self.watch_with(caller, Need::Filtered(&[Permission::View]), request).await
    }

    async fn watch_with(
        &self,
        caller: &Caller,
        need: Need,
        mut request: v1::WatchRequest,
    ) -> Result<Watched, Failure> {
        text::names(&mut request);
        let guard = self.guard_watch(caller, need, &mut request).await?;
        let hold = request.filter.as_ref().map_or(0, |filter| filter.hold_id);
        let (epoch_id, wanted) = (request.epoch_id, wanted(request)?);
        let start = wanted.start;
        let watcher = self.node.watch(wanted, guard.oldest_snapshot(), caller.deadline).await;
        // Only now: this node has reached the position, or knows that the cluster has not.
        if let (Start::Revision(from), Ok(_) | Err(NoEvents::NotReached { .. })) = (start, &watcher) {
            self.check_position(from, epoch_id.or_else(|| self.epoch_known_by(hold, from)))?;
        }
        let shown = guard.over(Box::pin(messages(Arc::clone(&self.node), watcher?)));
        Ok(Box::pin(isolate_stream("a watch", shown)))
    }

    /// A watch of a hold of the current epoch from its creation skips nothing, wherever its position comes from.
    fn epoch_known_by(&self, hold: HoldId, from: Revision) -> Option<u64> {
        let state = self.node.state();
        let (epoch, made) = (state.epoch(), state.revision_of_hold(hold)?);
        ((epoch.first..=state.revision()).contains(&made) && from <= made + 1).then_some(epoch.id)
    }

    /// Refuses to go on after events that a restore or a recovery has lost.
    pub(crate) fn check_position(&self, from: Revision, epoch_id: Option<u64>) -> Result<(), Failure> {
        let now = self.node.log_time();
        let state = self.node.state();
        state.check_position(from.saturating_sub(1), epoch_id, now).map_err(|resume_from| {
            let cut = format!("the ledger was restored or recovered, and revisions from {resume_from} on were used again");
            let remedy = format!("discard what came from there on and resume from {resume_from}, or begin with a snapshot");
            let problem = match epoch_id {
                Some(_) => format!("{cut}: the events before {from} that this reader has seen are lost; {remedy}"),
                None => format!(
                    "{cut}: if the position {from} is from after that, give the epoch id {}; otherwise {remedy}",
                    state.epoch().id
                ),
            };
            Failure::PositionLost { resume_from, problem }
        })
    }

    /// A revision for a page token, with its epoch after a restore.
    pub(in crate::service) fn position_token(&self, revision: Revision) -> String {
        match self.epoch_at(revision) {
            epoch @ 1.. if EPOCH_FENCES.holds_at(self.node.cluster_version()) => {
                format!("{revision}~{epoch}")
            }
            _ => revision.to_string(),
        }
    }

    /// Refuses a token of a lost history.
    pub(in crate::service) fn position_in(&self, token: &str) -> Result<Revision, Failure> {
        let (revision, epoch) = token.split_once('~').unwrap_or((token, "0"));
        let (revision, epoch) =
            revision.parse().ok().zip(epoch.parse().ok()).ok_or_else(page::strange_token)?;
        let state = self.node.state();
        if state.fencing_epoch().is_some() && state.check_position(revision, Some(epoch), 0).is_err() {
            return Err(
                Malformed::new("page_token", "is from before a restore or a recovery; begin again").into()
            );
        }
        Ok(revision)
    }

    /// The id of the epoch that an applied revision belongs to.
    pub(crate) fn epoch_at(&self, revision: Revision) -> u64 {
        self.node.epochs().get().id_at(revision)
    }

    pub(in crate::service) async fn export_events(
        &self,
        caller: &Caller,
        request: v1::ExportEventsRequest,
    ) -> Result<v1::ExportEventsResponse, Failure> {
        let v1::ExportEventsRequest { from_revision, to_revision } = request;
        let page = self.node.export_with_archive(from_revision, to_revision, caller.deadline).await?;
        Ok(v1::ExportEventsResponse {
            first_revision: page.first,
            block: page.block.into(),
            next_revision: page.next.unwrap_or(0),
            end_revision: page.end,
        })
    }

    /// Wanted events of a range of revisions, and where the next page begins. A bounded number is looked at.
    async fn page(
        &self,
        range: Range<Revision>,
        size: usize,
        (filter, sight): (&Filter, &Sight),
        omit_commands: bool,
    ) -> Result<(Vec<v1::Event>, Revision), NoEvents> {
        let Range { start: from, end } = range;
        let (mut page, mut bytes, mut next) = (Vec::new(), 0, from);
        // Each that is looked at may be the last that is wanted.
        let most = if filter.is_all() && sight.confined().is_none() { size.min(READ) } else { READ };
        while page.len() < size && bytes < page::MOST_BYTES && next - from < page::MOST_LOOKED_AT as u64 {
            let read = self.node.events_from(next, most).await?;
            if read.is_empty() {
                break;
            }
            for mut event in read {
                // Of the past, or what came after it was looked how far this node is.
                if page.len() == size || bytes >= page::MOST_BYTES || event.revision >= end {
                    return Ok((page, next));
                }
                if filter.is_past(event.log_time_ms) {
                    return Ok((page, end.max(event.revision + 1)));
                }
                let revision = event.revision;
                if filter.passes(&event) && sight.event(&mut event) {
                    if omit_commands {
                        (event.command, event.batch) = (None, None);
                    }
                    bytes += size::of(&event);
                    // One that is too large for any response goes alone.
                    if bytes > size::MAX_LIST_BYTES && !page.is_empty() {
                        return Ok((page, next));
                    }
                    page.push(event);
                }
                next = revision + 1;
            }
        }
        Ok((page, next))
    }
}

fn filter(message: Option<v1::EventFilter>) -> Result<Filter, Failure> {
    Filter::decode(message).map_err(Failure::from)
}

fn wanted(request: v1::WatchRequest) -> Result<Wanted, Failure> {
    use v1::watch_request::Start as Message;
    let malformed = |field, problem: String| Failure::from(Malformed::new(field, problem));
    let start = match request.start {
        Some(Message::FromRevision(0)) => {
            return Err(malformed("from_revision", "is 0; revisions begin with 1".to_owned()));
        }
        Some(Message::FromRevision(from)) => Start::Revision(from),
        Some(Message::Now(true)) => Start::Now,
        Some(Message::Snapshot(true)) => Start::Snapshot,
        Some(Message::Now(false) | Message::Snapshot(false)) | None => {
            let problem = "is missing: give from_revision, now or snapshot";
            return Err(malformed("start", problem.to_owned()));
        }
    };
    let interval = match request.bookmark_interval_ms {
        0 => DEFAULT_BOOKMARK_MS,
        interval if BOOKMARK_MS.contains(&interval) => interval,
        interval => {
            let (least, most) = (BOOKMARK_MS.start(), BOOKMARK_MS.end());
            let problem = format!("is {interval}; {least} to {most} is allowed, and 0 for the default");
            return Err(malformed("bookmark_interval_ms", problem));
        }
    };
    Ok(Wanted {
        start,
        filter: filter(request.filter)?,
        omit_commands: request.omit_commands,
        bookmark_interval: Duration::from_millis(interval.into()),
    })
}

/// All that a watcher says, up to the error that ends it. Each is made when the connection has room for
/// it, and a watcher is gone with its connection.
fn messages(node: Arc<Node>, watcher: Watcher) -> impl Stream<Item = Result<v1::WatchResponse, Failure>> {
    stream::unfold(Some((node, watcher)), |watching| async move {
        let (node, mut watcher) = watching?;
        match watcher.next().await {
            Ok(message) => {
                let epoch_id = node.epochs().get().id_at(message.revision);
                Some((Ok(encode(message, epoch_id)), Some((node, watcher))))
            }
            Err(error) => Some((Err(Failure::from(error)), None)),
        }
    })
}

fn encode(message: Message, epoch_id: u64) -> v1::WatchResponse {
    use watch_response::Item as Encoded;
    let item = match message.item {
        Item::Events(events) => Encoded::Events(v1::WatchedEvents { events }),
        Item::Bookmark(log_time_ms) => Encoded::Bookmark(v1::Bookmark { log_time_ms }),
        Item::CaughtUp(log_time_ms) => Encoded::CaughtUp(v1::CaughtUp { log_time_ms }),
        Item::FellBehind(newest_revision) => Encoded::FellBehind(v1::FellBehind { newest_revision }),
        Item::Snapshot(part) => Encoded::Snapshot(part),
        Item::SnapshotEnd(log_time_ms) => Encoded::SnapshotEnd(v1::SnapshotEnd { log_time_ms }),
    };
    v1::WatchResponse { revision: message.revision, epoch_id, item: Some(item), confined: false }
}
