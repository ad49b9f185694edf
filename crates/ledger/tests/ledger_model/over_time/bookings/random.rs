//! Random commands about bookings, and their messages.

use quorate_codec::command::Message;
use quorate_proto::v1;

use super::oracle::{Ask, Change, Mode, Oracle};
use super::{QUOTAS, RESOURCES, time_of};
use crate::over_time::run::{GPUS, HOUR, Place, Run, SCOPES, amounts, is_within, set};

/// `None` when there is nothing to do it to.
pub fn ask(run: &mut Run, oracle: &Oracle) -> Option<Ask> {
    let now = oracle.now;
    let place = (run.pick(&SCOPES), if run.is(5) { RESOURCES[1] } else { GPUS });
    let (amount, span, force) = (run.upto(6), run.upto(10), run.is(6));
    let from = if run.is(3) { now } else { now + run.upto(12) };
    let mode = if force { Mode::Force } else { run.pick(&[Mode::Strict, Mode::Strict, Mode::Partial]) };
    let commit = run.is(6);
    let lasting = run.state.version() >= 14 && run.is(4);
    let ttl = (!commit && !run.is(6)).then_some(span);
    Some(match run.upto(30) {
        1..=6 => {
            let mut lines = vec![(place, amount)];
            if run.is(4) {
                let other = RESOURCES.into_iter().find(|resource| *resource != place.1)?;
                lines.push(((run.pick(&SCOPES), other), run.upto(6)));
            }
            let every = if run.is(5) { run.pick(&[24, 24, 7 * 24]) } else { 0 };
            let count = if every == 0 { 1 } else { 1 + run.upto(2) };
            let lapse = (span > 1 && run.is(3)).then(|| run.upto(span - 1));
            Ask::Book { lines, window: from..from + span, every, count, lapse }
        }
        7 => Ask::Cancel { booking: run.any(oracle.bookings.keys().chain(&[1])).copied()? },
        8..=12 => Ask::Reserve { line: (place, amount), ttl, booking: None, commit, mode, lasting },
        13..=17 => {
            let any = run.is(5);
            let open = oracle.bookings.iter().filter(|(_, booking)| any || booking.windows[0].start <= now);
            let (id, booking) = run.any(open)?;
            let ((top, resource), booked) = run.pick(&booking.lines);
            let scope = run.any(SCOPES.into_iter().filter(|scope| any || is_within(scope, top)))?;
            let (line, booking) = (((scope, resource), run.upto(booked)), if run.is(20) { 1 } else { *id });
            Ask::Reserve { line, ttl, booking: Some(booking), commit, mode, lasting }
        }
        18..=21 => {
            let hold = *run.any(oracle.holds.iter().filter(|(_, hold)| !hold.committed))?.0;
            if run.is(2) {
                Ask::Commit { hold, close: run.is(4), force }
            } else {
                Ask::Renew { hold, ttl: span }
            }
        }
        22 | 23 => {
            let (id, hold) = run.any(&oracle.holds)?;
            Ask::Resize { hold: *id, line: (hold.place, amount) }
        }
        24..=26 => {
            Ask::Release { hold: *run.any(oracle.holds.iter().filter(|it| it.1.expires.is_none()))?.0 }
        }
        27..=29 => {
            let (quota, usual) = run.pick(&QUOTAS);
            let until = run.is(3).then_some(from + span);
            let overlaps =
                |other: &Change| until.zip(other.until).is_some_and(|(a, b)| from < b && other.from < a);
            if oracle.quotas[&quota].1.values().any(overlaps) {
                return None;
            }
            let change = Change { limit: usual / 3 + run.upto(usual), from, until };
            Ask::Limit { quota, change, force: run.is(3) }
        }
        _ => {
            let scheduled = oracle.quotas.iter().flat_map(|(quota, it)| it.1.keys().map(|id| (*quota, *id)));
            let (quota, id) = run.any(scheduled)?;
            Ask::Unschedule { quota, id, force: run.is(3) }
        }
    })
}

fn lines_of(lines: &[(Place, u64)]) -> Vec<v1::HoldAmount> {
    lines.iter().flat_map(|((scope, resource), amount)| amounts(scope, resource, *amount)).collect()
}

pub fn message(ask: &Ask) -> Message {
    match ask.clone() {
        Ask::Book { lines, window, every, count, lapse } => {
            let mut request = v1::CreateBookingRequest {
                lines: lines_of(&lines),
                start_ms: time_of(window.start),
                end_ms: time_of(window.end),
                lapse_after_ms: lapse.unwrap_or(0) * HOUR,
                ..Default::default()
            };
            if count > 1 {
                request.set_repeat(if every == 24 { v1::Recurrence::Daily } else { v1::Recurrence::Weekly });
                request.count = count as u32;
            }
            Message::CreateBooking(request)
        }
        Ask::Cancel { booking } => {
            Message::CancelBooking(v1::CancelBookingRequest { booking_id: booking, ..Default::default() })
        }
        Ask::Reserve { line: ((scope, resource), amount), ttl, booking, commit, mode, lasting } => {
            let mut request = v1::ReserveRequest {
                lines: vec![v1::Line {
                    scope: scope.into(),
                    resource: resource.into(),
                    amount: amount.to_string(),
                    minimum: if mode == Mode::Partial { "1" } else { "" }.into(),
                    ..Default::default()
                }],
                ttl_ms: ttl.map(|ttl| ttl * HOUR),
                booking_id: booking.unwrap_or(0),
                commit,
                lasting,
                ..Default::default()
            };
            request.set_mode(match mode {
                Mode::Strict => v1::Mode::Strict,
                Mode::Partial => v1::Mode::Partial,
                Mode::Force => v1::Mode::Force,
            });
            Message::Reserve(request)
        }
        Ask::Commit { hold, close, force } => {
            Message::Commit(v1::CommitRequest { hold_id: hold, close, force, ..Default::default() })
        }
        Ask::Renew { hold, ttl } => {
            Message::Renew(v1::RenewRequest { hold_id: hold, ttl_ms: ttl * HOUR, ..Default::default() })
        }
        Ask::Resize { hold, line } => Message::Resize(v1::ResizeRequest {
            hold_id: hold,
            lines: lines_of(&[line]),
            ..Default::default()
        }),
        Ask::Release { hold } => Message::Release(v1::ReleaseRequest { hold_id: hold, ..Default::default() }),
        Ask::Limit { quota: (scope, resource), change: Change { limit, from, until }, force } => {
            let Message::SetQuota(request) = set(scope, resource, limit, v1::Policy::default()) else {
                unreachable!()
            };
            match until {
                None => Message::SetQuota(Box::new(v1::SetQuotaRequest {
                    effective_at_ms: time_of(from),
                    force,
                    ..*request
                })),
                Some(until) => Message::OverrideQuota(v1::OverrideQuotaRequest {
                    scope: scope.into(),
                    resource: resource.into(),
                    limit: request.policy.and_then(|policy| policy.limit),
                    start_ms: time_of(from),
                    end_ms: time_of(until),
                    force,
                    ..Default::default()
                }),
            }
        }
        Ask::Unschedule { quota: (scope, resource), id, force } => {
            Message::CancelSchedule(v1::CancelScheduleRequest {
                scope: scope.into(),
                resource: resource.into(),
                schedule_id: id,
                force,
                ..Default::default()
            })
        }
    }
}
