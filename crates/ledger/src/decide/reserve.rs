//! Reserving: at every scope of every line's path, or nothing.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use super::charge::{Admission, Change, Charge, admit, charges, check_locks};
use super::joint::Step;
use super::transfer::most;
use super::{Context, Decided, Decision, Rejection, State, booking, joint, lease, quota_name};
use crate::amount::{Amount, MAX_AMOUNT};
use crate::booking::Booking;
use crate::command::{Line, Mode, Reserve, ReserveBooked};
use crate::event::{Annotated, Body, EventLine, Reserved};
use crate::hold::HoldLine;
use crate::quota::Quota;
use crate::rejection::{Malformed, Mismatch};
use crate::resource::ResourceId;
use crate::scope::{Scope, ScopeId};
use crate::sharing::{Scheduled, Scheduling, Waiter};

/// A line whose names were found.
#[derive(Clone, Copy)]
struct Found<'a> {
    line: &'a Line,
    scope: &'a Scope,
    resource: ResourceId,
    amount: Amount,
    /// The least to be granted.
    minimum: Amount,
}

/// How a reservation is decided, beyond its command.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) booking: Option<u64>,
    pub(super) explains: bool,
    pub(super) preemptible: bool,
    pub(super) waiter: Option<&'a Waiter>,
}

impl Request<'_> {
    pub(super) const PLAIN: Self = Self { booking: None, explains: true, preemptible: false, waiter: None };

    #[inline]
    fn hold(self, state: &State) -> u64 {
        self.waiter.map_or_else(|| state.next_hold(), |waiter| waiter.id)
    }
}

pub(crate) fn reserve(cx: Context<'_>, command: &Reserve) -> Decided {
    reserve_from(cx, command, Request::PLAIN)
}

/// As [`reserve`], but a denial does not look for the time at which it would fit.
pub(crate) fn reserve_unexplained(cx: Context<'_>, command: &Reserve, preemptible: bool) -> Decided {
    reserve_from(cx, command, Request { explains: false, preemptible, ..Request::PLAIN })
}

pub(crate) fn reserve_booked(cx: Context<'_>, command: &ReserveBooked) -> Decided {
    reserve_from(cx, &command.reserve, Request { booking: Some(command.booking), ..Request::PLAIN })
}

#[inline]
pub(super) fn reserve_from(cx: Context<'_>, command: &Reserve, request: Request<'_>) -> Decided {
    let Request { booking, explains, .. } = request;
    let mut lines = find_lines(cx.state, command.lines())?;
    let booking = booking.map(|id| booking::open(cx, id, &hold_lines(&lines, command.commit))).transpose()?;
    let mut charged = charges_of(cx.state, &lines, command.commit);
    // Of a single line the charges are its path.
    if lines.len() > 1 || !charged.iter().filter_map(Charge::quota).any(Quota::governs) {
        // A booked line was governed when it was promised.
        let promised = booking.filter(|_| cx.state.is_exact()).map_or(&[][..], |booking| &booking.lines);
        let is_booked = |found: &Found<'_>| {
            promised
                .iter()
                .any(|line| line.resource == found.resource && cx.state.is_within(found.scope.id, line.scope))
        };
        check_governed(
            cx.state,
            lines.iter().filter(|found| !is_booked(found)).map(|found| (found.scope, found.resource)),
        )?;
    }
    check_locks(cx.state, &charged)?;
    check_sequences(cx.state, &lines)?;
    let expires_at = match command.commit {
        true => None,
        false => expiry(cx, charged.iter().filter_map(quota_of), command.ttl_ms)?,
    };
    if cx.state.has_prices_or_bookings()
        || command.flags.any()
        || lines.iter().any(|found| cx.state.is_pooled((found.scope.id, found.resource)))
    {
        return reserve_jointly(cx, command, lines, expires_at, booking, request);
    }
    let mut granted = None;
    if command.mode == Mode::Partial && cut(cx, &mut lines) {
        charged = charges_of(cx.state, &lines, command.commit);
        granted = Some(lines.iter().map(|found| found.amount.number()).collect());
    }
    let force = command.mode == Mode::Force;
    let admitted = admit(cx, &charged, Admission { explains, ..Admission::new(cx.now, force) })?;
    let reserved = Reserved {
        hold: request.hold(cx.state),
        lines: event_lines(lines, command.commit),
        committed: command.commit,
        forced: force,
        expires_at,
        tags: command.tags.clone(),
        granted,
        overruns: admitted.overruns,
    };
    Ok(Decision { body: Body::Reserved(reserved), touched: admitted.touched })
}

