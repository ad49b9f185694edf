use std::sync::Arc;

use super::*;
use crate::hold::Tags;
use crate::state::Row;
use crate::tree::TreeRules;
use crate::{Amount, Hold, HoldLine, Name, State};

const RESOURCE: ResourceId = ResourceId(0);

/// A binary tree of 31 scopes, with 15 to 30 as its leaves.
fn tree() -> State {
    let mut built_in: Vec<Row> = State::default().rows().collect();
    if let Row::Ledger { next_scope, .. } = &mut built_in[0] {
        *next_scope = ScopeId(31);
    }
    let scopes = (0..31u32).map(|id| Row::Scope {
        id: ScopeId(id),
        name: format!("s{id}"),
        parent: id.checked_sub(1).map(|id| ScopeId(id / 2)),
        kind: Name::parse("scope").expect("a name"),
        labels: Default::default(),
        rules: (id == 0).then(TreeRules::default),
        template: None,
    });
    State::from_rows(built_in.into_iter().chain(scopes)).expect("a state")
}

/// Every third has several lines; amounts span many magnitudes, and repeat.
fn hold(id: HoldId) -> Hold {
    let line = |n: u64| HoldLine {
        scope: ScopeId(u32::try_from((id * 7 + n * (1 + id % 11)) % 31).expect("small")),
        resource: RESOURCE,
        held: Amount::zero(3)
            .of_units(i128::from(1 + (id + n) * 37 % 9) * 100i128.pow((id % 13) as u32 % 11))
            .expect("small"),
        used: Amount::zero(3),
    };
    let (job, consumer) = (format!("n{}", id % 500), format!("n{}", id % 700));
    let tags = Tags { job: Some(job.into()), consumer: Some(consumer.into()), ..Tags::default() };
    Hold {
        id,
        lines: (0..if id.is_multiple_of(3) { 3 } else { 1 }).map(line).collect(),
        created_at: 0,
        expires_at: None,
        revision: id,
        actor: "".into(),
        tags: (!id.is_multiple_of(5)).then(|| Arc::new(tags)),
    }
}

fn of_job(state: &State, job: &str, from: HoldId) -> Vec<HoldId> {
    let has_job = |hold: &&PackedHold| hold.tags().job == Some(job);
    state.holds_maybe_tagged(Tag::Job(job), from).filter(has_job).map(|hold| hold.id).collect()
}

#[test]
fn answers_are_those_of_a_scan_however_far_indexing_has_come() {
    let mut state = tree();
    let quotas: Vec<_> = (0..31).map(|id| (ScopeId(id), RESOURCE)).collect();
    for round in 0..8 {
        (round * 200 + 1..=round * 200 + 200).for_each(|id| state.put_hold(hold(id)));
        state.index_holds(170);
        // The winners go, so that others have to take their places.
        for holder in state.largest_holders(&quotas, 2).into_iter().flatten() {
            if state.live_hold(holder.hold).is_some() {
                state.drop_hold(holder.hold);
            }
        }
        let scanning = state.clone();
        assert_eq!(state.largest_holders(&quotas, 10), scanning.largest_holders(&quotas, 10));
        for from in [0, 8, 508] {
            assert_eq!(of_job(&state, "n7", from), of_job(&scanning, "n7", from));
        }
    }
    assert!(!of_job(&state, "n7", 0).is_empty() && state.unindexed_holds() < 300);
}

#[test]
fn a_lookup_visits_what_it_returns_and_no_other_hold() {
    let mut state = tree();
    (1..=5_000).for_each(|id| state.put_hold(hold(id)));
    assert_eq!(state.holds_maybe_tagged(Tag::Job("n7"), 0).count(), 5_000);
    state.index_holds(usize::MAX);
    assert_eq!(state.holds_maybe_tagged(Tag::Job("n7"), 0).count(), 10);
    assert_eq!(state.holds_maybe_tagged(Tag::Consumer("n7"), 0).count(), 8);
    assert_eq!(state.holds.holds_maybe_largest(ScopeId(0), RESOURCE, 10).count(), 10);
}

#[test]
fn amounts_that_differ_in_the_last_of_many_digits_are_told_apart() {
    let mut state = tree();
    for id in [1, 2, 4] {
        let mut hold = hold(id);
        hold.lines[0].held = Amount::zero(3).of_units(10i128.pow(20) + i128::from(id)).expect("an amount");
        state.put_hold(hold);
    }
    state.index_holds(usize::MAX);
    assert_eq!(state.largest_holders(&[(ScopeId(0), RESOURCE)], 1)[0][0].hold, 4);
}
