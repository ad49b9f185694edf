//! Every key in the stores of a node. Numbers are big-endian, so that byte order is their order.
//!
//! | store | space | key | value |
//! |---|---|---|---|
//! | log | Meta | `identity` | format byte, then bincode: cluster and node id |
//! | log | Meta | `signing-key` | format byte, then the 32 secret bytes of the node's key |
//! | log | Meta | `vote` | format byte, then bincode of the vote |
//! | log | Meta | `committed` | format byte, then bincode of the last committed log id |
//! | log | Meta | `purged` | format byte, then bincode of the last purged log id |
//! | log | Meta | `unfinished` | the verb that is rewriting the data directory, as text |
//! | log | Entries | index, 8 bytes | format byte, then `quorate.storage.v1.Entry`; a large payload is packed (`packed`) |
//! | state | Meta | `applied` | format byte, then `quorate.storage.v1.Applied` |
//! | state | Meta | `checkpoint` | format byte, then the revision of the rows, 8 bytes |
//! | state | Meta | `statement/`; epoch and serial, 8 bytes each | format byte, then `quorate.v1.Statement` |
//! | state | Meta | `statement_of/`; month and customer, 4 bytes each | the key of that statement |
//! | state | Events | first revision, 8 bytes | the events of an entry (`event::abridged`); of earlier programs a format byte, then `quorate.storage.v1.EventBlock`, perhaps packed (`packed`) |
//! | state | Rows, Holds, Closed, Requests | tag, then as below | format byte, then `quorate.storage.v1.Record`, perhaps abridged (`rows`) |
//! | state | Keyframes | revision, 8 bytes | format byte, then how many rows this keyframe has, 8 bytes |
//! | state | Keyframes | revision, 8 bytes, key of a record | that record as in Rows, Holds and Closed, with the rows of some that follow it under the same tag |
//! | state | Views | number of a projection | how far it has come: see `projection::views` |
//! | state | Views, History, Proofs | number of a projection, 0, then as its file says | as its file says |
//!
//! | tag | rows | rest of the key |
//! |---|---|---|
//! | 0 | what is counted at accounts whose rows are behind (`counted`) | the revision of its checkpoint, 8 bytes |
//! | 1 | ledger | – |
//! | 1 | globals, from cluster version 13 | 1 |
//! | 2 | resource | number, 4 bytes |
//! | 3 | template | number, 4 bytes |
//! | 4 | scope | number, 4 bytes |
//! | 5 | account | scope, 4 bytes; resource, 4 bytes |
//! | 6 | transfer | revision that made it, 8 bytes |
//! | 6 | prices | 255, 1; resource, 4 bytes; scope + 1 or 0, 8 bytes; budget, 4 bytes |
//! | 6 | billing, booking, principal | 255, then 2, 3 or 4; the id of the hold, booking or principal, 8 bytes |
//! | 6 | history of a path | 255, 5; scope + 1 or 0, 8 bytes |
//! | 6 | rules, autoscaling, alerts | 255, 6; the kind of entry, 1 byte; scope and resource, 4 bytes each; id, 8 bytes; 0 where it has none |
//! | 6 | lots, credit | 255, then 7 or 10; scope and resource, 4 bytes each; the number of the credit, 4 bytes |
//! | 6 | receipt, expired hold | 255, then 8 or 11; the id of the hold, 8 bytes |
//! | 6 | prices for labels | 255, 9; as for prices; the number of the entry, 4 bytes |
//! | 6 | preemptible hold, waiter, flags | 255, then 12, 13 or 15; its id, 8 bytes |
//! | 6 | job terms, name of a hold | 255, 16, then 0 or 1; its id, 8 bytes |
//! | 6 | progress of a queue, past of a scope, of deleted scopes | 255, then 14, 17 or 18; the scope or root, 4 bytes |
//! | 6 | lots, claims, debts, customers | 255, 19; the kind of row, 1 byte; hold or revision, 8 bytes; scope, and resource or month, 4 bytes each |
//! | 7 | up to 16 holds | the revisions that created them, without the last four bits, 8 bytes; 4 |
//! | 7 | the keys of up to 16 holds | 255, then as for the holds |
//! | 8 | up to 16 closed holds | the revisions that closed them, in the same way |
//! | 9 | up to 64 requests | their ids, without the last six bits, 16 bytes; 6 |
//! | 10 | up to 64 idempotency keys | their slots, without the last six bits, 8 bytes |
//!
//! Tags are never used again for something else. Holds and requests come by the thousand, and each key costs
//! more than what is stored under it: so those that stand together share one, as the requests of a batch do,
//! whose ids are numbered. Not too many: when one of them changes, all are written. Earlier programs put fewer
//! together, under keys without the last byte.

