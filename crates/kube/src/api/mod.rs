pub(crate) mod cache;
pub(crate) mod client;
pub(crate) mod kubeconfig;
pub(crate) mod permissions;
pub(crate) mod raw;
pub(crate) mod transport;
