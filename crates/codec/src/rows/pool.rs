//! Rows of waiters, preemptible holds, flags, job terms, the past of scopes, and unfinished scans.

use quorate_ledger::hold::{HoldFlags, HoldLine, HoldName};
use quorate_ledger::pool::{Borrowing, History, LaneHistory, Notice, PoolRow, Preemptible, Retired, Waiter};
use quorate_ledger::{ResourceId, ScopeId};
use quorate_proto::storage::v1 as storage;

use super::{Message, WHAT, decode_hold_line};
use crate::event::Decimals;
use crate::{Corrupt, required, sharing};

pub(super) fn encode(row: &PoolRow) -> Message {
    match row {
        PoolRow::Preemptible(id, terms) => Message::Preemptible(storage::PreemptibleRow {
            hold_id: *id,
            priority: terms.priority,
            seniority: terms.seniority,
            confirm_release: terms.confirm_release,
            notice: terms.notice.map(|notice| storage::NoticeRow {
                root_scope_id: notice.root.0,
                claimant_id: notice.claimant,
                until_ms: notice.until,
                revision: notice.revision,
                overdue: notice.is_overdue,
                cause: sharing::encode_cause(notice.cause),
            }),
        }),
        PoolRow::Waiter(waiter) => Message::Waiter(storage::WaiterRow {
            request: Some(sharing::encode_request(waiter.id, &waiter.signed, &waiter.terms)),
            lines: waiter.lines.iter().map(encode_line).collect(),
            queued_at_ms: waiter.queued_at,
            earmark: sharing::encode_earmark(waiter.earmark),
            revision: waiter.revision,
            seniority: waiter.seniority,
            alternatives: waiter
                .alternatives
                .iter()
                .map(|lines| storage::waiter_row::Alternative {
                    lines: lines.iter().map(encode_line).collect(),
                })
                .collect(),
        }),
        &PoolRow::Flags(hold_id, HoldFlags { lasting, defer_cost, lease }) => {
            Message::HoldFlags(storage::HoldFlagsRow { hold_id, lasting, defer_cost, lease })
        }
        PoolRow::Job(id, terms) => {
            Message::Job(storage::JobRow { hold_id: *id, terms: sharing::encode_job(terms) })
        }
        PoolRow::Name(id, name) => Message::HoldName(storage::HoldNameRow {
            hold_id: *id,
            scope_id: name.scope.0,
            name: name.text.to_string(),
        }),
        PoolRow::History(scope, it) => Message::History(storage::HistoryRow {
            scope_id: scope.0,
            subtree: Some(encode_lane(&it.subtree)),
            own: Some(encode_lane(&it.own)),
            preempted: it.preempted,
            released: it.released,
            appointed_at_ms: it.appointed_at,
            appointments: Vec::from_iter(it.appointments.iter().map(|(contest, at_ms)| {
                storage::history_row::Appointment {
                    resource_ids: contest.iter().map(|resource| resource.0).collect(),
                    at_ms: *at_ms,
                }
            })),
        }),
        PoolRow::Retired(root, it) => Message::Retired(storage::RetiredRow {
            root_scope_id: root.0,
            lanes: it.iter().map(|(path, lane)| (path.clone(), encode_lane(lane))).collect(),
        }),
        PoolRow::Progress(root, progress) => {
            Message::QueueProgress(sharing::encode_progress(*root, *progress))
        }
    }
}

fn encode_line(line: &HoldLine) -> storage::HoldLine {
    storage::HoldLine {
        scope_id: line.scope.0,
        resource_id: line.resource.0,
        held: line.held.to_string(),
        used: line.used.to_string(),
    }
}

