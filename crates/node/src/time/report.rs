//! What the status of a leader says about time.

use quorate_describe::{span_text, utc};
use quorate_ledger::State;
use quorate_ledger::retry::WINDOW_MS;
use quorate_ledger::value::rules::REQUEST_FLOOR;

use super::Times;
use super::slew::SLOWDOWN;

#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeReport {
    pub times: Times,
    pub is_clock_refused: bool,
    /// How far log time is ahead of the time of day; 0 within the tolerated clock skew.
    pub ahead_ms: u64,
    /// How long ago a request id last kept log time from being slewed.
    pub pulled_ago_ms: Option<u64>,
}

impl TimeReport {
    /// What is wrong, for an operator.
    pub(crate) fn problem(&self, state: &State) -> Option<String> {
        let mut problems = Vec::new();
        if self.is_clock_refused {
            problems.push(
                "its clock is refused: set it right, or if it is, those of the other voters".to_owned(),
            );
        }
        if self.ahead_ms > 0 {
            let catch_up_ms = self.ahead_ms.saturating_mul(SLOWDOWN.into()) / u64::from(SLOWDOWN - 1);
            let (ahead, catch_up) = (span_text(self.ahead_ms), span_text(catch_up_ms));
            problems.push(match self.pulled_ago_ms.filter(|ago_ms| *ago_ms < WINDOW_MS) {
                None => format!(
                    "log time is {ahead} ahead of the clocks, and runs slowly until they catch up in {catch_up}"
                ),
                Some(ago_ms) => format!(
                    "log time is {ahead} ahead of the clocks, and a client's request ids keep it there (last {} ago): \
                     set that client's clock right, or if it is, those of the voters",
                    span_text(ago_ms)
                ),
            });
            problems.extend(self.times.locked_out_until(state, "").map(|first_ms| {
                if !REQUEST_FLOOR.holds_at(state.version()) {
                    "new request ids are refused as expired until you run: quorate cluster upgrade".to_owned()
                } else {
                    format!("request ids from before {} are refused as expired", utc(first_ms))
                }
            }));
        }
        (!problems.is_empty()).then(|| problems.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catching_up_is_not_promised_while_a_client_prevents_it() {
        let (day, ahead_ms) = (1_767_225_600_000, 8 * WINDOW_MS);
        let times = Times { log: day + ahead_ms, day };
        for (pulled_ago_ms, is_pulled) in [(None, false), (Some(5_000), true), (Some(WINDOW_MS), false)] {
            let report = TimeReport { times, is_clock_refused: false, ahead_ms, pulled_ago_ms };
            let problem = report.problem(&State::default()).expect("log time is ahead");
            assert_eq!(problem.contains("a client's request ids keep it there"), is_pulled, "{problem}");
            assert_eq!(problem.contains("catch up in"), !is_pulled, "{problem}");
        }
    }
}
