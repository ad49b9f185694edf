//! The rows.

use std::sync::Arc;

use quorate_ledger::automation::{
    Assignment, Condition, Cursor, DenialWindow, Direction, Entry, Monitor, Notification, Placed, Scaler,
    Scan,
};
use quorate_ledger::{Malformed, ResourceId, ScopeId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::automation_row::Entry as Message;

use super::alert::{condition_key, decode_notice};
use super::{alert, encode_notice, encode_notification, encode_source, optional_name, required, rule};
use crate::command::name;
use crate::number;

pub(crate) fn encode_entry(entry: &Entry) -> storage::AutomationRow {
    let row = |id, ScopeId(scope_id), resource_id, entry| storage::AutomationRow {
        id,
        scope_id,
        resource_id,
        entry: Some(entry),
    };
    match entry {
        Entry::Rule(Placed { id, scope, name, value }) => {
            row(*id, *scope, 0, Message::Rule(rule::encode_definition(name, value)))
        }
        Entry::Assignment(scope, Assignment { rule, quotas }) => {
            let rule = rule.as_ref().map(|(id, template, version)| (*id, template.to_string(), *version));
            let (rule_id, template, template_version) = rule.unwrap_or_default();
            let quotas =
                quotas.iter().map(|(resource, source)| (resource.0, encode_source(*source))).collect();
            row(
                0,
                *scope,
                0,
                Message::Assignment(storage::AssignmentRow { rule_id, template, template_version, quotas }),
            )
        }
        &Entry::Scan(scope, Scan { turn, ref cursor, pass, changed, hindered, assigns }) => {
            let cursor = cursor.as_deref().map(Into::into);
            row(
                0,
                scope,
                0,
                Message::Scan(storage::ScanRow { turn, cursor, pass, changed, hindered, assigns }),
            )
        }
        Entry::Scaler(scope, resource, scaler) => {
            row(0, *scope, resource.0, Message::Scaler(encode_scaler(scaler)))
        }
        Entry::Alert(Placed { id, scope, name, value }) => {
            let alert = Some(alert::encode_definition(name, &value.alert));
            row(
                *id,
                *scope,
                0,
                Message::Alert(storage::AlertRow { alert, silenced_until_ms: value.silenced_until }),
            )
        }
        Entry::Condition(key, Condition { incidents, denials, due }) => {
            let incidents = incidents.iter().map(|notice| encode_notice(notice)).collect();
            let denials = denials.map(|DenialWindow { first, last, count }| storage::DenialWindowRow {
                first_ms: first,
                last_ms: last,
                count,
            });
            let condition = storage::ConditionRow { incidents, denials, due_ms: *due };
            row(key.alert, key.scope, key.resource.0, Message::Condition(condition))
        }
        Entry::Notification(notification) => {
            row(0, ScopeId(0), 0, Message::Notification(encode_notification(notification)))
        }
        Entry::Cursors(cursors) => {
            let channels = cursors.iter().map(|(name, &Cursor { through, dropped })| {
                (name.to_string(), storage::CursorRow { through, dropped })
            });
            row(0, ScopeId(0), 0, Message::Cursors(storage::CursorsRow { channels: channels.collect() }))
        }
    }
}

pub(crate) fn decode_entry(row: storage::AutomationRow) -> Result<Entry, Malformed> {
    let (id, scope, resource) = (row.id, ScopeId(row.scope_id), ResourceId(row.resource_id));
    Ok(match required("entry", row.entry)? {
        Message::Rule(row) => Entry::Rule(Placed {
            id,
            scope,
            name: name("name", &row.name)?,
            value: rule::decode_definition(&row)?,
        }),
        Message::Assignment(row) => {
            let quotas = row
                .quotas
                .iter()
                .map(|(id, source)| rule::decode_source(*source).map(|source| (ResourceId(*id), source)));
            let rule = optional_name("template", &row.template)?
                .map(|name| (row.rule_id, name, row.template_version));
            Entry::Assignment(scope, Assignment { rule, quotas: quotas.collect::<Result<_, _>>()? })
        }
        Message::Scan(storage::ScanRow { turn, cursor, pass, changed, hindered, assigns }) => Entry::Scan(
            scope,
            Scan { turn, cursor: cursor.map(Into::into), pass, changed, hindered, assigns },
        ),
        Message::Scaler(row) => Entry::Scaler(scope, resource, decode_scaler(row)?),
        Message::Alert(row) => {
            let message = required("alert", row.alert)?;
            let value =
                Monitor { alert: alert::decode_definition(&message)?, silenced_until: row.silenced_until_ms };
            Entry::Alert(Placed { id, scope, name: name("name", &message.name)?, value })
        }
        Message::Condition(row) => {
            let incidents = row.incidents.into_iter().map(|notice| decode_notice(notice).map(Arc::new));
            let denials = row.denials.map(|row| DenialWindow {
                first: row.first_ms,
                last: row.last_ms,
                count: row.count,
            });
            let condition =
                Condition { incidents: incidents.collect::<Result<_, _>>()?, denials, due: row.due_ms };
            Entry::Condition(condition_key(scope.0, resource.0, id), condition)
        }
        Message::Notification(row) => Entry::Notification(Notification {
            revision: row.revision,
            time: row.log_time_ms,
            resolved: row.resolved,
            notice: decode_notice(required("notice", row.notice)?)?,
        }),
        Message::Cursors(row) => {
            let cursors = row.channels.iter().map(|(channel, &storage::CursorRow { through, dropped })| {
                name("channel", channel).map(|channel| (channel, Cursor { through, dropped }))
            });
            Entry::Cursors(cursors.collect::<Result<_, _>>()?)
        }
    })
}

fn encode_scaler(scaler: &Scaler) -> storage::ScalerRow {
    storage::ScalerRow {
        pressure_since_ms: scaler.pressure.map(|(_, since)| since),
        upward: matches!(scaler.pressure, Some((Direction::Up, _))),
        decided_at_ms: scaler.decided_at,
        backoff_ms: scaler.backoff_ms,
        lull_since_ms: scaler.lull_since,
        stabilization_ms: scaler.stabilization_ms,
        shadow_limit: scaler.shadow_limit.map(number::write),
        due_ms: scaler.due,
    }
}

fn decode_scaler(row: storage::ScalerRow) -> Result<Scaler, Malformed> {
    Ok(Scaler {
        pressure: row
            .pressure_since_ms
            .map(|since| (if row.upward { Direction::Up } else { Direction::Down }, since)),
        decided_at: row.decided_at_ms,
        backoff_ms: row.backoff_ms,
        lull_since: row.lull_since_ms,
        stabilization_ms: row.stabilization_ms,
        shadow_limit: row.shadow_limit.map(|text| number::parse("shadow_limit", &text)).transpose()?,
        due: row.due_ms,
    })
}
