//! The shrunk scripts of bugs that the search found.

use quorate_ledger::value::version::NEWEST;

use super::script;

/// From the version of its upgrade, 15, on.
fn under_laws(text: &str) {
    for version in 15..=NEWEST {
        let text = text.replace(r#""version":15"#, &format!(r#""version":{version}"#));
        let granted = script::replay(text.lines()).granted;
        let is_set_up = ["CreateBooking", "AskIncrease"].iter().any(|kind| granted.contains(kind));
        assert!(is_set_up, "the script does not get to its bug: {granted:?}");
    }
}

#[test]
fn a_cut_beside_a_borrower_leaves_an_open_booking_its_room() {
    under_laws(include_str!("new_limit.txt"));
    under_laws(include_str!("new_draining_limit.txt"));
    under_laws(include_str!("override.txt"));
    under_laws(include_str!("new_limit_and_notice.txt"));
}

#[test]
fn a_forced_firm_hold_is_warned_that_it_delays_a_booking() {
    under_laws(include_str!("forced_firm_hold.txt"));
}

#[test]
fn a_booking_allows_for_the_notice_of_a_resource_that_a_borrower_holds_outside_the_pool() {
    under_laws(include_str!("notice_outside_pool.txt"));
}

#[test]
fn a_booking_within_its_guarantee_can_be_drawn_in_an_overdrawn_pool() {
    under_laws(include_str!("overdrawn_pool.txt"));
}

#[test]
fn an_increase_that_ends_under_a_wide_total_reads_back() {
    under_laws(include_str!("wide_total.txt"));
}
