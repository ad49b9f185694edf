//! Projections against what follows from the events directly, whatever was restarted, replaced or made
//! anew in between.

#![allow(clippy::cast_possible_truncation)] // Of small numbers.

mod cost_reports;
mod expected;
mod isolation;
mod queue;
mod source;
mod upkeep;

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use quorate_codec::command::Message;
use quorate_codec::event::Position;
use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::Edge;
use quorate_codec::{block, command, event, keys, local};
use quorate_ledger as ledger;
use quorate_ledger::{Command, HoldId, Path, Request, RequestId, State};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use quorate_store::simulated::{Disk, SimulatedStore};
use quorate_store::{Space, Store as _};
use rand::rngs::SmallRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rust_decimal::Decimal;

use self::expected::*;
use self::source::*;
use super::*;
use crate::projection::history::Subject;
use crate::projection::holders::Holder;
use crate::projection::proofs::Tree;
use crate::projection::runner::{Next, Runner};
use crate::projection::usage::Period;

const NOW: u64 = 1_767_225_600_000;

#[test]
fn projections_show_what_happened_whenever_they_were_written_or_restarted() {
    for seed in 0..6 {
        let source = Source::new();
        let mut story = Story::begin(&source, seed);
        let mut runner = self::runner(&source);
        let mut random = SmallRng::seed_from_u64(seed + 100);
        for _ in 0..400 {
            story.go_on(&source);
            match random.random_range(0..20) {
                // Whatever was folded and not written is folded again.
                0 => runner = self::runner(&source),
                1 => run(&mut runner),
                2 => source.busy.store(random.next_u64() % 4, Ordering::SeqCst),
                3 => drop(source.generation.fetch_add(2, Ordering::SeqCst)),
                4 => runner.rebuild(all()[random.random_range(0..all().len())].about().name),
                _ => drop(runner.step(0, random.random_range(0..5) == 0).expect("it folds")),
            }
        }
        run(&mut runner);
        check(&source);
    }
}

#[test]
fn what_is_not_settled_yet_is_shown_too() {
    let source = Source::new();
    let mut story = Story::begin(&source, 9);
    let mut waiting = [0, 0];
    for _ in 0..150 {
        story.go_on(&source);
        run(&mut runner(&source));
        check_usage(&source);
        check_history(&source);
        check_holders(&source);
        for (times, about) in waiting.iter_mut().zip([usage::ABOUT, history::ABOUT]) {
            let notes =
                Views::new(&*source.store, about).last(&[0xFF; 5], &[0xFF; 6]).expect("it can be read");
            *times += usize::from(notes.is_some());
        }
    }
    assert!(waiting.iter().all(|times| *times > 50), "notes were there {waiting:?} times");
}

#[test]
fn usage_of_an_earlier_program_has_used_and_held_apart() {
    let (source, mut batch) = (Source::new(), Batch::default());
    let head = storage::UsageHead { at_ms: NOW, taken: "2".into(), held: "3".into(), ..Default::default() };
    ViewBatch::new(&mut batch, usage::ABOUT).put_message(&[0; 9], &head);
    source.store.write(batch).expect("written");
    let account = (ledger::ScopeId(0), ledger::ResourceId(0));
    let series = usage::series(&*source.store, account, Period::Hour, (NOW, NOW + 1), NOW).expect("a series");
    assert_eq!(series[0].last, 5.into());
}

#[test]
fn what_changes_in_a_hold_need_not_change_its_scopes() {
    let source = Source::new();
    Story::begin(&source, 1);
    let line = |scope: &str, resource: &str, amount: &str| v1::Line {
        scope: scope.into(),
        resource: resource.into(),
        amount: amount.into(),
        ..Default::default()
    };
    let amount = |scope: &str, resource: &str, amount: &str| v1::HoldAmount {
        scope: scope.into(),
        resource: resource.into(),
        amount: amount.into(),
    };
    let reserve =
        |lines| ("bob", Message::Reserve(v1::ReserveRequest { lines, commit: true, ..Default::default() }));
    let resize =
        |hold_id, lines| ("bob", Message::Resize(v1::ResizeRequest { hold_id, lines, ..Default::default() }));
    // Of a budget nothing is given back.
    source.entry(vec![reserve(vec![line("beta", "gpu_hours", "5")])]);
    source.entry(vec![resize(source.head(), vec![amount("beta", "gpu_hours", "3")])]);
    // One line takes from another.
    source.entry(vec![reserve(vec![line("acme", "memory_gb", "4"), line("acme/a", "memory_gb", "4")])]);
    let lines = vec![amount("acme", "memory_gb", "3"), amount("acme/a", "memory_gb", "5")];
    source.entry(vec![resize(source.head(), lines)]);
    let resized = source.events().iter().filter(|event| matches!(event.body, Some(Body::Resized(_)))).count();
    assert_eq!(resized, 2);
    run(&mut runner(&source));
    check_holders(&source);
}

