//! Jobs wait suspended. The record divides a Job's holds into slots, and each new pod takes one.
//!
//! | file | subject |
//! |---|---|
//! | `job`, `record`, `api` | the fields of a Job; its grant and slots; changing it |
//! | `mutate`, `defaults`, `draw` | admission of Jobs; what a new Job gets from its namespace and its class; admission of pods |
//! | `snapshot`, `sync`, `resize` | fresh reads; a Job's next step; growing and shrinking its grant |

mod api;
mod defaults;
mod draw;
mod job;
mod mutate;
mod record;
mod resize;
mod snapshot;
mod sync;

pub(super) use self::draw::{Draws, block_job};
pub(crate) use self::job::Job;
pub(crate) use self::mutate::mutate_job;
pub(super) use self::sync::step_job;
