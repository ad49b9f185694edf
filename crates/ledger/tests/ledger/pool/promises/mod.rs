//! The promises of docs/reference/sharing.md, under endless arrivals and a tenant that tries for more.
//!
//! `QUORATE_POOL_SEED` sets the first seed, and `QUORATE_POOL_TREES` the number of runs.

mod judge;
pub mod trial;
mod view;
mod world;

use self::trial::Trial;
use self::world::World;
use super::Checked;
use super::laws::Tally;

/// Every so many runs are repeated with a resource that is never contended.
const TWIN_EVERY: u64 = 4;

fn run(world: &mut World, seed: u64) -> Checked {
    world.run()?;
    if seed.is_multiple_of(TWIN_EVERY) { world.trial.check_twin() } else { Ok(()) }
}

fn search(seeds: impl Iterator<Item = u64>) -> Tally {
    let mut tally = Tally::new();
    for seed in seeds {
        let mut world = World::new(seed);
        if let Err(failure) = run(&mut world, seed) {
            println!("{}\nQUORATE_POOL_SEED={seed} breaks: {failure}", world.report());
            // A promise about "eventually" needs endless arrivals, which no script has.
            let can_replay = Trial::replay(true, &world.trial.steps).is_some();
            let script = can_replay.then(|| world.trial.shrink(failure).steps.join("\n"));
            panic!("QUORATE_POOL_SEED={seed}\n{}", script.unwrap_or_default());
        }
        world
            .trial
            .judge
            .tally
            .iter()
            .for_each(|(situation, count)| *tally.entry(situation).or_default() += count);
    }
    tally
}

/// `scripts/check.sh ledger-promises` sets 5,000 runs.
#[test]
fn the_promises_hold() {
    let usual = 100;
    let setting = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let (first, runs) =
        (setting("QUORATE_POOL_SEED").unwrap_or(0), setting("QUORATE_POOL_TREES").unwrap_or(usual));
    let tally = search(first..first + runs);
    println!("{tally:?}");
    assert!(runs < usual || tally.len() == 12, "{tally:?}");
}

/// A promise about "eventually" has no script. In this run, a team's share of one GPU type keeps it behind in another.
#[test]
fn a_team_that_fills_one_resource_does_not_starve_in_another() {
    search([270_256].into_iter());
}

#[test]
fn a_head_does_not_starve_in_an_unsafe_alternative() {
    search([270_266].into_iter());
}
