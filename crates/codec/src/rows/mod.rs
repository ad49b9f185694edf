//! Rows of the state, and the records in which they are stored: most are alone in theirs, holds and
//! requests stand together (see `keys`), and are `abridged`.

mod abridged;
pub(crate) mod books;
mod idempotency;
pub mod loader;
mod lots;
mod pool;

use std::num::NonZeroU64;
use std::sync::Arc;

use quorate_ledger::access::Permissions;
use quorate_ledger::hold::{Closing, HoldLine, Unsettled};
use quorate_ledger::pool::PoolRow;
use quorate_ledger::retry::Decided;
use quorate_ledger::state::{Count, Epoch, Globals, Row, RowKey};
use quorate_ledger::tree::{Account, Applied, Clocks, Live, Meter, PathHistory, TemplateId, Transfer};
use quorate_ledger::{Hold, Name, PackedHold, Quota, RequestId, ResourceId, ScopeId, State};
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::row::Row as Message;

pub use self::abridged::{count, in_full};
pub(crate) use self::lots::units;
use super::command::{decode_resource, encode_labels, encode_resource, labels, name};
use super::event::{
    Decimals, decode_amount, decode_rules, decode_template, decode_total, decode_versions, encode_rules,
    encode_template, encode_versions,
};
use super::fields::{Fields, Writer};
use super::hold::write_tags;
use super::keys::FORMAT;
use super::{
    Corrupt, access, array, automation, booking, cost, credit, hold, keys, local, policy, required, settings,
    sharing, timing, verdict,
};

const WHAT: &str = "rows of the state";
const EMPTY: &str = "a record has none";

/// The field of `Record` with its rows.
pub(super) const ROWS: u32 = 1;

/// The fields of `Row` with an account, with a hold and with a request.
pub(super) const ACCOUNT: u32 = 5;
const HOLD: u32 = 7;
const REQUEST: u32 = 9;

/// About so many bytes such a row has, and those that stand together.
const USUAL: usize = 96;
const USUAL_HOLDS: usize = 256;
const USUAL_REQUESTS: usize = 1_280;

/// The record with a row of a state as it is now; `None` when there is nothing in it.
pub fn record_of(state: &State, key: RowKey) -> Option<Vec<u8>> {
    match key {
        // Each reservation makes one of both: they are written as they stand there, without a copy.
        RowKey::Hold(id) => {
            let beside = keys::holds_beside(id);
            let holds = state.live_holds_from(*beside.start()).take_while(|hold| hold.id <= *beside.end());
            record(USUAL_HOLDS, |bytes| abridged::write_holds(bytes, holds))
        }
        RowKey::Closed(revision) => record(USUAL_HOLDS, |bytes| {
            for closing in state.closings(keys::holds_beside(revision)) {
                bytes.message(ROWS, |bytes| write_row(bytes, &state.closed_row(closing)));
            }
        }),
        RowKey::Request(id) => {
            let beside = keys::requests_beside(id);
            let requests = state.decided_from(*beside.start()).take_while(|(id, _)| id <= beside.end());
            record(USUAL_REQUESTS, |bytes| abridged::write_requests(bytes, requests))
        }
        RowKey::HoldKey(id) => {
            let beside = keys::holds_beside(id);
            let named = state.hold_keys_from(*beside.start()).take_while(|(id, _)| id <= beside.end());
            record_with(named.map(|(id, key)| Row::HoldKey(id, key.clone())))
        }
        RowKey::Key(slot) => {
            let beside = keys::slots_beside(slot);
            let outcomes = state.keys_from(*beside.start()).take_while(|(slot, _)| slot <= beside.end());
            record_with(outcomes.map(|(slot, outcome)| Row::Key(slot, outcome)))
        }
        // Each reservation changes one at every scope of its path.
        RowKey::Account(scope, resource) => {
            let account = state.account(scope, resource)?;
            record(USUAL, |bytes| bytes.message(ROWS, |bytes| write_account_row(bytes, scope, account)))
        }
        key => state.row(key).map(|row| encode([&row])),
    }
}

fn record_with(rows: impl Iterator<Item = Row>) -> Option<Vec<u8>> {
    record(USUAL_REQUESTS, |bytes| rows.for_each(|row| bytes.message(ROWS, |bytes| write_row(bytes, &row))))
}

