//! The work of a heartbeat and of a release beside a backlog of jobs with several resources, counted in allocations.

use quorate_ledger::value::version::NEWEST;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{Ledger, ledger};

const TEAMS: u64 = 20;
const CALLS: u32 = 20;

/// A full pool with prices. GPUs are contended, and each team has idle guarantees of CPUs and memory.
fn backlog(waiters: u64, budget: &str, terms: &str) -> Ledger {
    let (mut ledger, mut rng) = (ledger(NEWEST, 0), SmallRng::seed_from_u64(1));
    ledger.grant("resource mem unit=GB decimals=0 kind=capacity");
    let shares = [("gpu", 96), ("cpu", 2000), ("mem", 16000)];
    for (resource, share) in shares {
        ledger.grant(&format!("quota acme {resource} {}", share * TEAMS));
        ledger.grant(&format!("price {resource} 0.01 per_hour"));
    }
    for team in 0..TEAMS {
        ledger.grant(&format!("scope acme/t{team}"));
        for (resource, share) in shares {
            ledger.grant(&format!("quota acme/t{team} {resource} inherit guarantee={share}"));
        }
        ledger.grant(&format!("quota acme/t{team} cost_usd 1000000 period=month"));
        let job =
            format!("reserve acme/t{team}@gpu=4 acme/t{team}@cpu=32 acme/t{team}@mem=256 ttl=1h {terms}");
        ledger.repeat(24, &job);
    }
    ledger.grant(&format!("quota acme/t0 cost_usd {budget} period=month"));
    let jobs = (0..waiters).map(|number| {
        let (team, gpus) = (format!("acme/t{}", number % TEAMS), 1 << rng.random_range(0..4));
        let [cpus, mem] = [16, 128].map(|most| gpus * rng.random_range(1..=most));
        ledger.command(&format!(
            "reserve {team}@gpu={gpus} {team}@cpu={cpus} {team}@mem={mem} ttl=1h wait=9d {terms}"
        ))
    });
    let outcomes = ledger.decide(jobs.collect());
    assert!(outcomes.iter().all(|outcome| outcome.verdict.is_ok()));
    // Beyond the backfill window.
    ledger.now += 600_000;
    ledger.rest();
    ledger
}

/// For one call. The jobs of all teams take turns.
fn work(ledger: &mut Ledger, command: fn(u64) -> String) -> u64 {
    let holds: Vec<_> =
        ledger.state.live_holds_from(0).map(|hold| hold.id).step_by(23).take(CALLS as usize).collect();
    #[expect(clippy::disallowed_methods, reason = "the time is printed, not asserted")]
    let (waiting, begun) = (ledger.state.waiters_from(0).count(), std::time::Instant::now());
    let work = allocation_counter::measure(|| {
        for hold in holds {
            ledger.now += 25;
            ledger.grant(&command(hold));
        }
    });
    let granted = waiting - ledger.state.waiters_from(0).count();
    let allocations = work.count_total / u64::from(CALLS);
    println!(
        "{waiting} waiters, {granted} granted: {:?} and {allocations} for `{}`",
        begun.elapsed() / CALLS,
        command(0)
    );
    allocations
}

fn check(waiters: [u64; 2]) {
    for (budget, terms) in [("1000000", "for=8h"), ("1000000", "preemptible"), ("700", "preemptible for=8h")]
    {
        println!("{budget} {terms}");
        let [none, few, many] = [0, waiters[0], waiters[1]].map(|waiters| {
            let ledger = &mut backlog(waiters, budget, terms);
            let releases = work(ledger, |hold| format!("release {hold}"));
            (work(ledger, |hold| format!("renew {hold} 1h")), releases)
        });
        assert!(many.0 * 5 <= none.0 * 6, "renewals, {terms}: {none:?} {many:?}");
        assert!(many.1 <= 2 * few.1, "releases, {terms}: {few:?} {many:?}");
    }
}

#[test]
fn a_backlog_adds_no_work_to_a_heartbeat_and_a_longer_one_little_to_a_release() {
    check([400, 2000]);
}

#[test]
#[ignore = "slow"]
fn the_same_holds_beside_10_000_waiters() {
    check([1000, 10_000]);
}
