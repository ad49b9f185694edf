//! The lines of commands: from names to numbers, and back for events.

use std::borrow::Cow;

use rust_decimal::Decimal;

use super::quota_name;
use crate::command::{HoldAmount, HoldRef, Line};
use crate::event::EventLine;
use crate::{
    Amount, HoldId, HoldLine, LogTime, Name, Path, Quota, Rejection, ResourceId, ResourceKind, Scope, State,
    malformed,
};

/// A line whose names were found.
#[derive(Clone, Copy)]
pub(super) struct Found<'a> {
    pub(super) scope: &'a Scope,
    pub(super) resource: ResourceId,
    pub(super) amount: Amount,
    /// The least to be granted.
    pub(super) minimum: Amount,
}

pub(super) fn find_lines<'a>(state: &'a State, lines: &[HoldAmount]) -> Result<Vec<Found<'a>>, Rejection> {
    find(state, lines.iter().map(|line| (&line.scope, &line.resource, line.amount, None)))
}

pub(super) fn find_reserved<'a>(state: &'a State, lines: &[Line]) -> Result<Vec<Found<'a>>, Rejection> {
    find(state, lines.iter().map(|line| (&line.scope, &line.resource, line.amount, line.minimum)))
}

fn find<'a, 'l>(
    state: &'a State,
    lines: impl ExactSizeIterator<Item = (&'l Path, &'l Name, Decimal, Option<Decimal>)>,
) -> Result<Vec<Found<'a>>, Rejection> {
    let mut found = Vec::with_capacity(lines.len());
    let (mut unknown_scopes, mut unknown_resources) = (Vec::new(), Vec::new());
    for (position, (path, name, amount, minimum)) in lines.enumerate() {
        let scope = state.scope_at(path);
        if scope.is_none() {
            push_once(&mut unknown_scopes, path);
        }
        let Some(resource) = resource_at(state, scope, name) else {
            push_once(&mut unknown_resources, name);
            continue;
        };
        // Malformed comes before unknown, whatever the line.
        let at_scale = |field: &str, number| {
            Amount::new(number, state.resource(resource).decimals)
                .map_err(|error| malformed(format!("lines[{position}].{field}"), error))
        };
        let amount = at_scale("amount", amount)?;
        let minimum = minimum.map_or(Ok(amount), |minimum| at_scale("minimum", minimum))?;
        if let Some(scope) = scope {
            found.push(Found { scope, resource, amount, minimum });
        }
    }
    check_known(unknown_scopes, unknown_resources)?;
    Ok(found)
}

pub(super) fn find_lines_of_kind<'a>(
    state: &'a State,
    lines: &[HoldAmount],
    kind: ResourceKind,
) -> Result<Vec<Found<'a>>, Rejection> {
    let found = find_lines(state, lines)?;
    let Some(position) = found.iter().position(|line| state.resource(line.resource).kind != kind) else {
        return Ok(found);
    };
    let problem = match kind {
        ResourceKind::Budget => "a capacity: only budgets are spent; reserve it instead",
        ResourceKind::Capacity => "a budget: only capacities are booked",
    };
    let problem = format!("is {}, {problem}", lines[position].resource);
    Err(malformed(format!("lines[{position}].resource"), problem))
}

/// Most scopes count one resource: then it need not be looked for.
#[inline]
fn resource_at(state: &State, scope: Option<&Scope>, name: &Name) -> Option<ResourceId> {
    let counted = scope.and_then(|scope| scope.accounts().first()).map(|account| account.resource);
    counted.filter(|id| state.resource(*id).name == *name).or_else(|| state.resource_id(name))
}

/// All unknown scopes before all unknown resources.
pub(super) fn check_known(scopes: Vec<Path>, resources: Vec<Name>) -> Result<(), Rejection> {
    if !scopes.is_empty() {
        return Err(Rejection::UnknownScopes(scopes));
    }
    if !resources.is_empty() {
        return Err(Rejection::UnknownResources(resources));
    }
    Ok(())
}

/// Names may come back in other lines, not only in the next one; there are few.
fn push_once<T: Clone + PartialEq>(names: &mut Vec<T>, name: &T) {
    if !names.contains(name) {
        names.push(name.clone());
    }
}

/// Whether a line counts. An optional line counts only if a scope on its path has a quota for its resource. A missing
/// scope is reported later.
pub(super) fn is_counted(state: &State, optional: &[Name], path: &Path, resource: &Name) -> bool {
    let has_quota = |resource: ResourceId| {
        let scope = state.scope_at(path);
        scope.is_none_or(|scope| state.path_up(scope.id).any(|above| above.quota(resource).is_some()))
    };
    !optional.contains(resource) || state.resource_id(resource).is_some_and(has_quota)
}

/// The lines that count.
pub(super) fn counted<'a, L: Clone>(
    lines: &'a [L],
    optional: &[Name],
    counts: impl Fn(&L) -> bool,
) -> Cow<'a, [L]> {
    if optional.is_empty() || lines.iter().all(&counts) {
        return Cow::Borrowed(lines);
    }
    lines.iter().filter(|line| counts(line)).cloned().collect()
}

/// Some scope on the path of every line must say what is allowed.
pub(super) fn check_governed<'a>(
    state: &State,
    lines: impl Iterator<Item = (&'a Scope, ResourceId)>,
) -> Result<(), Rejection> {
    let governs = |scope: &Scope, resource| scope.quota(resource).is_some_and(Quota::governs);
    let mut ungoverned = Vec::new();
    for (scope, resource) in lines {
        if !state.path_up(scope.id).any(|scope| governs(scope, resource)) {
            push_once(&mut ungoverned, &quota_name(state, scope, resource));
        }
    }
    if ungoverned.is_empty() { Ok(()) } else { Err(Rejection::UnknownQuotas(ungoverned)) }
}

pub(super) fn event_line(state: &State, &HoldLine { scope, resource, held, used }: &HoldLine) -> EventLine {
    let (path, name) = (state.scope(scope).path.clone(), state.resource(resource).name.clone());
    EventLine { scope, path, resource, name, held, used }
}

pub(super) fn event_lines(state: &State, lines: &[HoldLine]) -> Vec<EventLine> {
    lines.iter().map(|line| event_line(state, line)).collect()
}

#[inline]
pub(crate) fn hold_named(state: &State, hold: &HoldRef, now: LogTime) -> Result<HoldId, Rejection> {
    match hold {
        HoldRef::Id(id) => Ok(*id),
        HoldRef::Key(key) => state.hold_with_key(key, now),
        HoldRef::Name(scope, name) => state.hold_with_name(scope, name, now),
    }
}
