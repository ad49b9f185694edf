//! The ledger as a whole: its settings, version, compaction and audit records.

use super::{Context, Decided, decimals, unchanged};
use crate::command::{AuditedOperation, OperationKind, UpgradeCluster};
use crate::value::Settings;
use crate::{Body, Decision, Malformed, Rejection, Revision, State, malformed, rules};

pub(crate) fn update(cx: Context<'_>, asked: &Settings) -> Decided {
    let present = cx.state.settings();
    let differing = asked.iter().filter(|(setting, value)| present.get(*setting) != *value);
    let differing: Vec<_> = differing.map(|(setting, _)| setting).collect();
    if differing.is_empty() {
        return Ok(unchanged("UpdateClusterSettings", 0));
    }
    let (settings, previous) = (asked.only(differing.iter().copied()), present.only(differing));
    Ok(Decision::plain(Body::ClusterSettingsUpdated { settings, previous }))
}

/// Lets go of the oldest events. The state does not need them.
pub(crate) fn compact(cx: Context<'_>, &through: &Revision) -> Decided {
    let (last, previous) = (cx.state.revision(), cx.state.compacted_at());
    if through > last {
        let problem = format!("is {through}; the last event is {last}");
        return Err(malformed("through_revision", problem));
    }
    if through <= previous {
        return Ok(unchanged("CompactEvents", 0));
    }
    Ok(Decision::plain(Body::EventsCompacted { through, previous }))
}

pub(crate) fn upgrade(cx: Context<'_>, command: &UpgradeCluster) -> Decided {
    let previous = cx.state.version();
    let version = command.version().max(previous);
    let unused = command.unused().filter(|unused| unused.to_ms == cx.state.above_request_floor_ms());
    let reopened_from_ms = unused.map(|unused| unused.from_ms);
    if version == previous && reopened_from_ms.is_none() {
        return Ok(unchanged("UpgradeCluster", 0));
    }
    let is_new = command.is_of_new_ledger() && version > previous;
    let mut raised = Vec::new();
    if is_new || rules::UPGRADED_DECIMALS.holds_at(version) && !cx.state.has(rules::UPGRADED_DECIMALS) {
        let possible = decimals::coarse_resources(cx.state).filter(|(_, obstacles)| obstacles.is_empty());
        raised.extend(possible.map(|(raised, _)| raised));
    }
    Ok(Decision::plain(Body::ClusterUpgraded {
        version,
        previous,
        reopened_from_ms,
        raised,
        monthly_tiers: is_new,
    }))
}

pub(crate) fn record_operation(cx: Context<'_>, operation: &AuditedOperation) -> Decided {
    check_operation(cx.state, operation).map_err(Rejection::Malformed)?;
    Ok(Decision::plain(Body::OperationRecorded(Box::new(operation.clone()))))
}

fn check_operation(state: &State, operation: &AuditedOperation) -> Result<(), Malformed> {
    let (last, verb) = match operation.kind {
        OperationKind::Archive => (state.revision, "decided"),
        OperationKind::ExpireArchive => (state.compacted_at(), "compacted"),
        _ => return Ok(()),
    };
    let problem = match operation.backup_revision {
        0 => "is missing".to_owned(),
        through if through > last => format!("is {through}, and only {last} events were {verb}"),
        _ => return Ok(()),
    };
    Err(Malformed::new("through_revision", problem))
}