/// `room` is about as many bytes as are written.
fn record(room: usize, write: impl FnOnce(&mut Writer<'_>)) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(room);
    bytes.push(FORMAT);
    write(&mut Writer(&mut bytes));
    // Many are alone where there is room for more, and all wait in memory until they are written together.
    if bytes.len() < room / 2 {
        bytes.shrink_to_fit();
    }
    (bytes.len() > 1).then_some(bytes)
}

fn write_account_row(bytes: &mut Writer<'_>, scope: ScopeId, account: &Account) {
    bytes.message(ACCOUNT, |bytes| write_account(bytes, scope, account));
}

fn write_hold_row(bytes: &mut Writer<'_>, hold: &PackedHold) {
    bytes.message(HOLD, |bytes| {
        write_hold_numbers(bytes, hold_numbers(hold), &hold.lines);
        write_hold_texts(bytes, hold);
    });
}

fn write_request_row(bytes: &mut Writer<'_>, id: RequestId, decided: &Decided) {
    bytes.message(REQUEST, |bytes| write_request(bytes, id, decided));
}

/// The record of rows that have one key, in full.
pub fn encode<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    rows.into_iter().for_each(|row| Writer(&mut bytes).message(ROWS, |bytes| write_row(bytes, row)));
    bytes
}

fn write_row(bytes: &mut Writer<'_>, row: &Row) {
    let message = match row {
        Row::Account(scope, account) => return write_account_row(bytes, *scope, account),
        Row::Hold(hold) => return write_hold_row(bytes, &hold.clone().into()),
        Row::Request(id, decided) => return write_request_row(bytes, *id, decided),
        Row::HoldKey(id, key) => Message::HoldKey(idempotency::encode_hold_key(*id, key)),
        Row::Key(slot, outcome) => Message::Key(idempotency::encode_key(*slot, outcome)),
        Row::Ledger { revision, time, next_scope, request_floor, compacted_at } => {
            Message::Ledger(storage::LedgerRow {
                revision: *revision,
                log_time_ms: *time,
                next_scope_id: next_scope.0,
                request_floor: request_floor.to_bytes().to_vec(),
                compacted_at: *compacted_at,
            })
        }
        Row::Globals(globals) => Message::Globals(storage::GlobalsRow {
            cluster_version: globals.version,
            auth_enabled: globals.roles.is_some(),
            roles: globals
                .roles
                .iter()
                .flatten()
                .map(|(name, role)| (name.to_string(), role.bits()))
                .collect(),
            settings: (!globals.settings.is_empty()).then(|| settings::encode(&globals.settings)),
            deleted_resource_ids: globals.deleted_resources.iter().map(|id| id.0).collect(),
            recent_minutes: globals.recent_minutes.clone(),
            request_floors: globals
                .request_floors
                .iter()
                .map(|(owner, floor)| (*owner, floor.to_bytes().to_vec()))
                .collect(),
            archived_through: globals.archived.through,
            archive_expired_through: globals.archived.expired_through,
            unknown_floor: globals.floors.unknown,
            version_floor: globals.floors.version,
            sequence_floor: globals.floors.sequence,
            epochs: globals
                .epochs
                .iter()
                .map(|epoch| storage::EpochRow { epoch_id: epoch.id, first_revision: epoch.first })
                .collect(),
        }),
        Row::Resource(id, resource) => Message::Resource(storage::ResourceRow {
            resource_id: id.0,
            resource: Some(encode_resource(resource)),
        }),
        Row::Template(id, template) => Message::Template(storage::TemplateRow {
            template_id: id.0,
            template: Some(encode_template(template)),
        }),
        Row::Scope { id, name, parent, kind, labels, rules, template } => Message::Scope(storage::ScopeRow {
            scope_id: id.0,
            name: name.clone(),
            parent_id: parent.map(|parent| parent.0),
            kind: kind.to_string(),
            labels: encode_labels(labels),
            rules: rules.as_ref().map(encode_rules),
            template: template.as_ref().map(|applied| storage::AppliedTemplate {
                template: applied.template.to_string(),
                version: applied.version,
                quotas: encode_versions(&applied.quotas),
            }),
        }),
        Row::Transfer(transfer) => Message::Transfer(storage::TransferRow {
            transfer_id: transfer.id,
            from_scope_id: transfer.from.0,
            to_scope_id: transfer.to.0,
            resource_id: transfer.resource.0,
            amount: transfer.amount.to_string(),
            until_ms: transfer.until,
        }),
        Row::Price(key, steps) => Message::Price(cost::encode_prices(*key, steps)),
        Row::Billing(hold, billing) => Message::Billing(storage::BillingRow {
            hold_id: *hold,
            billing: Some(cost::encode_billing(billing)),
        }),
        Row::Lots(scope, resource, all) => Message::Lots(lots::encode(*scope, *resource, all)),
        Row::Receipt(hold, receipt) => Message::Receipt(lots::encode_receipt(*hold, receipt)),
        Row::PriceEntry(key, number, entry) => Message::PriceEntry(cost::encode_entry(*key, *number, entry)),
        Row::Credit(scope, resource, number, one) => {
            Message::Credit(credit::encode_row(*scope, *resource, *number, one))
        }
        Row::Unsettled(id, expired) => Message::Unsettled(encode_unsettled(*id, expired)),
        Row::Book(row) => Message::Book(books::encode(row)),
        Row::Pool(row) => pool::encode(row),
        Row::Booking(booking) => Message::Booking(booking::encode_row(booking)),
        Row::Principal(principal) => Message::Principal(access::encode_row(principal)),
        Row::Automation(entry) => Message::Automation(automation::encode_entry(entry)),
        Row::PathHistory(at, history) => Message::PathHistory(storage::PathHistoryRow {
            scope_id: at.map(|scope| scope.0),
            arrived_revision: history.arrived,
            vacated: history.is_vacated,
            version_floor: history.version,
            sequence_floor: history.sequence,
        }),
        Row::Closed(closing) | Row::ClosedWithin(closing, _) => Message::ClosedHold(storage::ClosedHoldRow {
            scope_id: if let Row::ClosedWithin(_, scope) = row { Some(scope.0) } else { None },
            revision: closing.revision,
            hold_id: closing.hold,
            state: hold::encode_state(closing.state).into(),
        }),
    };
    bytes.fields(&storage::Row { row: Some(message) });
}

