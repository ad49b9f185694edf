//! Request ids for a client whose own clock is wrong: their time is taken from the cluster.
//!
//! An id is replaced only if it was made here, for this call, and the call is known to have had no effect. An id that
//! the caller gave may have been sent before, or may be sent again, and so is never replaced.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::identity::{new_request_id, request_id_at};
use super::v1::rejection::Reason;
use super::{Client, ClientError, v1};

/// How long an answer about the time is used: the clocks of the nodes may be corrected, too.
const FRESH: Duration = Duration::from_secs(60);

/// How many ids one command may have in turn. The second can be refused when the time changes just then.
const IDS: usize = 3;

/// What the cluster last said about the time, and when.
#[derive(Debug, Default)]
pub(super) struct ClusterTime(Mutex<Option<(v1::GetTimeResponse, Instant)>>);

impl ClusterTime {
    /// A new id, unless nothing fresh is known.
    fn request_id(&self) -> Option<Uuid> {
        let (time, told) = (*self.0.lock().expect("nothing panics while it holds the time"))?;
        let elapsed = Some(told.elapsed()).filter(|elapsed| *elapsed < FRESH)?;
        let day = time.time_of_day_ms.saturating_add(u64::try_from(elapsed.as_millis()).ok()?);
        Some(request_id_at(day.max(time.request_time_ms)))
    }

    fn note(&self, time: v1::GetTimeResponse) {
        *self.0.lock().expect("nothing panics while it holds the time") = Some((time, Instant::now()));
    }
}

impl Client {
    /// Sends one command under a new request id, whatever the clock of this machine says.
    ///
    /// The id is made without asking anybody. If the cluster refuses it as too old or too new, and no attempt can have
    /// taken effect, the cluster is asked for the time and `send` is called again with another. An id whose outcome is
    /// unknown is never replaced: it comes back in [`ClientError::Unknown`], to repeat the command under.
    ///
    /// `send` must make one call and return its result. For an id that is stored before it is sent, and for the commands
    /// of a stream or a batch that is not atomic, use [`Client::new_request_id`].
    ///
    /// ```no_run
    /// # use quorate_client::{Client, ClientError, v1};
    /// # async fn example(client: Client, message: v1::ReserveRequest) -> Result<(), ClientError> {
    /// let granted = client.with_new_id(|id| client.reserve(id, message.clone())).await?;
    /// # Ok(()) }
    /// ```
    pub async fn with_new_id<T, F>(&self, mut send: impl FnMut(Uuid) -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let mut id = self.inner.time.request_id().unwrap_or_else(new_request_id);
        for _ in 1..IDS {
            match send(id).await {
                Err(error) if refuses_time_of_id(&error) => id = self.ask_for_request_id().await?,
                result => return result,
            }
        }
        send(id).await
    }

    /// A new request id with the time of the cluster, which is asked for it at most once a minute.
    pub async fn new_request_id(&self) -> Result<Uuid, ClientError> {
        match self.inner.time.request_id() {
            Some(id) => Ok(id),
            None => self.ask_for_request_id().await,
        }
    }

    async fn ask_for_request_id(&self) -> Result<Uuid, ClientError> {
        let time = self.get_time(v1::GetTimeRequest {}).await?;
        self.inner.time.note(time);
        Ok(request_id_at(time.request_time_ms))
    }
}

/// After an attempt that may have taken effect, the same refusal is reported as an unknown outcome instead.
fn refuses_time_of_id(error: &ClientError) -> bool {
    let ClientError::Rejected { rejection: Some(rejection), .. } = error else { return false };
    match &rejection.reason {
        Some(Reason::RequestIdExpired(_)) => true,
        Some(Reason::Malformed(malformed)) => malformed.field == "request_id",
        _ => false,
    }
}
