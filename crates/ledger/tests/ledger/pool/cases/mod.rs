//! The shrunk scripts of bugs that the random searches found. A seed would turn into an ordinary run with the next change
//! of its generator.

use quorate_ledger::value::version::NEWEST;

use super::trial::Trial;
use super::{ledger, promises};

/// A batch is one step, and ticks come by themselves.
fn steps(script: &str) -> Vec<String> {
    let mut steps = Vec::<String>::new();
    for line in script.lines().filter(|line| *line != "tick") {
        match steps.last_mut().filter(|step| step.starts_with("batch") && !step.ends_with("\nend")) {
            Some(batch) => *batch += &format!("\n{line}"),
            None => steps.push(line.into()),
        }
    }
    steps
}

fn under_laws(version: u32, script: &str) {
    let mut trial = Trial::new(&ledger(version, 0).state, true);
    for step in steps(script) {
        let position = trial.steps.len();
        trial.step(&step).unwrap_or_else(|failure| panic!("`{step}` breaks at version {version}: {failure}"));
        assert_eq!(trial.steps.get(position), Some(&step), "the step is no command");
    }
}

fn under_laws_since_14(script: &str) {
    (14..=NEWEST).for_each(|version| under_laws(version, script));
}

fn under_promises(script: &str) {
    if let Some(broken) = promises::trial::Trial::replay(true, &steps(script)) {
        panic!("step {} breaks: {}", broken.steps.len(), broken.failure);
    }
}

#[test]
fn a_dependent_claim_waits_for_an_overdue_victim() {
    under_laws_since_14(include_str!("overdue_victim.txt"));
}

#[test]
fn claimants_leave_each_other_their_room_beside_a_booking() {
    under_laws_since_14(include_str!("claims_beside_booking.txt"));
}

#[test]
fn a_waiter_with_nested_lines_is_guaranteed_only_if_each_scope_covers_it() {
    under_laws_since_14(include_str!("nested_lines.txt"));
}

#[test]
fn a_waiter_within_an_unlent_guarantee_claims_behind_earlier_victims() {
    under_laws(NEWEST, include_str!("unlent_dependent_claim.txt"));
}

#[test]
fn two_claims_do_not_count_on_one_unlent_guarantee() {
    under_laws_since_14(include_str!("unlent_in_part.txt"));
    under_laws_since_14(include_str!("unlent_in_sub_team.txt"));
    under_laws_since_14(include_str!("unlent_whole_pool.txt"));
}

#[test]
fn the_first_preemptible_hold_wakes_a_waiter_that_outranks_it() {
    under_laws_since_14(include_str!("first_preemptible.txt"));
}

#[test]
fn a_price_cut_wakes_the_waiters() {
    under_laws_since_14(include_str!("price_cut.txt"));
}

#[test]
fn the_guarantee_of_an_outer_line_shelters_no_hold_that_blocks_an_inner_one() {
    under_laws_since_14(include_str!("inner_line.txt"));
}

#[test]
fn a_second_claim_is_made_once_a_rate_refills() {
    under_laws(NEWEST, include_str!("refilled_rate.txt"));
}

#[test]
fn three_claimants_do_not_displace_each_other_for_ever() {
    under_laws(NEWEST, include_str!("three_claimants.txt"));
}

#[test]
fn an_idle_resource_appoints_no_head() {
    under_promises(include_str!("idle_resource.txt"));
}

#[test]
fn a_tenant_cannot_stop_lending_just_before_a_booking_opens() {
    under_promises(include_str!("unlent_before_opening.txt"));
}

#[test]
fn the_use_of_a_resource_without_guarantees_is_remembered() {
    under_promises(include_str!("remembered_use.txt"));
}

#[test]
fn a_draw_counts_on_the_end_of_a_hold_that_a_later_booking_keeps_from_renewal() {
    under_promises(include_str!("denied_renewal.txt"));
}

#[test]
fn a_lasting_guest_lets_no_firm_request_into_the_room_of_a_head() {
    under_promises(include_str!("lasting_guest.txt"));
}

#[test]
fn a_sub_team_reclaims_while_its_parent_borrows_a_second_resource() {
    under_promises(include_str!("borrowing_parent.txt"));
}

#[test]
fn a_late_draw_leaves_an_open_booking_its_room() {
    under_promises(include_str!("late_draw.txt"));
}

#[test]
fn a_booking_that_makes_a_head_unsafe_wakes_the_waiters_behind_it() {
    under_laws(NEWEST, include_str!("unsafe_head.txt"));
    under_laws(NEWEST, include_str!("skipped_behind_head.txt"));
}
