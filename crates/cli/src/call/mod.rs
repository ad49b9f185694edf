//! The parts of a call that verbs share: credentials, request ids, pages, previews and failures.

pub(crate) mod advice;
pub(crate) mod claim;
pub(crate) mod context;
pub(crate) mod contexts;
pub(crate) mod credentials;
pub(crate) mod event_source;
pub(crate) mod failure;
pub(crate) mod lookup;
pub(crate) mod pages;
pub(crate) mod preview;
pub(crate) mod read;
pub(crate) mod request;
pub(crate) mod secret_file;
pub(crate) mod spelling;
