//! Deterministic simulation: the server of production on simulated time, network and disks, under
//! faults that follow from a seed.
//!
//! | file | subject |
//! |---|---|
//! | `sweep` | many seeds, each in a process of its own, and what they have met together |
//! | `run` | one run from its beginning to its end |
//! | `shape` | what differs between runs |
//! | `cluster`, `net` | the nodes, and what they take for the outside world |
//! | `faults/` | what goes wrong, and when |
//! | `scenarios/` | runs that are kept |
//! | `operator`, `repeats` | who changes members and has projections made anew; messages that arrive once more |
//! | `quotas`, `workload` | what clients do, whose quotas are counted once more |
//! | `archive` | who keeps all events, and lets the cluster let go of old ones |
//! | `small` | small histories of one quota |
//! | `zoo`, `fair` | every other command; those about spending, periods, rates, prices and bookings |
//! | `garden` | the commands that make rules, autoscaling and alerts act |
//! | `gateway` | actual use, caps, credits and prices by label |
//! | `pool` | guarantees, the queue and reclaim |
//! | `tenants` | who works with API keys, while grants and tokens come and go |
//! | `flood` | denials that are counted exactly |
//! | `check/` | what must hold of what was decided |
//! | `deadlines/` | what must hold of time |
//! | `wrong_majority` | a run of its own: most clocks are wrong, and then right |
//! | `watchers` | who watches events as they come, and must miss none |
//! | `reads/` | what readers ask, and what must hold of what they are told |
//! | `parts` | what is done in parts: all of it or what was asked for, and no more |
//! | `usage`, `views` | what was taken over time; what else is made of the events |
//! | `wall` | the clocks of the machine, stopped |
//! | `trace` | everything that happened, as text |
//!
//! `README.md` beside this file is the manual, and `scripts/sim.sh` runs as many seeds as one likes, or
//! shows one again. Each runs in a process of its own, because some of what libraries draw is drawn once
//! per process.

mod archive;
mod check;
mod cluster;
mod deadlines;
mod fair;
mod faults;
mod flood;
mod garden;
mod gateway;
mod net;
mod operator;
mod parts;
mod pool;
mod quotas;
mod reads;
mod repeats;
mod run;
mod scenarios;
mod shape;
mod small;
mod sweep;
mod tenants;
mod trace;
mod usage;
mod views;
mod wall;
mod watchers;
#[path = "../watching/mod.rs"]
mod watching;
mod workload;
mod wrong_majority;
mod zoo;

use std::collections::BTreeSet;

use scenarios::Scenario;
use shape::Shape;
use sweep::{SCENARIO, SEED, Sweep};

/// A run makes and drops messages more than anything else: it takes less time than the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How many seeds the first test runs, from 0 on, and the second. `scripts/check.sh sim` runs many more.
const SEEDS: u64 = 8;
const REPEATED: u64 = 2;

#[tokio::test]
#[ignore = "slow"]
async fn whatever_goes_wrong_no_answer_is_lost_and_all_nodes_agree() {
    let sweep = Sweep::run(0, SEEDS, 0, |_| false).await;
    sweep.check().unwrap_or_else(|problem| panic!("{problem}"));
}

#[tokio::test]
#[ignore = "slow"]
async fn every_scenario_that_is_kept_passes() {
    for Scenario { name, about, .. } in scenarios::ALL {
        let summary = sweep::scenario(name).await;
        let summary =
            summary.unwrap_or_else(|problem| panic!("{name}: {problem}\nit is about this: {about}"));
        assert!(summary.ends_with("missed="), "{name} has not met all of its faults: {summary}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_same_seed_gives_the_same_trace() {
    let mut traces = BTreeSet::new();
    let dir = tempfile::tempdir().expect("a folder can be made");
    for seed in 0..REPEATED {
        let trace = dir.path().join(seed.to_string());
        sweep::twice(seed, &trace).await.unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
        traces.insert(std::fs::read_to_string(trace).expect("the trace was written"));
    }
    assert_eq!(traces.len() as u64, REPEATED, "different seeds give the same trace");
}

/// As many seeds as the environment says; `scripts/sim.sh` sets it. By itself it has nothing to do.
#[tokio::test]
async fn the_sweep_of_the_environment() {
    if let Some(plan) = sweep::Plan::of_the_environment() {
        plan.carry_out().await.unwrap_or_else(|problem| panic!("{problem}"));
    }
}

/// One seed or scenario, chosen by the environment as the other tests do; by itself it runs one more seed.
#[test]
fn the_seed_of_the_environment() {
    if !cfg!(tokio_unstable) {
        panic!(
            "a seed needs --cfg tokio_unstable to be repeatable: add it to RUSTFLAGS, or use scripts/sim.sh"
        );
    }
    let seed = std::env::var(SEED).ok().map(|seed| seed.parse().expect("the seed is a number"));
    let (seed, shape) = match std::env::var(SCENARIO) {
        Ok(name) => {
            let scenario = Scenario::named(&name);
            scenario.unwrap_or_else(|| panic!("there is no scenario {name:?}")).shape(seed)
        }
        Err(_) => {
            let seed = seed.unwrap_or(SEEDS);
            (seed, Shape::of(seed))
        }
    };
    let result = run::run(seed, &shape);
    let trace = trace::take();
    if let Some(path) = trace::wanted_at() {
        std::fs::write(&path, trace).unwrap_or_else(|error| panic!("write the trace to {path}: {error}"));
    }
    match result {
        Ok(summary) => println!("{summary}"),
        Err(problem) => panic!("{problem}"),
    }
}
