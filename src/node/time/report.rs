//! What the status of a leader says about time.

use super::Times;
use super::slew::SLOWDOWN;
use crate::describe::span_text;
use crate::describe::utc;
use crate::ledger::State;
use crate::ledger::request::FLOOR_IS_FORGOTTEN_SINCE;

#[derive(Debug, Clone, Copy)]
pub(in crate::node) struct TimeReport {
    pub times: Times,
    pub is_clock_refused: bool,
    /// How far log time is ahead of the time of day; 0 within the tolerated clock skew.
    pub ahead_ms: u64,
}

impl TimeReport {
    /// What is wrong, for an operator.
    pub(in crate::node) fn problem(&self, state: &State) -> Option<String> {
        let mut problems = Vec::new();
        if self.is_clock_refused {
            problems.push(
                "its clock is refused: set it right, or if it is, those of the other voters".to_owned(),
            );
        }
        if self.ahead_ms > 0 {
            let catch_up_ms = self.ahead_ms.saturating_mul(SLOWDOWN.into()) / u64::from(SLOWDOWN - 1);
            problems.push(format!(
                "log time is {} ahead of the clocks, and runs slowly until they catch up in {}",
                span_text(self.ahead_ms),
                span_text(catch_up_ms)
            ));
            problems.extend(self.times.locked_out_until(state).map(|first_ms| {
                if state.version() < FLOOR_IS_FORGOTTEN_SINCE {
                    "new request ids are refused as expired until you run: quorate cluster upgrade".to_owned()
                } else {
                    format!("request ids from before {} are refused as expired", utc(first_ms))
                }
            }));
        }
        (!problems.is_empty()).then(|| problems.join("; "))
    }
}
