//! The shares of backlogged teams over time.

use std::collections::BTreeMap;

use quorate_ledger::value::version::NEWEST;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::scale::pool;
use crate::driver::MINUTE_MS;

/// The part that `b`, of weight 3, gets of all that it and `a` use. Each keeps jobs of each of its sizes waiting.
fn part_of_b(sizes: [&[u64]; 2], terms: &str) -> f64 {
    let (mut ledger, mut rng) = (pool(NEWEST, 20, &["", "weight=3"]), SmallRng::seed_from_u64(1));
    ledger.grant("patch acme gpu half_life=4h notice=0s");
    let (mut jobs, mut used) = (BTreeMap::<u64, (usize, u64)>::new(), [0u64; 2]);
    for _ in 0..600 {
        ledger.now += 10 * MINUTE_MS;
        for (id, (team, size)) in jobs.clone() {
            used[team] += size * u64::from(ledger.is_granted(id));
            if ledger.is_granted(id) && rng.random_ratio(1, 4) {
                ledger.ask(&format!("release {id}"));
            }
        }
        jobs.retain(|id, _| ledger.state.lines_named(*id).is_some());
        for kind @ (team, size) in (0..2).flat_map(|team| sizes[team].iter().map(move |size| (team, *size))) {
            while jobs.iter().filter(|(id, it)| **it == kind && ledger.state.waiter(**id).is_some()).count()
                < 2 + 8 / size as usize
            {
                let priority = 1 - team;
                let line = format!(
                    "reserve acme/{}@gpu={size} priority={priority} wait=99d {terms}",
                    ["a", "b"][team]
                );
                jobs.insert(ledger.grant(&line), kind);
            }
        }
    }
    used[1] as f64 / (used[0] + used[1]) as f64
}

#[test]
fn backlogged_teams_borrow_by_weight_whatever_their_sizes_and_priorities() {
    let sizes: [[&[u64]; 2]; 6] =
        [[&[20], &[20]], [&[8], &[8]], [&[1], &[8]], [&[8], &[1]], [&[1, 8], &[1, 8]], [&[1, 8], &[8]]];
    let parts = ["preemptible", ""].map(|terms| sizes.map(|sizes| part_of_b(sizes, terms)));
    assert!(parts.iter().flatten().all(|part| (0.67..0.83).contains(part)), "{parts:.2?}");
}
