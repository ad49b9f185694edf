//! The room that the quotas on a path leave, as far as the caller may view them.

use quorate_codec::headroom::{pool_room, room};
use quorate_ledger::{Amount, Labels, LogTime, Name, Path, State};
use quorate_proto::v1;
use rust_decimal::Decimal;

use crate::service::call::sight::Sight;

/// The room at a line's scope, in a state that the `granted` lines have taken from already.
pub(in crate::service) fn available(
    state: &State,
    sight: &Sight,
    line: &v1::Line,
    labels: &Labels,
    granted: &[v1::Line],
    preemptible: bool,
    now: LogTime,
) -> Option<Decimal> {
    let scope = state.scope_at(&Path::parse(&line.scope).ok()?)?;
    let resource = state.resource_id(&Name::parse(&line.resource).ok()?)?;
    let same = granted.iter().filter(|other| other.resource == line.resource);
    let taken: Vec<(Path, Decimal)> = same
        .filter_map(|other| Some((Path::parse(&other.scope).ok()?, other.amount.parse().ok()?)))
        .collect();
    let rooms = state.path_up(scope.id).filter(|level| sight.sees(level.path.as_str())).filter_map(|level| {
        let by_label = state
            .label_cap_room((level.id, resource), labels, now)
            .map(|units| Amount::zero(state.resource(resource).decimals).total(units));
        let left = room(state, level, resource, now).into_iter().chain(by_label).min()?.number();
        let below = taken.iter().filter(|(path, _)| path.is_within(&level.path));
        Some(below.fold(left, |sum, (_, amount)| sum.saturating_add(*amount)))
    });
    let pooled = pool_room(state, scope, resource, now, preemptible, |path| sight.sees(path)).map(|left| {
        let own = taken.iter().filter(|(path, _)| *path == scope.path);
        own.fold(left.number(), |sum, (_, amount)| sum.saturating_add(*amount))
    });
    rooms.chain(pooled).min()
}
