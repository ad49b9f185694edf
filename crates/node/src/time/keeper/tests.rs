use std::ops::Range;

use super::*;

const HOUR: u64 = 3_600_000;
const BOUND: u64 = 10_000;
const NOW: LogTime = 1_767_225_600_000;

fn at(ms: u64) -> Duration {
    Duration::from_secs(77) + Duration::from_millis(ms)
}

/// What the time is taken to be when a node begins to lead.
fn base(last: LogTime, own: LogTime, others: &[LogTime]) -> LogTime {
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), last, own, others);
    keeper.reign.expect("it has begun").log.latest()
}

/// A leader since `NOW`, whose clock was right then.
fn leader() -> Timekeeper {
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), NOW, NOW, &[]);
    keeper
}

fn followed(time: LogTime) -> Reading {
    Reading { time, day: time, news: None }
}

#[test]
fn the_middle_one_of_three_clocks_is_believed() {
    assert_eq!(base(NOW - 5, NOW, &[NOW + HOUR, NOW + 3]), NOW + 3);
    assert_eq!(base(NOW - 5, NOW, &[NOW - HOUR, NOW + 3]), NOW);
    assert_eq!(base(NOW - 5, NOW + HOUR, &[NOW, NOW - HOUR]), NOW);
    assert_eq!(base(NOW - 5, NOW - HOUR, &[NOW, NOW + 1]), NOW);
}

#[test]
fn of_two_clocks_the_earlier_is_believed_unless_the_ledger_knows_that_it_is_late() {
    assert_eq!(base(NOW - 5, NOW, &[NOW + HOUR]), NOW);
    assert_eq!(base(NOW - 5, NOW + HOUR, &[NOW]), NOW);
    assert_eq!(base(NOW - 5, NOW, &[NOW - HOUR]), NOW);
    assert_eq!(base(NOW - 5, NOW - HOUR, &[NOW]), NOW);
    assert_eq!(base(NOW, NOW - BOUND - 1, &[NOW + 7]), NOW + 7);
    assert_eq!(base(NOW, NOW - BOUND, &[NOW + 7]), NOW, "late by no more than the bound");
    // The same for the middle two of four.
    assert_eq!(base(NOW - 5, NOW - HOUR, &[NOW + HOUR, NOW + 1, NOW]), NOW);
    assert_eq!(base(NOW, NOW - HOUR, &[NOW - HOUR - 1, NOW + 1, NOW + 2]), NOW + 1);
}

#[test]
fn while_log_time_is_ahead_the_later_of_two_clocks_does_not_win_by_that() {
    let last = NOW + 8 * HOUR;
    for wrong in [NOW + 30 * 24 * HOUR, last + HOUR, last + PLAUSIBLE_MS + 1, NOW + 4 * HOUR] {
        for (own, other) in [(NOW, wrong), (wrong, NOW)] {
            let mut keeper = Timekeeper::new(BOUND);
            assert_eq!(keeper.begin(1, at(0), last, own, &[other]), NOW);
            let news = (own == wrong).then_some(News::Refused);
            assert_eq!(keeper.read(at(0), last, own), Reading { time: last, day: NOW, news });
        }
    }
    assert_eq!(base(NOW + 20_000, NOW, &[NOW + 60_000]), NOW + 20_000, "the earlier is nearer to the log");
}

#[test]
fn the_later_of_two_clocks_is_plausible_after_a_restart_or_an_idle_time_that_was_seen() {
    assert_eq!(base(NOW - PLAUSIBLE_MS, NOW, &[NOW - HOUR]), NOW);
    let day = |last| {
        let mut keeper = Timekeeper::new(BOUND);
        keeper.observe(at(0), NOW);
        keeper.observe(at(4 * HOUR), last);
        keeper.begin(1, at(5 * HOUR), last, NOW + 5 * HOUR, &[NOW - HOUR])
    };
    assert_eq!(day(NOW), NOW + 5 * HOUR);
    assert_eq!(day(NOW + 1), NOW - HOUR, "idle for one hour only");
}

#[test]
fn nobody_answers_and_the_own_clock_is_all_there_is() {
    assert_eq!(base(NOW - 5, NOW, &[]), NOW);
    assert_eq!(base(0, NOW, &[]), NOW);
}

#[test]
fn time_never_begins_before_the_last_log_time() {
    assert_eq!(base(NOW, NOW - HOUR, &[]), NOW);
    assert_eq!(base(NOW, NOW - HOUR, &[NOW - HOUR, NOW - HOUR]), NOW);
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), NOW, NOW - HOUR, &[NOW - HOUR]);
    let reading = keeper.read(at(500), NOW, NOW - HOUR + 500);
    assert_eq!(reading, Reading { time: NOW + 250, day: NOW - HOUR + 500, news: None });
}

#[test]
fn a_clock_near_the_count_is_followed() {
    let mut keeper = leader();
    assert_eq!(keeper.read(at(10), NOW, NOW + 10), followed(NOW + 10));
    assert_eq!(keeper.read(at(20), NOW + 10, NOW + 20 + BOUND), followed(NOW + 20 + BOUND));
    assert!(!keeper.tell());
}