/// The rest of a reservation where something is priced, booked, shared or flagged.
fn reserve_jointly(
    cx: Context<'_>,
    command: &Reserve,
    mut lines: Vec<Found<'_>>,
    expires_at: Option<NonZeroU64>,
    booking: Option<&Booking>,
    request: Request<'_>,
) -> Decided {
    let window_end = booking
        .filter(|_| !command.commit && !command.flags.lasting)
        .and_then(|booking| NonZeroU64::new(booking.windows[0].end));
    let mut expires_at = expires_at.into_iter().chain(window_end).min();
    let mut is_cut = false;
    if command.flags.lease {
        let Found { scope, resource, amount, minimum, .. } = lines[0];
        let budget = lease::Budget::of(cx, (scope.id, resource), command.tags.as_ref())?;
        expires_at = expires_at.map(|asked| budget.first_end(asked)).transpose()?;
        lines[0].amount = amount.clamped(budget.share(amount.units(), 1)).max(minimum);
        is_cut = lines[0].amount != amount;
    }
    let forced = command.mode == Mode::Force;
    let attempt = |lines: &[Found<'_>], explains: bool| {
        let after = hold_lines(lines, command.commit);
        let changes = after
            .iter()
            .map(|line| (line.scope, line.resource, Change::of(line.used.units(), line.held.units())));
        let step = Step {
            after: &after,
            expires_at,
            booking,
            tags: command.tags.as_ref(),
            preemptible: request.preemptible,
            waiter: request.waiter,
            new_flags: Some(command.flags),
            ..Step::new(changes.collect())
        };
        joint::admit(cx, step, Admission { explains, ..Admission::new(cx.now, forced) })
    };
    if command.mode == Mode::Partial && attempt(&lines, false).is_err() {
        // Cost and bookings have no closed form for what fits.
        for position in 0..lines.len() {
            let Found { amount, minimum, .. } = lines[position];
            let fits = |more: i128| {
                let mut tried = lines[..=position].to_vec();
                tried[position].amount = minimum.clamped(minimum.units() + more);
                attempt(&tried, false).is_ok()
            };
            let more = most(amount.units() - minimum.units(), 1, fits);
            lines[position].amount = minimum.clamped(minimum.units() + more);
        }
        is_cut = true;
    }
    let granted = is_cut.then(|| lines.iter().map(|found| found.amount.number()).collect());
    let (admitted, cost) = attempt(&lines, request.explains)?;
    let reserved = Reserved {
        hold: request.hold(cx.state),
        lines: event_lines(lines, command.commit),
        committed: command.commit,
        forced,
        expires_at,
        tags: command.tags.clone(),
        granted,
        overruns: admitted.overruns,
    };
    let (cost, items) = cost.unzip();
    let annotated = Annotated {
        body: Body::Reserved(reserved),
        cost,
        booking: booking.map(|booking| booking.id),
        broken: Vec::new(),
    };
    let mut body = annotated.into_body().with_items(items);
    if command.flags.any() {
        body.itemization_mut().scheduled =
            Some(Scheduled { scheduling: Scheduling::default(), flags: command.flags, queued: None });
    }
    Ok(Decision { body, touched: admitted.touched })
}

/// The lines of a waiter; `None` if those of one quota add up to more than a request may name.
pub(super) fn held_lines(state: &State, command: &Reserve) -> Result<Option<Vec<EventLine>>, Rejection> {
    let lines = event_lines(find_lines(state, command.lines())?, false);
    let is_amount = |line: &EventLine| {
        line.held.of_units(line.held.units()).is_some_and(|held| held.number() <= MAX_AMOUNT)
    };
    Ok(lines.iter().all(is_amount).then_some(lines))
}

