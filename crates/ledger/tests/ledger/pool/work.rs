//! The work of one entry, counted in allocations.

use quorate_ledger::value::version::NEWEST;

use super::Ledger;
use super::scale::pool;
use crate::driver::MINUTE_MS;

/// A full pool with ten daily bookings, and waiters that all differ.
fn busy(waiters: usize, days: usize, terms: &str) -> Ledger {
    let mut ledger = pool(NEWEST, 32, &["guarantee=16", "guarantee=8"]);
    ledger.grant("settings backfill_window=0s");
    for hour in 1..=10 {
        let (team, end) = (["a", "b"][hour % 2], hour + 1);
        ledger.grant(&format!(
            "book acme/{team}@gpu={hour} start_in={hour}h end_in={end}h repeat=daily count={days}"
        ));
    }
    for number in 0..32 + waiters {
        ledger.grant(&format!("reserve acme/a@gpu=1 ttl={}d wait=9d {terms}", 400 + number));
    }
    ledger
}

fn work_of_releases(mut ledger: Ledger) -> u64 {
    #[expect(clippy::disallowed_methods, reason = "the time is printed, not asserted")]
    let (waiting, begun) = (ledger.state.waiters_from(0).count(), std::time::Instant::now());
    let work = allocation_counter::measure(|| {
        for _ in 0..50 {
            let oldest = ledger.state.live_holds_from(0).next().unwrap().id;
            ledger.grant(&format!("release {oldest}"));
        }
    });
    println!("{waiting} waiters: {:?} for a release", begun.elapsed() / 50);
    assert_eq!(ledger.state.waiters_from(0).count(), waiting - 50);
    work.count_total
}

#[test]
fn a_release_beside_ten_times_the_waiters_or_windows_does_at_most_twice_the_work() {
    for terms in ["", "preemptible"] {
        let [few, waiters, windows] = [(130, 36), (1300, 36), (130, 360)]
            .map(|(waiters, days)| work_of_releases(busy(waiters, days, terms)));
        assert!(waiters.max(windows) <= 2 * few, "{terms}: {few} {waiters} {windows}");
    }
}

#[test]
fn an_arrival_does_not_examine_the_other_waiters() {
    let [few, many] = [130, 1300].map(|waiters| {
        let mut ledger = busy(waiters, 365, "");
        allocation_counter::measure(|| _ = ledger.grant("reserve acme/a@gpu=2 wait=1d")).count_total
    });
    assert!(many <= 2 * few, "{few} {many}");
}

#[test]
fn the_backlog_of_one_team_hides_no_other_and_a_cursor_reaches_its_end() {
    let mut ledger = pool(NEWEST, 1000, &["", "", ""]);
    ledger.grant("quota acme cpu 1000");
    ledger.grant("lock acme cpu reason=repair");
    let hold = ledger.grant("reserve acme/c@gpu=1000");
    // None of them is as large as another, so each takes a decision.
    for amount in 1..300 {
        ledger.grant(&format!("reserve acme/a@gpu={amount} acme/a@cpu={} wait=1d", 300 - amount));
    }
    let [last, other] = ["a", "b"].map(|team| ledger.grant(&format!("reserve acme/{team}@gpu=1 wait=1d")));
    ledger.grant(&format!("release {hold}"));
    assert!(ledger.is_granted(other) && !ledger.is_granted(last));
    ledger.rest();
    assert!(ledger.is_granted(last));
}

#[test]
fn a_guarantee_is_reclaimed_from_more_holds_than_one_search_takes() {
    let mut ledger = pool(NEWEST, 5000, &["guarantee=4500", ""]);
    ledger.repeat(5000, "reserve acme/b@gpu=1 preemptible");
    let claimant = ledger.grant("reserve acme/a@gpu=4500 wait=1d");
    ledger.rest();
    ledger.now += 2 * MINUTE_MS;
    ledger.rest();
    assert_eq!((ledger.is_granted(claimant), ledger.holds_at("acme/b")), (true, 500));
}
