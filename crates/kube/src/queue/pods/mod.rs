//! Pods wait behind a scheduling gate. The record divides a gang into *batches* that start together, each with a hold.
//!
//! | file | subject |
//! |---|---|
//! | `gate`, `record` | adding and guarding the gate; the batches |
//! | `snapshot`, `plan`, `sync` | fresh reads; the next state of the record; making holds and pods follow it |
//! | `owner`, `outage` | suspending and resuming the top owner; replacements under `--fail open` |

mod gate;
mod outage;
mod owner;
mod plan;
mod record;
mod snapshot;
mod sync;

pub(super) use self::gate::guard_gate;
pub(crate) use self::gate::mutate_pod;
pub(super) use self::sync::step_pods;
