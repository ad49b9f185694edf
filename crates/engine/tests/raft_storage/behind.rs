//! Accounts of which the rows follow later: nothing that was counted there is ever missing.

use std::sync::Arc;

use quorate_codec::digest::StateDigest;
use quorate_codec::keys;
use quorate_engine::raft::types::Entry;
use quorate_engine::replica::Replica as Applied;
use quorate_ledger::Command;
use quorate_ledger::command::{Action, DeleteScope, NewPolicy};
use quorate_ledger::state::RowKey;
use quorate_ledger::tree::Enforcement;
use quorate_store::{Space, StateStore};

use crate::past::{install, seen, snapshot_of};
use crate::support::*;

on_both_stores! {
    what_is_counted_is_there_while_rows_are_behind,
    the_past_has_what_was_counted_then,
    what_is_counted_and_damaged_is_refused,
    a_ledger_that_grows_has_no_more_records,
}

/// More than have their turn at a checkpoint.
const TEAMS: u64 = 400;

const STEPS: u64 = 400;

fn team(number: u64) -> String {
    format!("acme/{}", number % TEAMS)
}

/// The tree: some teams have a soft limit with a grace, and some one that only warns.
fn tree() -> Vec<Entry> {
    let scopes = (0..TEAMS).map(team).map(|path| scope(&path));
    let quota = |number: u64| {
        let policy = match number % 3 {
            0 => NewPolicy { soft: Some(3.into()), grace_ms: Some(50), ..limit(100) },
            1 => NewPolicy { enforcement: Enforcement::Warn, ..limit(2) },
            _ => limit(10),
        };
        set_quota(&team(number), policy)
    };
    vec![
        joint_membership(1, 0),
        entry_of(1, std::iter::once(scope("acme")).chain(scopes).collect()),
        entry_of(2, std::iter::once(set_quota("acme", limit(1_000))).chain((0..TEAMS).map(quota)).collect()),
    ]
}

/// What happens here and there: now and then more than counting.
fn step(index: u64, applied: &Applied) -> Entry {
    let at = index * 31;
    let hold = applied.read().live_holds_from(0).nth((index % 7) as usize).map(|hold| hold.id);
    let mut commands = vec![reserve_at(&team(at), 1 + index % 3), reserve_at(&team(at / 7), 1)];
    if let (Some(hold), false) = (hold, index.is_multiple_of(3)) {
        commands.push(Command::release(hold));
    }
    match index % 40 {
        11 => commands.push(set_quota(&team(at), limit(20 + index))),
        // Nothing is held there any more, or it is refused.
        23 => {
            commands.push(
                Action::DeleteScope(DeleteScope { path: path(&team(at + 1)), recursive: false }).into(),
            );
        }
        24 => commands.push(scope(&team(at - 30))),
        _ => {}
    }
    entry_of(index, commands)
}

fn records(store: &dyn StateStore) -> usize {
    keys_of(store, Space::Rows).iter().filter(|key| key.as_slice() < keys::COUNTED.1).count()
}

async fn what_is_counted_is_there_while_rows_are_behind(mut subject: Subject) {
    let mut applied = subject.open_state();
    apply(&applied, tree()).await;
    let mut most = 0;
    for index in 3..STEPS {
        let entry = step(index, &applied);
        apply(&applied, vec![entry]).await;
        let revision = applied.read().revision();
        if !index.is_multiple_of(4) {
            let stored = applied.digest(revision).await.unwrap();
            assert_eq!((stored.revision, stored.digest), (revision, StateDigest::of(&applied.read())));
        }
        most = most.max(records(&**applied.store()));
        if index == STEPS / 2 {
            let other = Subject::same_kind_as(&subject);
            let target = other.open_state();
            install(&target, snapshot_of(&applied).await).await;
            assert_eq!(StateDigest::of(&target.read()), StateDigest::of(&applied.read()));
            (applied, subject) = (target, other);
        }
        if index.is_multiple_of(13) {
            let before = StateDigest::of(&applied.read());
            applied.store().flush().await.unwrap();
            drop(applied);
            applied = subject.open_state();
            assert_eq!(StateDigest::of(&applied.read()), before, "at {index}");
        }
    }
    // Each scope has its turn within seven checkpoints, a record is needed for a round, and a restart begins
    // a round anew.
    assert!((5..=30).contains(&most), "there were {most} records");
}

async fn the_past_has_what_was_counted_then(subject: Subject) {
    let applied = subject.open_state();
    apply(&applied, tree()).await;
    let mut states = Vec::new();
    for index in 3..100 {
        let entry = step(index, &applied);
        apply(&applied, vec![entry]).await;
        applied.checkpoint().unwrap();
        let state = applied.read();
        states.push((state.revision(), seen(&state)));
        drop(state);
        if index == 60 {
            assert!(records(&**applied.store()) > 0, "no rows are behind");
            assert!(applied.keyframe(1).await.unwrap(), "none was due");
        }
    }
    assert!(records(&**applied.store()) > 0, "no rows are behind");
    for (revision, expected) in states {
        let state = applied.past(revision, None).await.unwrap();
        assert!(seen(&state) == expected, "at revision {revision}");
    }
}

async fn a_ledger_that_grows_has_no_more_records(subject: Subject) {
    const NEW: u64 = 100;
    let applied = subject.open_state();
    let root = vec![scope("acme"), set_quota("acme", limit(1_000_000))];
    apply(&applied, vec![joint_membership(1, 0), entry_of(1, root)]).await;
    for index in 2..400 {
        let named = |index: u64, number: u64| format!("acme/{}", index * NEW + number);
        let mut commands: Vec<Command> = (0..NEW).map(|number| scope(&named(index, number))).collect();
        // What was never counted before has a row at once.
        for earlier in [index - 1, index - 2].into_iter().filter(|earlier| *earlier > 1) {
            commands.extend((0..NEW / 2).map(|number| reserve_at(&named(earlier, 2 * number), 1)));
        }
        apply(&applied, vec![entry_of(index, commands)]).await;
        applied.checkpoint().unwrap();
        // None goes before the scopes have had their turn that came during its round.
        if index < 60 {
            let stored = applied.digest(0).await.unwrap();
            assert_eq!(stored.digest, StateDigest::of(&applied.read()), "at {index}");
        }
    }
    let records = records(&**applied.store());
    assert!((1..=260).contains(&records), "there are {records} records");
}

async fn what_is_counted_and_damaged_is_refused(subject: Subject) {
    let applied = subject.open_state();
    apply(&applied, tree()).await;
    applied.checkpoint().unwrap();
    let entry = step(3, &applied);
    apply(&applied, vec![entry]).await;
    applied.checkpoint().unwrap();
    let store = Arc::clone(applied.store());
    let all = keys_of(&*store, Space::Rows).into_iter().filter(|key| key.as_slice() < keys::COUNTED.1);
    let all: Vec<_> = all.collect();
    assert_eq!(all.len(), 1);
    let good = store.get(Space::Rows, &all[0]).unwrap().expect("it is there");
    let ledger =
        store.get(Space::Rows, &keys::record(RowKey::Ledger)).unwrap().expect("it is there").to_vec();
    for bad in [Vec::new(), good[..good.len() - 1].to_vec(), [&good[..], &[0xFF]].concat(), ledger] {
        write(&*store, |batch| batch.put(Space::Rows, all[0].clone(), bad.clone()));
        assert!(Applied::open(Arc::clone(&store)).is_err(), "{bad:?} was read");
    }
    write(&*store, |batch| batch.put(Space::Rows, all[0].clone(), good));
    assert!(Applied::open(store).is_ok());
}
