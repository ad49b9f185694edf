//! The events of one hold.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::v1::watch_request::Start;
use crate::v1::watch_response::Item;
use crate::{Client, ClientError, Watcher, v1};

/// Between reads of a hold that cannot be watched.
pub(super) const POLL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct HoldWatch {
    /// `None` once it is refused.
    watcher: Option<Box<Watcher>>,
    pub(super) is_open: bool,
}

impl HoldWatch {
    pub(super) fn new(client: &Client, response: &v1::ReserveResponse) -> Self {
        // No scope: it may move, and a renewal names none.
        let filter = v1::EventFilter { hold_id: response.hold_id, ..Default::default() };
        let watcher = client.watch(v1::WatchRequest {
            start: Some(Start::FromRevision(response.revision)),
            filter: Some(filter),
            omit_commands: true,
            ..Default::default()
        });
        Self { watcher: Some(Box::new(watcher)), is_open: false }
    }

    /// The first result of `pick`; while no watch is open, `None` whenever it is time to poll. Cancel-safe.
    pub(super) async fn find<T>(&mut self, pick: impl Fn(v1::Event) -> Option<T>) -> Option<T> {
        loop {
            let Some(watcher) = &mut self.watcher else {
                sleep(POLL).await;
                return None;
            };
            // A watch beyond the principal's maximum is retried, not refused.
            let next = Box::pin(watcher.next());
            let message = if self.is_open { next.await } else { timeout(POLL, next).await.ok()? };
            self.is_open = message.is_ok();
            match message {
                Ok(v1::WatchResponse { item: Some(Item::Events(batch)), .. }) => {
                    if let Some(found) = batch.events.into_iter().find_map(&pick) {
                        return Some(found);
                    }
                }
                Ok(_) => {}
                Err(ClientError::Unavailable { .. }) => return None,
                Err(_) => self.watcher = None,
            }
        }
    }
}
