//! Request ids for commands that come without one. The receiving node makes each once, before the command is
//! forwarded, so that its own retries are safe.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_codec::batch::Prepared;
use quorate_codec::command;
use quorate_ledger::access::Identity;
use quorate_ledger::{Malformed, RequestId};
use quorate_node::{Error, ErrorKind, Times};
use tokio::time::Instant;

use crate::service::Service;

/// How long the leader's time is reused: asking for it costs a linearizable read.
const FRESH: Duration = Duration::from_secs(1);

/// What the leader last said about the time, and when.
pub(in crate::service) type LastTimes = Mutex<Option<(Times, Instant)>>;

/// The request id of a client. Without one it is the default, which is no UUIDv7 and stands in until
/// [`Service::identify`].
pub(super) fn request_id(text: &str) -> Result<RequestId, Malformed> {
    if text.is_empty() { Ok(RequestId::default()) } else { command::request_id(text) }
}

#[inline]
fn lacks_id(prepared: &Prepared) -> bool {
    prepared.request.id == RequestId::default()
}

impl Service {
    /// 128 random bits.
    pub(crate) fn random(&self) -> u128 {
        self.node.random()
    }

    /// Gives an id to each request that lacks one.
    pub(in crate::service) async fn identify(
        &self,
        requests: &mut [Prepared],
        deadline: Instant,
    ) -> Result<(), Error> {
        if !requests.iter().any(lacks_id) {
            return Ok(());
        }
        let times = Box::pin(self.recent_times(deadline)).await?;
        let principal = requests.first().map_or("", |first| Identity::of(&first.request.actor).1.tenant());
        let time_ms = times.for_request_id(&self.node.state(), principal);
        // Consecutive ids share their records on the disk. The cleared bits leave room for counting.
        let first = self.node.random() & !(1 << 127 | 1 << 61);
        for (random, prepared) in (first..).zip(requests.iter_mut().filter(|prepared| lacks_id(prepared))) {
            let mut request = prepared.request.clone();
            request.id = RequestId::made_at(time_ms, random);
            *prepared = request.into();
        }
        Ok(())
    }

    async fn recent_times(&self, deadline: Instant) -> Result<Times, Error> {
        let last = || self.last_times.lock().unwrap_or_else(PoisonError::into_inner);
        let known = last().filter(|(_, told)| told.elapsed() < FRESH);
        if let Some((Times { log, day }, told)) = known {
            let elapsed = u64::try_from(told.elapsed().as_millis()).expect("it is fresh");
            return Ok(Times { log: log + elapsed, day: day + elapsed });
        }
        let times = self.leader_times_by(deadline).await.map_err(|error| match error.kind {
            ErrorKind::Untried => error,
            _ => Error::new(ErrorKind::Untried, format!("it was not tried: {error}")),
        })?;
        *last() = Some((times, Instant::now()));
        Ok(times)
    }
}
