//! S4, over time: a quota with a rate and a period grants no more than they allow, whoever leads.

use quorate::client::v1::Event;

use super::Verdict;
use crate::fair::{BURST, FAIR, LIMIT, PER_SECOND, PERIOD_MS, ROLLOVER, TICKETS};

/// Checks every growth of what is taken of the rated quota.
pub fn check(events: &[Event]) -> Verdict {
    let mut grants = Vec::new();
    let mut before = 0;
    for event in events {
        for touched in event.touched.iter().filter(|it| it.scope == FAIR && it.resource == TICKETS) {
            let number = |text: &str| text.parse::<u64>().map_err(|_| format!("{text} is no whole number"));
            let taken = number(&touched.used)? + number(&touched.held)?;
            let granted = taken.checked_sub(before);
            let granted =
                granted.ok_or_else(|| format!("revision {}: {TICKETS} came back", event.revision))?;
            grants.push((event.log_time_ms, granted));
            before = taken;
        }
    }
    check_grants(&grants)
}

/// Of log times and amounts, in order.
fn check_grants(grants: &[(u64, u64)]) -> Verdict {
    for (first, (from, _)) in grants.iter().enumerate() {
        let mut sum = 0;
        for (until, granted) in &grants[first..] {
            sum += granted;
            if sum * 1_000 > BURST * 1_000 + PER_SECOND * (until - from) {
                return Err(format!("{sum} {TICKETS} from {from} to {until} are above the rate"));
            }
            if from / PERIOD_MS == until / PERIOD_MS && sum > LIMIT + ROLLOVER {
                return Err(format!(
                    "{sum} {TICKETS} from {from} to {until} are above the limit of a period"
                ));
            }
        }
    }
    Ok(())
}

#[test]
fn a_grant_before_its_tokens_is_found() {
    assert_eq!(check_grants(&[(0, 1), (8_500, 5), (9_500, 3)]), Ok(()));
    assert!(check_grants(&[(0, 1), (8_500, 5), (9_499, 3)]).is_err_and(|it| it.contains("rate")));
}

#[test]
fn a_period_that_grants_too_much_is_found() {
    assert_eq!(check_grants(&[(0, 5), (2_000, 4), (3_000, 1)]), Ok(()));
    assert!(check_grants(&[(0, 5), (2_000, 4), (2_999, 1)]).is_err_and(|it| it.contains("period")));
}
