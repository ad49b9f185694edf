//! Rollouts, exports, what-ifs and the hold index where they meet guarantees and waiters.

use quorate_ledger::command::{Action, Plan};
use quorate_ledger::query::what_if::Overlay;
use quorate_ledger::query::what_if::Replay;
use quorate_ledger::query::what_if::Report;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::*;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::driver::{Ledger, MINUTE_MS};
use super::requests::{request, request_id};

fn pool(lines: &[&str]) -> Ledger {
    let mut ledger = Ledger::at(14);
    for line in ["scope acme/a", "scope acme/b", "quota acme vcpus 8"].iter().chain(lines) {
        ledger.grant(line);
    }
    ledger
}

/// Quotas that do not fit are rejected, and so left out.
fn random_pool(rng: &mut SmallRng) -> Ledger {
    let mut ledger = Ledger::at(NEWEST);
    ledger.grant(&format!("quota acme vcpus {}", rng.random_range(8..20)));
    for (path, most) in [("a", 12), ("b", 12), ("a/x", 6), ("a/y", 6), ("b/x", 6), ("a/x/u", 3)] {
        if rng.random_ratio(7, 8) {
            let guarantee = rng.random_range(0..most);
            let limit = if rng.random_ratio(1, 3) {
                "inherit".into()
            } else {
                rng.random_range(guarantee..=most).to_string()
            };
            ledger.ask(&format!("scope acme/{path}"));
            ledger.ask(&format!("quota acme/{path} vcpus {limit} guarantee={guarantee}"));
        }
    }
    ledger
}

#[test]
fn a_rollout_leads_from_any_guarantees_to_any_others() {
    for seed in 0..300 {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let (mut ledger, plan) = (random_pool(rng), query::export(&random_pool(rng).state, None));
        let pruning = Plan { prune: true, ..plan.clone() };
        let part_bytes = [1, 600, 100_000][rng.random_range(0..3)];
        let parts = query::rollout::parts(ledger.state.clone(), ledger.now, "".into(), pruning, part_bytes);
        let parts = parts.unwrap_or_else(|rejection| panic!("seed {seed}: {rejection:?}"));
        ledger.decide(parts.into_iter().map(|part| part.command).collect());
        assert_eq!(query::export(&ledger.state, None), plan, "seed {seed}");
    }
}

#[test]
fn an_export_keeps_the_guarantee_of_a_rule_above_a_manual_one() {
    let mut ledger = pool(&["scope acme/a/x"]);
    let Action::SetQuota(set) = ledger.command("quota acme vcpus 8 guarantee=4").action else { panic!() };
    let Action::PutTemplate(mut template) = ledger.command("template team vcpus=8").action else { panic!() };
    template.quotas[0].policy = set.policy;
    ledger.decide(vec![Action::PutTemplate(template).into()]);
    ledger.grant("rule acme teams team path=*");
    ledger.grant("quota acme/a/x vcpus inherit guarantee=2");
    let exported = ["acme/a", "acme/b"].map(|path| {
        let scope = ledger.state.scope_at(&Path::parse(path).unwrap()).unwrap();
        let mut planned = query::planned_scope(&ledger.state, scope);
        query::omit_rule_quotas(&ledger.state, scope, &mut planned);
        planned.quotas.len()
    });
    assert_eq!(exported, [1, 0]);
}

#[test]
fn the_hold_index_takes_a_grant_that_is_older_than_its_end() {
    let mut ledger = pool(&[]);
    let [first, waiter, later] =
        ["7", "6 wait=1h", "1"].map(|rest| ledger.grant(&format!("reserve acme/a@vcpus={rest}")));
    ledger.state.index_holds(usize::MAX);
    ledger.grant(&format!("release {first}"));
    let line = ledger.state.live_hold(waiter).unwrap().lines[0];
    let largest = ledger.state.largest_holders(&[(line.scope, line.resource)], 9).remove(0);
    assert_eq!(largest.iter().map(|holder| holder.hold).collect::<Vec<_>>(), [waiter, later]);
    assert_eq!(ledger.state.unindexed_holds(), 0);
}

/// Replays one line a minute under other quotas. `#N` is the id that line N made.
fn what_if(actual: &[&str], planned: &[&str], history: &[&str]) -> Vec<(&'static str, u64)> {
    let (mut ledger, plan) = (pool(actual), query::export(&pool(planned).state, None));
    let mut replay = Replay::new(&ledger.state, Overlay::new(&ledger.state, &plan).unwrap());
    let mut ids: Vec<Revision> = Vec::new();
    for line in history {
        ledger.now += MINUTE_MS;
        let line = ids
            .iter()
            .enumerate()
            .fold((*line).to_owned(), |line, (at, id)| line.replace(&format!("#{at}"), &id.to_string()));
        let requests = vec![request(request_id(ledger.now, 0), "", ledger.command(&line))];
        let Applied { outcomes, events } = apply(&mut ledger.state, ledger.now, &requests);
        ids.push(outcomes[0].revision);
        while replay.tick(ledger.now) {}
        replay.begin(ledger.now, requests);
        events.into_iter().for_each(|event| replay.push(event));
    }
    nonzero_counts(&replay.finish())
}

