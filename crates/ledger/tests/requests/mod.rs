//! Requests for tests: ids from a time and a number, fingerprints from the command.

use quorate_codec::batch;
use quorate_ledger::command::{Action, Settlement};
use quorate_ledger::{Command, Request, RequestId};

/// The UUIDv7 that a client whose clock shows `time_ms` makes; `number` stands for its random bits.
pub fn request_id(time_ms: u64, number: u64) -> RequestId {
    let time = u128::from(time_ms) << 80;
    let version = 7u128 << 76;
    let variant = 0b10u128 << 62;
    let random = u128::from(number) & ((1 << 62) - 1);
    RequestId::from_bytes((time | version | variant | random).to_be_bytes()).expect("a UUIDv7")
}

/// A request as the server makes it: commands that mean the same have the same fingerprint.
pub fn request(id: RequestId, actor: &str, command: Command) -> Request {
    let fingerprint = batch::fingerprint(&command);
    Request { id, fingerprint, actor: actor.into(), reason: "".into(), command }
}

/// Whether its message has [`Command::force`]. A reservation, a spend and a move have a field of their own.
#[allow(dead_code, reason = "the tests of Raft storage share this file")]
pub fn can_be_forced(action: &Action) -> bool {
    matches!(
        action,
        Action::Settle(_, Settlement::Commit(_))
            | Action::SetQuota(_)
            | Action::AdjustQuota(_)
            | Action::OverrideQuota(_)
            | Action::CancelSchedule(_)
            | Action::ApplyTemplate(_)
            | Action::TransferQuota(_)
    )
}
