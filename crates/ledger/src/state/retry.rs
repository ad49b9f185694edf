//! The floors of request ids, and the room for idempotency keys.

use super::State;
use crate::retry::{Owner, owner_of};
use crate::value::{Setting, rules};
use crate::{LogTime, RequestId, legacy};

impl State {
    /// Milliseconds until the table is full at its recent rate; `None` if it holds that rate.
    #[doc(hidden)]
    pub fn key_table_full_in(&self, now: LogTime) -> Option<u64> {
        let settings = self.settings();
        self.retries.keys.full_in(settings.get(Setting::KeyCapacity), settings.get(Setting::KeyWindow), now)
    }

    /// The greatest id that is refused as expired at a log time.
    #[inline]
    pub(crate) fn request_floor_at(&self, now: LogTime) -> RequestId {
        let floor = self.retries.requests.floor();
        if self.has(rules::REQUEST_FLOOR) { floor } else { legacy::request_floor(floor, now) }
    }

    /// The same for the requests of a principal, or of none.
    #[inline]
    pub(crate) fn request_floor_of(&self, owner: Option<Owner>, now: LogTime) -> RequestId {
        let own = owner.and_then(|owner| self.globals.request_floors.get(&owner));
        self.request_floor_at(now).max(own.copied().unwrap_or_default())
    }

    /// The first millisecond of which a principal's ids are accepted; "" is none.
    #[doc(hidden)]
    pub fn first_request_ms_of(&self, principal: &str, now: LogTime) -> u64 {
        self.request_floor_of((!principal.is_empty()).then(|| owner_of(principal)), now).time_ms() + 1
    }

    /// The time of the highest floor that any principal has.
    #[doc(hidden)]
    pub fn highest_request_floor_ms(&self) -> u64 {
        self.globals
            .request_floors
            .values()
            .copied()
            .fold(self.retries.requests.floor(), RequestId::max)
            .time_ms()
    }
}