fn nonzero_counts(report: &Report) -> Vec<(&'static str, u64)> {
    let counts = [
        ("denied", report.counts.denied),
        ("admitted", report.counts.admitted),
        ("groups", report.groups.len() as u64),
        ("later", report.granted_later),
        ("sooner", report.granted_sooner),
        ("preempted in fact", report.preempted_in_fact),
        ("preempted", report.preempted_under_plan),
        ("orphaned", report.orphaned),
        ("diverged", report.diverged),
    ];
    counts.into_iter().filter(|(_, count)| *count > 0).collect()
}

#[test]
fn an_unchanged_plan_changes_nothing_where_the_real_ledger_was_late() {
    // No entry comes when the first hold expires, so the waiter's time to live starts with the third line.
    let history = ["reserve acme/a@vcpus=8 ttl=70s", "reserve acme/a@vcpus=8 wait=1h ttl=100s"];
    let retries = ["reserve acme/b@vcpus=8"; 3];
    assert_eq!(what_if(&[], &[], &[&history[..], &retries].concat()), []);
}

#[test]
fn a_what_if_reclaims_by_the_guarantees_of_its_plan() {
    let (with, without) = (&["quota acme/b vcpus inherit guarantee=4"], &["quota acme/b vcpus inherit"]);
    let history = &[
        "reserve acme/a@vcpus=8 preemptible",
        "reserve acme/b@vcpus=4 wait=3m",
        "renew #0 1h",
        "renew #0 1h",
        "renew #1 1h",
        "release #1",
    ];
    assert_eq!(what_if(without, without, history), []);
    assert_eq!(what_if(with, with, history), [("preempted in fact", 1), ("preempted", 1)]);
    assert_eq!(
        what_if(without, with, history),
        [("admitted", 1), ("groups", 1), ("preempted", 1), ("orphaned", 1)]
    );
    assert_eq!(
        what_if(with, without, history),
        [("denied", 1), ("groups", 1), ("preempted in fact", 1), ("orphaned", 2)]
    );
}

#[test]
fn a_what_if_compares_a_waiter_by_its_end() {
    let larger = &["quota acme vcpus 16"];
    let history = |last| ["reserve acme/a@vcpus=8", "reserve acme/b@vcpus=4 wait=1h", last];
    assert_eq!(what_if(larger, &[], &history("release #0")), [("later", 1)]);
    assert_eq!(what_if(&[], larger, &history("release #0")), [("sooner", 1)]);
    assert_eq!(what_if(&[], &[], &history("release #1")), []);
    assert_eq!(what_if(&[], larger, &history("release #1")), [("admitted", 1), ("groups", 1)]);
    assert_eq!(what_if(larger, &[], &history("release #1")), [("denied", 1), ("groups", 1)]);
    assert_eq!(
        what_if(larger, &[], &history("renew #1 1h")),
        [("denied", 1), ("groups", 1), ("orphaned", 1)]
    );
}

#[test]
fn a_what_if_replays_an_extension_as_one_request() {
    let history = &[
        "book acme/a@vcpus=4 end_in=1h",
        "book acme/b@vcpus=4 start_in=2h end_in=3h",
        "reserve acme/a@vcpus=4 booking=#0",
        "extend_booking #0 end_in=3h",
    ];
    assert_eq!(what_if(&[], &["quota acme vcpus 9"], history), []);
    assert_eq!(what_if(&[], &["quota acme vcpus 7"], history), [("denied", 1), ("groups", 1)]);
}

#[test]
fn a_what_if_keeps_the_flags_of_a_hold_and_drops_its_conditions() {
    let history = &[
        "book acme/b@vcpus=4 start_in=2h end_in=3h",
        "reserve acme/a@vcpus=4 if_sequence=0 ttl=1h lasting defer_cost",
        "start_cost #1 if_unchanged=#1",
    ];
    assert_eq!(what_if(&[], &["quota acme vcpus 9"], history), []);
    assert_eq!(
        what_if(&[], &["quota acme vcpus 7"], history),
        [("denied", 1), ("groups", 1), ("orphaned", 1)]
    );
}
