//! Long queues, the bounds on work, and fairness over time.

use std::collections::VecDeque;

use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{HoldId, State};

use super::{Ledger, ledger, scope_id};
use crate::driver::MINUTE_MS;

/// GPUs for the teams a, b and so on, each with its terms.
pub fn pool(version: u32, size: usize, teams: &[&str]) -> Ledger {
    let mut ledger = ledger(version, 0);
    ledger.grant(&format!("quota acme gpu {size}"));
    for (team, terms) in ('a'..).zip(teams) {
        ledger.grant(&format!("scope acme/{team}"));
        ledger.grant(&format!("quota acme/{team} gpu inherit {terms}"));
    }
    ledger
}

impl Ledger {
    pub fn repeat(&mut self, count: usize, line: &str) -> Vec<HoldId> {
        let outcomes = self.decide(vec![self.command(line); count]);
        outcomes.into_iter().map(|outcome| outcome.verdict.map(|_| outcome.revision).unwrap()).collect()
    }

    pub fn is_granted(&self, id: HoldId) -> bool {
        self.state.live_hold(id).is_some()
    }

    /// Ticks until nothing is due, each after a restart, and counts the ticks.
    pub fn rest(&mut self) -> usize {
        let ticks = (0..10).find(|_| {
            self.state = State::from_rows(self.state.rows()).unwrap();
            let is_at_rest = self.state.next_deadline().is_none_or(|due| due > self.now);
            self.decide(Vec::new());
            is_at_rest
        });
        ticks.expect("ticks come to rest")
    }

    pub fn holds_at(&self, path: &str) -> usize {
        let scope = scope_id(&self.state, path);
        self.state.live_holds_from(0).filter(|hold| hold.lines[0].scope == scope).count()
    }
}

/// A full pool with a hold of one GPU, and a waiter for one behind 600 classes that need more.
fn behind_blocked_classes(version: u32) -> (Ledger, HoldId, HoldId) {
    let mut ledger = pool(version, 1000, &[]);
    ledger.grant("reserve acme@gpu=999");
    let hold = ledger.grant("reserve acme@gpu=1");
    for amount in 2..602 {
        ledger.grant(&format!("reserve acme@gpu={amount} wait=1d"));
    }
    let last = ledger.grant("reserve acme@gpu=1 wait=1d");
    assert_eq!(ledger.rest(), 0);
    (ledger, hold, last)
}

#[test]
fn at_version_14_the_cursor_reaches_a_waiter_beyond_the_lookahead() {
    let (mut ledger, hold, last) = behind_blocked_classes(14);
    ledger.grant(&format!("release {hold}"));
    assert!(!ledger.is_granted(last));
    assert_eq!(ledger.rest(), 3);
    assert!(ledger.is_granted(last));
}

#[test]
fn at_version_14_constant_changes_do_not_restart_the_cursor() {
    let (mut ledger, hold, last) = behind_blocked_classes(14);
    ledger.grant(&format!("release {hold}"));
    for weight in 1..=3 {
        ledger.grant(&format!("patch acme gpu weight={weight}"));
    }
    assert!(ledger.is_granted(last));
    ledger.rest();
}

#[test]
fn equal_requests_count_once_in_the_lookahead() {
    for version in [14, NEWEST] {
        let mut ledger = pool(version, 2, &[]);
        let holds = ledger.repeat(2, "reserve acme@gpu=1");
        ledger.repeat(600, "reserve acme@gpu=2 wait=1d");
        let last = ledger.grant("reserve acme@gpu=1 wait=1d");
        ledger.grant(&format!("release {}", holds[0]));
        assert!(ledger.is_granted(last));
    }
}

#[test]
fn a_long_queue_drains_in_order_over_several_entries() {
    for version in [14, NEWEST] {
        let mut ledger = pool(version, 9000, &[]);
        let hold = ledger.grant("reserve acme@gpu=9000");
        let waiters = ledger.repeat(9001, "reserve acme@gpu=1 wait=1d");
        ledger.grant(&format!("release {hold}"));
        assert_eq!(ledger.holds_at("acme"), 8192);
        assert_eq!(ledger.rest(), 1);
        assert_eq!(ledger.state.queue(scope_id(&ledger.state, "acme")), waiters[9000..]);
    }
}

