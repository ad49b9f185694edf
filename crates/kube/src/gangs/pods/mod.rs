//! Pods wait behind a scheduling gate. The record divides a gang into *batches* that start together, each with a hold.
//!
//! | file | subject |
//! |---|---|
//! | `gate`, `record` | adding and guarding the gate; the batches |
//! | `snapshot`, `plan`, `sync` | fresh reads; the next state of the record; making holds and pods follow it |
//! | `owner` | suspending and resuming the top owner |

mod gate;
mod owner;
mod plan;
mod record;
mod snapshot;
mod sync;

pub(super) use self::gate::mutate;
