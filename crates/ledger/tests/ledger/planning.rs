//! Rollouts and what-ifs where they meet periods, credits and actual use.

use quorate_ledger::query::what_if::Overlay;
use quorate_ledger::query::what_if::Replay;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::*;

use super::driver::{Ledger, MINUTE_MS};
use super::requests::{request, request_id};

#[test]
fn a_rollout_orders_changes_of_periods() {
    let ledger = |[parent, child]: [&str; 2]| {
        let mut ledger = Ledger::at(NEWEST);
        ledger.grant("scope acme/u");
        ledger.grant(&format!("quota acme cost_usd {parent}"));
        ledger.grant(&format!("quota acme/u cost_usd {child}"));
        ledger
    };
    for (before, after) in [
        (["100 period=day", "50 period=day"], ["40 period=day", "200 period=month"]),
        (["100 period=day", "500 period=month"], ["300 period=day", "200 period=day"]),
        (["100 period=day", "50 period=day"], ["3000 period=month", "1500 period=month"]),
    ] {
        let plan = query::export(&ledger(after).state, None);
        let Ledger { state, now, actor, .. } = ledger(before);
        assert_eq!(
            query::rollout::parts(state, now, actor, plan, 1).map(|parts| parts.len()),
            Ok(2),
            "{after:?}"
        );
    }
}

#[test]
fn a_what_if_without_changes_replays_credits_and_late_actual_use() {
    let mut ledger = Ledger::at(14);
    ledger.grant("template prepaid cost_usd=0 api_calls=100");
    ledger.grant("rule acme all prepaid path=* auto_create=2");
    let overlay = Overlay::new(&ledger.state, &Default::default()).unwrap();
    let (mut replay, mut last) = (Replay::new(&ledger.state, overlay), 0);
    for (line, is_granted) in [
        ("price api_calls 2 label.model=large", true),
        ("scope acme/u", true),
        ("credit acme/u cost_usd paid 10", true),
        ("reserve acme/u@api_calls=2 label.model=large ttl=1s", true),
        ("commit LAST acme/u@api_calls=4 actual", true),
        ("consume acme/u@cost_usd=3", false),
        ("consume acme/u@cost_usd=2", true),
        // The first is refused after it has made the last scope that the rule allows.
        ("reserve acme/x@api_calls=1 if_sequence=99", false),
        ("reserve acme/y@api_calls=1", false),
    ] {
        ledger.now += MINUTE_MS;
        let command = ledger.command(&line.replace("LAST", &last.to_string()));
        let requests = vec![request(request_id(ledger.now, 0), "", command)];
        let Applied { outcomes, events } = apply(&mut ledger.state, ledger.now, &requests);
        assert_eq!(outcomes[0].verdict.is_ok(), is_granted, "{line}");
        last = outcomes[0].revision;
        while replay.tick(ledger.now) {}
        replay.begin(ledger.now, requests);
        events.into_iter().for_each(|event| replay.push(event));
    }
    let report = replay.finish();
    assert_eq!((report.requests, report.counts.sum(), report.diverged, report.orphaned), (5, 0, 0, 0));
}
