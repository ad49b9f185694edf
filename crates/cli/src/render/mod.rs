//! Answers as tables, sentences and JSON. Knows neither arguments nor the client.

pub(crate) mod access;
pub(crate) mod automation;
pub(crate) mod charge;
pub(crate) mod event;
pub(crate) mod event_queue;
pub(crate) mod event_time;
pub(crate) mod hold;
pub(crate) mod increase;
pub(crate) mod output;
pub(crate) mod policy;
pub(crate) mod progress;
pub(crate) mod quota;
pub(crate) mod settings;
pub(crate) mod time;