#[test]
fn a_reclaim_of_more_victims_than_one_search_finds_goes_on() {
    for version in [14, NEWEST] {
        for notice in ["notice=0s", "notice=2m"] {
            let mut ledger = pool(version, 1200, &["guarantee=1100", notice]);
            let holds = ledger.repeat(1200, "reserve acme/b@gpu=1 preemptible");
            let claimant = ledger.grant("reserve acme/a@gpu=1100 wait=1d");
            ledger.now += 2 * MINUTE_MS;
            ledger.rest();
            assert_eq!(
                Vec::from_iter(ledger.state.live_holds_from(0).map(|hold| hold.id)),
                [&holds[..100], &[claimant]].concat()
            );
        }
    }
}

#[test]
fn no_such_reclaim_starts_if_forced_holds_have_the_room() {
    for version in [14, NEWEST] {
        let mut ledger = pool(version, 1200, &["guarantee=1100", ""]);
        ledger.repeat(1099, "reserve acme/b@gpu=1 preemptible");
        ledger.grant("reserve acme/b@gpu=101 force");
        ledger.grant("reserve acme/a@gpu=1100 wait=1d");
        ledger.rest();
        assert_eq!(ledger.state.victims().count(), 0);
    }
}

#[test]
fn more_borrowing_scopes_than_one_search_visits_shield_nothing() {
    for version in [14, NEWEST] {
        let mut ledger = pool(version, 4100, &["guarantee=1"]);
        for number in 0..4100 {
            ledger.grant(&format!("scope acme/t{number}"));
            ledger.grant(&format!("scope acme/t{number}/user"));
            ledger.grant(&format!("reserve acme/t{number}/user@gpu=1 preemptible"));
        }
        ledger.grant("reserve acme/a@gpu=1 wait=1d");
        assert_eq!(ledger.state.victims().count(), 1);
    }
}

#[test]
fn at_version_14_each_of_many_claimants_is_granted_when_its_own_victim_ends() {
    let mut ledger = pool(14, 40, &["guarantee=40", ""]);
    let holds = ledger.repeat(40, "reserve acme/b@gpu=1 preemptible");
    let claimants = ledger.repeat(40, "reserve acme/a@gpu=1 wait=1d");
    for (hold, claimant) in holds.iter().zip(claimants.iter().rev()) {
        assert!(!ledger.is_granted(*claimant));
        ledger.grant(&format!("release {hold}"));
        assert!(ledger.is_granted(*claimant));
    }
}

#[test]
fn a_large_request_does_not_starve() {
    for version in [14, NEWEST] {
        for (team, wait) in [("a", "wait=1d"), ("b", "wait=1d"), ("a", ""), ("b", "")] {
            let mut ledger = pool(version, 8, &["", ""]);
            let small = format!("reserve acme/{team}@gpu=1 {wait}");
            ledger.repeat(8, &small);
            let large = ledger.grant("reserve acme/a@gpu=8 wait=1d");
            let minutes = (1..100).find(|_| {
                ledger.now += MINUTE_MS;
                let oldest = ledger.state.live_holds_from(0).next().unwrap().id;
                ledger.grant(&format!("release {oldest}"));
                ledger.decide(vec![ledger.command(&small); 2]);
                ledger.is_granted(large)
            });
            // Four backfills within the window, then eight releases.
            assert_eq!(minutes, Some(12), "beside {small}");
        }
    }
}

#[test]
fn borrowing_converges_to_the_weights() {
    for version in [14, NEWEST] {
        let mut ledger = pool(version, 72, &["guarantee=8", "guarantee=4 weight=2", "weight=3"]);
        let teams = ["acme/a", "acme/b", "acme/c"];
        for team in teams {
            ledger.repeat(300, &format!("reserve {team}@gpu=1 preemptible wait=1d"));
        }
        let mut running = VecDeque::new();
        for round in 0..300 {
            let started: Vec<_> = ledger
                .state
                .live_holds_from(0)
                .map(|hold| hold.id)
                .filter(|id| !running.contains(id))
                .collect();
            running.extend(started);
            ledger.grant(&format!("release {}", running.pop_front().unwrap()));
            if round >= 72 {
                assert_eq!(teams.map(|team| ledger.holds_at(team)), [8 + 10, 4 + 20, 30], "round {round}");
            }
        }
    }
}

#[test]
fn the_booked_windows_of_a_pool_are_bounded() {
    for version in [14, NEWEST] {
        let mut ledger = pool(version, 200, &["guarantee=100"]);
        ledger.repeat(64, "book acme/a@gpu=1 end_in=1h repeat=daily count=256");
        let outcomes = ledger.decide(vec![ledger.command("book acme/a@gpu=1 end_in=1h")]);
        let verdict = format!("{:?}", outcomes[0].verdict);
        assert!(verdict.contains("TOO_MANY_BOOKINGS"), "{verdict}");
    }
}
