//! S4, over time: under a day within a month, each in its own time zone, a spend is granted exactly if both have room.

use quorate::client::v1::Event;

use super::{Verdict, consumed};
use crate::fair::{CALENDARS, STAMPS};

/// Decides every spend of [`STAMPS`] once more.
pub fn check(events: &[Event]) -> Verdict {
    check_spends(events.iter().filter_map(|event| Some((event.log_time_ms, consumed(event, STAMPS)?))))
}

/// Of log times with amounts and whether they were granted, in order.
fn check_spends(spends: impl IntoIterator<Item = (u64, (u64, bool))>) -> Verdict {
    let mut granted: Vec<(u64, u64)> = Vec::new();
    for (now, (amount, is_granted)) in spends {
        let fits = CALENDARS.iter().all(|quota| {
            let period = |time: u64| time >= quota.turns_at_ms;
            let used = granted.iter().filter(|(time, _)| period(*time) == period(now));
            used.map(|(_, amount)| amount).sum::<u64>() + amount <= quota.limit
        });
        if fits != is_granted {
            return Err(format!("{amount} {STAMPS} at {now}: granted is {is_granted}, after {granted:?}"));
        }
        granted.extend(is_granted.then_some((now, amount)));
    }
    Ok(())
}

#[test]
fn a_period_that_turns_at_another_time_is_found() {
    let [month, day] = &CALENDARS;
    let after_a_full_day =
        |time, amount, is_granted| check_spends([(0, (day.limit, true)), (time, (amount, is_granted))]);
    assert!(after_a_full_day(day.turns_at_ms - 1, 1, true).is_err());
    assert!(after_a_full_day(day.turns_at_ms, 1, false).is_err());
    assert!(after_a_full_day(month.turns_at_ms - 1, day.limit, true).is_err());
    assert_eq!(after_a_full_day(month.turns_at_ms, day.limit, true), Ok(()));
}
