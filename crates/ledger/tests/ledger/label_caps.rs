//! The laws of label caps and reported cost, against a plain journal:
//!
//! - No request takes a label beyond its cap, or a quota beyond its limit, however many values there are.
//! - While each value has its own counter, every request that fits is granted.
//! - A reported cost is charged with its markup, and without a price.

use quorate_ledger::State;
use quorate_ledger::money::BookRow;
use quorate_ledger::state::Row;
use quorate_ledger::value::version::NEWEST;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::driver::{Ledger, MINUTE_MS};

const HOUR_MS: u64 = 60 * MINUTE_MS;
const POLICY: &str = "quota acme/team cost_usd 90 period=hour label_caps=30/hour,model=0;12/hour,session=*";

#[derive(Clone, Copy)]
struct Entry {
    id: u64,
    /// The model and the session.
    labels: [u8; 2],
    cost: u64,
    is_reported: bool,
}

impl Entry {
    /// Both the price and the markup double an amount.
    fn words(self, scope: &str) -> String {
        let ([model, session], half) = (self.labels, self.cost / 2);
        let amount = if self.is_reported { format!("7 cost={half}") } else { half.to_string() };
        format!("{scope}@api_calls={amount} label.model={model} label.session={session}")
    }
}

fn fits(new: Entry, others: &[Entry]) -> bool {
    let sum = |counts: &dyn Fn(&Entry) -> bool| {
        others.iter().chain([&new]).filter(|it| counts(it)).map(|it| it.cost).sum::<u64>()
    };
    sum(&|_| true) <= 90
        && sum(&|it| it.labels[1] == new.labels[1]) <= 12
        && (new.labels[0] != 0 || sum(&|it| it.labels[0] == 0) <= 30)
}

/// Returns the number of denials.
fn run(seed: u64, values: usize) -> usize {
    let (mut ledger, mut rng) = (Ledger::at(NEWEST), SmallRng::seed_from_u64(seed));
    let setting = format!("settings cap_values={values}");
    for line in [
        "scope acme/team",
        "scope acme/team/u",
        "quota acme api_calls unlimited",
        "quota acme cost_usd unlimited",
        "price api_calls 2",
        "markup 100",
        POLICY,
        &setting,
    ] {
        ledger.grant(line);
    }
    let (mut holds, mut counted, mut charges) = (Vec::<Entry>::new(), Vec::<Entry>::new(), Vec::new());
    let (mut paths, mut denials) = (["acme/team/u", "acme/u"], 0);
    for _ in 0..250 {
        let labels = [rng.random_range(0..2), rng.random_range(0..10)];
        let mut new = Entry { id: 0, labels, cost: 2 * rng.random_range(1..5), is_reported: rng.random() };
        let (is_within, mut spent) = (paths[0] != "acme/u", None);
        match rng.random_range(0..100) {
            kind @ 0..60 => {
                let line =
                    format!("{} {}", if kind < 25 { "reserve" } else { "consume" }, new.words(paths[0]));
                let (outcome, fits) =
                    (ledger.ask(&line), !is_within || fits(new, &[&holds[..], &counted].concat()));
                assert!(
                    outcome.verdict.is_ok() == fits || fits && values < 10,
                    "seed {seed}: {line}: {outcome:?}"
                );
                new.id = outcome.revision;
                match outcome.verdict {
                    Ok(_) if kind < 25 => holds.push(new),
                    Ok(_) => spent = Some(new),
                    Err(_) => denials += 1,
                }
            }
            kind @ 60..80 if !holds.is_empty() => {
                let hold = holds.swap_remove(rng.random_range(0..holds.len()));
                new.is_reported |= hold.is_reported;
                let (line, used) = match kind % 3 {
                    0 => (format!("release {}", hold.id), None),
                    1 => (format!("commit {}", hold.id), Some(hold)),
                    _ => (format!("commit {} {} actual", hold.id, new.words(paths[0])), Some(new)),
                };
                let id = ledger.grant(&line);
                spent = used.map(|used| Entry { id, ..used });
            }
            80..90 if !charges.is_empty() => {
                let id = charges.remove(rng.random_range(charges.len().saturating_sub(9)..charges.len()));
                ledger.grant(&format!("refund charge={id}"));
                counted.retain(|it| it.id != id);
            }
            90..92 => {
                ledger.now += HOUR_MS;
                counted.clear();
            }
            92 => {
                ledger.grant("reset acme/team cost_usd");
                counted.clear();
            }
            93 => {
                ledger.grant("delete_quota acme/team cost_usd");
                ledger.grant(POLICY);
                counted.clear();
            }
            94 => ledger.state = State::from_rows(ledger.state.rows()).unwrap(),
            kind if kind == 95 || !is_within => {
                ledger.grant(&format!("move_scope {} {} force", paths[0], paths[1]));
                paths.reverse();
            }
            _ => {}
        }
        charges.extend(spent.map(|it| it.id));
        counted.extend(spent.filter(|_| is_within));
    }
    let counters = ledger
        .state
        .rows()
        .filter(|row| matches!(row, Row::Book(it) if matches!(**it, BookRow::CapCounter(..))));
    assert!(counters.count() <= 3 + values + holds.len(), "seed {seed}: counters are left behind");
    denials
}

#[test]
fn label_caps_decide_as_a_journal_would() {
    assert!((0..30).map(|seed| run(seed, 1_000)).sum::<usize>() > 300);
}

#[test]
fn values_that_share_a_counter_never_exceed_their_cap() {
    assert!((30..60).map(|seed| run(seed, 3)).sum::<usize>() > 300);
}
