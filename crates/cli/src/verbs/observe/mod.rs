//! The verbs that observe and audit.

pub(crate) mod alert;
pub(crate) mod alert_list;
pub(crate) mod audit;
pub(crate) mod channel;
pub(crate) mod events;
pub(crate) mod insight;
pub(crate) mod report;
pub(crate) mod standing;
pub(crate) mod usage;
pub(crate) mod what_if;