#[test]
fn what_is_not_waited_for_is_written_when_it_is_due() {
    let source = Source::new();
    Story::begin(&source, 1);
    let mut runner = self::runner(&source);
    while runner.step(0, false).expect("it folds") == Next::More {}
    assert_eq!(runner.step(0, false).expect("it folds"), Next::Write);
    assert!(runner.progress().iter().all(|progress| progress.revision == 0));
    // Somebody waits for the third event: what was folded is written, one projection after the other.
    let written = |runner: &Runner| {
        runner.progress().iter().filter(|progress| progress.revision == source.head()).count()
    };
    for step in 0..=all().len() {
        assert_eq!(written(&runner), step.saturating_sub(1));
        assert_eq!(runner.step(3, false).expect("it folds"), Next::More);
    }
    assert_eq!(written(&runner), all().len());
    assert_eq!(runner.step(3, false).expect("it folds"), Next::Idle);
}

#[test]
fn the_larger_a_ledger_is_the_more_events_come_together() {
    for (scopes, writes) in [(10, true), (2_000, true), (4_000, false)] {
        let source = Source::new();
        let mut story = Story::begin(&source, 8);
        while source.head() < 1_200 {
            story.go_on(&source);
        }
        source.scopes.store(scopes, Ordering::SeqCst);
        let mut runner = self::runner(&source);
        while runner.step(0, false).expect("it folds") == Next::More {}
        let written = runner.progress().iter().all(|progress| progress.revision > 0);
        assert_eq!(written, writes, "{scopes} scopes");
    }
}

#[test]
fn few_events_that_touch_many_records_are_written_too() {
    const LEAVES: usize = 2_100;
    let source = Source::new();
    let path = |at: usize| format!("wide/{at}");
    let create = |path: String| Message::CreateScope(v1::CreateScopeRequest { path, ..Default::default() });
    source.entry(vec![("", create("wide".into()))]);
    source.entry((0..LEAVES).map(|at| ("", create(path(at)))).collect());
    let policy = v1::Policy {
        limit: Some(v1::Limit { limit: Some(v1::limit::Limit::Unlimited(Default::default())) }),
        ..Default::default()
    };
    let (scope, resource) = ("wide".to_owned(), "memory_gb".to_owned());
    let set = v1::SetQuotaRequest { scope, resource, policy: Some(policy), ..Default::default() };
    source.entry(vec![("", Message::SetQuota(Box::new(set)))]);
    // Each by itself: one would have the others written too.
    let own = || -> [Box<dyn Projection>; 3] {
        [
            Box::<usage::Usage>::default(),
            Box::<history::History>::default(),
            Box::<holders::Holders>::default(),
        ]
    };
    let open = |projection| Runner::open(Arc::clone(&source) as Arc<dyn Journal>, vec![projection]);
    let mut runners = own().map(|projection| open(projection).expect("it opens"));
    runners.iter_mut().for_each(run);
    let before = source.head();
    let line = |at: &usize| v1::Line {
        scope: path(*at),
        resource: "memory_gb".into(),
        amount: "1".into(),
        ..Default::default()
    };
    let leaves: Vec<usize> = (0..LEAVES).collect();
    for leaves in leaves.repeat(4).chunks(50) {
        let lines = leaves.iter().map(line).collect();
        source.entry(vec![("", Message::Reserve(v1::ReserveRequest { lines, ..Default::default() }))]);
    }
    for mut runner in runners {
        while runner.step(0, false).expect("it folds") == Next::More {}
        let [progress] = runner.progress()[..] else { panic!("it has one projection") };
        assert!(progress.revision > before, "{}", progress.about.name);
    }
}

#[test]
#[ignore = "slow"]
fn a_projection_is_made_anew_while_the_others_go_on() {
    let source = Source::new();
    let mut story = Story::begin(&source, 2);
    (0..1_700).for_each(|_| story.go_on(&source));
    let mut runner = self::runner(&source);
    run(&mut runner);
    runner.rebuild("usage");
    runner.step(0, false).expect("it folds");
    let of = |runner: &Runner, name: &str| {
        *runner.progress().iter().find(|progress| progress.about.name == name).expect("it is there")
    };
    assert!(of(&runner, "usage").is_catching_up);
    story.go_on(&source);
    while of(&runner, "history").revision < source.head() {
        runner.step(Revision::MAX, true).expect("it folds");
    }
    assert!(of(&runner, "usage").revision < source.head() && of(&runner, "usage").is_catching_up);
    run(&mut runner);
    assert!(!of(&runner, "usage").is_catching_up);
    check(&source);
}