#[test]
fn a_clock_that_jumps_is_refused_and_time_goes_on_without_it() {
    for jump in [HOUR, 24 * HOUR, BOUND + 1] {
        for own in [NOW + 1_000 + jump, NOW + 1_000 - jump] {
            let mut keeper = leader();
            let reading = keeper.read(at(1_000), NOW, own);
            assert_eq!(reading, Reading { time: NOW + 1_000, day: NOW + 1_000, news: Some(News::Refused) });
            assert_eq!(keeper.read(at(90_000), NOW, own), followed(NOW + 90_000));
        }
    }
}

#[test]
fn a_refusal_is_told_once_until_the_clock_was_right_again() {
    let mut keeper = leader();
    for episode in 0..3 {
        let elapsed = episode * 10_000;
        let own = NOW + elapsed;
        assert_eq!(keeper.read(at(elapsed), NOW, own + HOUR).news, Some(News::Refused));
        assert!(keeper.tell());
        assert_eq!(keeper.read(at(elapsed), NOW, own - HOUR).news, None);
        assert!(!keeper.tell(), "it was told");
        keeper.untell();
        assert!(keeper.tell(), "what told it was lost");
        assert_eq!(keeper.read(at(elapsed), NOW, own).news, Some(News::Followed));
        assert!(!keeper.tell(), "it is over");
        keeper.untell();
        assert!(!keeper.tell(), "there is nothing left to tell");
    }
}

#[test]
fn a_new_leader_refuses_its_own_clock_when_the_others_agree_on_another_time() {
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(4, at(0), NOW - 5, NOW + HOUR, &[NOW, NOW + 1]);
    assert!(keeper.reigns(4, NOW) && !keeper.reigns(5, NOW));
    let reading = keeper.read(at(2), NOW - 5, NOW + HOUR + 2);
    assert_eq!(reading, Reading { time: NOW + 3, day: NOW + 3, news: Some(News::Refused) });
    assert!(keeper.tell());
}

#[test]
fn time_slows_rather_than_going_back() {
    let mut keeper = leader();
    assert_eq!(keeper.read(at(100), NOW, NOW + 5_100), followed(NOW + 5_100));
    assert_eq!(keeper.read(at(200), NOW, NOW + 200).time, NOW + 5_150);
    assert_eq!(keeper.read(at(300), NOW + 5_300, NOW + 300).time, NOW + 5_300);
    assert_eq!(keeper.read(at(11_000), NOW + 5_300, NOW + 11_000), followed(NOW + 11_000));
}

#[test]
fn steps_within_the_bound_do_not_add_up() {
    let mut keeper = leader();
    let mut own = NOW;
    let mut refused = false;
    for step in 0..100 {
        own += 5_000 + 10;
        let reading = keeper.read(at((step + 1) * 10), NOW, own);
        refused |= reading.news == Some(News::Refused);
        assert!(reading.time <= NOW + (step + 1) * 10 + BOUND, "step {step}");
    }
    assert!(refused);
}

#[test]
fn a_clock_that_only_drifts_is_followed_for_ever() {
    for ahead in [true, false] {
        let mut keeper = leader();
        // Five seconds in ten thousand, for a month; looked at every ten minutes.
        for look in 1..=30 * 24 * 6_u64 {
            let elapsed = look * 600_000;
            let drift = elapsed / 2_000;
            let own = if ahead { NOW + elapsed + drift } else { NOW + elapsed - drift };
            assert_eq!(keeper.read(at(elapsed), NOW, own), followed(own), "look {look}");
        }
    }
}

#[test]
fn a_clock_that_was_set_is_not_taken_for_one_that_drifts() {
    let mut keeper = leader();
    let step = BOUND;
    for look in 1..=60 {
        let elapsed = look * 1_000;
        keeper.read(at(elapsed), NOW, NOW + elapsed + step);
    }
    // After a minute the count has come nearer by a thousandth of it.
    let reign = keeper.reign.expect("it has begun");
    assert_eq!(reign.count.at(at(60_000)), NOW + 60_000 + 60);
}

#[test]
fn a_log_time_that_is_applied_late_has_the_clocks_judged_again() {
    let keeper = leader();
    assert!(keeper.reigns(1, NOW + BOUND) && !keeper.reigns(1, NOW + BOUND + 1));
}

#[test]
fn log_time_that_ran_ahead_runs_at_half_speed_until_the_day_has_caught_up() {
    let last = NOW + 8 * HOUR;
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), last, NOW, &[NOW, NOW + 8 * HOUR]);
    for hours in 0..20 {
        let day = NOW + hours * HOUR;
        let time = day.max(last + hours * HOUR / 2);
        assert_eq!(keeper.read(at(hours * HOUR), last, day), Reading { time, day, news: None });
    }
}

