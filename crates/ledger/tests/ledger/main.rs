//! The rules of the ledger as scripts: `tests/ledger/*.golden`, one file per subject.
//!
//! Each block of a script is a few commands, and after `---` what the ledger answers: the outcome,
//! the events (those of time first), and the counters of everything an event touched. After a
//! change of the rules, `UPDATE_GOLDENFILES=1 scripts/check.sh golden` writes the
//! scripts anew; review them as a diff.
//!
//! Each script begins with a new ledger at the newest cluster version, and must end at that version. The recording in
//! `released.rs` guards the rules of older versions.
//!
//! Whatever a script is about, `check` looks at more after each of its commands: whether those who
//! fold the events, take over changed rows or load all rows have the same state as the one that
//! decided; whether counters are what the holds take, and clocks run as they should; and at its end
//! whether the ledger, exported as a plan, makes the same ledger again.
//!
//! # Commands of the ledger
//!
//! ```text
//! scope PATH [kind=NAME] [label.KEY=VALUE …] [schema=KIND/KIND…|free] [child_policy=each|sum|unchecked]
//! update_scope PATH [label.KEY=VALUE …|labels=none] [schema=…] [child_policy=…] [patch [KEY- …]]
//! move_scope PATH NEW_PATH [force]
//! compact REVISION                  lets go of the events up to it
//! restore | recover                 an epoch begins
//! upgrade VERSION|newest [new]
//!   [unused_from=DURATION unused_to=DURATION]   reopens the request ids made between so long ago
//! delete_scope PATH [recursive|if_idle]
//! resource NAME unit=TEXT decimals=N kind=capacity|budget
//! delete_resource NAME
//! update_resource NAME DECIMALS
//! settings [request_capacity=N] [key_window=DURATION] [key_capacity=N] [scope_limit=N] [hold_limit=N] [accrual_batch=N]
//!     [booking_horizon=DURATION] [waiter_limit=N] [backfill_window=DURATION] [cap_values=N]
//! quota PATH RESOURCE LIMIT [TERM …] [effective_in=DURATION] [if_version=N]
//! patch PATH RESOURCE [limit=LIMIT] [TERM …] [effective_in=DURATION] [if_version=N]
//! adjust PATH RESOURCE AMOUNT [if_version=N]              "-5" is quoted
//! delete_quota PATH RESOURCE [if_version=N]
//! lock PATH RESOURCE reason=TEXT [if_version=N]
//! unlock PATH RESOURCE [if_version=N]
//! override PATH RESOURCE LIMIT end_in=DURATION [start_in=DURATION] [reason=TEXT] [if_version=N]
//! cancel PATH RESOURCE REVISION [if_version=N]
//! ask PATH RESOURCE AMOUNT [until_in=DURATION|lasting|period] [reason=TEXT] [cap=WINDOW [selector=TEXT]|guarantee]
//! approve INCREASE [amount=AMOUNT] [until_in=DURATION]; deny INCREASE reason=TEXT; withdraw INCREASE
//! transfer RESOURCE FROM TO AMOUNT [until_in=DURATION] [if_from_version=N] [if_to_version=N]
//! template NAME RESOURCE="LIMIT [TERM …]" … [description=TEXT] [if_version=N]
//! apply_template PATH NAME [if_template_version=N] [force]
//! reserve LINE … [partial|force|overdraft [min_cost=AMOUNT]] [commit] [ttl=DURATION] [job=TEXT] [consumer=TEXT] [label.KEY=VALUE …]
//!   [booking=BOOKING] [wait=DURATION] [priority=N] [preemptible [confirm_release]] [lasting] [defer_cost] [lease]
//!   [or="LINE,…" …] [for=DURATION] [acknowledge_within=DURATION]
//! update HOLD priority=N|for=DURATION|acknowledge; reclaim PATH RESOURCE
//! commit HOLD [PATH@RESOURCE=AMOUNT …] [keep|close] [force]   keep: final=false
//! commit HOLD PATH@RESOURCE=AMOUNT … actual [label.KEY=VALUE …]
//! release HOLD [PATH@RESOURCE=AMOUNT …]
//! renew HOLD DURATION
//! resize HOLD PATH@RESOURCE=AMOUNT …
//! report HOLD used=AMOUNT [top_up=AMOUNT] [ttl=DURATION] [close]
//! start_cost HOLD
//!   reserve, release, resize and start_cost take [if_unchanged=REVISION [if_hold=HOLD] [if_key=TEXT] [if_epoch=ID]]
//! consume PATH@RESOURCE=AMOUNT … [force] [job=TEXT] [consumer=TEXT] [label.KEY=VALUE …]
//! refund PATH@RESOURCE=AMOUNT … [spent=DURATION_ago] [job=TEXT] [consumer=TEXT] [label.KEY=VALUE …]
//!   consume takes [used=DURATION_ago] [estimated], and refund [charge=REVISION]
//! invoice enable PATH [each_child] [tz=ZONE]; invoice disable PATH; invoice close PATH [month="2026-01"] [cursor=N]
//! reset PATH RESOURCE [if_version=N]
//! record backup|remove|archive|expiry NODE [through=REVISION]   an operation for the audit trail
//! count_denials                     what the leader sends of the denials that have no events
//! price RESOURCE AMOUNT|inherit [per_hour] [scope=PATH] [into=RESOURCE] [at=DURATION_ago|_ahead]
//!   [per_million] [label.KEY=VALUE …]; price RESOURCE required|optional [scope=PATH]
//! markup PERCENT|inherit [scope=PATH] [at=DURATION_ahead]; reserve, commit and consume take [cost=AMOUNT]
//!   and [optional="RESOURCE,…"]
//! credit PATH RESOURCE NAME AMOUNT [priority=N] [from_in=DURATION] [until_in=DURATION]
//! void PATH RESOURCE NAME [amount=AMOUNT]; extend PATH RESOURCE NAME [until_in=DURATION]
//! book PATH@RESOURCE=AMOUNT … end_in=DURATION [start_in=DURATION] [purpose=TEXT] [lapse_after=DURATION]
//!   [repeat=daily|weekly count=N [tz=ZONE]]
//! cancel_booking BOOKING; extend_booking BOOKING end_in=DURATION
//! init_auth NAME [keep_open]
//! api_key NAME ROLE SCOPE [token=TEXT] [expires_in=DURATION]   the token is NAME unless given; "/" is the top
//! rotate_key NAME token=TEXT [expires_in=DURATION]
//! revoke_key NAME [cascade]
//! grant PRINCIPAL ROLE SCOPE; revoke PRINCIPAL ROLE SCOPE
//! role NAME PERMISSION …; delete_role NAME
//! rule PATH NAME TEMPLATE [kind=NAME] [path=PATTERN] [selector=TEXT] [priority=N] [auto_create=N]
//! alert PATH NAME [on=KIND] [resource=NAME] [warning=N] [critical=N] [hysteresis=N] [within=DURATION] [count=N]
//!   [severity=NAME] [channels=NAME/NAME…] [message=TEXT]
//! delete_rule PATH NAME; delete_alert PATH NAME; test_alert PATH NAME; silence PATH NAME DURATION
//! finding PATH NAME QUOTA_PATH RESOURCE [detail=TEXT]     the leader's report; without a detail it ends
//! advance CHANNEL REVISION
//! batch, commands, end                                    all or nothing
//! plan|prune, commands (resource, template, scope, quota, apply_template, price, grant, rule, keep_unnamed), end
//! ```
//!
//! A LIMIT is an amount, `unlimited` or `inherit`. A TERM is one of `soft= grace= burst= max_burst=
//! overcommit= enforcement=enforce|warn|shadow|off on_reduce=refuse|freeze|drain default_ttl=
//! max_ttl= allow_transfer=true|false period= anchor= tz= rollover= carry_overage=true|false auto_approve=AMOUNT[/DURATION]
//! caps="AMOUNT/WINDOW,…" label_caps="AMOUNT/WINDOW,KEY=VALUE;…" rate_refund=true|false guarantee= lend= weight= notice=
//! max_run= min_run= shared_priority=true|false half_life=
//! rate=AMOUNT/DURATION rate_burst= count_denials=true|false autoscale=MIN..MAX`, the last with
//! `up= down= for= step= cooldown= shadow=true`; `patch` changes what it names and takes
//! `none`. With `force`, a change of a limit may break bookings. A LINE is
//! `PATH@RESOURCE=AMOUNT [min=AMOUNT] [if_sequence=N]`. A DURATION is like `1h30m` (`d h m s ms`);
//! `…_in` counts from now.
//!
//! Each of these may have `as=ACTOR`, `id=NAME` (the request id made at the first use of that name:
//! a second use is a repeat) and `made=1h_ago` or `made=1h_ahead` (how far the clock of the client
//! that made the id is off). For a batch or a plan they stand at its `end`. With `named=NAME` the
//! hold, booking or schedule that is made can be named so later, instead of by its number. With `preview`
//! before it, a command is only looked at. `key=TEXT` is an idempotency key; `hold_key=TEXT` names a
//! hold whose number is given as 0, as does `hold_name=PATH@TEXT` for one that was reserved with `name=TEXT`.
//!
//! # Commands of the script
//!
//! ```text
//! wait DURATION                     log time goes on; nothing happens by itself until an entry
//! wait_until "2026-03-08T12:00Z"    the same, to a date; every script begins with 2026 in UTC
//! tick                              a log entry without a command
//! many N COMMAND                    N requests in one log entry; _N in it is the number of each
//! refused DURATION_ago|_ahead node=N   the same, and a clock that far off was not believed
//! sign_in PRINCIPAL [token=TEXT] [groups=NAME/NAME…]   signs the requests that follow, as a node does
//! sign_out
//! itemize [receipts]                from here on, events show their invoice data instead of their counters
//! old_ledger                        starts again with an empty ledger at version 12, to show an upgrade
//! checkpoint; rewind                saves the ledger and the time; returns to them
//! restart                           the state is loaded from its rows
//! show PATH RESOURCE                counters, policy, clocks, schedule and credits
//! show scope PATH; show tree PATH; show hold HOLD; show template NAME; show transfers; show deadline
//! show bookings; show principals; show rules; show explain PATH; show incidents; show outbox
//! show upgrade                      what an upgrade to the newest version changes
//! show queue PATH; show pool PATH RESOURCE
//! show drift PATH                   where quotas are not what the template of the scope says
//! show holders PATH RESOURCE N      the holds that take most
//! ```
//!
//! A command in parentheses is not shown.

