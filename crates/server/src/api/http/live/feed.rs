//! The messages of one reader, from a watch.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, stream};
use quorate_base::panics::isolate_stream;
use quorate_ledger::Malformed;
use quorate_proto::rest::v1 as rest;
use quorate_proto::rest::v1::LiveType;
use quorate_proto::v1;
use quorate_proto::v1::watch_request::Start;
use quorate_proto::v1::watch_response::Item;
use tokio::time::{Instant, timeout_at};

use super::{alerts, messages};
use crate::api::http::json::write;
use crate::service::{Caller, Failure, Service, Watched, normalize_names};

const MAX_COALESCE_MS: u64 = 10_000;

/// More messages than this end a window early.
const MAX_PENDING: usize = 4_096;

/// After so long a silence the reader is told its position, which also keeps proxies from closing the connection.
const SILENCE: Duration = Duration::from_secs(5);

pub(super) enum Update {
    /// The cursor and the JSON of each message.
    Messages(Vec<(String, String)>),
    /// A cursor, for a reader that wants no bookmarks.
    Position(String),
}

impl Update {
    /// Serialises here, within the feed's panic boundary.
    fn of(messages: Vec<rest::LiveMessage>) -> Self {
        let serialise = |message: rest::LiveMessage| {
            let json = write::text(&message);
            (message.cursor, json)
        };
        Self::Messages(messages.into_iter().map(serialise).collect())
    }
}

/// A failure is the last.
pub(super) type Updates = BoxStream<'static, Result<Update, Failure>>;

/// A position in the feed, the same on every node.
#[derive(Clone, Copy)]
struct Cursor {
    epoch_id: u64,
    revision: u64,
    /// After this message of the revision; `None` is after all of them.
    index: Option<usize>,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch_id, self.revision)?;
        self.index.map_or(Ok(()), |index| write!(f, ".{index}"))
    }
}

impl Cursor {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '.');
        let (epoch_id, revision) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let index = parts.next().map(str::parse).transpose().ok()?;
        Some(Self { epoch_id, revision, index })
    }

    /// The first revision that may have messages after it.
    fn resume_at(self) -> u64 {
        self.revision.saturating_add(self.index.is_none().into())
    }

    fn is_at_or_after(self, revision: u64, index: usize) -> bool {
        (revision, index) <= (self.revision, self.index.unwrap_or(usize::MAX))
    }
}

struct Feed {
    service: Service,
    watch: Watched,
    filter: v1::EventFilter,
    types: Vec<LiveType>,
    resumed: Option<Cursor>,
    window: Duration,
    /// When the reader is told its position, unless a message comes first.
    bookmark_at: Instant,
}

pub(super) async fn open(
    service: Service,
    caller: &Caller,
    request: rest::LiveRequest,
) -> Result<Updates, Failure> {
    if request.coalesce_ms > MAX_COALESCE_MS {
        return Err(Malformed::new("coalesce", "is more than 10 seconds").into());
    }
    let resumed = match request.cursor.as_str() {
        "" => None,
        _ if request.from_revision > 0 => {
            return Err(
                Malformed::new("cursor", "is given together with from_revision; give one of them").into()
            );
        }
        text => {
            Some(Cursor::parse(text).ok_or_else(|| Malformed::new("cursor", "is not that of a message"))?)
        }
    };
    let start = match resumed.map_or(request.from_revision, Cursor::resume_at) {
        0 => Start::Now(true),
        revision => Start::FromRevision(revision),
    };
    let mut types: Vec<_> = request.types().collect();
    if types.is_empty() {
        types = vec![
            LiveType::UsageUpdated,
            LiveType::QuotaExceeded,
            LiveType::QuotaChanged,
            LiveType::CostAlert,
            LiveType::QueueChanged,
        ];
    }
    let mut filter =
        v1::EventFilter { scope: request.scope, resource: request.resource, ..Default::default() };
    normalize_names(&mut filter);
    let epoch_id = resumed.map(|cursor| cursor.epoch_id);
    let watch =
        v1::WatchRequest { start: Some(start), filter: Some(filter.clone()), epoch_id, ..Default::default() };
    let watch = service
        .watch_usage(caller, watch)
        .await
        .map_err(|failure| failure.renamed(|field| field.strip_prefix("filter.")))?;
    if let Some(cursor) = resumed {
        // The watch has checked the revisions before that of the cursor, of which the reader has seen a part too.
        service.check_position(cursor.revision.saturating_add(1), epoch_id)?;
    }
    let window = Duration::from_millis(request.coalesce_ms);
    let feed = Feed { service, watch, filter, types, resumed, window, bookmark_at: Instant::now() };
    let updates: Updates = Box::pin(stream::try_unfold(feed, async |mut feed| {
        Ok(feed.next().await?.map(|update| (update, feed)))
    }));
    Ok(Box::pin(isolate_stream("live updates", updates)))
}

