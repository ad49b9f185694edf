//! What a small request can lead to is bounded, too.

use quorate_ledger::command::Action;
use quorate_ledger::*;

use super::print::BEGIN_MS;
use super::requests::{request, request_id};

/// Levels of a branch below the root, and above the scope that moves.
const DEEP: usize = 14;

fn path(segments: &[&str]) -> Path {
    Path::parse(&segments.join("/")).expect("a path")
}

/// The scopes of a branch, from its top down.
fn branch(name: &str) -> Vec<Path> {
    (1..=DEEP).map(|depth| path(&[&["t"], vec![name; depth].as_slice()].concat())).collect()
}

fn create(path: Path) -> Command {
    let create = command::CreateScope::new(path, None, Labels::default(), None, None);
    Action::CreateScope(create.expect("a scope")).into()
}

#[test]
fn a_batch_of_moves_that_would_touch_very_many_counters_is_refused() {
    let mut state = State::default();
    let resources: Vec<Name> = state.resources().iter().map(|resource| resource.name.clone()).collect();
    let [one, other] = ["a", "b"].map(branch);
    let [here, there] = [&one, &other].map(|branch| {
        let below = format!("{}/x", branch.last().expect("it is deep"));
        Path::parse(&below).expect("a path")
    });
    let unlimited = |resource: &Name| {
        let policy = command::NewPolicy { limit: command::NewLimit::Unlimited, ..Default::default() };
        let (scope, resource) = (path(&["t"]), resource.clone());
        let set =
            command::SetQuota { scope, resource, policy, fields: None, effective_at: None, if_version: None };
        Action::SetQuota(Box::new(set)).into()
    };
    let line = |resource: &Name| {
        let (scope, resource) = (here.clone(), resource.clone());
        command::Line { scope, resource, amount: 1.into(), minimum: None, if_sequence: None }
    };
    let lines = resources.iter().map(line).collect();
    let scopes = [path(&["t"])].into_iter().chain(one).chain(other).chain([here.clone()]).map(create);
    let mut commands: Vec<Command> = scopes.chain(resources.iter().map(unlimited)).collect();
    commands.push(Action::Reserve(command::Reserve::new(lines).expect("a reservation")).into());
    let to_and_fro = |count: usize| {
        let places = [(&here, &there), (&there, &here)].into_iter().cycle().take(count);
        let moves = places.map(|(from, to)| {
            let moved = command::MoveScope::new(from.clone(), to.clone(), false);
            Action::MoveScope(moved.expect("a move")).into()
        });
        Action::Batch(command::Batch::new(moves.collect()).expect("a batch")).into()
    };
    let each = 2 * DEEP * resources.len();
    let most = 8_192 * 64 / each;
    // The first ends where it has begun.
    commands.extend([to_and_fro(most & !1), to_and_fro(most + 1)]);
    let requests: Vec<_> = (0..)
        .zip(commands)
        .map(|(number, command)| request(request_id(BEGIN_MS, number), "", command))
        .collect();
    let mut outcomes = apply(&mut state, BEGIN_MS, &requests).outcomes;
    let refused = outcomes.pop().expect("one for each").verdict.expect_err("it is too much");
    let refused = format!("{refused:?}");
    assert!(refused.contains("counters"), "{refused}");
    assert!(outcomes.iter().all(|outcome| outcome.verdict.is_ok()), "{outcomes:?}");
}

#[test]
fn a_batch_that_would_scan_a_large_ledger_very_often_is_refused() {
    let name = Name::parse("seats").expect("a name");
    let resource = Resource::new(name.clone(), "seat", 0, ResourceKind::Capacity).expect("a resource");
    let come_and_go = |pairs: usize| {
        let pair: [Command; 2] =
            [Action::RegisterResource(resource.clone()).into(), Action::DeleteResource(name.clone()).into()];
        Action::Batch(
            command::Batch::new(pair.into_iter().cycle().take(2 * pairs).collect()).expect("a batch"),
        )
        .into()
    };
    let scopes = (0..8_400).map(|number| create(path(&[&format!("t{number}")])));
    let upgrade = Action::UpgradeCluster(command::UpgradeCluster::to(13).expect("a version")).into();
    let commands = scopes.chain([upgrade, come_and_go(10), come_and_go(4_096)]);
    let requests: Vec<_> = (0..)
        .zip(commands)
        .map(|(number, command)| request(request_id(BEGIN_MS, number), "", command))
        .collect();
    let mut outcomes = apply(&mut State::default(), BEGIN_MS, &requests).outcomes;
    let refused = outcomes.pop().expect("one for each").verdict.expect_err("it is too much");
    assert!(format!("{refused:?}").contains("split the batch"), "{refused:?}");
    assert!(outcomes.iter().all(|outcome| outcome.verdict.is_ok()));
}

#[test]
fn a_template_cannot_step_over_the_bound_of_a_plan_from_version_13_on() {
    let scope = |path: Path, template: Option<&str>| command::PlannedScope {
        path,
        kind: None,
        labels: None,
        schema: None,
        child_policy: None,
        template: template.map(|name| Name::parse(name).expect("a name")),
        quotas: Vec::new(),
    };
    // A scope and the five quotas of its tier reach the bound, and the record of the tier is one more.
    let plain = (0..8_192 - 6).map(|number| scope(path(&[&format!("a{number}")]), None));
    let scopes = plain.chain([scope(path(&["z"]), Some("free"))]).collect();
    let plan = Box::new(command::Plan { scopes, ..Default::default() });
    let verdict = |before: Option<Command>| {
        let commands = before.into_iter().chain([Action::ApplyPlan(plan.clone()).into()]);
        let requests: Vec<_> = (0..)
            .zip(commands)
            .map(|(number, command)| request(request_id(BEGIN_MS, number), "", command))
            .collect();
        apply(&mut State::default(), BEGIN_MS, &requests).outcomes.pop().expect("one for each").verdict
    };
    assert!(verdict(None).is_ok());
    let refused =
        verdict(Some(Action::UpgradeCluster(command::UpgradeCluster::to(13).expect("a version")).into()));
    assert!(format!("{:?}", refused.err()).contains("more than 8192 changes"));
}

#[test]
fn the_hold_that_expired_first_is_forgotten_first() {
    let mut ledger = super::driver::Ledger::at(14);
    ledger.grant("quota acme api_calls unlimited");
    let long = ledger.grant("reserve acme@api_calls=1 ttl=1h");
    let short = ledger.command("reserve acme@api_calls=1 ttl=1s");
    for count in [5_000; 20].into_iter().chain([1]) {
        ledger.decide(vec![short.clone(); count]);
        ledger.now += 3 * super::driver::MINUTE_MS;
    }
    let is_charged = |hold| ledger.ask(&format!("commit {hold} acme@api_calls=1 actual")).verdict.is_ok();
    assert_eq!([long, long + 1, long + 2, long + 3].map(is_charged), [true, false, false, true]);
}