#[test]
fn a_right_clock_is_followed_once_a_quorum_is_corrected() {
    let wrong = NOW + 8 * HOUR;
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), NOW, NOW, &[wrong, wrong]);
    assert_eq!(keeper.read(at(0), NOW, NOW).news, Some(News::Refused));
    assert_eq!(keeper.reconsider(at(0), &mut [NOW, wrong, wrong], 3), None);
    assert_eq!(keeper.reconsider(at(0), &mut [NOW, wrong], 3), None, "two that disagree are no quorum");
    assert_eq!(keeper.reconsider(at(0), &mut [NOW, wrong, NOW], 3), Some(NOW));
    let reading = Reading { time: wrong + 500, day: NOW + 1_000, news: Some(News::Followed) };
    assert_eq!(keeper.read(at(1_000), wrong, NOW + 1_000), reading);
}

#[test]
fn a_sole_voter_follows_a_step_back_only_if_it_undoes_a_jump() {
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), NOW, NOW + 8 * HOUR, &[]);
    assert_eq!(keeper.reconsider(at(HOUR), &mut [NOW], 1), None, "an hour has passed since");
    assert_eq!(keeper.reconsider(at(HOUR), &mut [NOW + HOUR], 1), Some(NOW + HOUR));
}

#[test]
fn a_quorum_that_steps_ahead_makes_up_for_slewing_and_no_more() {
    assert_eq!(leader().reconsider(at(0), &mut [NOW + HOUR; 3], 3), None);
    for (clocks, day) in [(NOW + HOUR, NOW + HOUR), (NOW + 9 * HOUR, NOW + HOUR)] {
        let mut keeper = Timekeeper::new(BOUND);
        keeper.begin(1, at(0), NOW, NOW - 8 * HOUR, &[NOW - 8 * HOUR]);
        assert_eq!(keeper.read(at(HOUR), NOW, NOW - 7 * HOUR).time, NOW + HOUR / 2);
        assert_eq!(keeper.reconsider(at(HOUR), &mut [clocks; 2], 3), Some(day));
        assert_eq!(keeper.read(at(HOUR), NOW, clocks).time, day);
    }
}

/// Polls in each of some seconds, with all clocks so far ahead of `NOW`. The second in which they are followed.
fn follows_at(keeper: &mut Timekeeper, voters: usize, seconds: Range<u64>, ahead: u64) -> Option<u64> {
    seconds.into_iter().find(|second| {
        let mut clocks = vec![NOW + ahead + second * 1_000; voters];
        keeper.reconsider(at(second * 1_000), &mut clocks, voters).is_some()
    })
}

#[test]
fn a_quorum_that_was_behind_is_followed_once_it_agrees_with_the_outvoted_clock() {
    let right = NOW + 5 * HOUR;
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), 0, right, &[NOW, NOW]);
    assert_eq!(keeper.read(at(0), 0, right).news, Some(News::Refused));
    assert_eq!(follows_at(&mut keeper, 3, 1..60, 5 * HOUR), Some(1));
    let time = right + 1_000;
    assert_eq!(keeper.read(at(1_000), NOW, time), Reading { time, day: time, news: Some(News::Followed) });
}

#[test]
fn a_step_ahead_of_all_clocks_is_not_followed_however_long_it_lasts() {
    for voters in [1, 3] {
        assert_eq!(follows_at(&mut leader(), voters, 0..60, HOUR), None);
    }
}

#[test]
fn it_is_known_when_a_request_id_last_kept_log_time_ahead() {
    let last = NOW + 8 * HOUR;
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), last, NOW, &[]);
    for (elapsed, clock, ago) in [(1_000, NOW, None), (2_000, last, Some(0)), (5_000, NOW, Some(3_000))] {
        keeper.read(at(elapsed), last, NOW + elapsed);
        keeper.stamp(at(elapsed), clock + elapsed);
        assert_eq!(keeper.pulled_ago(at(elapsed)).map(millis), ago);
    }
}

#[test]
fn clients_stay_within_reach_of_log_time_while_the_clocks_of_the_nodes_are_behind() {
    let mut keeper = Timekeeper::new(BOUND);
    keeper.begin(1, at(0), NOW, NOW - HOUR, &[]);
    let mut stamp = |elapsed, id_ms| {
        keeper.read(at(elapsed), NOW, NOW - HOUR + elapsed);
        keeper.stamp(at(elapsed), id_ms)
    };
    assert_eq!(stamp(600_000, NOW + 600_000), NOW + 600_000);
    assert_eq!(stamp(601_000, NOW + 650_000), NOW + 601_000, "never faster than real time");
    assert_eq!(stamp(602_000, NOW + HOUR), NOW + 601_500, "not for an id that is refused anyway");
    assert_eq!(stamp(603_000, NOW - HOUR), NOW + 602_000);
}

#[test]
fn no_clock_makes_it_overflow() {
    for last in [0, NOW, u64::MAX] {
        for own in [0, NOW, u64::MAX] {
            for other in [0, u64::MAX] {
                let mut keeper = Timekeeper::new(BOUND);
                keeper.begin(1, at(0), last, own, &[other]);
                for moment in [at(0), at(HOUR), Duration::MAX] {
                    assert!(keeper.read(moment, last, own).time >= last);
                }
            }
        }
    }
}
