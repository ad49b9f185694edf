//! The webhooks. They only take room, and only for a time, since the request may still fail: the controller commits.
//!
//! | file | subject |
//! |---|---|
//! | `webhook`, `review` | the HTTPS server; the request and the response of an `AdmissionReview` |
//! | `validate`, `claims` | `/validate`, which decides; its checks of device claims |
//! | `reserve`, `reclaim` | the reservation of an admitted object; standbys for a denied pod |
//! | `mutate`, `place` | `/mutate`, which queues workloads; `/place`, which chooses a GPU type |
//! | `workload` | `/warn`, which tells the author of a workload what its pods will meet |
//! | `uncounted`, `requests`, `labels` | devices that no quota counts; missing requests; warnings of ignored labels |
//! | `namespaces`, `submitter` | the scope of a namespace; `/stamp`, which names the user within it |

pub(crate) mod claims;
pub(crate) mod labels;
pub(crate) mod mutate;
pub(crate) mod namespaces;
pub(crate) mod place;
pub(crate) mod reclaim;
mod requests;
pub(crate) mod reserve;
mod review;
pub(crate) mod submitter;
#[cfg(test)]
mod tests;
pub(crate) mod uncounted;
pub(crate) mod validate;
pub(crate) mod webhook;
pub(crate) mod workload;
