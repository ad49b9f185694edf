//! Jobs wait suspended. The record divides a Job's holds into slots, and each new pod takes one.
//!
//! | file | subject |
//! |---|---|
//! | `job`, `record`, `api` | the fields of a Job; its grant and slots; changing it |
//! | `mutate`, `draw` | admission of Jobs; admission of their pods |
//! | `sync`, `resize` | a Job's next step; growing and shrinking its grant |

mod api;
mod draw;
mod job;
mod mutate;
mod record;
mod resize;
mod sync;

pub(super) use self::draw::Draws;
pub(crate) use self::job::Job;
pub(crate) use self::mutate::mutate_job;
pub(super) use self::sync::step_job;