pub(super) fn decode_preemptible(row: storage::PreemptibleRow) -> Result<PoolRow, Corrupt> {
    let cause = sharing::decode_cause(row.notice.map_or(0, |notice| notice.cause))?;
    let notice = row.notice.map(|notice| Notice {
        root: ScopeId(notice.root_scope_id),
        claimant: notice.claimant_id,
        until: notice.until_ms,
        revision: notice.revision,
        is_overdue: notice.overdue,
        cause,
    });
    Ok(PoolRow::Preemptible(
        row.hold_id,
        Preemptible {
            priority: row.priority,
            confirm_release: row.confirm_release,
            notice,
            seniority: row.seniority,
        },
    ))
}

pub(super) fn decode_flags(row: storage::HoldFlagsRow) -> PoolRow {
    PoolRow::Flags(
        row.hold_id,
        HoldFlags { lasting: row.lasting, defer_cost: row.defer_cost, lease: row.lease },
    )
}

pub(super) fn decode_name(row: storage::HoldNameRow) -> PoolRow {
    PoolRow::Name(row.hold_id, HoldName { scope: ScopeId(row.scope_id), text: row.name.into() })
}

pub(super) fn decode_waiter(row: storage::WaiterRow, decimals: Decimals<'_>) -> Result<PoolRow, Corrupt> {
    let request = required(row.request, WHAT, "request")?;
    let decode_lines = |lines: &[storage::HoldLine]| {
        lines.iter().map(|line| decode_hold_line(line, decimals)).collect::<Result<Vec<_>, _>>()
    };
    let waiter = Waiter {
        id: request.hold_id,
        lines: decode_lines(&row.lines)?,
        alternatives: row.alternatives.iter().map(|it| decode_lines(&it.lines)).collect::<Result<_, _>>()?,
        seniority: row.seniority,
        terms: sharing::decode_terms(&request)?,
        queued_at: row.queued_at_ms,
        signed: required(request.origin, WHAT, "origin")?.actor.into(),
        earmark: sharing::decode_earmark(row.earmark)?,
        revision: row.revision,
    };
    Ok(PoolRow::Waiter(waiter.into()))
}

fn encode_lane(lane: &LaneHistory) -> storage::history_row::Lane {
    let borrowing = lane.borrowing.iter().map(|(resource, it)| storage::history_row::Borrowing {
        resource_id: resource.0,
        since_ms: it.since,
        level: it.level.to_string(),
        average: it.average.to_string(),
    });
    storage::history_row::Lane { admitted: lane.admitted, borrowing: borrowing.collect() }
}

fn decode_lane(lane: storage::history_row::Lane) -> Result<LaneHistory, Corrupt> {
    let units =
        |text: &str| required(text.parse().ok().filter(|units| *units >= 0), WHAT, "a borrowed amount");
    let borrowing = lane.borrowing.iter().map(|it| {
        Ok((
            ResourceId(it.resource_id),
            Borrowing { since: it.since_ms, level: units(&it.level)?, average: units(&it.average)? },
        ))
    });
    Ok(LaneHistory { admitted: lane.admitted, borrowing: borrowing.collect::<Result<_, Corrupt>>()? })
}

pub(super) fn decode_history(row: storage::HistoryRow) -> Result<PoolRow, Corrupt> {
    let [subtree, own] = [row.subtree, row.own].map(|lane| decode_lane(required(lane, WHAT, "a lane")?));
    let appointments = row.appointments.into_iter();
    let history = History {
        subtree: subtree?,
        own: own?,
        preempted: row.preempted,
        released: row.released,
        appointed_at: row.appointed_at_ms,
        appointments: appointments
            .map(|it| (it.resource_ids.into_iter().map(ResourceId).collect(), it.at_ms))
            .collect(),
    };
    Ok(PoolRow::History(ScopeId(row.scope_id), history.into()))
}

pub(super) fn decode_retired(row: storage::RetiredRow) -> Result<PoolRow, Corrupt> {
    let lanes = row.lanes.into_iter().map(|(path, lane)| Ok((path, decode_lane(lane)?)));
    Ok(PoolRow::Retired(ScopeId(row.root_scope_id), lanes.collect::<Result<Retired, Corrupt>>()?.into()))
}
