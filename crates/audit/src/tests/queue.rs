//! Exports with waiters, victims and an extended booking.

use quorate_proto::v1::event::Body;

use super::*;

fn wait(priority: i32) -> Message {
    let Message::Reserve(plain) = reserve("acme", "8") else { unreachable!("it is a reservation") };
    Message::Reserve(v1::ReserveRequest { priority, preemptible: true, wait_ms: Some(9_000), ..plain })
}

/// The extension moves no hold, so it has one part, like a batch of one command.
fn ledger() -> Ledger {
    let mut ledger = Ledger::default();
    let upgrade = v1::UpgradeClusterRequest { version: 14, ..Default::default() };
    ledger.entry(vec![Message::UpgradeCluster(upgrade), scope("acme"), quota("acme", "9")]);
    let lines =
        vec![v1::HoldAmount { scope: "acme".into(), resource: "memory_gb".into(), amount: "1".into() }];
    ledger.entry(vec![
        Message::CreateBooking(v1::CreateBookingRequest {
            lines,
            end_ms: NOW + 60_000,
            ..Default::default()
        }),
        Message::ExtendBooking(v1::ExtendBookingRequest {
            booking_id: 4,
            end_ms: NOW + 90_000,
            ..Default::default()
        }),
    ]);
    ledger.entry(vec![wait(-1), wait(1)]);
    ledger.entry(vec![Message::Release(v1::ReleaseRequest { hold_id: 6, ..Default::default() })]);
    ledger
}

#[test]
fn a_reclaim_and_an_extension_verify() {
    let ledger = ledger();
    let kinds = ledger.events[4..].iter().filter_map(|event| event.body.as_ref()).map(Body::field_name);
    let kinds: Vec<_> = kinds.filter(|kind| *kind != "queue_scanned").collect();
    assert_eq!(
        kinds,
        ["booking_extended", "reserved", "queued", "preempted", "earmarked", "released", "reserved"]
    );
    let report = check(&ledger.records(1, ledger.size())).expect("it verifies");
    assert_eq!(report.state, Some(StateDigest::of(&ledger.state)));
}

#[test]
fn a_shortened_notice_is_found_even_under_a_valid_signature() {
    let mut ledger = ledger();
    let Some(Body::Preempted(preempted)) = &mut ledger.events[7].body else { panic!("a preemption") };
    preempted.notice_ends_at_ms -= 1;
    let problem = problem(&ledger.records(1, ledger.size()));
    assert!(problem.contains("preempted is") && problem.contains("by the rules"), "{problem}");
}