/// The rows of a record in full, each as its message, without looking into them; there is at least one.
pub(super) fn split(record: &[u8]) -> Result<Vec<&[u8]>, Corrupt> {
    let mut rows = Vec::new();
    let mut fields = Fields::new(WHAT, local::payload(WHAT, record)?);
    while let Some(field) = fields.next()? {
        if field == ROWS {
            rows.push(fields.bytes()?);
        }
    }
    if rows.is_empty() {
        return Err(Corrupt::new(WHAT, EMPTY));
    }
    Ok(rows)
}

/// The rows of a record; there is at least one.
pub fn decode(bytes: &[u8], decimals: Decimals<'_>) -> Result<Vec<Row>, Corrupt> {
    let record: storage::Record = local::message(WHAT, &in_full(bytes)?)?;
    if record.rows.is_empty() {
        return Err(Corrupt::new(WHAT, EMPTY));
    }
    record.rows.into_iter().map(|row| decode_row(row, decimals)).collect()
}

fn decode_row(message: storage::Row, decimals: Decimals<'_>) -> Result<Row, Corrupt> {
    Ok(match required(message.row, WHAT, "the row")? {
        Message::Ledger(row) => Row::Ledger {
            revision: row.revision,
            time: row.log_time_ms,
            next_scope: ScopeId(row.next_scope_id),
            request_floor: RequestId::floor_from_bytes(array(&row.request_floor, WHAT, "request_floor")?),
            compacted_at: row.compacted_at,
        },
        Message::Globals(row) => Row::Globals(decode_globals(row)?),
        Message::Resource(row) => Row::Resource(
            ResourceId(row.resource_id),
            decode_resource(&required(row.resource, WHAT, "resource")?)
                .map_err(Corrupt::from_malformed(WHAT))?,
        ),
        Message::Template(row) => Row::Template(
            TemplateId(row.template_id),
            Arc::new(decode_template(required(row.template, WHAT, "template")?, decimals)?),
        ),
        Message::Scope(row) => decode_scope(row)?,
        Message::HoldKey(row) => idempotency::decode_hold_key(row)?,
        Message::Key(row) => idempotency::decode_key(row)?,
        Message::Account(row) => Row::Account(ScopeId(row.scope_id), decode_account(row, decimals)?),
        Message::Transfer(row) => {
            let resource = ResourceId(row.resource_id);
            Row::Transfer(Transfer {
                id: row.transfer_id,
                from: ScopeId(row.from_scope_id),
                to: ScopeId(row.to_scope_id),
                resource,
                amount: decode_amount(WHAT, &row.amount, resource, decimals)?,
                until: row.until_ms,
            })
        }
        Message::Price(row) => {
            cost::decode_prices(&row, decimals).map(|(key, steps)| Row::Price(key, steps))?
        }
        Message::Billing(row) => Row::Billing(
            row.hold_id,
            cost::decode_billing(&required(row.billing, WHAT, "billing")?, decimals)?,
        ),
        Message::Lots(row) => lots::decode(row)?,
        Message::Receipt(row) => lots::decode_receipt(row)?,
        Message::PriceEntry(row) => cost::decode_entry(row, decimals)?,
        Message::Credit(row) => credit::decode_row(row, decimals)?,
        Message::Unsettled(row) => decode_unsettled(row)?,
        Message::Book(row) => Row::Book(books::decode(row)?.into()),
        Message::Preemptible(row) => Row::Pool(pool::decode_preemptible(row)?),
        Message::HoldName(row) => Row::Pool(pool::decode_name(row)),
        Message::Job(row) => Row::Pool(PoolRow::Job(row.hold_id, sharing::decode_job(row.terms)?)),
        Message::History(row) => Row::Pool(pool::decode_history(row)?),
        Message::Retired(row) => Row::Pool(pool::decode_retired(row)?),
        Message::Waiter(row) => Row::Pool(pool::decode_waiter(row, decimals)?),
        Message::HoldFlags(row) => Row::Pool(pool::decode_flags(row)),
        Message::QueueProgress(row) => {
            Row::Pool(PoolRow::Progress(ScopeId(row.scope_id), sharing::decode_progress(&row)))
        }
        Message::Booking(row) => Row::Booking(booking::decode_row(row, decimals)?),
        Message::Hold(row) => Row::Hold(decode_hold(row, decimals)?),
        Message::Principal(row) => Row::Principal(access::decode_row(row)?),
        Message::Automation(row) => {
            Row::Automation(Box::new(automation::decode_entry(row).map_err(Corrupt::from_malformed(WHAT))?))
        }
        Message::PathHistory(row) => {
            let mut history = PathHistory::default();
            (history.arrived, history.is_vacated) = (row.arrived_revision, row.vacated);
            (history.version, history.sequence) = (row.version_floor, row.sequence_floor);
            Row::PathHistory(row.scope_id.map(ScopeId), history)
        }
        Message::ClosedHold(row) => {
            let closing =
                Closing { hold: row.hold_id, state: hold::decode_state(row.state)?, revision: row.revision };
            row.scope_id.map_or(Row::Closed(closing), |scope| Row::ClosedWithin(closing, ScopeId(scope)))
        }
        Message::Request(row) => Row::Request(
            RequestId::from_stored(array(&row.request_id, WHAT, "request_id")?)
                .map_err(|problem| Corrupt::new(WHAT, problem))?,
            Decided {
                fingerprint: array(&row.fingerprint, WHAT, "fingerprint")?,
                revision: row.revision,
                verdict: verdict::decode(required(row.verdict, WHAT, "verdict")?)?,
            },
        ),
    })
}

