//! Commands on quotas.

use quorate_ledger::Malformed;
use quorate_ledger::command::{
    Action, AdjustQuota, CancelSchedule, DeleteQuota, LockQuota, OverrideQuota, SetQuota, TransferQuota,
    UnlockQuota,
};
use quorate_proto::{FieldMask, v1};

use super::{name, path, time};
use crate::{mask, number, policy};

pub(super) fn set_quota(message: &v1::SetQuotaRequest) -> Result<Action, Malformed> {
    let scope = path("scope", &message.scope)?;
    let resource = name("resource", &message.resource)?;
    let (fields, policy) = match message.update_mask.as_ref().filter(|mask| !mask.paths.is_empty()) {
        Some(FieldMask { paths }) => {
            let said = message.policy.clone().ok_or_else(|| Malformed::new("policy", "is missing"))?;
            let (fields, policy) = mask::decode_patch("update_mask", paths, said)?;
            (Some(fields), policy)
        }
        None => (None, policy::decode_new("policy", message.policy.as_ref())?),
    };
    Ok(Action::SetQuota(Box::new(SetQuota {
        scope,
        resource,
        policy,
        fields,
        effective_at: time(message.effective_at_ms),
        if_version: message.if_version,
    })))
}

pub(super) fn encode_set_quota(command: &SetQuota) -> v1::SetQuotaRequest {
    let (policy, update_mask) = match &command.fields {
        None => (policy::encode_new(&command.policy), None),
        Some(fields) => (
            mask::only(fields, mask::encode(fields, &command.policy)),
            Some(FieldMask { paths: mask::paths(fields) }),
        ),
    };
    v1::SetQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        policy: Some(policy),
        update_mask,
        effective_at_ms: command.effective_at.unwrap_or_default(),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn adjust_quota(message: &v1::AdjustQuotaRequest) -> Result<Action, Malformed> {
    AdjustQuota::new(
        path("scope", &message.scope)?,
        name("resource", &message.resource)?,
        number::parse("delta", &message.delta)?,
        message.if_version,
    )
    .map(Action::AdjustQuota)
}

pub(super) fn encode_adjust_quota(command: &AdjustQuota) -> v1::AdjustQuotaRequest {
    v1::AdjustQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        delta: number::write(command.delta),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn delete_quota(message: &v1::DeleteQuotaRequest) -> Result<Action, Malformed> {
    Ok(Action::DeleteQuota(DeleteQuota {
        scope: path("scope", &message.scope)?,
        resource: name("resource", &message.resource)?,
        if_version: message.if_version,
    }))
}

pub(super) fn encode_delete_quota(command: &DeleteQuota) -> v1::DeleteQuotaRequest {
    v1::DeleteQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn lock_quota(message: &v1::LockQuotaRequest) -> Result<Action, Malformed> {
    LockQuota::new(
        path("scope", &message.scope)?,
        name("resource", &message.resource)?,
        &message.reason,
        message.if_version,
    )
    .map(Action::LockQuota)
}

pub(super) fn encode_lock_quota(command: &LockQuota) -> v1::LockQuotaRequest {
    v1::LockQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        reason: command.reason.to_string(),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn unlock_quota(message: &v1::UnlockQuotaRequest) -> Result<Action, Malformed> {
    Ok(Action::UnlockQuota(UnlockQuota {
        scope: path("scope", &message.scope)?,
        resource: name("resource", &message.resource)?,
        if_version: message.if_version,
    }))
}

pub(super) fn encode_unlock_quota(command: &UnlockQuota) -> v1::UnlockQuotaRequest {
    v1::UnlockQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn override_quota(message: &v1::OverrideQuotaRequest) -> Result<Action, Malformed> {
    OverrideQuota::new(
        path("scope", &message.scope)?,
        name("resource", &message.resource)?,
        policy::decode_new_limit("limit", message.limit.as_ref())?,
        time(message.start_ms),
        message.end_ms,
        &message.reason,
        message.if_version,
    )
    .map(Box::new)
    .map(Action::OverrideQuota)
}

pub(super) fn encode_override_quota(command: &OverrideQuota) -> v1::OverrideQuotaRequest {
    v1::OverrideQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        limit: Some(policy::encode_new_limit(command.limit)),
        start_ms: command.start.unwrap_or_default(),
        end_ms: command.end,
        reason: command.reason.to_string(),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn cancel_schedule(message: &v1::CancelScheduleRequest) -> Result<Action, Malformed> {
    Ok(Action::CancelSchedule(CancelSchedule {
        scope: path("scope", &message.scope)?,
        resource: name("resource", &message.resource)?,
        id: message.schedule_id,
        if_version: message.if_version,
    }))
}

pub(super) fn encode_cancel_schedule(command: &CancelSchedule) -> v1::CancelScheduleRequest {
    v1::CancelScheduleRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        schedule_id: command.id,
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn transfer_quota(message: &v1::TransferQuotaRequest) -> Result<Action, Malformed> {
    TransferQuota::new(
        name("resource", &message.resource)?,
        path("from", &message.from)?,
        path("to", &message.to)?,
        number::parse("amount", &message.amount)?,
        time(message.until_ms),
        message.if_from_version,
        message.if_to_version,
    )
    .map(Box::new)
    .map(Action::TransferQuota)
}

pub(super) fn encode_transfer_quota(command: &TransferQuota) -> v1::TransferQuotaRequest {
    v1::TransferQuotaRequest {
        resource: command.resource.to_string(),
        from: command.from.to_string(),
        to: command.to.to_string(),
        amount: number::write(command.amount),
        until_ms: command.until.unwrap_or_default(),
        if_from_version: command.if_from_version,
        if_to_version: command.if_to_version,
        ..Default::default()
    }
}
