//! The request id of a verb, and the times that count from it. The clock of this machine may be wrong.

use quorate_client::{Client, ClientError, request_time_ms, v1};
use quorate_describe::{span_text, utc};
use quorate_proto::tables::HasKey;
use uuid::Uuid;

use super::context::Context;
use super::failure::Failure;
use crate::args::times::Moment;

/// Log time may be this far ahead of the time of day through ordinary clock skew.
const SKEW_MS: u64 = 60_000;

impl Context<'_> {
    /// Sends the command of the verb: under its id if that is settled, and else under one that the cluster accepts.
    pub(crate) async fn send<M: Clone + HasKey, T>(
        &self,
        mut message: M,
        send: impl AsyncFn(&Client, Uuid, M) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        if let Some(key) = self.key.as_ref().filter(|_| message.key_mut().is_empty()) {
            message.key_mut().clone_from(key);
        }
        if self.is_id_settled {
            return send(&self.client, self.request_id, message).await;
        }
        self.client.with_new_id(|id| send(&self.client, id, message.clone())).await
    }

    /// The id, for a command that is derived from it and so cannot have another later.
    pub(crate) async fn settle_request_id(&mut self) -> Result<Uuid, ClientError> {
        if !self.is_id_settled {
            self.request_id = self.client.new_request_id().await?;
            self.is_id_settled = true;
        }
        Ok(self.request_id)
    }

    /// A time in a command; 0 for none. One like "+2h" counts from the time in the request id, so that a repeat is the
    /// same command.
    pub(crate) async fn log_time_of(&mut self, moment: Option<Moment>) -> Result<u64, Failure> {
        match moment {
            None => Ok(0),
            Some(Moment::At(ms)) => Ok(ms),
            Some(moment @ Moment::In(_)) => {
                if !self.is_id_settled {
                    self.check_now_is_unambiguous().await?;
                }
                Ok(moment.ms(request_time_ms(self.settle_request_id().await?)))
            }
        }
    }

    /// How far from now a time was given, for a command with a key; else 0. A repeat is compared by this.
    pub(crate) fn distance_of(&self, moment: Option<Moment>) -> u64 {
        match moment {
            Some(Moment::In(ms)) if self.key.is_some() => ms,
            _ => 0,
        }
    }

    /// A time of a command in words. That of a repeat under a key was counted from its first attempt.
    pub(crate) fn time_text(&self, moment: Option<Moment>, ms: u64, replayed: bool) -> String {
        match self.distance_of(moment) {
            distance @ 1.. if replayed => format!("{} after the first attempt", span_text(distance)),
            _ => utc(ms),
        }
    }

    /// While log time is ahead, "+2h" may be past already, and a change meant for later would be made at once.
    async fn check_now_is_unambiguous(&self) -> Result<(), Failure> {
        let time = self.client.get_time(v1::GetTimeRequest {}).await?;
        match time.log_time_ms.saturating_sub(time.time_of_day_ms) {
            0..=SKEW_MS => Ok(()),
            ahead => Err(Failure::Usage(format!(
                "log time is {} ahead of the clocks, so a time from now is ambiguous: give it in UTC, as a log time; \
                 that is now {}",
                span_text(ahead),
                utc(time.log_time_ms)
            ))),
        }
    }
}
