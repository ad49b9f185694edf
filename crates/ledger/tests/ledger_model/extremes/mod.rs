//! `apply` is total: no command panics at any cluster version, whatever its values and the time. From version 14
//! on nothing is capped either, and the `laws` hold, as long as each command is one that its version had. There is no
//! model here, so values need not be tame.
//!
//! `QUORATE_EXTREME_COMMANDS` sets how many commands are tried, and `QUORATE_EXTREME_SEED` the first seed.
//! `QUORATE_EXTREME_TRACE` prints the events. `QUORATE_EXTREME_SHRINK=FILE` writes a failed run as a script for `cases`.

mod cases;
mod commands;
mod laws;
mod money;
mod run;
mod script;
mod values;

use quorate_codec::digest::StateDigest;
use quorate_codec::{batch, event};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_ledger as ledger;
use quorate_ledger::event::EpochCause;
use quorate_ledger::{Amount, Body, Cause, Event, Limit, State};

use self::commands::{KINDS, kind_of};
use self::run::Run;
use self::script::Entry;
use crate::{encoding, recording};

const GATE_COMMANDS: u64 = 150_000;
const ENTRIES_PER_RUN: u64 = 200;

#[derive(Default)]
struct Coverage {
    commands: u64,
    granted: BTreeSet<&'static str>,
    has_wide_total: bool,
    has_orphan: bool,
    payments: usize,
    has_victim: bool,
}

#[test]
fn no_command_makes_apply_panic() {
    let commands = setting("QUORATE_EXTREME_COMMANDS").unwrap_or(GATE_COMMANDS);
    let coverage = search(commands, run);
    if commands >= GATE_COMMANDS && recording::version().is_none() {
        assert_eq!(coverage.granted, KINDS.iter().map(|(kind, ..)| *kind).collect());
        assert!(coverage.has_wide_total && coverage.has_orphan && coverage.has_victim);
        assert!(coverage.payments >= 100, "credits paid {} times", coverage.payments);
    }
}

/// No release has logged such a command, but `verify` may be given a crafted export.
#[test]
fn no_command_of_today_makes_an_older_ledger_panic() {
    search(setting("QUORATE_EXTREME_COMMANDS").unwrap_or(GATE_COMMANDS / 3), run_crafted);
}

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

fn search(commands: u64, run: fn(u64, &mut Coverage, &mut Vec<Entry>)) -> Coverage {
    let (mut seed, mut coverage) = (setting("QUORATE_EXTREME_SEED").unwrap_or(0), Coverage::default());
    while coverage.commands < commands {
        let mut entries = Vec::new();
        let passed = catch_unwind(AssertUnwindSafe(|| run(seed, &mut coverage, &mut entries))).is_ok();
        if let Some(file) = std::env::var_os("QUORATE_EXTREME_SHRINK").filter(|_| !passed) {
            std::fs::write(file, script::shrink(&entries)).expect("the script is written");
        }
        assert!(passed, "repeat it with QUORATE_EXTREME_SEED={seed} QUORATE_EXTREME_COMMANDS=1");
        seed += 1;
    }
    coverage
}

/// Does what `verify` does: decides, encodes the events, and takes the digest. No law is checked.
fn run_crafted(seed: u64, coverage: &mut Coverage, entries: &mut Vec<Entry>) {
    let (mut run, mut state) = (Run::new(seed, true), State::default());
    for _ in 0..ENTRIES_PER_RUN {
        let requests = run.next_entry(&state);
        entries.push(Entry { now: run.now, requests: requests.clone(), ..Entry::default() });
        let events = ledger::apply(&mut state, run.now, &requests).events;
        event::write_entry(&events, &requests, &batch::commands(&requests), event::Position::default());
        run.books.follow(&state, &events);
        coverage.commands += requests.len() as u64;
    }
    StateDigest::of(&state);
}

fn run(seed: u64, coverage: &mut Coverage, entries: &mut Vec<Entry>) {
    let mut run = Run::new(seed, false);
    let mut ledger = Ledger::new(seed.is_multiple_of(2) && recording::version().is_none());
    for number in 0..ENTRIES_PER_RUN {
        let requests = run.next_entry(&ledger.state);
        let is_restored = number == ENTRIES_PER_RUN / 2 && seed.is_multiple_of(7);
        entries.push(Entry { now: run.now, requests, is_previewed: number % 8 == 7, is_restored });
        let events = ledger.apply(&entries[entries.len() - 1], coverage);
        run.books.follow(&ledger.state, &events);
    }
    ledger.finish();
}

#[derive(Default)]
struct Ledger {
    state: State,
    /// Folded from the stored events, as after a restart, under the laws.
    restarted: Option<State>,
    journal: laws::Journal,
    was_capping: bool,
}

impl Ledger {
    fn new(has_laws: bool) -> Self {
        Self { restarted: has_laws.then(State::default), ..Self::default() }
    }

