//! A merge patch of `autoscale`. A mask names it as a whole, so the patch is completed from the quota, and is
//! conditional on the version that was read.

use std::collections::BTreeMap;

use prost_reflect::DynamicMessage;
use quorate_base::reason;
use quorate_ledger::Rejection;
use quorate_proto::v1;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::change::is_repeat;
use super::quota;
use crate::api::http::call::Call;
use crate::api::http::json::names;
use crate::api::http::routes::POOL;
use crate::service::Failure;

#[derive(Deserialize)]
struct Patch {
    autoscale: BTreeMap<String, IgnoredAny>,
}

/// The command with the settings that the patch leaves out.
pub(super) async fn complete(
    call: &Call,
    mut command: v1::SetQuotaRequest,
) -> Result<v1::SetQuotaRequest, Failure> {
    let Some(given) = command.policy.as_ref().and_then(|policy| policy.autoscale.as_deref()) else {
        return Ok(command);
    };
    // A first attempt that an older release decided has stored the patch as it is.
    match is_repeat(call, &command).await {
        Ok(true) => return Ok(command),
        Ok(false) | Err(Failure::Malformed(_)) => {}
        Err(failure) => return Err(failure),
    }
    // A retry is the same command only if it is made of the quota that its first attempt saw.
    let before = first_revision(call, &command).await?.map(|first| first.saturating_sub(1));
    let read = before.map(|revision| v1::Read { kind: Some(v1::read::Kind::AtRevision(revision)) });
    let name = v1::QuotaName { scope: command.scope.clone(), resource: command.resource.clone() };
    let found = match quota::get(call, name, read).await {
        // The change itself reports a missing quota.
        Err(Failure::Rejected { .. }) => return Ok(command),
        found => found?,
    };
    if let Some(merged) = found.autoscale.map(|present| merge(call, &present, given))
        && merged != *given
    {
        command.policy.get_or_insert_default().autoscale = Some(Box::new(merged));
        command.if_version.get_or_insert(found.version);
    }
    Ok(command)
}

/// The revision at which the key of a command was used, found by a dry run of another command under it.
async fn first_revision(call: &Call, command: &v1::SetQuotaRequest) -> Result<Option<u64>, Failure> {
    if command.key.is_empty() {
        return Ok(None);
    }
    let v1::SetQuotaRequest { scope, resource, key, .. } = command.clone();
    let probe = v1::DeleteQuotaRequest { scope, resource, key, validate_only: true, ..Default::default() };
    match call.service().execute(&call.caller, probe).await {
        Err(Failure::Rejected { rejection, revision, .. }) => {
            Ok(matches!(&*rejection, Rejection::PreconditionFailed { reason, .. } if &**reason == reason::KEY_REUSED)
                .then_some(revision))
        }
        tried => tried.map(|_| None),
    }
}

fn merge(call: &Call, present: &v1::Autoscale, given: &v1::Autoscale) -> v1::Autoscale {
    let descriptor = POOL.get_message_by_name("quorate.v1.Autoscale").expect("it is in the protos");
    let mut merged = DynamicMessage::new(descriptor.clone());
    merged.transcode_from(present).expect("it is of this type");
    let body = call.patch.as_deref().unwrap_or_default();
    // The settings may be in the query instead.
    let in_body = serde_json::from_slice::<Patch>(body.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(body));
    let in_query = form_urlencoded::parse(call.head.uri.query().unwrap_or_default().as_bytes())
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, _)| name.trim_start_matches("autoscale.").to_owned());
    for name in in_body.into_iter().flat_map(|patch| patch.autoscale.into_keys()).chain(in_query) {
        if let Some(named) = names::find(&descriptor, &name) {
            merged.clear_field(&named.field);
        }
    }
    merged.transcode_from(given).expect("it is of this type");
    merged.transcode_to().expect("it is of this type")
}
