//! Replays a load through the ledger in virtual time, and reports the waits.
//!
//! `QUORATE_LOAD` names a CSV file of `arrival,team,gpus,length`, in minutes, to replay in the same pool.

use std::collections::{BTreeMap, VecDeque};

use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{HoldId, LogTime};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{Ledger, ledger};
use crate::driver::MINUTE_MS;
use crate::print::BEGIN_MS;

const GUARANTEES: [(&str, u32); 4] = [("a", 26), ("b", 16), ("c", 4), ("d", 2)];
const LARGE: u64 = 8;

/// A job of this length only fills the pool, and is not measured.
const ENDLESS: u64 = 1 << 30;

#[derive(Clone)]
struct Job {
    arrival: LogTime,
    team: String,
    gpus: u64,
    left_ms: u64,
    waited_ms: u64,
}

impl Job {
    fn new(arrival: u64, team: &str, gpus: u64, length: u64) -> Self {
        Self {
            arrival: BEGIN_MS + arrival * MINUTE_MS,
            team: team.into(),
            gpus,
            left_ms: length * MINUTE_MS,
            waited_ms: 0,
        }
    }

    fn is_measured(&self) -> bool {
        self.left_ms < ENDLESS * MINUTE_MS / 2
    }
}

/// Three days of small jobs, beside a large one that waits twice a day for the end of a long one.
fn load() -> Vec<Job> {
    let mut rng = SmallRng::seed_from_u64(1);
    let mut jobs = vec![Job::new(0, "a", 26, ENDLESS), Job::new(0, "b", 14, ENDLESS)];
    for minute in (0..3 * 24 * 60).step_by(10) {
        match minute % (12 * 60) {
            0 => jobs.push(Job::new(minute, "b", 2, 6 * 60)),
            60 => jobs.push(Job::new(minute, "a", LARGE, 30)),
            _ => {}
        }
        jobs.push(Job::new(minute, "a", 1, rng.random_range(10..=50)));
    }
    jobs
}

fn pool(version: u32) -> Ledger {
    let mut ledger = ledger(version, 0);
    ledger.grant("settings backfill_window=0s");
    ledger.grant("quota acme gpu 48 notice=5m");
    for (team, guarantee) in GUARANTEES {
        ledger.grant(&format!("scope acme/{team}"));
        ledger.grant(&format!("quota acme/{team} gpu inherit guarantee={guarantee}"));
    }
    ledger
}

/// Victims keep their progress, and queue again.
fn replay(mut ledger: Ledger, mut arrivals: VecDeque<Job>) -> Vec<Job> {
    let (mut active, mut done) = (BTreeMap::<HoldId, Job>::new(), Vec::new());
    while !arrivals.is_empty() || active.values().any(Job::is_measured) {
        let running = active.iter().filter(|(id, _)| ledger.state.live_hold(**id).is_some());
        let ends = running.map(|(_, job)| ledger.now + job.left_ms);
        let next =
            ends.chain(arrivals.front().map(|job| job.arrival)).chain(ledger.state.next_deadline()).min();
        let elapsed = next.unwrap().saturating_sub(ledger.now);
        for (id, job) in &mut active {
            match ledger.state.live_hold(*id) {
                Some(_) => job.left_ms -= elapsed,
                None => job.waited_ms += elapsed,
            }
        }
        ledger.now += elapsed;
        let ended: Vec<_> = active.extract_if(.., |_, job| job.left_ms == 0).collect();
        ledger.decide(ended.iter().map(|(id, _)| ledger.command(&format!("release {id}"))).collect());
        done.extend(ended.into_iter().map(|(_, job)| job));
        active
            .extract_if(.., |id, _| ledger.state.lines_named(*id).is_none())
            .for_each(|(_, job)| arrivals.push_front(job));
        while let Some(job) = arrivals.pop_front_if(|job| job.arrival <= ledger.now) {
            active.insert(
                ledger.grant(&format!("reserve acme/{}@gpu={} preemptible wait=3650d", job.team, job.gpus)),
                job,
            );
        }
    }
    done
}

/// At version 14 and the newest: of all jobs and of the large ones, in minutes.
fn mean_waits(jobs: &[Job]) -> [[f64; 2]; 2] {
    [14, NEWEST].map(|version| {
        let done = replay(pool(version), jobs.iter().cloned().collect());
        let means = [0, LARGE].map(|least| {
            let waits: Vec<_> =
                done.iter().filter(|job| job.gpus >= least).map(|job| job.waited_ms).collect();
            waits.iter().sum::<u64>() as f64 / (waits.len() as u64 * MINUTE_MS) as f64
        });
        println!(
            "version {version}: {} jobs wait {:.1} min, the large ones {:.1} min",
            done.len(),
            means[0],
            means[1]
        );
        means
    })
}

#[test]
fn guests_cut_the_mean_wait_to_a_tenth_and_hardly_delay_large_jobs() {
    let [old, new] = mean_waits(&load());
    assert!(new[0] <= 0.1 * old[0] && new[1] <= 1.1 * old[1], "{old:?} {new:?}");
}

#[test]
#[ignore = "needs QUORATE_LOAD"]
fn on_demand_replay_of_a_file() {
    let text = std::fs::read_to_string(std::env::var("QUORATE_LOAD").expect("QUORATE_LOAD")).unwrap();
    let job = |line: &str| {
        let [arrival, team, gpus, length] = line.split(',').map(str::trim).collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Job::new(arrival.parse().ok()?, team, gpus.parse().ok()?, length.parse().ok()?))
    };
    let rows = text.lines().skip(1).filter(|line| !line.trim().is_empty());
    let mut jobs: Vec<_> = rows.map(|line| job(line).unwrap_or_else(|| panic!("no job: {line}"))).collect();
    jobs.sort_by_key(|job| job.arrival);
    assert!(mean_waits(&jobs)[1][0].is_finite(), "the file has no jobs");
}