use std::ops::RangeInclusive;

use quorate_ledger::automation::EntryKey;
use quorate_ledger::money::{BookKey, PriceKey};
use quorate_ledger::pool::PoolKey;
use quorate_ledger::retry::KeySlot;
use quorate_ledger::state::RowKey;
use quorate_ledger::{HoldId, RequestId, Revision};

/// Who this node is.
pub const IDENTITY: &[u8] = b"identity";
/// What this node signs with.
pub const SIGNING_KEY: &[u8] = b"signing-key";
/// The last vote.
pub const VOTE: &[u8] = b"vote";
/// The last committed log id this node knew of.
pub const COMMITTED: &[u8] = b"committed";
/// The last purged log id.
pub const PURGED: &[u8] = b"purged";
/// Present while a restore or a recovery rewrites the data directory.
pub const UNFINISHED: &[u8] = b"unfinished";
/// How far the state has come.
pub const APPLIED: &[u8] = b"applied";
/// The revision of the rows.
pub const CHECKPOINT: &[u8] = b"checkpoint";

/// The first byte of every value: the version of its format.
pub const FORMAT: u8 = 1;

/// The key of a log entry.
pub fn entry(index: u64) -> [u8; 8] {
    index.to_be_bytes()
}

/// The key of an event block.
pub fn block(first: Revision) -> [u8; 8] {
    first.to_be_bytes()
}

