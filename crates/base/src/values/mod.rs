//! Values as people write them: one parser per kind, shared by the command line, files and the API.
//!
//! | file | subject |
//! |---|---|
//! | `quota_id` | the id of a quota in URLs |
//! | `quantity` | amounts: `750m`, `3Gi`, `16GB`, `1e3`, and their exact conversion |
//! | `unit` | what a suffix means for a resource's unit |
//! | `kubernetes` | resource names and quantities of Kubernetes |
//! | `time` | points in time: RFC 3339, or a date |
//! | `duration` | lengths of time: `1h30m`, `PT1H` |
//!
//! Knows nothing of flags, messages or the ledger. An error states the cause; the caller names the field.

pub mod duration;
pub mod kubernetes;
pub mod quantity;
pub mod quota_id;
pub mod time;
mod unit;
