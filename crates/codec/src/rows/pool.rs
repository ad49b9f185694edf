//! Rows of waiters, preemptible holds, flags and unfinished scans.

use quorate_ledger::ScopeId;
use quorate_ledger::hold::{HoldFlags, HoldLine};
use quorate_ledger::pool::{Notice, PoolRow, Preemptible, Waiter};
use quorate_proto::storage::v1 as storage;

use super::{Message, WHAT, decode_hold_line};
use crate::event::Decimals;
use crate::{Corrupt, required, sharing};

pub(super) fn encode(row: &PoolRow) -> Message {
    match row {
        PoolRow::Preemptible(id, terms) => Message::Preemptible(storage::PreemptibleRow {
            hold_id: *id,
            priority: terms.priority,
            confirm_release: terms.confirm_release,
            notice: terms.notice.map(|notice| storage::NoticeRow {
                root_scope_id: notice.root.0,
                claimant_id: notice.claimant,
                until_ms: notice.until,
                revision: notice.revision,
                overdue: notice.is_overdue,
            }),
        }),
        PoolRow::Waiter(waiter) => Message::Waiter(storage::WaiterRow {
            request: Some(sharing::encode_request(waiter.id, &waiter.signed, &waiter.terms)),
            lines: waiter.lines.iter().map(encode_line).collect(),
            queued_at_ms: waiter.queued_at,
            earmark: sharing::encode_earmark(waiter.earmark),
            revision: waiter.revision,
        }),
        &PoolRow::Flags(hold_id, HoldFlags { lasting, defer_cost, lease }) => {
            Message::HoldFlags(storage::HoldFlagsRow { hold_id, lasting, defer_cost, lease })
        }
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

pub(super) fn decode_preemptible(row: storage::PreemptibleRow) -> PoolRow {
    let notice = row.notice.map(|notice| Notice {
        root: ScopeId(notice.root_scope_id),
        claimant: notice.claimant_id,
        until: notice.until_ms,
        revision: notice.revision,
        is_overdue: notice.overdue,
    });
    PoolRow::Preemptible(
        row.hold_id,
        Preemptible { priority: row.priority, confirm_release: row.confirm_release, notice },
    )
}

pub(super) fn decode_flags(row: storage::HoldFlagsRow) -> PoolRow {
    PoolRow::Flags(
        row.hold_id,
        HoldFlags { lasting: row.lasting, defer_cost: row.defer_cost, lease: row.lease },
    )
}

pub(super) fn decode_waiter(row: storage::WaiterRow, decimals: Decimals<'_>) -> Result<PoolRow, Corrupt> {
    let request = required(row.request, WHAT, "request")?;
    let waiter = Waiter {
        id: request.hold_id,
        lines: row.lines.iter().map(|line| decode_hold_line(line, decimals)).collect::<Result<_, _>>()?,
        terms: sharing::decode_terms(&request)?,
        queued_at: row.queued_at_ms,
        signed: required(request.origin, WHAT, "origin")?.actor.into(),
        earmark: sharing::decode_earmark(row.earmark)?,
        revision: row.revision,
    };
    Ok(PoolRow::Waiter(waiter.into()))
}