/// As the hold would have them. A sum that cannot be counted is refused with the charges.
fn hold_lines(lines: &[Found<'_>], commit: bool) -> Vec<HoldLine> {
    let mut merged: Vec<HoldLine> = Vec::with_capacity(lines.len());
    for found in lines {
        let zero = found.amount.clamped(0);
        let (held, used) = if commit { (zero, found.amount) } else { (found.amount, zero) };
        let is_same = |line: &&mut HoldLine| {
            line.scope == found.scope.id
                && line.resource == found.resource
                && line.live().checked_add(found.amount).is_some()
        };
        match merged.iter_mut().find(is_same) {
            Some(line) => {
                (line.held, line.used) = (line.held.plus(held), line.used.plus(used));
            }
            None => merged.push(HoldLine { scope: found.scope.id, resource: found.resource, held, used }),
        }
    }
    merged
}

fn charges_of<'a>(state: &'a State, lines: &[Found<'_>], commit: bool) -> Vec<Charge<'a>> {
    let change = |amount: Amount| match commit {
        true => Change::of(amount.units(), 0),
        false => Change::held(amount),
    };
    charges(state, lines.iter().map(|found| (found.scope.id, found.resource, change(found.amount))))
}

/// Cuts each line, in order, to what fits after those before it, down to its minimum. A line that
/// does not fit so asks for its minimum: the denial then says what stands against that. Says
/// whether any line was cut.
fn cut(cx: Context<'_>, lines: &mut [Found<'_>]) -> bool {
    let mut given: BTreeMap<(ScopeId, ResourceId), i128> = BTreeMap::new();
    let mut any = false;
    for found in lines {
        let room = rooms(cx, found.scope.id, found.resource)
            .map(|(scope, room)| room - given.get(&(scope, found.resource)).copied().unwrap_or_default());
        let room = room.min().unwrap_or(i128::MAX);
        if room < found.amount.units() {
            let fitting = found.amount.of_units(room).filter(|fitting| *fitting >= found.minimum);
            let cut = fitting.unwrap_or(found.minimum);
            any |= cut != found.amount;
            found.amount = cut;
        }
        for scope in cx.state.path_up(found.scope.id) {
            *given.entry((scope.id, found.resource)).or_default() += found.amount.units();
        }
    }
    any
}

/// The units that each enforced quota on a path has left under its ceiling, caps and rate.
pub(super) fn rooms(
    cx: Context<'_>,
    scope: ScopeId,
    resource: ResourceId,
) -> impl Iterator<Item = (ScopeId, i128)> {
    cx.state.path_up(scope).filter_map(move |scope| {
        let account = scope.account(resource)?;
        let quota = account.quota.as_ref().filter(|quota| quota.is_enforced())?;
        let taken = cx.state.standing(scope.id, account, cx.now).taken();
        let room = quota.ceiling_in(cx.state, cx.now).map(|ceiling| ceiling.amount.units() - taken.units());
        let tokens = quota.tokens_at(cx.now).map(|tokens| tokens.available().units());
        let caps = cx.state.cap_rooms(scope.id, account, cx.now).map(|(.., room)| room);
        Some((scope.id, room.into_iter().chain(tokens).chain(caps).min()?))
    })
}

/// What a hold takes: lines of the same (scope, resource) are one.
fn event_lines(lines: Vec<Found<'_>>, commit: bool) -> Vec<EventLine> {
    let mut taken: Vec<EventLine> = Vec::with_capacity(lines.len());
    for found in lines {
        let zero = found.amount.saturating_sub(found.amount);
        let (held, used) = if commit { (zero, found.amount) } else { (found.amount, zero) };
        let same =
            taken.iter_mut().find(|line| line.scope == found.scope.id && line.resource == found.resource);
        if let Some(line) = same {
            (line.held, line.used) = (line.held.plus(held), line.used.plus(used));
            continue;
        }
        taken.push(EventLine {
            scope: found.scope.id,
            path: found.line.scope.clone(),
            resource: found.resource,
            name: found.line.resource.clone(),
            held,
            used,
        });
    }
    taken
}

fn find_lines<'a>(state: &'a State, lines: &'a [Line]) -> Result<Vec<Found<'a>>, Rejection> {
    let mut found = Vec::with_capacity(lines.len());
    let mut unknown_scopes = Vec::new();
    let mut unknown_resources = Vec::new();
    for (position, line) in lines.iter().enumerate() {
        let scope = state.scope_at(&line.scope);
        if scope.is_none() {
            push_once(&mut unknown_scopes, &line.scope);
        }
        let Some(resource) = resource_at(state, scope, &line.resource) else {
            push_once(&mut unknown_resources, &line.resource);
            continue;
        };
        // Malformed comes before unknown, whatever the line.
        let at_scale = |field: &str, number| {
            Amount::new(number, state.resource(resource).decimals).map_err(|error| {
                Rejection::Malformed(Malformed::new(format!("lines[{position}].{field}"), error))
            })
        };
        let amount = at_scale("amount", line.amount)?;
        let minimum = match line.minimum {
            Some(minimum) => at_scale("minimum", minimum)?,
            None => amount,
        };
        if let Some(scope) = scope {
            found.push(Found { line, scope, resource, amount, minimum });
        }
    }
    check_known(unknown_scopes, unknown_resources)?;
    Ok(found)
}

/// Most scopes count one resource: then it need not be looked for.
#[inline]
pub(super) fn resource_at(state: &State, scope: Option<&Scope>, name: &crate::Name) -> Option<ResourceId> {
    let counted = scope.and_then(|scope| scope.accounts().first()).map(|account| account.resource);
    counted.filter(|id| state.resource(*id).name == *name).or_else(|| state.resource_id(name))
}

/// All unknown scopes before all unknown resources.
pub(super) fn check_known(scopes: Vec<crate::Path>, resources: Vec<crate::Name>) -> Result<(), Rejection> {
    if !scopes.is_empty() {
        return Err(Rejection::UnknownScopes(scopes));
    }
    if !resources.is_empty() {
        return Err(Rejection::UnknownResources(resources));
    }
    Ok(())
}

/// Names may come back in other lines, not only in the next one; there are few.
pub(super) fn push_once<T: Clone + PartialEq>(names: &mut Vec<T>, name: &T) {
    if !names.contains(name) {
        names.push(name.clone());
    }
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

fn check_sequences(state: &State, lines: &[Found<'_>]) -> Result<(), Rejection> {
    let mismatches: Vec<_> = lines
        .iter()
        .filter_map(|found| {
            let expected = found.line.if_sequence?;
            let actual = found.scope.account(found.resource).map_or(0, |account| account.sequence);
            (expected != actual).then(|| Mismatch {
                quota: quota_name(state, found.scope, found.resource),
                expected,
                actual,
            })
        })
        .collect();
    if mismatches.is_empty() { Ok(()) } else { Err(Rejection::SequenceMismatch(mismatches)) }
}

/// A quota with where it is.
pub(super) type Placed<'a> = (&'a Scope, ResourceId, &'a Quota);

fn quota_of<'a>(charge: &Charge<'a>) -> Option<Placed<'a>> {
    charge.quota().map(|quota| (charge.scope, charge.resource, quota))
}

/// When a hold under these quotas (from the root down) dies: after what was asked for, if none of
/// them forbids that, or after the least of their defaults.
pub(super) fn expiry<'a>(
    cx: Context<'_>,
    quotas: impl Iterator<Item = Placed<'a>>,
    asked: Option<u64>,
) -> Result<Option<NonZeroU64>, Rejection> {
    let mut default: Option<u64> = None;
    let mut maximum: Option<(u64, &Scope, ResourceId)> = None;
    for (scope, resource, quota) in quotas {
        let terms = quota.policy.terms();
        let own = terms.default_ttl_ms.or(terms.max_ttl_ms);
        default = default.into_iter().chain(own).min();
        if let Some(most) = terms.max_ttl_ms
            && maximum.is_none_or(|(least, ..)| most < least)
        {
            maximum = Some((most, scope, resource));
        }
    }
    match (asked, maximum) {
        (Some(asked_ms), Some((maximum_ms, scope, resource))) if asked_ms > maximum_ms => {
            let quota = quota_name(cx.state, scope, resource);
            Err(Rejection::TtlTooLong { quota, maximum_ms, asked_ms })
        }
        _ => Ok(asked.or(default).and_then(|ttl| NonZeroU64::new(cx.now.saturating_add(ttl)))),
    }
}