fn progress_of(runner: &Runner, name: &str) -> super::runner::Progress {
    *runner.progress().iter().find(|progress| progress.about.name == name).expect("it is there")
}

#[test]
fn what_is_to_be_made_anew_is_not_shown_again_before_it_was() {
    let source = Source::new();
    let mut story = Story::begin(&source, 4);
    let mut runner = self::runner(&source);
    run(&mut runner);
    (0..20).for_each(|_| story.go_on(&source));
    let written = || Views::new(&*source.store, proofs::ABOUT).revision().expect("it can be read");
    // All is folded, and about to be written.
    while runner.step(0, false).expect("it folds") != Next::Write {}
    assert_eq!(runner.step(0, true).expect("it folds"), Next::More);
    runner.rebuild("proofs");
    let mut last = written();
    loop {
        assert!(progress_of(&runner, "proofs").is_catching_up);
        runner.step(0, true).expect("it folds");
        if written() < last {
            break;
        }
        last = written();
    }
    run(&mut runner);
    assert!(!progress_of(&runner, "proofs").is_catching_up);
    check(&source);
}

#[test]
fn what_was_made_anew_is_shown_although_events_keep_coming() {
    let source = Source::new();
    let mut story = Story::begin(&source, 5);
    (0..50).for_each(|_| story.go_on(&source));
    let mut runner = self::runner(&source);
    run(&mut runner);
    runner.rebuild("usage");
    let mut steps = 0;
    while progress_of(&runner, "usage").is_catching_up {
        runner.step(Revision::MAX, false).expect("it folds");
        story.go_on(&source);
        steps += 1;
        assert!(steps < 50, "it is still not shown");
    }
}

#[test]
fn what_stands_between_two_projections_that_are_written_is_taken_up_where_each_was() {
    let source = Source::new();
    let mut story = Story::begin(&source, 6);
    for busy in 0..all().len() {
        (0..30).for_each(|_| story.go_on(&source));
        let mut runner = self::runner(&source);
        while runner.step(0, false).expect("it folds") != Next::Write {}
        runner.step(0, true).expect("it folds");
        (0..busy).for_each(|_| assert_eq!(runner.step(0, true).expect("it folds"), Next::More));
        source.busy.store(1, Ordering::SeqCst);
        assert_eq!(runner.step(0, true).expect("it folds"), Next::Later);
        let written = runner.progress().iter().filter(|progress| progress.revision == source.head()).count();
        assert_eq!(written, busy);
        // It ends here, and the next one finds them at different revisions.
    }
    run(&mut self::runner(&source));
    check(&source);
}

/// A story of which everything was folded, and all but the last 200 events or so are gone: up to which one.
fn a_story_without_its_beginning() -> (Arc<Source>, Story, Runner, Revision) {
    let source = Source::new();
    let mut story = Story::begin(&source, 3);
    (0..500).for_each(|_| story.go_on(&source));
    let through_revision = source.head() - 200;
    let compact = v1::CompactEventsRequest { through_revision, ..Default::default() };
    source.entry(vec![("root", Message::CompactEvents(compact))]);
    let mut runner = self::runner(&source);
    run(&mut runner);
    source.remove_events();
    (source, story, runner, through_revision)
}

#[test]
fn when_events_are_gone_the_tree_stays_and_is_not_made_from_less() {
    let (source, mut story, mut runner, through_revision) = a_story_without_its_beginning();
    for _ in 0..2 {
        runner.rebuild("proofs");
        run(&mut runner);
        check_proofs(&source);
        story.go_on(&source);
        run(&mut runner);
        check_proofs(&source);
    }
    // The others begin where the events begin.
    runner.rebuild("history");
    run(&mut runner);
    let first = source.events()[0].touched.first().map(|touched| touched.scope_id);
    assert_eq!(first, None);
    let acme = Subject::Quota(ledger::ScopeId(0), ledger::ResourceId(4));
    let found = history::revisions(&*source.store, &acme, None, false, None, 10_000).expect("a history");
    assert!(found.iter().all(|revision| *revision > through_revision) && !found.is_empty());

    // A tree that does not reach so far cannot be made any more.
    let mut batch = Batch::default();
    ViewBatch::new(&mut batch, proofs::ABOUT).clear();
    source.store.write(batch).expect("written");
    let mut runner = self::runner(&source);
    let error = loop {
        match runner.step(0, true) {
            Ok(_) => {}
            Err(error) => break error.to_string(),
        }
    };
    assert!(error.contains("up to which events were removed"), "{error}");
}