    fn apply(&mut self, entry: &Entry, coverage: &mut Coverage) -> Vec<Event> {
        let (Self { state, restarted, journal, was_capping }, Entry { now, requests, .. }) = (self, entry);
        if let Some(request) = requests.first().filter(|_| entry.is_previewed) {
            ledger::preview(state, *now, request);
        }
        let ledger::Applied { outcomes, mut events } = recording::apply(state, *now, requests);
        assert_eq!(outcomes.len(), requests.len());
        if std::env::var_os("QUORATE_EXTREME_TRACE").is_some() {
            events
                .iter()
                .for_each(|event| println!("{} at {}: {:?}", event.revision, event.time, event.body));
        }
        *was_capping |= state.version() == 13;
        assert!(*was_capping || !events.iter().any(reports_a_cap), "an uncountable cost was admitted");
        if state.version() >= 14 && !*was_capping {
            check_nothing_is_capped(state);
        }
        if entry.is_restored {
            events.push(state.start_epoch(*now, *now, EpochCause::Restore));
        }
        if let Some(restarted) = restarted {
            for event in &events {
                encoding::check_event(restarted, event).expect("an event reads back");
                if !*was_capping {
                    money::check_items(restarted, event);
                }
                coverage.payments += event.details.payments.len();
                money::keeping_accounts(restarted, event, |state| {
                    laws::keeping_terms(state, event, |state| journal.follow(state, event));
                });
            }
            journal.check_bookings(restarted, *now);
        }

        check_hold_counts(state);
        let has_orphan = state.live_holds_from(0).any(|hold| state.lines_of(hold).count() < hold.lines.len());
        assert!(*was_capping || !has_orphan, "the scope of a live hold was deleted");
        coverage.has_orphan |= has_orphan;
        coverage.has_victim |= state.victims().next().is_some();
        coverage.commands += requests.len() as u64;
        let granted = requests.iter().zip(&outcomes).filter(|(_, outcome)| outcome.verdict.is_ok());
        coverage.granted.extend(granted.map(|(request, _)| kind_of(&request.command)));
        let mut touched = events.iter().flat_map(|event| &event.touched);
        coverage.has_wide_total |= touched.any(|touched| touched.used.units() >= 1 << 96);
        state.index_holds(1);
        events
    }

    fn finish(self) {
        let Self { state, restarted, .. } = self;
        let loaded = State::from_rows(state.rows()).expect("its rows load");
        check_hold_counts(&loaded);
        assert_eq!(loaded.next_deadline(), state.next_deadline());
        if let Some(restarted) = restarted {
            assert_eq!(restarted.rows().zip(state.rows()).find(|(folded, live)| folded != live), None);
            state.rows().for_each(|row| encoding::check_row(&state, &row).expect("a row reads back"));
        }
    }
}

/// Sums and products that the state keeps are exact, and no token bucket stands at its bound.
fn check_nothing_is_capped(state: &State) {
    let mut held: BTreeMap<_, i128> = BTreeMap::new();
    for hold in state.live_holds_from(0) {
        let costs = state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines);
        let costs = costs.map(|line| (line.key.scope, line.key.budget, line.held));
        for (scope, resource, amount) in
            costs.chain(hold.lines.iter().map(|line| (line.scope, line.resource, line.held)))
        {
            state
                .path_up(scope)
                .for_each(|above| *held.entry((above.id, resource)).or_default() += amount.units());
        }
    }
    for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
        for account in scope.accounts() {
            let place = (scope.id, account.resource);
            assert_eq!(account.held.units(), held.get(&place).copied().unwrap_or(0), "held at {place:?}");
            let Some(quota) = &account.quota else { continue };
            assert!(quota.meter().bucket.deficit < 1 << 124, "the debt at {place:?} is capped");
            if let (Limit::Amount(hard), Some(ratio)) = (quota.hard(), quota.policy.terms().overcommit) {
                let exact = hard.units() * ratio.mantissa() / 10i128.pow(ratio.scale());
                let raise = quota.raise().filter(|_| quota.active_override().is_none());
                let exact = exact.max(raise.map_or(0, |raise| raise.amount.units()));
                assert_eq!(quota.effective().map(Amount::units), Some(exact), "the limit at {place:?}");
            }
        }
    }
}

fn check_hold_counts(state: &State) {
    let booked =
        state.bookings_from(0).flat_map(|it| vec![it.lines[0].scope; it.windows.len() * it.lines.len()]);
    let homes: Vec<_> =
        state.live_holds_from(0).filter_map(|hold| Some(hold.lines.first()?.scope)).chain(booked).collect();
    for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
        let within = homes.iter().filter(|home| state.is_within(**home, scope.id));
        assert_eq!(state.hold_count(scope.id), within.count().cast_signed(), "holds at {}", scope.path);
    }
}

fn reports_a_cap(event: &Event) -> bool {
    event.cause == Cause::Time && matches!(event.body, Body::Rejected { .. })
}