/// The index or revision in a key of 8 bytes.
pub fn number(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

/// How many of the last bits of a hold's number its key leaves out, wherever holds lie together.
const HOLD_BITS: u8 = 4;

/// How many of the last bits of a request id its key leaves out.
const REQUEST_BITS: u8 = 6;

/// How many of the last bits of its slot the record of an idempotency key leaves out.
const SLOT_BITS: u8 = 6;

fn automation(key: EntryKey) -> Vec<u8> {
    let (kind, scope, resource, id) = match key {
        EntryKey::Rule(id) => (1, 0, 0, id),
        EntryKey::Assignment(scope) => (2, scope.0, 0, 0),
        EntryKey::Scan(scope) => (3, scope.0, 0, 0),
        EntryKey::Scaler(scope, resource) => (4, scope.0, resource.0, 0),
        EntryKey::Alert(id) => (5, 0, 0, id),
        EntryKey::Condition(key) => (6, key.scope.0, key.resource.0, key.alert),
        EntryKey::Notification(id) => (7, 0, 0, id),
        EntryKey::Cursors => (8, 0, 0, 0),
    };
    [&[kind][..], &scope.to_be_bytes(), &resource.to_be_bytes(), &id.to_be_bytes()].concat()
}

fn book(key: BookKey) -> Vec<u8> {
    let (kind, id, scope, last) = crate::rows::books::key_parts(key);
    if let BookKey::CapCounter((.., slot)) = key {
        return [
            &[kind][..],
            &scope.to_be_bytes(),
            &last.to_be_bytes(),
            &id.to_be_bytes(),
            &slot.to_be_bytes(),
        ]
        .concat();
    }
    [&[kind][..], &id.to_be_bytes(), &scope.to_be_bytes(), &last.to_be_bytes()].concat()
}

fn price(key: PriceKey) -> Vec<u8> {
    let scope = key.scope.map_or(0, |scope| u64::from(scope.0) + 1);
    [&key.resource.0.to_be_bytes()[..], &scope.to_be_bytes(), &key.budget.0.to_be_bytes()].concat()
}

/// The key of the record with a row.
pub fn record(key: RowKey) -> Vec<u8> {
    let (tag, rest): (u8, &[&[u8]]) = match &key {
        RowKey::Ledger => (1, &[]),
        RowKey::Globals => (1, &[&[1]]),
        RowKey::Resource(id) => (2, &[&id.0.to_be_bytes()]),
        RowKey::Template(id) => (3, &[&id.0.to_be_bytes()]),
        RowKey::Scope(id) => (4, &[&id.0.to_be_bytes()]),
        RowKey::Account(scope, resource) => (5, &[&scope.0.to_be_bytes(), &resource.0.to_be_bytes()]),
        RowKey::Transfer(id) => (6, &[&id.to_be_bytes()]),
        RowKey::Price(key) => (6, &[&[0xFF, 1], &price(*key)]),
        RowKey::Billing(id) => (6, &[&[0xFF, 2], &id.to_be_bytes()]),
        RowKey::Booking(id) => (6, &[&[0xFF, 3], &id.to_be_bytes()]),
        RowKey::Principal(id) => (6, &[&[0xFF, 4], &id.to_be_bytes()]),
        RowKey::PathHistory(at) => {
            (6, &[&[0xFF, 5], &at.map_or(0, |scope| u64::from(scope.0) + 1).to_be_bytes()])
        }
        RowKey::Automation(key) => (6, &[&[0xFF, 6], &automation(*key)]),
        RowKey::Lots(scope, resource) => {
            (6, &[&[0xFF, 7], &scope.0.to_be_bytes(), &resource.0.to_be_bytes()])
        }
        RowKey::Receipt(id) => (6, &[&[0xFF, 8], &id.to_be_bytes()]),
        RowKey::PriceEntry(key, number) => (6, &[&[0xFF, 9], &price(*key), &number.to_be_bytes()]),
        RowKey::Credit(scope, resource, number) => {
            (6, &[&[0xFF, 10], &scope.0.to_be_bytes(), &resource.0.to_be_bytes(), &number.to_be_bytes()])
        }
        RowKey::Unsettled(id) => (6, &[&[0xFF, 11], &id.to_be_bytes()]),
        RowKey::Pool(PoolKey::Preemptible(id)) => (6, &[&[0xFF, 12], &id.to_be_bytes()]),
        RowKey::Pool(PoolKey::Waiter(id)) => (6, &[&[0xFF, 13], &id.to_be_bytes()]),
        RowKey::Pool(PoolKey::Progress(root)) => (6, &[&[0xFF, 14], &root.0.to_be_bytes()]),
        RowKey::Pool(PoolKey::Flags(id)) => (6, &[&[0xFF, 15], &id.to_be_bytes()]),
        RowKey::Pool(PoolKey::Job(id)) => (6, &[&[0xFF, 16, 0], &id.to_be_bytes()]),
        RowKey::Pool(PoolKey::Name(id)) => (6, &[&[0xFF, 16, 1], &id.to_be_bytes()]),
        RowKey::Pool(PoolKey::History(scope)) => (6, &[&[0xFF, 17], &scope.0.to_be_bytes()]),
        RowKey::Pool(PoolKey::Retired(root)) => (6, &[&[0xFF, 18], &root.0.to_be_bytes()]),
        RowKey::Book(key) => (6, &[&[0xFF, 19], &book(*key)]),
        RowKey::Hold(id) => (7, &[&(id >> HOLD_BITS).to_be_bytes(), &[HOLD_BITS]]),
        RowKey::HoldKey(id) => (7, &[&[0xFF], &(id >> HOLD_BITS).to_be_bytes(), &[HOLD_BITS]]),
        RowKey::Key(slot) => (10, &[&(slot.0 >> SLOT_BITS).to_be_bytes()]),
        RowKey::Closed(revision) => (8, &[&(revision >> HOLD_BITS).to_be_bytes(), &[HOLD_BITS]]),
        RowKey::Request(id) => {
            (9, &[&(u128::from_be_bytes(id.to_bytes()) >> REQUEST_BITS).to_be_bytes(), &[REQUEST_BITS]])
        }
    };
    let mut bytes = Vec::with_capacity(1 + rest.iter().map(|part| part.len()).sum::<usize>());
    bytes.push(tag);
    rest.iter().for_each(|part| bytes.extend_from_slice(part));
    bytes
}

/// Whether rows lie under a key of format 10 or less. A directory that was raised to format 12 keeps such keys until its
/// first checkpoint.
pub fn is_outdated(key: &[u8]) -> bool {
    matches!((key.first(), key.len()), (Some(7 | 8), 9) | (Some(9), 17))
}

/// Whether two rows lie in one record.
pub fn are_together(one: RowKey, other: RowKey) -> bool {
    match (one, other) {
        (RowKey::Hold(one), RowKey::Hold(other))
        | (RowKey::HoldKey(one), RowKey::HoldKey(other))
        | (RowKey::Closed(one), RowKey::Closed(other)) => one >> HOLD_BITS == other >> HOLD_BITS,
        (RowKey::Request(one), RowKey::Request(other)) => requests_beside(one).contains(&other),
        (RowKey::Key(one), RowKey::Key(other)) => slots_beside(one).contains(&other),
        _ => one == other,
    }
}

/// The numbers of the holds that lie in the record with one; of closed holds, the revisions that closed them.
pub fn holds_beside(id: HoldId) -> RangeInclusive<HoldId> {
    let others = (1 << HOLD_BITS) - 1;
    id & !others..=id | others
}

/// The ids of the requests that lie in the record with one.
pub fn requests_beside(id: RequestId) -> RangeInclusive<RequestId> {
    let others = (1 << REQUEST_BITS) - 1;
    let id = u128::from_be_bytes(id.to_bytes());
    let of = |id: u128| RequestId::floor_from_bytes(id.to_be_bytes());
    of(id & !others)..=of(id | others)
}

/// The slots of the idempotency keys that lie in the record with one.
pub(super) fn slots_beside(slot: KeySlot) -> RangeInclusive<KeySlot> {
    let others = (1 << SLOT_BITS) - 1;
    KeySlot(slot.0 & !others)..=KeySlot(slot.0 | others)
}

/// The key of what was counted at a checkpoint.
pub fn counted(revision: Revision) -> Vec<u8> {
    [&[0][..], &revision.to_be_bytes()].concat()
}

/// Before the first and after the last of those.
pub const COUNTED: (&[u8], &[u8]) = (&[0], &[1]);

/// The prefix of the rows of principals.
pub const PRINCIPALS: &[u8] = &[6, 0xFF, 4];

/// At the first record of rows, and after the last.
pub const ROWS: (&[u8], &[u8]) = (&[1], &[0xFF]);

/// Before the first and after the last keyframe.
pub const KEYFRAMES: (&[u8], &[u8]) = (&[], &[0xFF; 9]);

/// The key of a keyframe, before those of its records.
pub fn keyframe(revision: Revision) -> Vec<u8> {
    revision.to_be_bytes().to_vec()
}

/// The revision of a keyframe in its key, or in that of one of its records; and whether it is that of a
/// record.
pub fn keyframe_of(key: &[u8]) -> Option<(Revision, bool)> {
    let (revision, row) = key.split_first_chunk()?;
    Some((Revision::from_be_bytes(*revision), !row.is_empty()))
}

#[cfg(test)]
mod tests {
    use quorate_ledger::tree::TemplateId;
    use quorate_ledger::{ResourceId, ScopeId};

    use super::*;

    #[test]
    fn records_have_the_same_order_as_their_rows() {
        let request = |time: u8| RequestId::floor_from_bytes([time; 16]);
        let price =
            |scope| quorate_ledger::money::PriceKey { resource: ResourceId(1), scope, budget: ResourceId(2) };
        let ordered = [
            RowKey::Ledger,
            RowKey::Globals,
            RowKey::Resource(ResourceId(0)),
            RowKey::Resource(ResourceId(256)),
            RowKey::Template(TemplateId(1)),
            RowKey::Scope(ScopeId(1)),
            RowKey::Scope(ScopeId(0x0100_0000)),
            RowKey::Account(ScopeId(1), ResourceId(2)),
            RowKey::Account(ScopeId(2), ResourceId(1)),
            RowKey::Transfer(7),
            RowKey::Principal(7),
            RowKey::PathHistory(None),
            RowKey::PathHistory(Some(ScopeId(0))),
            RowKey::Automation(EntryKey::Rule(256)),
            RowKey::Automation(EntryKey::Assignment(ScopeId(1))),
            RowKey::Automation(EntryKey::Scan(ScopeId(0))),
            RowKey::Automation(EntryKey::Scaler(ScopeId(0), ResourceId(256))),
            RowKey::Automation(EntryKey::Scaler(ScopeId(1), ResourceId(0))),
            RowKey::Automation(EntryKey::Alert(1)),
            RowKey::Automation(EntryKey::Notification(1)),
            RowKey::Automation(EntryKey::Cursors),
            RowKey::Receipt(1),
            RowKey::PriceEntry(price(None), 256),
            RowKey::PriceEntry(price(Some(ScopeId(0))), 1),
            RowKey::Credit(ScopeId(1), ResourceId(2), 1),
            RowKey::Credit(ScopeId(1), ResourceId(2), 256),
            RowKey::Unsettled(1),
            RowKey::Pool(PoolKey::Preemptible(256)),
            RowKey::Pool(PoolKey::Waiter(1)),
            RowKey::Pool(PoolKey::Waiter(256)),
            RowKey::Pool(PoolKey::Progress(ScopeId(0))),
            RowKey::Pool(PoolKey::Flags(1)),
            RowKey::Pool(PoolKey::Job(1)),
            RowKey::Pool(PoolKey::Name(0)),
            RowKey::Pool(PoolKey::History(ScopeId(1))),
            RowKey::Pool(PoolKey::Retired(ScopeId(0))),
            RowKey::Book(BookKey::Floor(())),
            RowKey::Book(BookKey::Chain(())),
            RowKey::Book(BookKey::Lots((ScopeId(1), ResourceId(2)))),
            RowKey::Book(BookKey::Claims(1)),
            RowKey::Book(BookKey::Debts((ScopeId(1), ResourceId(2)))),
            RowKey::Book(BookKey::Reversed((1, (ScopeId(1), ResourceId(2))))),
            RowKey::Book(BookKey::Enrollment(ScopeId(1))),
            RowKey::Book(BookKey::Customer(ScopeId(1))),
            RowKey::Book(BookKey::Month((ScopeId(1), quorate_ledger::value::Month(1)))),
            RowKey::Book(BookKey::Markup(1)),
            RowKey::Book(BookKey::CapCounter(((ScopeId(1), ResourceId(2)), 3, 4))),
            RowKey::Book(BookKey::Meterer(1)),
            RowKey::Book(BookKey::Issuer((1, (ScopeId(2), ResourceId(3))))),
            RowKey::Book(BookKey::Overdraft(1)),
            RowKey::Hold(1),
            RowKey::Hold(1 << 40),
            RowKey::Hold(u64::MAX),
            RowKey::HoldKey(0),
            RowKey::Closed(2),
            RowKey::Request(request(1)),
            RowKey::Request(request(200)),
            RowKey::Key(KeySlot(0)),
        ];
        assert!(ordered.is_sorted());
        assert!(ordered.map(record).is_sorted());
        for key in ordered.map(record) {
            assert!(ROWS.0 <= key.as_slice() && key.as_slice() < ROWS.1);
            assert!(!is_outdated(&key));
        }
    }

    #[test]
    fn what_is_counted_comes_before_all_rows() {
        let ordered = [COUNTED.0.to_vec(), counted(0), counted(256), counted(Revision::MAX), ROWS.0.to_vec()];
        assert!(ordered.is_sorted_by(|one, next| one < next));
        assert_eq!(COUNTED.1, ROWS.0);
    }

    #[test]
    fn those_that_stand_together_share_a_record() {
        let share = |one, other| {
            let same = record(one) == record(other);
            assert_eq!(are_together(one, other), same, "{one:?} and {other:?}");
            same
        };
        for id in [0, 15, 16, 12_345, Revision::MAX] {
            let beside = holds_beside(id);
            assert!(beside.contains(&id) && beside.end() - beside.start() == 15);
            for other in [*beside.start(), *beside.end()] {
                assert!(share(RowKey::Hold(other), RowKey::Hold(id)));
                assert!(share(RowKey::Closed(other), RowKey::Closed(id)));
            }
            let outside = [beside.start().checked_sub(1), beside.end().checked_add(1)];
            for other in outside.into_iter().flatten() {
                assert!(!share(RowKey::Hold(other), RowKey::Hold(id)));
            }
            assert!(!share(RowKey::Closed(id), RowKey::Hold(id)));
        }
        let request = |random| RequestId::made_at(1_000, random);
        let id = request(0xABC5);
        let beside = requests_beside(id);
        for other in [request(0xABC0), request(0xABFF)] {
            assert!(beside.contains(&other));
            assert!(share(RowKey::Request(other), RowKey::Request(id)));
        }
        for other in [request(0xABBF), request(0xAC00), RequestId::made_at(1_001, 0xABC5)] {
            assert!(!beside.contains(&other));
            assert!(!share(RowKey::Request(other), RowKey::Request(id)));
        }
        let account = |scope| RowKey::Account(ScopeId(scope), ResourceId(1));
        assert!(share(account(1), account(1)) && !share(account(1), account(2)));
    }

    #[test]
    fn the_records_of_a_keyframe_come_after_it_and_before_the_next() {
        let of = |revision, key| [keyframe(revision), record(key)].concat();
        let ordered = [
            KEYFRAMES.0.to_vec(),
            keyframe(0),
            keyframe(255),
            of(255, RowKey::Ledger),
            of(255, RowKey::Closed(u64::MAX)),
            keyframe(256),
            of(Revision::MAX, RowKey::Closed(u64::MAX)),
            KEYFRAMES.1.to_vec(),
        ];
        assert!(ordered.is_sorted());
        assert_eq!(keyframe_of(&ordered[2]), Some((255, false)));
        assert_eq!(keyframe_of(&ordered[3]), Some((255, true)));
        assert_eq!(keyframe_of(&keyframe(7)[..7]), None);
    }
}