/// All that is written of all projections.
fn records(source: &Source) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut records = Vec::new();
    let visit = &mut |key: &[u8], value: &[u8]| {
        records.push((key.to_vec(), value.to_vec()));
        true
    };
    for space in [Space::Views, Space::History, Space::Proofs] {
        source.store.scan(space, &[], &[u8::MAX], visit).expect("it can be read");
    }
    records
}

#[test]
fn records_are_what_their_messages_say() {
    let source = Source::new();
    let mut story = Story::begin(&source, 7);
    let mut runner = self::runner(&source);
    run(&mut runner);
    let kind = |key: &[u8]| (key[0], key.get(2).copied());
    let heads = |records: &[(Vec<u8>, Vec<u8>)]| {
        records.iter().filter(|(key, _)| kind(key) == (usage::ABOUT.number, Some(0))).count()
    };
    assert_eq!(heads(&records(&source)), 0, "nothing was taken yet");
    for _ in 0..300 {
        story.go_on(&source);
        run(&mut runner);
    }
    fn same<T: prost::Message + Default + std::fmt::Debug>(bytes: &[u8]) {
        let message: T = local::message("a record", bytes).expect("a message");
        assert_eq!(local::framed(&message), bytes, "{message:?}");
    }
    let records = records(&source);
    assert!(heads(&records) > 0);
    for (key, value) in records {
        match kind(&key) {
            (0x11, Some(0)) => same::<storage::UsageHead>(&value),
            (0x11, Some(0xFF)) => {}
            (0x11, Some(_)) => same::<storage::UsagePeriod>(&value),
            (0x14, Some(_)) => same::<storage::HolderAmounts>(&value),
            _ => {}
        }
    }
}

#[test]
fn a_scope_with_the_path_of_one_that_was_deleted_goes_on_with_its_holders() {
    let source = Source::new();
    Story::begin(&source, 0);
    let reserve = |amount: &str| {
        let line = v1::Line {
            scope: "acme/a/x".into(),
            resource: "memory_gb".into(),
            amount: amount.into(),
            ..Default::default()
        };
        Message::Reserve(v1::ReserveRequest {
            lines: vec![line],
            consumer: "team".into(),
            ..Default::default()
        })
    };
    source.entry(vec![("", reserve("5"))]);
    run(&mut runner(&source));
    let hold_id = source.events().last().expect("an event").revision;
    // All of it between two writes, of one who has nothing of it in memory.
    let path = String::from("acme/a/x");
    source.entry(vec![
        ("", Message::Release(v1::ReleaseRequest { hold_id, ..Default::default() })),
        ("", Message::DeleteScope(v1::DeleteScopeRequest { path: path.clone(), ..Default::default() })),
        ("", Message::CreateScope(v1::CreateScopeRequest { path, ..Default::default() })),
        ("", reserve("3")),
    ]);
    let made = source.events();
    assert_matches!(made[made.len() - 3].body, Some(Body::ScopeDeleted(_)), "{made:?}");
    assert_matches!(made[made.len() - 1].body, Some(Body::Reserved(_)), "{made:?}");
    run(&mut runner(&source));
    check(&source);
}

