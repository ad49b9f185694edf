//! Finds the request ids that cluster version 12 has given up without cause.
//!
//! That version raises the floor of request ids by log time, and does not keep the greatest id that it really forgot.
//! The events do: each names its request. No id at or below the floor is ever decided again, so what is found here
//! stays true for as long as the floor stays.

use quorate_codec::command;
use quorate_ledger::Revision;
use quorate_ledger::command::UnusedIds;
use quorate_ledger::retry::AHEAD_MS;
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use tokio::time::Instant;

use crate::service::{Failure, Service};

/// How many events are read at once.
const PAGE: u64 = 1_024;

impl Service {
    /// The unused ids just below the floor, if the floor is ahead of the time of day.
    pub(super) async fn unused_ids(&self, day: u64, deadline: Instant) -> Result<Option<UnusedIds>, Failure> {
        let (to_ms, mut last, compacted_at) = {
            let state = self.node.state();
            (state.above_request_floor_ms(), state.revision(), state.compacted_at())
        };
        if to_ms <= day {
            return Ok(None);
        }
        let mut search = Search { unused: UnusedIds { from_ms: 1, to_ms }, unread_below_ms: u64::MAX };
        while last > compacted_at && !search.is_over() {
            if Instant::now() >= deadline {
                let problem =
                    "the events were not searched for forgotten request ids in time; allow a longer timeout";
                return Err(Error::new(ErrorKind::Refused, problem).into());
            }
            let first = last.saturating_sub(PAGE).max(compacted_at) + 1;
            self.read_page(first, last, &mut search).await?;
            last = first - 1;
        }
        Ok(search.result(last == 0))
    }

    async fn read_page(
        &self,
        mut next: Revision,
        last: Revision,
        search: &mut Search,
    ) -> Result<(), Failure> {
        while next <= last {
            let limit = usize::try_from(last - next + 1).expect("at most a page");
            let events = self.node.events_from(next, limit).await?;
            if events.is_empty() {
                return Err(Error::new(ErrorKind::Untried, format!("event {next} cannot be read yet")).into());
            }
            events.iter().for_each(|event| search.add(event));
            next += events.len() as u64;
        }
        Ok(())
    }
}

/// Takes the events from the newest back.
struct Search {
    /// As far as the events read so far tell.
    unused: UnusedIds,
    /// The ids of all earlier events were made before this time.
    unread_below_ms: u64,
}

impl Search {
    fn add(&mut self, event: &v1::Event) {
        self.unread_below_ms = self.unread_below_ms.min(event.log_time_ms.saturating_add(AHEAD_MS + 1));
        // What time did by itself has no id.
        if let Ok(id) = command::request_id(&event.request_id)
            && id.time_ms() < self.unused.to_ms
        {
            self.unused.from_ms = self.unused.from_ms.max(id.time_ms() + 1);
        }
    }

    fn is_over(&self) -> bool {
        self.unused.from_ms >= self.unread_below_ms.min(self.unused.to_ms)
    }

    /// Events that were not read, such as compacted ones, may have had any id that their time allows.
    fn result(self, has_read_all: bool) -> Option<UnusedIds> {
        let from_ms = self.unused.from_ms.max(if has_read_all { 0 } else { self.unread_below_ms });
        (from_ms < self.unused.to_ms).then_some(UnusedIds { from_ms, ..self.unused })
    }
}

#[cfg(test)]
mod tests {
    use quorate_ledger::RequestId;

    use super::*;

    const HOUR: u64 = 3_600_000;
    const FLOOR: u64 = 17 * HOUR;

    /// Events as log time and time of the id.
    fn search(events: &[(u64, u64)]) -> Search {
        let mut search = Search { unused: UnusedIds { from_ms: 1, to_ms: FLOOR }, unread_below_ms: u64::MAX };
        for &(log_time_ms, id_ms) in events {
            let request_id = RequestId::made_at(id_ms, 1).to_string();
            search.add(&v1::Event { log_time_ms, request_id, ..Default::default() });
        }
        search
    }

    fn from_ms(search: Search, has_read_all: bool) -> Option<u64> {
        search.result(has_read_all).map(|unused| unused.from_ms)
    }

    #[test]
    fn the_search_goes_on_while_an_earlier_event_may_have_a_greater_id() {
        let (wrong, last) = ((18 * HOUR, 18 * HOUR), (10 * HOUR, 10 * HOUR));
        assert!(!search(&[wrong, last]).is_over());
        let ahead = (10 * HOUR - 1_000, 10 * HOUR + 59_000);
        let found = search(&[wrong, last, ahead]);
        assert!(found.is_over());
        assert_eq!(from_ms(found, false), Some(ahead.1 + 1));
    }

    #[test]
    fn compacted_events_are_taken_to_have_had_the_greatest_id_possible() {
        let events = [(18 * HOUR, 18 * HOUR), (10 * HOUR, 10 * HOUR)];
        assert_eq!(from_ms(search(&events), true), Some(10 * HOUR + 1));
        assert_eq!(from_ms(search(&events), false), Some(10 * HOUR + AHEAD_MS + 1));
        assert_eq!(from_ms(search(&events[..1]), false), None);
        assert_eq!(from_ms(search(&[]), false), None);
    }

    #[test]
    fn a_floor_that_was_really_forgotten_stays() {
        assert_eq!(from_ms(search(&[(FLOOR, FLOOR - 1)]), true), None);
    }
}
