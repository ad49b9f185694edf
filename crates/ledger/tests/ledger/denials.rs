//! What the caller of a denied request can rely on: its key stays free, and no renewal moves the time that it is told.

use quorate_codec::idempotency;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{LogTime, Rejection};

use super::driver::{Ledger, MINUTE_MS};

fn with_quotas(version: u32) -> Ledger {
    let mut ledger = Ledger::at(version);
    ledger.grant("quota acme vcpus 8");
    ledger.grant("quota acme api_calls 10 period=day");
    ledger
}

/// Sends a command under a key, removes its obstacle, and sends it again. Returns whether that was granted.
fn is_granted_at_retry(version: u32, obstacle: &str, command: &str, remedy: &str) -> bool {
    let mut ledger = with_quotas(version);
    ledger.grant(obstacle);
    let keyed = idempotency::keyed("order", ledger.command(command)).expect("a key");
    let send = |ledger: &mut Ledger| ledger.decide(vec![keyed.clone()]).remove(0);
    assert!(send(&mut ledger).verdict.is_err(), "{command}");
    ledger.grant(remedy);
    let retry = send(&mut ledger);
    assert_eq!(retry.replayed, retry.verdict.is_err(), "{command}: {retry:?}");
    assert!(send(&mut ledger).replayed, "{command} takes effect once");
    retry.verdict.is_ok()
}

#[test]
fn every_kind_of_denial_leaves_its_key_free_from_version_17_on() {
    for (obstacle, command, remedy) in [
        ("reserve acme@vcpus=8", "reserve acme@vcpus=1", "adjust acme vcpus 1"),
        ("consume acme@api_calls=10", "consume acme@api_calls=1", "adjust acme api_calls 1"),
        ("reserve acme@vcpus=8", "book acme@vcpus=1 start_in=1h end_in=2h", "adjust acme vcpus 1"),
        ("lock acme vcpus reason=audit", "reserve acme@vcpus=1", "unlock acme vcpus"),
    ] {
        assert!(is_granted_at_retry(NEWEST, obstacle, command, remedy), "{command}");
        assert!(!is_granted_at_retry(16, obstacle, command, remedy), "{command}");
    }
}

#[test]
fn any_other_rejection_uses_up_its_key() {
    assert!(!is_granted_at_retry(NEWEST, "scope acme/a", "reserve acme/b@vcpus=1", "scope acme/b"));
}

/// The minutes until a request fits: as its event records them, and as its caller is told.
fn minutes_until_it_fits(setup: &[&str], request: &str) -> (Option<u64>, Option<u64>) {
    let mut ledger = with_quotas(NEWEST);
    for line in setup {
        ledger.grant(line);
    }
    let mut denial = *ledger.ask(request).verdict.expect_err("it does not fit");
    let minutes = |rejection: &Rejection| {
        let Rejection::Denied(all) = rejection else { panic!("{rejection:?}") };
        all[0].fits_at.map(|time: LogTime| (time - ledger.now) / MINUTE_MS)
    };
    let recorded = minutes(&denial);
    ledger.state.assume_renewals(&mut denial, ledger.now);
    (recorded, minutes(&denial))
}

#[test]
fn a_time_that_a_renewal_would_move_is_not_told() {
    let (job, request) = ("reserve acme@vcpus=8 ttl=1m", "reserve acme@vcpus=4");
    assert_eq!(minutes_until_it_fits(&[job], request), (Some(1), None));
    let raise = "override acme vcpus 10 start_in=1h end_in=2h";
    assert_eq!(minutes_until_it_fits(&[job, raise], request), (Some(1), None));
    let estimate = "reserve acme@api_calls=4 ttl=1m";
    assert_eq!(
        minutes_until_it_fits(&["consume acme@api_calls=6", estimate], "consume acme@api_calls=1"),
        (Some(1), None)
    );
    let booked = ["reserve acme@vcpus=4 ttl=2h", "book acme@vcpus=4 start_in=1h end_in=9h"];
    assert_eq!(minutes_until_it_fits(&booked, request), (Some(120), None));
}

#[test]
fn a_time_that_no_renewal_moves_is_told() {
    let request = "reserve acme@vcpus=4";
    assert_eq!(minutes_until_it_fits(&["reserve acme@vcpus=8 for=3h"], request), (Some(180), Some(180)));
    assert_eq!(minutes_until_it_fits(&["reserve acme@vcpus=8 ttl=1m for=3h"], request), (Some(1), Some(180)));
    let raised = ["reserve acme@vcpus=8 ttl=1m", "override acme vcpus 12 start_in=1h end_in=2h"];
    assert_eq!(minutes_until_it_fits(&raised, request), (Some(1), Some(60)));
    let spent = ["consume acme@api_calls=9", "reserve acme@api_calls=1 ttl=1m"];
    assert_eq!(minutes_until_it_fits(&spent, "consume acme@api_calls=5"), (Some(1_440), Some(1_440)));
}

#[test]
fn only_a_hold_with_a_run_time_must_fit_a_scheduled_cut() {
    let mut ledger = with_quotas(NEWEST);
    ledger.grant("quota acme vcpus 2 effective_in=1d");
    assert!(ledger.ask("reserve acme@vcpus=4 for=2d").verdict.is_err());
    ledger.grant("reserve acme@vcpus=4");
}
