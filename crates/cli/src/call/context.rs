//! The client, request id and output that a verb runs with.

use quorate_client::{Client, new_request_id, request_time_ms};
use uuid::Uuid;

use crate::render::output::Output;

/// What a verb needs besides its own arguments.
pub(crate) struct Context<'a> {
    pub(crate) client: Client,
    /// Given, or made for this command.
    pub(crate) request_id: Uuid,
    /// Whether the command is bound to that id. Otherwise `send` makes its own.
    pub(crate) is_id_settled: bool,
    /// The idempotency key, which `send` adds to the command.
    pub(crate) key: Option<String>,
    pub(crate) output: &'a mut Output,
    /// To be asked for advice if the verb ends in a denial.
    pub(crate) questions: Vec<quorate_client::v1::GetStandingRequest>,
}

impl Context<'_> {
    /// Now, to tell people how far away a time is.
    pub(crate) fn now_ms(&self) -> u64 {
        now_ms()
    }
}

/// Now, by the clock that makes request ids.
pub(crate) fn now_ms() -> u64 {
    request_time_ms(new_request_id())
}
