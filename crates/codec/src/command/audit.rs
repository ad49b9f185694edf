//! Audited operations, whose command and event have the same message.

use quorate_ledger::Malformed;
use quorate_ledger::command::{AuditedOperation, OperationKind};
use quorate_proto::v1;

use crate::automation::{choice, number_of};

/// In the order of the protocol's enum.
const KINDS: [OperationKind; 7] = [
    OperationKind::Backup,
    OperationKind::AddNode,
    OperationKind::PromoteNode,
    OperationKind::RemoveNode,
    OperationKind::MoveNode,
    OperationKind::Archive,
    OperationKind::ExpireArchive,
];

pub(crate) fn decode(message: v1::AuditedOperation) -> Result<Box<AuditedOperation>, Malformed> {
    let v1::AuditedOperation { kind, node_id, backup_revision, detail, unconfirmed } = message;
    let kind = choice("kind", &KINDS, kind)?.ok_or_else(|| Malformed::new("kind", "is missing"))?;
    Ok(Box::new(AuditedOperation { kind, node_id, backup_revision, detail, unconfirmed }))
}

pub(crate) fn encode(operation: &AuditedOperation) -> v1::AuditedOperation {
    let AuditedOperation { kind, node_id, backup_revision, detail, unconfirmed } = operation.clone();
    v1::AuditedOperation { kind: number_of(&KINDS, &kind), node_id, backup_revision, detail, unconfirmed }
}
