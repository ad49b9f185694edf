//! Reserves under rules and alerts, against a ledger without them in the same run.

use quorate::proto::v1;
use quorate_codec::command::Message;
use quorate_ledger::Path;

use crate::over_time::{GPUS, Ledger, median_ratio, reserve, user};

pub fn measure(quick: bool) {
    let (users, entries) = if quick { (100, 1) } else { (1_000, 300) };
    let [mut plain, mut governed] = [users; 2].map(|users| Ledger::new(users, GPUS, &v1::Policy::default()));
    govern(&mut governed, users);
    let speed = median_ratio(entries, || (plain.entry(reserve), governed.entry(reserve)));
    println!("reserves with {users} rules and an alert on every quota against none: {speed:.2} of the speed");

    // From the first incident on, each reserve has to look whether it is one of its own quotas.
    governed.apply((0..users).step_by(100).map(|number| {
        Message::SetQuota(Box::new(v1::SetQuotaRequest {
            scope: user(number),
            resource: GPUS.into(),
            policy: Some(v1::Policy { enforcement: v1::Enforcement::Off.into(), ..limited("1") }),
            ..Default::default()
        }))
    }));
    assert_eq!(governed.state.incidents_from(0).count(), 2 * users / 100, "the alerts watch the load");
    let speed = median_ratio(entries, || (plain.entry(reserve), governed.entry(reserve)));
    println!("the same while they fire for one user in a hundred: {speed:.2} of the speed");
}

fn limited(amount: &str) -> v1::Policy {
    let limit = v1::Limit { limit: Some(v1::limit::Limit::Amount(amount.into())) };
    v1::Policy { limit: Some(limit), ..Default::default() }
}

/// A rule for each user, and an alert over the whole tree.
fn govern(ledger: &mut Ledger, users: usize) {
    let quotas = vec![v1::ResourcePolicy { resource: GPUS.into(), policy: Some(limited("1000000000000")) }];
    let alert = v1::Alert { scope: "org".into(), name: "full".into(), ..Default::default() };
    ledger.apply([
        Message::PutTemplate(v1::PutTemplateRequest { name: "tier".into(), quotas, ..Default::default() }),
        Message::PutAlert(Box::new(v1::PutAlertRequest { alert: Some(alert), ..Default::default() })),
    ]);
    ledger.apply((0..users).map(|number| {
        let rule = v1::AssignmentRule {
            scope: "org".into(),
            name: format!("r{number}"),
            template: "tier".into(),
            pattern: format!("*/u{number}"),
            selector: "!suspended".into(),
            ..Default::default()
        };
        Message::PutRule(Box::new(v1::PutRuleRequest { rule: Some(rule), ..Default::default() }))
    }));
    while ledger.state.next_deadline().is_some() {
        ledger.apply([]);
    }
    for path in (0..users).map(user) {
        let scope = ledger.state.scope_at(&Path::parse(&path).expect("a path")).expect("it was made");
        assert!(ledger.state.assignment(scope.id).is_some(), "a rule has reached {path}");
    }
}
