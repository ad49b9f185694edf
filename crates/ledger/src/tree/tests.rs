//! A command's work does not grow with unrelated state. Work is counted in lookups of scopes.

use std::cell::Cell;

use crate::command::*;
use crate::tree::Timing;
use crate::value::Every;
use crate::value::version::NEWEST;
use crate::{Name, Path, Request, RequestId, State, apply};

thread_local! { static VISITS: Cell<usize> = const { Cell::new(0) }; }

pub(crate) fn count() {
    VISITS.set(VISITS.get() + 1);
}

fn path(text: &str) -> Path {
    Path::parse(text).expect("a path")
}

fn name(text: &str) -> Name {
    Name::parse(text).expect("a name")
}

fn scope(at: &str) -> Command {
    Action::CreateScope(CreateScope::new(path(at), None, Default::default(), None, None).expect("a scope"))
        .into()
}

fn quota(at: &str, resource: &str, period: Option<Every>) -> Command {
    let policy = NewPolicy {
        limit: NewLimit::Amount(1_000_000.into()),
        timing: Timing { period, ..Timing::NONE },
        ..Default::default()
    };
    Action::SetQuota(Box::new(SetQuota {
        scope: path(at),
        resource: name(resource),
        policy,
        fields: None,
        effective_at: None,
        if_version: None,
    }))
    .into()
}

fn price(at: Option<&str>) -> Command {
    Action::SetPrice(
        SetPrice::new(name("vcpus"), at.map(path), None, Some(1.into()), true, None).expect("a price").into(),
    )
    .into()
}

fn reserve(at: &str) -> Command {
    let line =
        Line { scope: path(at), resource: name("vcpus"), amount: 1.into(), minimum: None, if_sequence: None };
    Action::Reserve(
        Reserve::with(vec![line], Mode::Strict, false, Some(60_000), None).expect("a reservation"),
    )
    .into()
}

/// The visits of each command of a tenant's life beside so many scopes with a hold and a price each.
fn visits(unrelated: usize, is_indexed: bool) -> Vec<usize> {
    let mut state = State::default();
    let mut run = |command| {
        state.index_holds(if is_indexed { usize::MAX } else { 0 });
        let id = RequestId::made_at(1, state.revision().into());
        let request = Request { id, fingerprint: [0; 16], actor: "".into(), reason: "".into(), command };
        VISITS.set(0);
        apply(&mut state, 1, &[request]).outcomes.remove(0).verdict.expect("it is granted");
        VISITS.get()
    };
    let upgrade = Action::UpgradeCluster(UpgradeCluster::to(NEWEST).expect("a version")).into();
    let others = (0..unrelated)
        .map(|n| format!("other/{n}"))
        .flat_map(|at| [scope(&at), price(Some(&at)), reserve(&at)]);
    for command in
        [upgrade, price(None), scope("other"), quota("other", "vcpus", None)].into_iter().chain(others)
    {
        run(command);
    }
    let line = HoldAmount { scope: path("t"), resource: name("vcpus"), amount: 1.into() };
    let life = [
        scope("t"),
        quota("t", "vcpus", None),
        quota("t", "cost_usd", Some(Every::Month)),
        scope("t/a"),
        scope("t/b"),
        scope("t/c"),
        reserve("t/a"),
        quota("t", "cost_usd", Some(Every::Day)),
        price(Some("t/b")),
        Action::SetPrice(
            SetPrice::new(name("api_calls"), None, None, Some(0.into()), false, None)
                .expect("a price")
                .into(),
        )
        .into(),
        Action::MoveScope(MoveScope::new(path("t/a"), path("t/b/a"), false).expect("a move")).into(),
        Action::CreateBooking(
            CreateBooking::new(vec![line], None, 60_000, "", None, None).expect("a booking").into(),
        )
        .into(),
        Action::DeleteScope(DeleteScope { path: path("t/c"), recursive: false }).into(),
    ];
    life.map(run).into()
}

#[test]
fn a_tenant_visits_as_much_beside_ten_times_the_state() {
    assert_eq!(visits(30, true), visits(300, true));
}

#[test]
fn a_new_tenant_needs_no_index_for_that() {
    assert_eq!(visits(30, false)[..7], visits(300, false)[..7]);
}
