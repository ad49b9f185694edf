//! A follower's own rounds succeed while the leader archives nothing, so it watches whether the archive advances.

use std::time::Duration;

use quorate_ledger::Revision;
use tokio::time::Instant;

const MISSED_INTERVALS: u32 = 3;

/// Longer than an election and the upload of a segment, however short the interval is.
const MIN_PATIENCE: Duration = Duration::from_secs(60);

/// The last archived revision, and since when it has been behind the ledger.
#[derive(Default)]
pub(super) struct Stall(Option<(Revision, Instant)>);

impl Stall {
    pub(super) fn check(
        &mut self,
        archived: Revision,
        newest: Revision,
        interval: Duration,
        now: Instant,
    ) -> Result<(), String> {
        let known = self.0.filter(|(revision, _)| *revision == archived);
        self.0 = (archived < newest).then_some(known.unwrap_or((archived, now)));
        let patience = interval.saturating_mul(MISSED_INTERVALS).max(MIN_PATIENCE);
        if self.0.is_some_and(|(_, since)| now - since >= patience) {
            return Err(format!(
                "it has not advanced past event {archived}; does the leader have the same [archive]?"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_archive_that_is_behind_and_stands_still_has_stalled() {
        let (mut stall, start, interval) = (Stall::default(), Instant::now(), Duration::from_secs(60));
        for (minute, archived, newest, is_healthy) in [
            (0, 5, 5, true),
            (10, 5, 5, true),
            (11, 5, 9, true),
            (13, 5, 20, true),
            (14, 5, 20, false),
            (15, 6, 90, true),
            (17, 7, 90, true),
            (19, 8, 90, true),
        ] {
            let result = stall.check(archived, newest, interval, start + interval * minute);
            assert_eq!(result.is_ok(), is_healthy, "minute {minute}");
        }
    }
}
