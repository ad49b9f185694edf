//! The precondition that holds have not changed.

use std::collections::BTreeSet;

use quorate_base::reason;

use super::Context;
use super::lines::hold_named;
use crate::command::{Action, Precondition, Subject};
use crate::{HoldId, Rejection, Revision, ScopeId, State, malformed, refusal, rules};

/// Keys are indexed by principal, so those of the newer holds are searched.
pub(crate) const MAX_NEWER_KEYS: usize = 8_192;

pub(crate) fn check(cx: Context<'_>, condition: &Precondition, action: &Action) -> Result<(), Rejection> {
    let (state, Precondition { holds, key, .. }) = (cx.state, condition);
    let own =
        if let Action::Settle(hold, _) = action { Some(hold_named(state, hold, cx.now)?) } else { None };
    let revision = fence(cx, condition, own.iter().chain(holds).copied().max())?;
    if revision > state.revision() {
        let problem = format!("is {revision}, which the ledger has not reached");
        return Err(malformed("if_unchanged.revision", problem));
    }
    for &id in own.iter().chain(holds) {
        let changed =
            state.live_hold(id).map(|hold| hold.revision).or_else(|| Some(state.waiter(id)?.revision));
        if changed.is_none_or(|changed| changed > revision) {
            return Err(failed(format!("hold {id} is not live, or has changed after revision {revision}")));
        }
    }
    let subject = own.map_or(action.subject(), Subject::Hold);
    key.iter().try_for_each(|key| check_key(state, key.as_str(), revision, subject))
}

/// Refuses a revision that a restore may have lost, and returns the one to compare with.
fn fence(cx: Context<'_>, condition: &Precondition, newest: Option<HoldId>) -> Result<Revision, Rejection> {
    let (state, &Precondition { revision, epoch_id, .. }) = (cx.state, condition);
    // A hold of the current epoch shows that its sender has read this history.
    let is_current = epoch_id.is_none() && newest.is_some_and(|hold| hold > state.epoch().hold_offset());
    if !state.has(rules::EPOCH_FENCES) || is_current {
        return Ok(revision);
    }
    match (state.check_position(revision, epoch_id, cx.now), epoch_id, newest) {
        (Ok(()), ..) => Ok(revision),
        // A key that is unused since the cut is unused since any later revision.
        (Err(first), None, None) => Ok(first - 1),
        (Err(first), ..) => Err(failed(format!(
            "revision {revision} may be of a lost history, since a restore or recovery has used the revisions from \
             {first} on again; read the hold again, and give the epoch id {}",
            state.epoch().id
        ))),
    }
}

/// Only the scopes of the command count, or a tenant could probe for the keys of others.
fn check_key(state: &State, key: &str, revision: Revision, subject: Subject<'_>) -> Result<(), Rejection> {
    let scopes_of = |id: HoldId| state.lines_named(id).unwrap_or_default().iter().map(|line| line.scope);
    let scopes: BTreeSet<ScopeId> = match subject {
        Subject::Lines(lines) => {
            lines.iter().filter_map(|line| Some(state.scope_at(&line.scope)?.id)).collect()
        }
        Subject::Hold(id) => scopes_of(id).collect(),
        _ => BTreeSet::new(),
    };
    let mut newer = state.hold_keys_from(state.first_hold_after(revision));
    for (id, named) in newer.by_ref().take(MAX_NEWER_KEYS) {
        if named.key.as_str().strip_prefix(key).is_some_and(|rest| rest.is_empty() || rest.starts_with('#'))
            && scopes_of(id).any(|scope| scopes.contains(&scope))
        {
            return Err(failed(format!(
                "a hold was reserved with the key \"{key}\" after revision {revision}"
            )));
        }
    }
    newer.next().map_or(Ok(()), |_| Err(failed(format!("revision {revision} is too old to check a key"))))
}

fn failed(violation: String) -> Rejection {
    refusal(reason::HOLD_CHANGED, violation)
}
