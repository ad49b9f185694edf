//! Projections of more scopes than are settled at a time.

use quorate_engine::projection;
use quorate_engine::projection::history::Subject::Quota;
use quorate_engine::projection::runner::{Next, Runner};
use quorate_engine::projection::usage::Period;
use quorate_engine::projection::views::Views;
use quorate_engine::projection::{history, holders, usage};
use quorate_ledger::Revision;
use quorate_node::journal;

use crate::layout::digest;
use crate::past::{install, snapshot_of};
use crate::support::*;

on_both_stores! {
    notes_that_wait_are_shown_and_come_along_with_a_snapshot,
}

const TEAMS: u64 = 3_000;

async fn notes_that_wait_are_shown_and_come_along_with_a_snapshot(mut subject: Subject) {
    let teams: Vec<_> = (0..TEAMS).map(|number| format!("acme/{number}")).collect();
    let mut tree = vec![scope("acme"), set_quota("acme", limit(1_000_000))];
    tree.extend(teams.iter().map(|team| scope(team)));
    let mut applied = subject.open_state();
    apply(&applied, vec![joint_membership(1, 0), entry_of(1, tree)]).await;
    let first = applied.read().revision() + 1;
    let mut notes = Vec::new();
    for rounds in 1..=3 {
        let mut runner = Runner::open(journal(&applied), projection::all()).unwrap();
        for index in [2 * rounds, 2 * rounds + 1] {
            apply(&applied, vec![entry_of(index, teams.iter().map(|team| reserve_at(team, 1)).collect())])
                .await;
            while runner.step(0, true).unwrap() != Next::Idle {}
        }
        drop(runner);
        let other = Subject::same_kind_as(&subject);
        let target = other.open_state();
        install(&target, snapshot_of(&applied).await).await;
        (applied, subject) = (target, other);

        let (store, state, taken) = (&**applied.store(), applied.read(), 2 * rounds);
        for (number, team) in (0..).zip(&teams).step_by(73) {
            let (scope, now) = (state.scope_at(&path(team)).unwrap(), state.time());
            let resource = scope.accounts()[0].resource;
            let events: Vec<Revision> = (0..taken).map(|entry| first + entry * TEAMS + number).collect();
            assert_eq!(
                history::revisions(store, &Quota(scope.id, resource), None, false, None, 99).unwrap(),
                events
            );
            let series =
                usage::series(store, (scope.id, resource), Period::Day, (now, now + 1), now).unwrap();
            let (holders, _) = holders::largest(store, &scope.path, resource, None, 9).unwrap();
            assert_eq!([series[0].peak, holders[0].1.held], [taken.into(); 2], "{team}");
        }
        for about in [usage::ABOUT, history::ABOUT] {
            let (key, last) =
                Views::new(store, about).last(&[0xFF; 5], &[0xFF; 6]).unwrap().expect("some wait");
            notes.push((key.to_vec(), last));
        }
    }
    assert_eq!(
        digest(notes.into_iter()),
        "20a36049a147e644",
        "notes are stored in another form: see to those that are there"
    );
}