mod arguments;
#[path = "../requests/books.rs"]
mod books;
mod bounds;
mod cash;
mod check;
mod coverage;
mod denials;
mod driver;
mod edits;
mod escalation;
mod hold_names;
mod increases;
mod journal;
mod label_caps;
mod much;
mod packed;
mod parse;
mod parse_access;
mod parse_automation;
mod parse_increase;
mod parse_time;
mod planned_exceptions;
mod planning;
mod pool;
mod pool_planning;
mod precedence;
mod print;
#[path = "../recording/mod.rs"]
mod recording;
mod refunds;
mod released;
#[path = "../requests/mod.rs"]
mod requests;
mod script;
mod trace;
mod wide;

use quorate_ledger::value::version::NEWEST;
use script::Script;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// One test per script, named as the sentence that the script shows.
macro_rules! scripts {
    ($($test:ident: $file:literal,)*) => {
        const SCRIPTS: &[&str] = &[$($file),*];

        $(
            #[test]
            fn $test() -> std::io::Result<()> {
                run($file)
            }
        )*
    };
}

fn run(name: &str) -> std::io::Result<()> {
    let mut script = Script::at_newest();
    goldenscript::run(&mut script, format!("tests/ledger/{name}.golden"))?;
    assert_eq!(script.version(), NEWEST, "{name}.golden must end at the newest version");
    Ok(())
}

