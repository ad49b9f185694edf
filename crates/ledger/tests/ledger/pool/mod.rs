//! Shared pools, beyond their scripts.
//!
//! | file | subject |
//! |---|---|
//! | `model` | loads, admission and victims, computed from the rows alone |
//! | `laws` | the checks of each event and of a queue at rest, with the exact rules of version 14 |
//! | `trial` | runs a script under the laws |
//! | `shrink` | shortens a script that fails |
//! | `cases` | the shrunk scripts of past bugs |
//! | `random` | random trees and commands |
//! | `promises` | the promises of docs/reference/sharing.md, under endless arrivals |
//! | `replay` | the waits of a load, in virtual time |
//! | `kueue` | the cases of Kueue's unit tests |
//! | `fairness` | the shares of backlogged teams over time |
//! | `work` | the work of one entry, counted in allocations |
//! | `backlog` | the same for heartbeats and releases beside jobs of several resources |
//! | `scale` | long queues, the bounds on work, and fairness over time |

/// Fails with the name of a law, and the evidence on a second line.
macro_rules! ensure {
    ($holds:expr, $law:literal, $evidence:expr) => {
        if !$holds {
            return Err(format!("{}\n{:?}", $law, $evidence));
        }
    };
}

mod backlog;
mod cases;
mod fairness;
mod kueue;
mod laws;
mod model;
mod promises;
mod random;
mod replay;
mod scale;
mod shrink;
mod trial;
mod work;

use quorate_ledger::{Name, Path, ResourceId, ScopeId, State};

use super::driver::Ledger;

type Checked<T = ()> = Result<T, String>;

const RESOURCES: [&str; 2] = ["gpu", "cpu"];

fn ledger(version: u32, decimals: u8) -> Ledger {
    let mut ledger = Ledger::at(version);
    for name in RESOURCES {
        ledger.grant(&format!("resource {name} unit=unit decimals={decimals} kind=capacity"));
    }
    ledger
}

fn scope_id(state: &State, path: &str) -> ScopeId {
    state.scope_at(&Path::parse(path).unwrap()).unwrap().id
}

fn resource_id(state: &State, name: &str) -> ResourceId {
    state.resource_id(&Name::parse(name).unwrap()).unwrap()
}
