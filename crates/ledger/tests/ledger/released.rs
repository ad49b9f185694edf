//! Released cluster versions never change their rules, and the older ones are only replayed.
//! `scripts/compare-release.sh --record` adds each release to the recording and to its results.

#[path = "../../examples/replay/transcript.rs"]
mod transcript;

use quorate_ledger::Rejection;
use quorate_ledger::command::check_served;
use quorate_ledger::value::version::{NEWEST, OLDEST};

#[test]
fn a_cluster_below_version_16_takes_no_commands() {
    assert_eq!(
        Vec::from_iter((OLDEST..=NEWEST).filter(|version| check_served(*version).is_err())),
        [12, 13, 14, 15]
    );
    let Err(Rejection::PreconditionFailed { reason, violations }) = check_served(15) else {
        panic!("a refusal")
    };
    assert_eq!(&*reason, "UPGRADE_REQUIRED");
    assert!(
        violations[0].contains("version 15") && violations[0].contains("quorate cluster upgrade"),
        "{violations:?}"
    );
}

#[test]
fn recorded_entries_have_the_results_that_the_last_release_gave_them() {
    let unpacked = std::process::Command::new("gzip").args(["-dc", "tests/recording/entries.gz"]).output();
    let recording = unpacked.expect("gzip runs").stdout;
    let released = std::fs::read_to_string("tests/recording/results.txt").expect("the results");
    let ledgers = transcript::ledgers(&recording);
    assert_eq!(ledgers.len(), released.lines().count());
    for ((line, entries), released) in (1..).zip(ledgers).zip(released.lines()) {
        let advice = "for the difference, run: scripts/compare-release.sh --recorded";
        assert_eq!(transcript::of(&entries, |_, _| {}), released, "ledger {line}; {advice}");
    }
}
