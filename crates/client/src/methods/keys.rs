//! Reads by idempotency key.

use super::call;
use crate::retry::Repeat;
use crate::{Client, ClientError, v1};

impl Client {
    /// The hold that was reserved with an idempotency key: live, or closed within the key's window.
    pub async fn get_hold_by_key(&self, hold_key: &str) -> Result<v1::GetHoldResponse, ClientError> {
        let message = v1::GetHoldRequest { hold_id: 0, hold_key: hold_key.to_owned(), read: self.read() };
        call!(self, Repeat::Read, query.get_hold, message)
    }
}
