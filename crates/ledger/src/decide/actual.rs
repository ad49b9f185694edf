//! Committing the actual use of a held call. The call has happened, so no limit, rate or lock refuses it.

use std::sync::Arc;

use super::charge::{Admission, Change};
use super::joint::Step;
use super::settle::{Named, closed};
use super::spend::{changes, find_lines_of_kind, spend};
use super::{Context, Decided, Decision, Rejection, joint, precondition_failed};
use crate::command::CommitActual;
use crate::hold::{HoldLine, Tags};
use crate::unsettled::Unsettled;
use crate::{Body, HoldState, ResourceKind};

pub(crate) fn commit(cx: Context<'_>, command: &CommitActual) -> Decided {
    let (state, id) = (cx.state, command.hold);
    let mut lines = find_lines_of_kind(state, &command.lines, ResourceKind::Budget)?;
    let live = state.hold(id);
    let call = match (state.unsettled.get(&id), live) {
        (Some(expired), _) => expired.clone(),
        (None, Some(hold)) if hold.state() == HoldState::Held => hold.into(),
        (None, Some(hold)) => {
            return Err(Rejection::HoldClosed { hold: id, state: hold.state(), revision: hold.revision });
        }
        (None, None) => return Err(closed(state, id)),
    };
    if let Some(line) = lines.iter().find(|line| !call.scopes.contains(&line.scope.id)) {
        let problem = format!(
            "hold {id} has no line at {}: actual use is charged to the scopes that were held",
            line.scope.path
        );
        return Err(precondition_failed("SCOPE_NOT_HELD", vec![problem]));
    }
    lines.retain(|line| !line.amount.is_zero());
    let tags = Arc::new(tags(cx, command, &call, &lines)?);

    let give_back = |line: &HoldLine| {
        let is_capacity = state.resource(line.resource).kind == ResourceKind::Capacity;
        (
            line.scope,
            line.resource,
            Change::of(if is_capacity { -line.used.units() } else { 0 }, -line.held.units()),
        )
    };
    let all = live.into_iter().flat_map(|hold| &hold.lines).map(give_back).chain(changes(&lines, 1));
    let step = Step {
        before: live,
        booking: state.booking_of(id),
        tags: Some(&tags),
        is_actual: true,
        ..Step::new(all.collect())
    };
    let hold = live.map(|_| id);
    let (admitted, cost) = joint::admit(
        Context { force: true, ..cx },
        step,
        Admission { hold, ..Admission::new(cx.now, true) },
    )?;
    let mut spend = spend(Context { actor: &call.actor, ..cx }, &lines, Some(&tags), admitted.overruns);
    spend.hold = hold;
    let mut body = Body::Consumed(spend).with_cost(cost);
    body.itemization_mut().actual_of = Some(id);
    Ok(Decision { body, touched: admitted.touched })
}

/// The tags of the hold with the new labels, unless those lack a required price that the held labels have.
fn tags(
    cx: Context<'_>,
    command: &CommitActual,
    call: &Unsettled,
    lines: &[Named<'_>],
) -> Result<Tags, Rejection> {
    let held = call.tags.as_deref().cloned().unwrap_or_default();
    if command.labels.is_empty() {
        return Ok(held);
    }
    let labels = held.labels.overlaid(&command.labels).map_err(Rejection::Malformed)?;
    let loses_price = |line: &Named<'_>| {
        let lacks = |labels| cx.state.lacks_price(line.scope.id, line.resource, labels, cx.now);
        lacks(&labels) && !lacks(&held.labels)
    };
    Ok(if lines.iter().any(loses_price) { held } else { Tags { labels, ..held } })
}