fn decode_request_floor((owner, floor): (&u64, &Vec<u8>)) -> Result<(u64, RequestId), Corrupt> {
    Ok((*owner, RequestId::floor_from_bytes(array(floor, WHAT, "request_floors")?)))
}

fn decode_role((role, bits): (&String, &u32)) -> Result<(Name, Permissions), Corrupt> {
    let permissions = Permissions::from_bits(*bits)
        .ok_or_else(|| Corrupt::new(WHAT, "a role has an unknown permission"))?;
    Ok((name("role", role).map_err(Corrupt::from_malformed(WHAT))?, permissions))
}

fn decode_globals(row: storage::GlobalsRow) -> Result<Globals, Corrupt> {
    let mut globals = Globals {
        version: row.cluster_version,
        roles: row.auth_enabled.then(|| row.roles.iter().map(decode_role).collect()).transpose()?,
        settings: settings::decode(row.settings).map_err(Corrupt::from_malformed(WHAT))?,
        request_floors: row.request_floors.iter().map(decode_request_floor).collect::<Result<_, _>>()?,
        deleted_resources: row.deleted_resource_ids.into_iter().map(ResourceId).collect(),
        ..Globals::default()
    };
    globals.floors.unknown = row.unknown_floor;
    globals.floors.version = row.version_floor;
    globals.floors.sequence = row.sequence_floor;
    globals.archived.through = row.archived_through;
    globals.archived.expired_through = row.archive_expired_through;
    globals.recent_minutes = row.recent_minutes;
    globals.epochs =
        row.epochs.iter().map(|row| Epoch { id: row.epoch_id, first: row.first_revision }).collect();
    Ok(globals)
}