/// The messages of one window, in order. A usage update replaces the one before it of the same quota, and takes the
/// later place: whoever resumes in between still gets it.
#[derive(Default)]
struct Pending {
    messages: BTreeMap<(u64, usize), rest::LiveMessage>,
    usages: HashMap<String, (u64, usize)>,
}

impl Pending {
    fn add(&mut self, place: (u64, usize), message: rest::LiveMessage, coalesce: bool) {
        let quota = message.data.as_ref().and_then(|data| data.id.as_ref());
        let quota = quota.filter(|_| coalesce && message.r#type() == LiveType::UsageUpdated);
        if let Some(earlier) = quota.and_then(|id| self.usages.insert(id.clone(), place)) {
            self.messages.remove(&earlier);
        }
        self.messages.insert(place, message);
    }
}

impl Feed {
    async fn next(&mut self) -> Result<Option<Update>, Failure> {
        let mut pending = Pending::default();
        let mut window_end = None;
        while pending.messages.len() < MAX_PENDING {
            let response = match window_end {
                None => self.watch.next().await,
                Some(end) if Instant::now() >= end => break,
                Some(end) => match timeout_at(end, self.watch.next()).await {
                    Ok(response) => response,
                    Err(_) => break,
                },
            };
            let Some(response) = response.transpose()? else { return Ok(None) };
            let is_idle = matches!(response.item, Some(Item::Bookmark(_)));
            if let Some(Item::Events(watched)) = &response.item {
                watched.events.iter().for_each(|event| self.add(event, &mut pending));
            }
            if !pending.messages.is_empty() {
                window_end.get_or_insert(Instant::now() + self.window);
            } else if (is_idle || Instant::now() >= self.bookmark_at)
                && self.resumed.is_none_or(|cursor| cursor.revision <= response.revision)
            {
                self.bookmark_at = Instant::now() + SILENCE;
                return Ok(Some(self.bookmark(&response)));
            }
        }
        self.bookmark_at = Instant::now() + SILENCE;
        let mut messages: Vec<_> = pending.messages.into_values().collect();
        messages.iter_mut().for_each(|message| messages::add_limit(&self.service, message));
        Ok(Some(Update::of(messages)))
    }

    fn add(&self, event: &v1::Event, pending: &mut Pending) {
        let (epoch_id, revision) = (self.service.epoch_at(event.revision), event.revision);
        // An alert depends on the limit too, so each counter has a place for one, used or not.
        let alerts = event.touched.iter().map(|touched| {
            let wanted = Some(LiveType::CostAlert).filter(|kind| self.types.contains(kind))?;
            Some((wanted, alerts::of(&self.service, event, touched)?))
        });
        // Numbered before they are filtered, so that a cursor holds under any filter.
        for (index, message) in messages::of(event).into_iter().map(Some).chain(alerts).enumerate() {
            let Some((kind, data)) = message else { continue };
            let is_new = !self.resumed.is_some_and(|cursor| cursor.is_at_or_after(revision, index));
            if is_new && self.types.contains(&kind) && messages::passes(&self.filter, kind, &data) {
                let cursor = Cursor { epoch_id, revision, index: Some(index) }.to_string();
                let message = rest::LiveMessage { r#type: kind.into(), revision, cursor, data: Some(data) };
                pending.add((revision, index), message, !self.window.is_zero());
            }
        }
    }

    fn bookmark(&self, &v1::WatchResponse { revision, epoch_id, .. }: &v1::WatchResponse) -> Update {
        let cursor = Cursor { epoch_id, revision, index: None }.to_string();
        if !self.types.contains(&LiveType::Bookmark) {
            return Update::Position(cursor);
        }
        let (r#type, data) = (LiveType::Bookmark.into(), Some(Default::default()));
        Update::of(vec![rest::LiveMessage { r#type, revision, cursor, data }])
    }
}
