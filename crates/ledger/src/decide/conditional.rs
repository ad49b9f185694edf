//! The precondition that holds have not changed.

use std::collections::BTreeSet;

use super::{Context, Decided, Rejection, State, precondition_failed};
use crate::command::{Conditional, Subject};
use crate::{HoldId, Malformed, Revision, ScopeId};

/// Keys are indexed by principal, so those of the newer holds are searched.
pub(crate) const MAX_NEWER_KEYS: usize = 8_192;

pub(crate) fn decide(cx: Context<'_>, conditional: &Conditional) -> Decided {
    let (state, &Conditional { ref command, revision, ref holds, ref key }) = (cx.state, conditional);
    if revision > state.revision() {
        let problem = format!("is {revision}, which the ledger has not reached");
        return Err(Rejection::Malformed(Malformed::new("if_unchanged.revision", problem)));
    }
    let own = if let Subject::Hold(id) = command.subject() { Some(id) } else { None };
    for &id in own.iter().chain(holds) {
        let changed =
            state.live_hold(id).map(|hold| hold.revision).or_else(|| Some(state.waiter(id)?.revision));
        if changed.is_none_or(|changed| changed > revision) {
            return Err(failed(format!("hold {id} is not live, or has changed after revision {revision}")));
        }
    }
    if let Some(key) = key {
        check_key(state, key.as_str(), revision, command.subject())?;
    }
    command.decide(cx)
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
    precondition_failed(Conditional::FAILED, vec![violation])
}
