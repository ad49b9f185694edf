//! Request ids and idempotency keys, under which a command takes effect once.

mod hold_keys;
mod key;
mod key_shares;
mod key_table;
mod own_ids;
mod request;
mod request_shares;

pub(crate) use self::key_shares::TenantTag;
pub(crate) use self::own_ids::*;
pub use self::{hold_keys::*, key::*, key_table::*, request::*};

#[derive(Debug, Clone, Default)]
pub(crate) struct Retries {
    pub(crate) requests: RequestTable,
    pub(crate) keys: KeyTable,
    pub(crate) hold_keys: HoldKeys,
}
