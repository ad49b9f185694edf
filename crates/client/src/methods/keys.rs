//! Reads by idempotency key, and by the name of a hold.

use super::call;
use crate::retry::Repeat;
use crate::{Client, ClientError, v1};

impl Client {
    /// The hold that was reserved with an idempotency key: live, or closed within the key's window.
    pub async fn get_hold_by_key(&self, hold_key: &str) -> Result<v1::GetHoldResponse, ClientError> {
        let message =
            v1::GetHoldRequest { hold_key: hold_key.to_owned(), read: self.read(), ..Default::default() };
        call!(self, Repeat::Read, query.get_hold, message)
    }

    /// The live hold or waiter that has a name in a scope.
    pub async fn get_hold_by_name(
        &self,
        scope: &str,
        name: &str,
    ) -> Result<v1::GetHoldResponse, ClientError> {
        let (hold_scope, hold_name) = (scope.to_owned(), name.to_owned());
        let message = v1::GetHoldRequest { hold_scope, hold_name, read: self.read(), ..Default::default() };
        call!(self, Repeat::Read, query.get_hold, message)
    }
}