#[test]
fn costs_and_holders_follow_moves_and_deletions_whenever_they_were_written() {
    let lines = |scope: &str, amount: &str| {
        vec![v1::HoldAmount { scope: scope.into(), resource: "cost_usd".into(), amount: amount.into() }]
    };
    let spend = |scope, amount| {
        Message::Consume(v1::ConsumeRequest { lines: lines(scope, amount), ..Default::default() })
    };
    let create =
        |path: &str| Message::CreateScope(v1::CreateScopeRequest { path: path.into(), ..Default::default() });
    let delete = |path: &str| {
        Message::DeleteScope(v1::DeleteScopeRequest {
            path: path.into(),
            recursive: true,
            ..Default::default()
        })
    };
    let unlimited = |scope: &str| {
        let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Unlimited(Default::default())) });
        let policy = Some(v1::Policy { limit, ..Default::default() });
        let (scope, resource) = (scope.into(), "cost_usd".into());
        Message::SetQuota(Box::new(v1::SetQuotaRequest { scope, resource, policy, ..Default::default() }))
    };
    for every in [1, 2, 3, usize::MAX] {
        let source = Source::new();
        Story::begin(&source, 1);
        let upgrade = v1::UpgradeClusterRequest { version: 13, ..Default::default() };
        let line = v1::Line {
            scope: "acme/ab".into(),
            resource: "cost_usd".into(),
            amount: "64".into(),
            ..Default::default()
        };
        let labels = [("team".to_owned(), "red".to_owned())].into();
        let held = v1::ReserveRequest { lines: vec![line], labels, ..Default::default() };
        for message in
            [Message::UpgradeCluster(upgrade), unlimited("acme"), unlimited("beta"), Message::Reserve(held)]
        {
            source.entry(vec![("ann", message)]);
        }
        let hold_id = source.head();
        let (path, to) = ("acme/a/y".into(), "acme/ab/y".into());
        let story = [
            spend("acme/a/x", "1"),
            spend("acme/a/y", "2"),
            spend("acme/a", "4"),
            spend("beta", "32"),
            Message::MoveScope(v1::MoveScopeRequest { path, to, ..Default::default() }),
            delete("acme/a/x"),
            delete("acme/a"),
            delete("beta"),
            create("beta"),
            create("acme/a"),
            spend("acme/a", "8"),
            Message::Refund(v1::RefundRequest { lines: lines("acme/ab/y", "0.5"), ..Default::default() }),
            Message::Commit(v1::CommitRequest { hold_id, ..Default::default() }),
        ];
        for (step, message) in story.into_iter().enumerate() {
            if step % every == 0 {
                run(&mut runner(&source));
            }
            source.entry(vec![("ann", message)]);
            let last = source.events().pop().expect("an event");
            assert!(!matches!(last.body, Some(Body::Rejected(_))), "{last:?}");
        }
        run(&mut runner(&source));
        // A scope keeps what was spent under it, and a new scope of the same name starts with nothing.
        let totals = ["acme", "acme/a", "acme/ab", "acme/ab/y", "beta"]
            .map(|path| cost_reports::total(&source, path, 0..u64::MAX).to_string());
        assert_eq!(totals, ["78.5", "8", "63.5", "1.5", "0"], "when written every {every}");
        let by_team = [(String::new(), "14.5".parse().unwrap()), ("red".to_owned(), 64.into())];
        assert_eq!(cost_reports::by_label(&source, "team").expect("sums"), by_team.into());
        let state = source.state.lock().unwrap();
        let cost = state.resource_id(&ledger::Name::parse("cost_usd").unwrap()).expect("built in");
        for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
            let used = scope.account(cost).map_or(Decimal::ZERO, |account| account.used.number());
            let (holders, _) = holders::largest(&*source.store, &scope.path, cost, None, 9).expect("holders");
            let of_holders: Decimal = holders.iter().map(|(_, amounts)| amounts.used).sum();
            assert_eq!(of_holders, used, "{} when written every {every}", scope.path);
        }
    }
}

#[test]
fn what_needs_events_that_are_gone_stays_as_it_is() {
    let (source, _, mut runner, _) = a_story_without_its_beginning();
    let needy = all().into_iter().map(|projection| projection.about()).filter(|about| about.needs_all_events);
    for About { name, .. } in needy {
        // Whoever asked had seen all events.
        runner.rebuild(name);
        let before = records(&source);
        run(&mut runner);
        assert_eq!(records(&source), before, "{name}");
        assert!(runner.progress().iter().all(|progress| !progress.is_catching_up), "{name}");
    }
}

#[test]
fn a_gap_in_the_events_is_a_fault() {
    let source = Source::new();
    let mut story = Story::begin(&source, 4);
    (0..20).for_each(|_| story.go_on(&source));
    let events = source.events();
    let middle = events[events.len() / 2].raft_index;
    let first = events.iter().find(|event| event.raft_index == middle).expect("an event").revision;
    let mut batch = Batch::default();
    batch.delete(Space::Events, keys::block(first));
    source.store.write(batch).expect("written");
    let mut runner = self::runner(&source);
    let error = (0..10).find_map(|_| runner.step(0, true).err()).expect("a fault").to_string();
    assert!(error.contains(&format!("follows {}", first - 1)), "{error}");
}

#[test]
fn each_projection_has_a_name_and_a_number_of_its_own() {
    let abouts: Vec<_> = all().iter().map(|projection| projection.about()).collect();
    for (position, about) in abouts.iter().enumerate() {
        assert!(about.number >= 0x10, "{} has the place of somebody else", about.name);
        let others = abouts[position + 1..].iter();
        assert!(others.clone().all(|other| other.name != about.name && other.number != about.number));
    }
}