fn decode_scope(row: storage::ScopeRow) -> Result<Row, Corrupt> {
    let malformed = Corrupt::from_malformed(WHAT);
    let template = |applied: storage::AppliedTemplate| {
        Ok::<_, Corrupt>(Applied {
            template: name("template", &applied.template).map_err(&malformed)?,
            version: applied.version,
            quotas: decode_versions(&applied.quotas),
        })
    };
    Ok(Row::Scope {
        id: ScopeId(row.scope_id),
        name: row.name,
        parent: row.parent_id.map(ScopeId),
        kind: name("kind", &row.kind).map_err(&malformed)?,
        labels: labels("labels", row.labels).map_err(&malformed)?,
        rules: row.rules.as_ref().map(decode_rules).transpose()?,
        template: row.template.map(template).transpose()?,
    })
}

fn write_account(bytes: &mut Writer<'_>, scope: ScopeId, account: &Account) {
    write_counted(bytes, &Count::of(scope, account));
    bytes.number(6, account.version);
    if let Some(quota) = &account.quota {
        bytes.message(7, |bytes| write_quota(bytes, quota));
    }
}

/// The fields that change with every reservation, and say whose they are: the first ones.
pub(super) fn write_counted(bytes: &mut Writer<'_>, count: &Count) {
    bytes.number(1, count.scope.0);
    bytes.number(2, count.resource.0);
    bytes.amount(3, count.used);
    bytes.amount(4, count.held);
    bytes.number(5, count.sequence);
}

fn decode_account(row: storage::AccountRow, decimals: Decimals<'_>) -> Result<Account, Corrupt> {
    let resource = ResourceId(row.resource_id);
    let quota = row.quota.map(|quota| decode_quota(quota, resource, decimals)).transpose()?;
    Ok(Account {
        resource,
        used: decode_total(WHAT, &row.used, resource, decimals)?,
        held: decode_total(WHAT, &row.held, resource, decimals)?,
        sequence: row.sequence,
        version: row.version,
        quota,
    })
}

fn write_quota(bytes: &mut Writer<'_>, quota: &Quota) {
    bytes.message(1, |bytes| policy::write(bytes, &quota.policy));
    if let Some(lock) = quota.lock.as_deref() {
        bytes.of(2, &policy::encode_lock(lock));
    }
    let clocks = quota.clocks();
    for (field, clock) in [(3, clocks.grace), (4, clocks.burst)] {
        if let Some(clock) = clock {
            bytes.of(field, &policy::encode_clock(clock, None));
        }
    }
    bytes.number(5, quota.would_deny());
    quota.schedule().iter().for_each(|item| bytes.of(6, &policy::encode_scheduled(item)));
    if *quota.meter() != Meter::default() {
        bytes.of(7, &timing::encode_meter(quota.meter()));
    }
    quota.cap_uses().iter().for_each(|cap| bytes.of(8, &timing::encode_cap(cap)));
    if let Some(credits) = quota.credit_meter() {
        bytes.of(9, &credit::encode_meter(&credits));
    }
    if let Some(increases) = crate::increase::encode_row(quota) {
        bytes.of(10, &increases);
    }
    quota.exceptions().into_iter().for_each(|it| bytes.of(11, &policy::encode_exceptions(it)));
    for (cap_id, cap) in quota.retired_caps() {
        bytes.of(12, &storage::RetiredCapRow { cap_id: *cap_id, window: Some(timing::encode_cap(cap)) });
    }
}

