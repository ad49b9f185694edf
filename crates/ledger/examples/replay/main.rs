//! Replays recorded log entries from stdin, and prints one line for each ledger in them. With the number of a line,
//! it prints the events and outcomes of that ledger instead. `scripts/compare-release.sh` also builds this against a
//! release.

mod transcript;

use std::io::Read as _;

fn main() -> std::io::Result<()> {
    let mut recording = Vec::new();
    std::io::stdin().read_to_end(&mut recording)?;
    let ledgers = transcript::ledgers(&recording);
    if let Some(line) = std::env::args().nth(1) {
        let line: usize = line.parse().map_err(std::io::Error::other)?;
        transcript::of(&ledgers[line - 1], |requests, applied| println!("{requests:#?}\n{applied:#?}"));
    } else {
        ledgers.iter().for_each(|entries| println!("{}", transcript::of(entries, |_, _| {})));
    }
    Ok(())
}
