//! Access to the API server: credentials, reads and watches, and the cache of watched objects. It knows nothing of
//! the ledger. Start with `client`.

pub(crate) mod cache;
pub(crate) mod client;
pub(crate) mod kubeconfig;
pub(crate) mod permissions;
pub(crate) mod raw;
#[cfg(test)]
mod tests;
pub(crate) mod transport;
pub(crate) mod watch;