fn decode_quota(
    row: storage::QuotaRow,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Quota, Corrupt> {
    let schedule = row.schedule.into_iter().map(|item| policy::decode_scheduled(item, resource, decimals));
    let live = Live {
        clocks: Clocks {
            grace: row.grace.map(policy::decode_clock),
            burst: row.burst.map(policy::decode_clock),
        },
        would_deny: row.would_deny,
        schedule: schedule.collect::<Result<_, _>>()?,
    };
    let policy = policy::decode(&required(row.policy, WHAT, "policy")?, resource, decimals)?;
    let meter = row.meter.map(|meter| timing::decode_meter(meter, resource, decimals)).transpose()?;
    if row.caps.len() != policy.pacing().all_caps().count() {
        return Err(Corrupt::new(WHAT, "the windows of a quota do not match its caps"));
    }
    let mut quota =
        Quota::restore_metered(policy, row.lock.map(policy::decode_lock), live, meter.unwrap_or_default());
    quota.set_cap_uses(
        row.caps.iter().map(|cap| timing::decode_cap(cap, resource, decimals)).collect::<Result<_, _>>()?,
    );
    if let Some(credits) = &row.credits {
        quota.set_credit_meter(credit::decode_meter(credits)?);
    }
    if let Some(increases) = row.increases {
        *quota.increases_mut() = crate::increase::decode_row(increases, resource, decimals)?;
    }
    if let Some(exceptions) = &row.exceptions {
        quota.set_exceptions(policy::decode_exceptions(exceptions, resource, decimals)?);
    }
    let retired = row.retired_caps.into_iter().map(|it| {
        Ok((it.cap_id, timing::decode_cap(&required(it.window, WHAT, "window")?, resource, decimals)?))
    });
    quota.set_retired_caps(retired.collect::<Result<_, Corrupt>>()?);
    Ok(quota)
}

fn write_request(bytes: &mut Writer<'_>, id: RequestId, decided: &Decided) {
    bytes.bytes(1, &id.to_bytes());
    bytes.bytes(2, &decided.fingerprint);
    bytes.number(3, decided.revision);
    verdict::write(bytes, 4, &decided.verdict);
}

#[inline]
fn hold_numbers(hold: &PackedHold) -> [u64; 4] {
    [hold.id, hold.created_at, hold.expires_at.map_or(0, NonZeroU64::get), hold.revision]
}

/// The fields of a hold before its texts.
fn write_hold_numbers(
    bytes: &mut Writer<'_>,
    [id, created_at, expires_at, revision]: [u64; 4],
    lines: &[HoldLine],
) {
    bytes.number(1, id);
    for line in lines {
        bytes.message(2, |bytes| {
            bytes.number(1, line.scope.0);
            bytes.number(2, line.resource.0);
            bytes.amount(3, line.held);
            bytes.amount(4, line.used);
        });
    }
    bytes.number(3, created_at);
    bytes.number(4, expires_at);
    bytes.number(5, revision);
}

fn write_hold_texts(bytes: &mut Writer<'_>, hold: &PackedHold) {
    bytes.text(6, hold.actor());
    write_tags(bytes, 7, hold.tags());
}

fn decode_hold_line(line: &storage::HoldLine, decimals: Decimals<'_>) -> Result<HoldLine, Corrupt> {
    let resource = ResourceId(line.resource_id);
    Ok(HoldLine {
        scope: ScopeId(line.scope_id),
        resource,
        held: decode_amount(WHAT, &line.held, resource, decimals)?,
        used: decode_amount(WHAT, &line.used, resource, decimals)?,
    })
}

fn decode_hold(row: storage::HoldRow, decimals: Decimals<'_>) -> Result<Hold, Corrupt> {
    let lines = row.lines.iter().map(|line| decode_hold_line(line, decimals));
    Ok(Hold {
        id: row.hold_id,
        lines: lines.collect::<Result<_, Corrupt>>()?,
        created_at: row.created_at_ms,
        expires_at: NonZeroU64::new(row.expires_at_ms),
        revision: row.revision,
        actor: row.actor.into(),
        tags: hold::decode_tags(WHAT, &row.job, &row.consumer, row.labels)?,
    })
}

fn encode_unsettled(hold_id: u64, expired: &Unsettled) -> storage::UnsettledRow {
    let (job, consumer, labels) = hold::encode_tags(expired.tags.as_deref());
    let scope_ids = expired.scopes.iter().map(|scope| scope.0).collect();
    storage::UnsettledRow {
        hold_id,
        scope_ids,
        actor: expired.actor.to_string(),
        job,
        consumer,
        labels,
        expired_at_ms: expired.expired_at,
    }
}

fn decode_unsettled(row: storage::UnsettledRow) -> Result<Row, Corrupt> {
    let tags = hold::decode_tags(WHAT, &row.job, &row.consumer, row.labels)?;
    let scopes = row.scope_ids.into_iter().map(ScopeId).collect();
    Ok(Row::Unsettled(
        row.hold_id,
        Unsettled { scopes, actor: row.actor.into(), tags, expired_at: row.expired_at_ms },
    ))
}
