//! Periods and rates against arithmetic that takes every step of time.

use quorate_codec::command::Message;
use quorate_proto::v1;

use super::run::{LEVELS, Run, START, amounts, set};

/// One quota, a second at a time.
struct Budget {
    limit: u64,
    seconds: u64,
    cap: u64,
    carries: bool,
    used: u64,
    credit: u64,
    /// Tokens count in tenths, and so many come each second.
    refill: u64,
    size: u64,
    tokens: u64,
}

#[test]
fn spends_under_periods_and_rates_are_decided_as_a_clock_that_ticks_would() {
    let mut decisions = [0; 2];
    for seed in 0..30 {
        let mut run = Run::new(seed);
        let mut budgets = LEVELS.map(|scope| {
            let (limit, seconds, cap, carries) =
                (10 + run.upto(40), run.upto(20), run.upto(60) - 1, run.is(2));
            let (refill, burst) = (run.upto(50), 5 + run.upto(30));
            let policy = v1::Policy {
                period: format!("{seconds}s"),
                anchor: "2001-01-01".into(),
                rollover: cap.to_string(),
                carry_overage: carries,
                rate: format!("{refill}/10s"),
                rate_burst: burst.to_string(),
                ..Default::default()
            };
            run.must(set(scope, "api_calls", limit, policy));
            Budget {
                limit,
                seconds,
                cap,
                carries,
                used: 0,
                credit: 0,
                refill,
                size: 10 * burst,
                tokens: 10 * burst,
            }
        });
        let mut debts = [0u64; 3];
        for step in 0..300 {
            for _ in 1..if run.is(20) { run.upto(100) } else { run.upto(3) } {
                run.now += 1000;
                for (budget, debt) in budgets.iter_mut().zip(&mut debts) {
                    let paid = budget.refill.min(*debt);
                    *debt -= paid;
                    budget.tokens = budget.size.min(budget.tokens + budget.refill - paid);
                    if ((run.now - START) / 1000).is_multiple_of(budget.seconds) {
                        let had = budget.limit + budget.credit;
                        budget.credit = had.saturating_sub(budget.used).min(budget.cap);
                        budget.used = if budget.carries { budget.used.saturating_sub(had) } else { 0 };
                    }
                }
            }
            let (depth, force) = (run.pick(&[0, 1, 2]), run.is(25));
            let amount = run.upto(if force { 90 } else { 12 });
            let fits = |budget: &Budget| {
                budget.used + amount <= budget.limit + budget.credit && 10 * amount <= budget.tokens
            };
            let expected = force || budgets[..=depth].iter().all(fits);
            let verdict = run.run(Message::Consume(v1::ConsumeRequest {
                lines: amounts(LEVELS[depth], "api_calls", amount),
                force,
                ..Default::default()
            }));
            assert_eq!(verdict.is_ok(), expected, "seed {seed}, step {step}: {verdict:?}");
            decisions[usize::from(expected)] += 1;
            for (budget, debt) in budgets[..=depth].iter_mut().zip(&mut debts).filter(|_| expected) {
                budget.used += amount;
                *debt += (10 * amount).saturating_sub(budget.tokens);
                budget.tokens = budget.tokens.saturating_sub(10 * amount);
            }
        }
    }
    assert!(decisions.iter().all(|count| *count > 1000), "{decisions:?}");
}
