//! The promises of docs/reference/sharing.md, under endless arrivals and a tenant that tries for more.
//!
//! `QUORATE_POOL_SEED` sets the first seed, and `QUORATE_POOL_TREES` the number of runs.

mod judge;
mod view;
mod world;

use quorate_ledger::value::version::NEWEST;

use self::world::World;
use super::laws::Tally;
use super::{Checked, ledger};

/// Every so many runs are repeated with a resource that is never contended.
const TWIN_EVERY: u64 = 4;

fn run(world: &mut World, seed: u64) -> Checked {
    world.run()?;
    if !seed.is_multiple_of(TWIN_EVERY) {
        return Ok(());
    }
    let mut twin = World::new(&ledger(NEWEST, 0).state, seed, true);
    twin.run()?;
    if world.judge.trace != twin.judge.trace {
        println!("{}", world.rewind_to_difference(&mut twin));
    }
    let (trace, other) = (&world.judge.trace, &twin.judge.trace);
    ensure!(
        trace == other,
        "2. a resource that is never contended changes nothing",
        trace.iter().zip(other).find(|it| it.0 != it.1)
    );
    Ok(())
}

fn search(seeds: impl Iterator<Item = u64>) -> Tally {
    let mut tally = Tally::new();
    for seed in seeds {
        let mut world = World::new(&ledger(NEWEST, 0).state, seed, false);
        if let Err(failure) = run(&mut world, seed) {
            panic!("{}\nQUORATE_POOL_SEED={seed} breaks: {failure}", world.report());
        }
        world.judge.tally.iter().for_each(|(situation, count)| *tally.entry(situation).or_default() += count);
    }
    tally
}

fn check_runs(usual: u64) {
    let setting = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let (first, runs) =
        (setting("QUORATE_POOL_SEED").unwrap_or(0), setting("QUORATE_POOL_TREES").unwrap_or(usual));
    let tally = search(first..first + runs);
    println!("{tally:?}");
    assert!(runs < usual || tally.len() == 10, "{tally:?}");
}

#[test]
fn the_promises_hold() {
    check_runs(100);
}

/// A head appointed through an idle resource; a guarantee that is unlent just before a booking opens; use that
/// was remembered only beside a guarantee; a renewal that only a later booking denies; a lasting guest; a
/// sub-team whose parent borrows a second resource; a draw just before another booking opens.
#[test]
fn the_promises_hold_in_rare_runs() {
    search([152, 447, 636, 8243, 550_370, 554_630, 703_930].into_iter());
}

#[test]
#[ignore = "takes minutes"]
fn the_promises_hold_in_5_000_runs() {
    check_runs(5_000);
}
