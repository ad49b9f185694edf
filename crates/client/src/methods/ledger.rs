//! Changes of a hold that take their arguments one by one.

use quorate_proto::v1::*;
use uuid::Uuid;

use super::{call, command, command_or_question};
use crate::retry::Repeat;
use crate::{Client, ClientError};

impl Client {
    /// Lets a hold live for `ttl_ms` from log time now.
    pub async fn renew(
        &self,
        request_id: Uuid,
        hold_id: u64,
        ttl_ms: u64,
    ) -> Result<RenewResponse, ClientError> {
        let mut message = RenewRequest { hold_id, ttl_ms, ..Default::default() };
        command!(self, request_id, ledger.renew, message)
    }

    /// Changes how much a hold takes: each line to the amount given, the others stay.
    pub async fn resize(
        &self,
        request_id: Uuid,
        hold_id: u64,
        lines: Vec<HoldAmount>,
    ) -> Result<ResizeResponse, ClientError> {
        let mut message = ResizeRequest { hold_id, lines, ..Default::default() };
        command!(self, request_id, ledger.resize, message)
    }

    /// [`Client::renew`] with the whole message, for its `key` and `hold_key`.
    pub async fn renew_with(
        &self,
        request_id: Uuid,
        mut message: RenewRequest,
    ) -> Result<RenewResponse, ClientError> {
        command_or_question!(self, request_id, ledger.renew, message)
    }

    /// [`Client::resize`] with the whole message, for its `key` and `hold_key`.
    pub async fn resize_with(
        &self,
        request_id: Uuid,
        mut message: ResizeRequest,
    ) -> Result<ResizeResponse, ClientError> {
        command_or_question!(self, request_id, ledger.resize, message)
    }

    /// What [`Client::renew`] would do now. Nothing is done: a read.
    pub async fn preview_renew(&self, hold_id: u64, ttl_ms: u64) -> Result<RenewResponse, ClientError> {
        let message = RenewRequest { hold_id, ttl_ms, validate_only: true, ..Default::default() };
        call!(self, Repeat::Read, ledger.renew, message)
    }

    /// What [`Client::resize`] would do now. Nothing is done: a read.
    pub async fn preview_resize(
        &self,
        hold_id: u64,
        lines: Vec<HoldAmount>,
    ) -> Result<ResizeResponse, ClientError> {
        let message = ResizeRequest { hold_id, lines, validate_only: true, ..Default::default() };
        call!(self, Repeat::Read, ledger.resize, message)
    }
}