scripts! {
    scopes_form_trees_and_resources_a_catalogue: "scopes_and_resources",
    a_reserve_from_a_booking_auto_creates_its_scope: "booking_auto_create",
    a_price_in_another_tree_changes_no_denial: "partial_denial",
    a_hold_is_reserved_committed_and_released_once_each: "hold_life",
    a_reservation_takes_all_its_lines_at_all_ancestors_or_nothing: "all_or_nothing",
    lines_that_meet_at_an_ancestor_add_up_there: "meeting_lines",
    use_is_counted_with_or_without_a_quota: "use_without_quota",
    unlimited_must_be_said: "unlimited_and_inherit",
    a_limit_of_zero_admits_nothing: "zero_limit",
    a_lowered_limit_freezes_growth_and_admits_release: "lowering",
    a_limit_stays_within_the_limit_above_it: "within_parent",
    an_adjustment_adds_to_or_takes_from_a_limit: "adjust",
    a_lock_stops_what_is_new_and_nothing_else: "lock",
    if_version_lets_one_of_two_administrators_win: "if_version",
    if_sequence_fails_a_writer_who_decided_on_stale_counters: "if_sequence",
    a_budget_is_consumed_by_commit: "budget",
    amounts_are_exact_at_the_decimals_of_their_resource: "decimals",
    a_request_takes_effect_at_most_once: "request_ids",
    log_time_that_ran_ahead_locks_nobody_out: "wrong_clock",
    an_upgrade_reopens_the_request_ids_that_were_never_used: "wrong_clock_rescue",
    of_two_reasons_the_first_in_the_order_of_precedence_is_told: "precedence",
    levels_say_which_kind_of_scope_there_is_at_which_depth: "levels",
    labels_say_something_about_a_scope: "labels",
    a_scope_is_moved_with_all_that_is_taken_there: "move_scope",
    a_scope_on_which_nothing_is_taken_is_deleted: "delete_scope",
    a_soft_limit_warns_until_its_grace_is_over: "soft_and_grace",
    a_burst_goes_over_the_limit_for_a_while: "burst",
    overcommit_multiplies_the_limit: "overcommit",
    a_policy_makes_sense_together: "policy_checks",
    a_scheduled_cut_outlives_the_rest_of_its_patch: "stale_patch",
    a_patch_changes_what_it_names: "patch",
    limits_of_children_relate_to_those_above_as_their_tree_says: "child_policies",
    a_limit_below_use_is_refused_frozen_or_drained: "on_reduce",
    a_preview_tells_and_does_nothing: "preview",
    pruning_deletes_what_a_plan_does_not_name: "prune",
    a_change_can_take_effect_later: "effective_at",
    an_override_replaces_a_limit_for_a_while: "overrides",
    an_approved_increase_raises_a_limit_beside_its_policy: "increases",
    a_hold_lives_as_long_as_it_or_its_quotas_say: "time_to_live",
    a_hold_expires_at_its_end_even_without_a_tick: "expiry",
    what_is_committed_of_a_hold_does_not_expire: "partial_expiry",
    commit_makes_all_or_a_part_final: "commit",
    release_gives_back_all_or_a_part: "release",
    renew_moves_the_end_of_a_hold: "renew",
    resize_changes_how_much_a_hold_takes: "resize",
    a_reservation_can_be_final_at_once: "allocate",
    what_is_committed_of_a_budget_is_spent: "budget_parts",
    a_name_may_be_long_or_beyond_ascii: "names",
    tags_say_what_a_hold_is_for: "tags",
    a_partial_reservation_takes_what_fits: "partial_mode",
    force_goes_over_limits_and_says_so: "force",
    a_quota_may_warn_or_count_instead_of_denying: "enforcement",
    a_denial_explains_itself: "denials",
    a_batch_is_done_as_a_whole_or_not_at_all: "batch",
    a_template_is_a_set_of_policies_under_a_name: "templates",
    a_plan_says_what_there_should_be: "plans",
    a_part_of_a_limit_can_be_passed_to_a_sibling: "transfer",
    a_clock_that_is_not_believed_is_told: "refused_clock",
    a_repeat_of_anything_gets_the_first_answer: "repeats",
    many_holds_expire_in_several_entries: "many_holds",
    a_reservation_has_up_to_64_lines: "many_lines",
    a_tree_has_up_to_16_levels: "deep_tree",
    no_digit_of_an_amount_is_lost: "digits",
    a_command_that_would_overflow_is_rejected: "overflow",
    a_quota_is_deleted_and_its_counters_go_on: "delete_quota",
    a_scope_drifts_from_its_template: "drift",
    the_largest_holders_are_known: "holders",
    the_oldest_events_are_let_go: "compact",
    a_repeat_under_a_key_gets_the_first_outcome: "keys",
    a_name_belongs_to_its_scope_until_its_hold_ends: "hold_names",
    the_small_tiers_of_a_new_ledger_have_no_gpus: "tier_gpus",
    a_key_names_its_hold_while_that_lives: "hold_keys",
    a_full_table_refuses_new_keys_and_forgets_none_early: "key_table",
    the_cluster_version_only_rises: "upgrade",
    a_hold_id_of_a_lost_future_is_never_used_again: "epochs",
    nothing_from_a_lost_history_matches: "lost_history",
    the_ledger_records_its_archive: "archive",
    a_resource_that_nothing_refers_to_is_deleted: "delete_resource",
    a_version_or_sequence_never_comes_twice_for_one_path: "floors",
    numbers_from_before_the_upgrade_or_of_a_lost_future_never_come_again: "floors_unknown",
    plans_and_templates_declare_the_lasting_limit: "lasting_limit",
    a_resize_corrects_committed_budget: "correction",
    a_root_is_renamed_with_its_holds: "rename_root",
    decimals_rise_and_no_amount_changes: "update_resource",
    a_new_ledger_counts_to_the_byte: "new_ledger",
    an_alert_on_a_budget_gauges_its_spend_in_the_fullest_cap: "alert_spend",
    a_scope_follows_its_tier_when_the_limit_above_rises: "tier_limits",
    the_cost_of_a_shipped_tier_is_its_price: "tier_prices",
    a_tenants_admin_does_not_raise_its_own_limit: "auth_own_limit",
    the_upgrade_to_17_lists_and_makes_its_changes: "upgrade_to_17",
    a_budget_is_spent_and_refunded_without_a_hold: "spending",
    a_budget_is_whole_again_in_each_period: "periods",
    periods_follow_the_local_calendar: "calendar",
    what_is_left_or_overspent_goes_into_the_next_period: "rollover",
    a_rate_is_a_token_bucket: "rates",
    denials_can_be_counted_instead_of_recorded: "counted_denials",
    a_priced_budget_costs_per_unit: "cost_per_unit",
    a_priced_capacity_costs_per_hour: "cost_per_hour",
    a_booking_is_accepted_only_if_it_always_fits: "bookings",
    a_hold_draws_on_a_booking: "booking_draws",
    a_lasting_hold_expires_but_counts_as_committed_for_bookings_and_guarantees: "lasting_holds",
    a_lease_is_spent_locally_and_forfeited_if_it_expires: "leases",
    a_deferred_cost_accrues_from_its_start: "deferred_cost",
    a_conditional_command_needs_unchanged_holds: "if_unchanged",
    a_booking_is_extended_with_its_holds_or_not_at_all: "booking_extension",
    a_booking_names_the_holds_that_it_may_keep_from_renewing: "booking_notes",
    an_overdue_victim_alerts: "alert_overdue",
    rules_autoscaling_and_pruning_respect_guarantees_and_waiters: "pool_automation",
    a_waiter_is_the_payer_of_its_grant: "queue_payer",
    a_limit_stays_above_what_is_booked: "booking_limits",
    a_booking_counts_borrowers_against_its_own_limit: "booking_borrowers",
    a_scope_moves_only_where_bookings_allow: "booking_moves",
    a_first_time_to_live_is_checked_like_a_longer_one: "renew_unending",
    what_accrues_is_charged_to_its_own_period: "settlement",
    holds_without_an_end_run_a_budget_dry: "dry_budget",
    a_correction_frees_only_the_period_of_its_hold: "period_corrections",
    a_bucket_in_debt_is_short_by_its_debt_too: "rate_debt",
    a_scope_that_has_spent_is_deleted_from_version_13_on: "spent_scope_upgrade",
    authentication_is_turned_on_once: "auth_init",
    a_token_ends_by_rotation_revocation_or_expiry_in_log_order: "auth_keys",
    an_old_token_works_until_the_end_of_its_overlap: "auth_overlap",
    a_grant_follows_its_scope_until_it_is_revoked: "auth_grants",
    subjects_and_groups_belong_to_their_issuer: "auth_issuers",
    each_shipped_role_works_inside_its_subtree_only: "auth_shipped_roles",
    a_custom_role_is_a_set_of_permissions: "auth_custom_roles",
    a_manager_never_changes_its_own_limit: "auth_manager",
    force_is_a_permission_that_ends_with_its_grant: "auth_force",
    nobody_grants_more_than_they_have: "auth_delegation",
    what_is_another_tenants_answers_as_what_does_not_exist: "auth_tenants",
    backups_and_membership_changes_are_recorded: "audit",
    request_ids_and_keys_are_the_principals_own: "auth_own_ids",
    plans_and_batches_need_the_permission_of_each_part: "auth_plans",
    a_tenant_has_a_limit_on_scopes: "auth_scope_limit",
    a_tenant_cannot_multiply_its_limits: "auth_tenant_limits",
    a_tenant_books_within_its_ttl_and_budget: "auth_bookings",
    downgrades_hold_and_reveal_nothing: "downgrades",
    a_spend_is_returned_once: "double_refunds",
    the_topmost_limit_bounds_a_tenant: "auth_topmost_limit",
    notes_name_side_effects: "side_effect_notes",
    accruals_go_in_batches: "accrual_backlog",
    the_last_administrator_stays: "auth_last_admin",
    the_rule_with_precedence_wins_and_says_why: "rule_precedence",
    rules_follow_labels_and_moves: "rule_reshaping",
    what_is_set_by_hand_wins_over_a_rule: "rule_by_hand",
    a_patch_is_an_exception_and_the_rest_follows_the_tier: "rule_exceptions",
    a_change_of_tier_ends_the_raises_that_it_replaces: "tier_raises",
    a_prepaid_customer_neither_borrows_nor_loses_money: "prepaid_guards",
    a_claimant_in_an_overdrawn_pool_is_estimated_to_wait_for_its_victim: "overdrawn_estimate",
    a_patch_changes_one_cap_and_the_others_follow_the_tier: "single_caps",
    each_part_of_a_charge_is_paid_once: "pay_once",
    the_credits_of_version_15_get_their_kinds: "pay_once_upgrade",
    no_payer_lowers_its_own_bill: "payer_rights",
    a_cap_that_comes_back_within_its_window_has_its_use: "retired_caps",
    a_patch_of_labels_keeps_the_others: "label_patches",
    an_increase_lifts_a_cap_or_a_guarantee_and_lies_over_a_lasting_one: "increase_targets",
    a_booking_in_an_overdrawn_pool_preempts_within_guarantees: "booking_last_resort",
    a_rule_is_clamped_or_blocked_by_other_limits: "rule_hindered",
    a_changed_rule_reaches_its_subtree_in_bounded_steps: "rule_scans",
    a_first_reserve_makes_its_scope: "auto_create",
    deleting_an_idle_scope_resets_no_limit: "idle_scopes",
    plans_have_rules_and_pruning_keeps_their_quotas: "rule_plans",
    a_limit_follows_use_in_steps_within_its_bounds: "autoscale",
    autoscaling_respects_other_limits_use_and_bookings: "autoscale_limits",
    autoscaling_runs_in_shadow_and_pauses: "autoscale_pauses",
    a_crossing_fires_once_and_resolves_once: "alert_utilization",
    an_alert_on_a_budget_follows_periods_and_accrual: "alert_budgets",
    alerts_watch_graces_denials_and_findings: "alert_kinds",
    a_silence_delays_firing_and_not_resolving: "alert_silence",
    notifications_wait_until_each_channel_has_taken_them: "alert_outbox",
    rules_and_alerts_need_their_permissions: "auth_automation",
    a_refund_or_correction_takes_back_what_was_paid: "lots",
    a_period_counts_what_happened_in_it: "period_edges",
    cuts_and_bookings_hold_unless_they_are_forced: "promises",
    a_command_needs_the_permissions_of_its_side_effects: "auth_side_effects",
    actual_use_is_charged_once_whatever_stands_against_it: "actual_use",
    actual_use_follows_the_scope_of_its_hold: "actual_use_moved",
    debt_outlasts_changes_of_policy: "credit_debt",
    a_refund_frees_no_window_after_its_spend: "cap_refunds",
    prices_that_one_request_could_match_are_rejected: "price_ties",
    a_line_of_zero_can_be_committed: "zero_lines",
    the_unused_part_of_a_hold_returns_its_tokens: "rate_refunds",
    priority_can_count_across_the_users_of_a_team: "shared_priority",
    a_victim_gets_its_minimum_run_time: "min_run",
    a_reclaim_takes_no_far_larger_victim_than_it_needs: "victim_size",
    a_cut_that_a_booking_needs_cannot_be_cancelled: "cancelled_cut",
    a_cap_is_a_further_window: "caps",
    a_label_cap_counts_one_label_or_each_value: "label_caps",
    a_call_overdraws_if_its_minimum_fits_and_the_next_one_waits: "overdraft",
    a_rate_gives_up_the_minimum_of_a_call_and_the_rest_at_its_commit: "overdraft_rates",
    an_optional_line_counts_only_under_a_quota: "optional_lines",
    a_reported_cost_replaces_prices_under_a_markup: "reported_cost",
    a_call_without_a_price_pays_its_reported_cost_or_is_refused: "unpriced_calls",
    backdated_usage_counts_in_no_later_period: "backdated_usage",
    a_pack_of_units_can_be_used_and_is_paid_once: "packs",
    a_statement_shows_discounts_apart_from_payments: "stated_discounts",
    one_rule_creates_a_team_and_its_user: "auto_create_nested",
    nesting_compares_only_like_periods: "period_nesting",
    credits_are_spent_once_after_the_allowance: "credits",
    the_example_of_credits_and_debt_runs_as_described: "credit_example",
    holds_pin_credits_and_overage_is_debt: "credit_pins",
    credits_raise_the_hard_limit_alone: "credit_limits",
    only_preemptible_holds_borrow_what_is_guaranteed: "guarantees",
    a_change_leaves_guarantees_their_room: "guarantee_conflicts",
    a_waiter_is_granted_cancelled_or_timed_out: "queue",
    waiters_go_by_entitlement_share_priority_and_arrival: "queue_order",
    nothing_voids_a_guarantee: "promises",
    the_fair_share_remembers_recent_use: "fair_share",
    exactly_one_alternative_is_granted: "alternatives",
    no_renewal_passes_a_run_time: "run_times",
    scheduled_changes_count_for_guarantees_and_jobs: "scheduled_cuts",
    a_job_needs_room_once_and_only_until_its_end: "admitted_once",
    a_run_time_holds_its_cost_within_the_running_windows: "run_cost",
    a_run_leaves_others_their_money_and_counts_on_that_of_its_victims: "run_cost_sharing",
    a_draw_queues_and_reclaims_like_any_request: "waiting_draws",
    jobs_of_different_resources_do_not_starve_each_other: "several_resources",
    an_estimate_counts_on_reclaim: "estimates",
    waiters_and_victims_of_version_14_go_on_after_the_upgrade: "sharing_upgrade",
    the_example_of_a_shared_pool_runs_as_described: "pool_example",
    a_waiter_preempts_a_minimal_set_of_victims: "reclaim",
    locks_rates_budgets_and_bookings_are_checked_before_a_reclaim_and_at_the_grant: "reclaim_checks",
    a_victim_counts_until_it_is_released_or_its_notice_ends: "notices",
    a_waiter_needs_its_permissions_until_the_grant: "auth_queue",
    a_refund_repays_the_payers_of_its_charge: "receipts",
    spends_of_version_14_keep_their_rules: "receipts_upgrade",
    prices_rollover_and_credits_outlast_an_end: "hold_prices",
    a_credit_is_extended_reduced_and_topped_up: "credit_changes",
    a_month_is_closed_with_a_statement: "statements",
    a_low_balance_alerts: "alert_balance",
    the_nearest_price_with_the_most_labels_wins: "prices_by_label",
    actual_use_and_credits_are_permissions_of_their_own: "auth_gateway",
    the_roles_and_expired_holds_of_version_13_keep_their_meaning: "credits_upgrade",
}

#[test]
fn every_script_has_a_test() {
    let files = std::fs::read_dir("tests/ledger").expect("the scripts are there");
    let paths = files.map(|file| file.expect("a directory entry").path());
    for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "golden")) {
        let name = path.file_stem().and_then(|stem| stem.to_str()).expect("a name").to_string();
        assert!(SCRIPTS.contains(&name.as_str()), "no test runs {}", path.display());
    }
}
