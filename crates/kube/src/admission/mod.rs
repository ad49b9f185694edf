//! The webhooks. They only take room, and only for a time, since the request may still fail: the controller commits.
//!
//! | file | subject |
//! |---|---|
//! | `webhook`, `review` | the HTTPS server; the request and the response of an `AdmissionReview` |
//! | `validate`, `claims` | `/validate`, which decides; its checks of device claims |
//! | `reserve`, `reclaim` | the reservation of an admitted object; standbys for a denied pod |
//! | `mutate`, `place` | `/mutate`, which queues workloads; `/place`, which chooses a GPU type |
//! | `uncounted`, `labels` | warnings of devices that no quota counts, also for `/warn`; warnings of ignored labels |
//! | `namespaces` | the scope of a namespace |

pub(crate) mod claims;
pub(crate) mod labels;
pub(crate) mod mutate;
pub(crate) mod namespaces;
pub(crate) mod place;
pub(crate) mod reclaim;
pub(crate) mod reserve;
mod review;
#[cfg(test)]
mod tests;
pub(crate) mod uncounted;
pub(crate) mod validate;
pub(crate) mod webhook;
