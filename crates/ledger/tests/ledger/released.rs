//! Released cluster versions never change their rules. `scripts/compare-release.sh --record` adds each release to both files.

#[path = "../../examples/replay/transcript.rs"]
mod transcript;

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
