//! Periods, buckets, accruals and averages are shown as of the time of the read, which no event records. So one time
//! must explain all quotas of an answer, and it must be one that the read may have had.

use std::ops::RangeInclusive;
use std::time::Duration;

use quorate::client::Read;
use quorate::client::v1::Quota;
use quorate_codec::view;
use quorate_ledger::{Name, Path, State};
use rust_decimal::Decimal;

use super::Reply;
use crate::cluster::EPOCH;
use crate::deadlines::TOLERANCE;
use crate::faults::WRONG_AT_MOST;

/// The quotas of a state at the time that explains what was shown, if there is one; otherwise at one that does not.
pub fn expected_quotas(state: &State, reply: &Reply, shown: &[Quota]) -> Vec<Quota> {
    let timed = shown.iter().filter(|it| it.period.is_some() || it.bucket.is_some() || it.share.is_some());
    let timed: Vec<_> = timed
        .filter_map(|quota| {
            let scope = state.scope_at(&Path::parse(&quota.scope).ok()?)?;
            let resource = state.resource_id(&Name::parse(&quota.resource).ok()?)?;
            let average = state.average_borrowed(scope.id, resource, state.time()).unwrap_or_default();
            Some((scope, resource, average, progress(quota, average)))
        })
        .collect();
    let now = first(times(reply), |now| {
        timed.iter().all(|(scope, resource, average, shown)| {
            view::quota_at(state, scope, *resource, now).is_none_or(|quota| {
                progress(&quota, *average).iter().zip(shown).all(|(then, shown)| then >= shown)
            })
        })
    });
    let scopes = state.trees().flat_map(|root| state.subtree(root.id));
    scopes
        .flat_map(|scope| {
            scope
                .accounts()
                .iter()
                .filter_map(move |account| view::quota_at(state, scope, account.resource, now))
        })
        .collect()
}

/// The log times that a read may be of. One before that of the last event stands for that of the event.
fn times(reply: &Reply) -> RangeInclusive<u64> {
    let ms = |time: Duration| u64::try_from(time.as_millis()).expect("not that far in the future");
    let latest = EPOCH + reply.ended + TOLERANCE;
    match reply.read {
        Read::AtRevision(_) => 0..=0,
        Read::AtTime(time) => time..=time,
        // By the time of the leader, whatever a clock says.
        Read::Linearizable => ms(EPOCH + reply.began - TOLERANCE)..=ms(latest),
        // By the clock of the node, which may be wrong.
        Read::AtLeast(_) | Read::Stale(_) => 0..=ms(latest + WRONG_AT_MOST),
    }
}

/// What only grows between two events. All else that depends on the time follows from it.
fn progress(quota: &Quota, average_at_event: Decimal) -> [Decimal; 5] {
    let number = |text: Option<&String>| text.and_then(|text| text.parse().ok()).unwrap_or_default();
    let bucket = quota.bucket.as_ref();
    [
        quota.period.as_ref().map_or(0, |period| period.start_ms).into(),
        number(bucket.map(|bucket| &bucket.tokens)),
        u8::from(bucket.is_some_and(|bucket| bucket.full_at_ms == 0)).into(),
        number(quota.counters.as_ref().and_then(|counters| counters.accruing.as_ref())),
        // A decayed average moves one way, up or down.
        (number(quota.share.as_ref().map(|share| &share.average_borrowed)) - average_at_event).abs(),
    ]
}

/// The first of some times from which on something holds, or else the last.
fn first(times: RangeInclusive<u64>, holds: impl Fn(u64) -> bool) -> u64 {
    let (mut low, mut high) = times.into_inner();
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    low
}
