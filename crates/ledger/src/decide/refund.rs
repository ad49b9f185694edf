//! Chooses the parts of charges that a refund or a correction takes back. The event records them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_base::reason;

use super::admission::charge::{Admission, Change};
use super::admission::{self, Step};
use super::lines::{Found, find_lines_of_kind};
use super::spend::spend;
use super::{Context, Decided, prepaid};
use crate::command::{NamedCharge, Refund};
use crate::event::EventDetails;
use crate::money::{COST, ChargeLine, Costing, Lost, Lots, RecordedCharge, Refunded, Size, unknown_charge};
use crate::outcome::precondition_failed;
use crate::state::{Reversal, Selection};
use crate::tree::Metering;
use crate::value::Sum;
use crate::{
    Body, Decision, Labels, LogTime, PackedHold, Place, Rejection, ResourceKind, State, refusal, rules,
};

/// The parts chosen so far, and the lots without them.
struct Choice<'a> {
    state: &'a State,
    lots: BTreeMap<Place, Lots>,
    parts: Vec<ChargeLine>,
}

pub(crate) fn refund(cx: Context<'_>, command: &Refund) -> Decided {
    let state = cx.state;
    let mut lines = find_lines_of_kind(state, &command.lines, ResourceKind::Budget)?;
    let (mut spent_at, mut tags) =
        (command.spent_at.map_or(cx.now, |time| time.min(cx.now)), command.tags.as_ref());
    let reversal = if let Some(named) = &command.charge {
        let charge = recorded(state, named)?;
        let reversal = state.with_parts(Reversal::default(), parts_of(state, charge, &lines)?, cx.now);
        (spent_at, tags) = (reversal.parts[0].times.1, Some(&charge.tags));
        let line = |(&(scope, resource), &units)| {
            let amount = state.zero(resource).total(units);
            Found { scope: state.scope(scope), resource, amount, minimum: amount }
        };
        lines = reversal.returned.iter().map(line).collect();
        Some(reversal)
    } else {
        check_spent(state, &lines)?;
        let reversal = state.has(rules::LOTS).then(|| unnamed(cx, &lines, command, spent_at)).transpose()?;
        // A refund is never dated before its spend.
        let dated = reversal
            .iter()
            .filter(|it| state.has(rules::OPEN_LOTS) && it.lots.is_empty() && it.unknown.is_empty());
        spent_at = spent_at.max(dated.flat_map(|it| &it.parts).map(|part| part.times.0).min().unwrap_or(0));
        reversal
    };
    if let Some(reversal) = &reversal {
        prepaid::check_refund(state, &reversal.parts)?;
    }
    let changes: Vec<_> =
        lines.iter().map(|it| (it.scope.id, it.resource, Change::of(-it.amount.units(), 0))).collect();
    let step = &mut Step { reversal: reversal.as_ref(), tags, ..Step::new(state, &changes) };
    let admitted =
        admission::admit(cx, step, Admission::unchecked(Metering::refund(state, cx.now, spent_at)))?;
    let body = Body::Refunded { spend: spend(cx, &lines, tags, Vec::new()), spent_at };
    let refunded = refunded(reversal, command.charge.as_ref().and_then(|named| named.recorded.as_ref()));
    Ok(Decision::new(body, admitted.touched)
        .with(EventDetails { refunded, ..EventDetails::of_cost(admitted.cost) }))
}

pub(super) fn refunded(reversal: Option<Reversal>, charge: Option<&RecordedCharge>) -> Option<Box<Refunded>> {
    let lines = Some(reversal?.parts).filter(|parts| !parts.is_empty())?;
    let (charge, hold) = (charge.map(|it| it.receipt.id), charge.and_then(|it| it.hold));
    Some(Box::new(Refunded { charge, hold, lines, repayments: Vec::new() }))
}

fn check_spent(state: &State, lines: &[Found<'_>]) -> Result<(), Rejection> {
    let too_large = |line: &Found<'_>| {
        let spent = line.amount.clamped(state.tree.own_spend(line.scope.id, line.resource));
        let (scope, name, amount) = (&line.scope.path, &state.resource(line.resource).name, line.amount);
        (amount > spent)
            .then(|| format!("{scope} has itself spent {spent} {name}, so {amount} cannot be refunded"))
    };
    let violations: Vec<String> = lines.iter().filter_map(too_large).collect();
    if violations.is_empty() {
        Ok(())
    } else {
        Err(precondition_failed(reason::REFUND_TOO_LARGE, violations))
    }
}

/// The receipt that the node has attached, if it can still be refunded by name.
pub(super) fn recorded<'a>(state: &State, named: &'a NamedCharge) -> Result<&'a RecordedCharge, Rejection> {
    let revision = state.revision_of_hold(named.id).filter(|revision| *revision <= state.revision());
    let fits = |line: &ChargeLine| {
        state.find_scope(line.scope).is_some()
            && (line.resource.0 as usize) < state.resources().len()
            && Some(line.revisions) == revision.zip(revision)
    };
    let charge = named
        .recorded
        .as_ref()
        .filter(|it| !it.receipt.lines.is_empty() && it.receipt.lines.iter().all(fits));
    charge.ok_or_else(|| unknown_charge(named.id))
}

/// Without lines, all that is left of a charge.
fn parts_of(
    state: &State,
    charge: &RecordedCharge,
    asked: &[Found<'_>],
) -> Result<Vec<ChargeLine>, Rejection> {
    let (id, lines, mut choice) = (charge.receipt.id, &charge.receipt.lines, Choice::new(state));
    let (revision, hold) = (lines[0].revisions.0, charge.hold.and_then(|hold| state.revision_of_hold(hold)));
    let reversed =
        |at, line: &ChargeLine| state.money.reversed().get(&(at, line.place())).copied().unwrap_or_default();
    if revision <= state.money.charge_floor()
        || hold.is_some_and(|hold| lines.iter().any(|line| revision <= reversed(hold, line).barred))
    {
        let problem = format!(
            "the earlier refunds of charge {id} are not on record: refund its amounts without the id"
        );
        return Err(refusal(reason::CHARGE_FORGOTTEN, problem));
    }
    let mut rests = lines.clone();
    for rest in &mut rests {
        rest.take(reversed(revision, rest).size);
        if asked.is_empty() {
            choice.take_named(rest, |size| size);
        }
    }
    let mut asked: Vec<_> = asked.iter().collect();
    asked.sort_by_key(|line| state.is_cost(line.resource));
    for &Found { scope, resource, amount, .. } in asked {
        let (mut left, of_cost) = (Sum::from(amount), state.is_cost(resource));
        let mut sources: Vec<_> = rests.iter_mut().zip(lines).filter(|it| it.1.scope == scope.id).collect();
        sources.sort_by_key(|(_, whole)| whole.resource != resource);
        for (rest, whole) in sources.into_iter().filter(|it| of_cost || it.1.resource == resource) {
            let done = whole.size.less(rest.size);
            let wanted = if of_cost {
                Size { quantity: Sum::ZERO, cost: left }
            } else {
                Size { quantity: left, cost: share(state, whole, done.quantity + left).less(done.cost) }
            };
            left -= choice.take_named(rest, |_| wanted).of(of_cost);
        }
        if !left.is_zero() {
            let (rest, name, path) = (Sum::from(amount) - left, &state.resource(resource).name, &scope.path);
            let problem =
                format!("charge {id} has {rest} {name} left at {path}, so {amount} cannot be refunded");
            return Err(refusal(reason::REFUND_TOO_LARGE, problem));
        }
    }
    if choice.parts.is_empty() {
        let by = if rests.iter().all(|rest| rest.size.is_zero()) {
            "was refunded already"
        } else {
            "is covered by refunds without an id"
        };
        return Err(refusal(reason::CHARGE_REFUNDED, format!("charge {id} {by}")));
    }
    Ok(choice.parts)
}

/// The cost of a part of a line's quantity, rounded down.
fn share(state: &State, line: &ChargeLine, quantity: Sum) -> Sum {
    let Some(cost) = state.tree.last_resource(COST).filter(|_| quantity < line.size.quantity) else {
        return line.size.cost;
    };
    let [part, whole] = [quantity, line.size.quantity].map(|sum| state.units(line.resource, sum));
    state.sum(cost, (ethnum::I256::new(state.units(cost, line.size.cost)) * part / whole.max(1)).as_i128())
}

fn unnamed(
    cx: Context<'_>,
    lines: &[Found<'_>],
    command: &Refund,
    spent_at: LogTime,
) -> Result<Reversal, Rejection> {
    let (state, labels) = (cx.state, Costing::labels_of(command.tags.as_ref()));
    let (mut choice, mut older) = (Choice::new(state), Vec::new());
    let mut ordered: Vec<_> = lines.iter().collect();
    // Lines of cost go first: the cost of another line gets only the rest.
    ordered.sort_by_key(|line| !state.is_cost(line.resource));
    for &Found { scope, resource, amount, .. } in ordered {
        let (place, mut left) = ((scope.id, resource), Sum::from(amount));
        for source in sources(state, place, &labels, command.spent_at, lines) {
            if let Some(lot) = &source {
                let lots = choice.lots(lot.place());
                if lots.lost >= if state.has(rules::OPEN_LOTS) { Lost::Customer } else { Lost::Payers }
                    && lots.source(lot).is_some_and(|(lot, is_kept)| !is_kept && !lot.line.size.is_zero())
                {
                    let problem = format!(
                        "the payers of such old spends of {} are only on their receipts: refund with --charge",
                        scope.path
                    );
                    return Err(refusal(reason::CHARGE_FORGOTTEN, problem));
                }
                left -= choice.take_unnamed(lot, state.is_cost(resource), left, command.spent_at);
            } else {
                let taken = state.sum(resource, state.spent_without_receipt(place).max(0)).draw(&mut left);
                if !taken.is_zero()
                    && state.is_cost(resource)
                    && state.money.customer_of(&state.tree, scope.id).is_some()
                {
                    let advice = match state.has(rules::PAY_ONCE) {
                        true => "give the customer a discount; see: quorate credit add --discount",
                        false => "add a credit",
                    };
                    let problem = format!(
                        "{taken} {COST} of {} has no receipt, so no statement would show its refund: {advice}",
                        scope.path
                    );
                    return Err(refusal(reason::CHARGE_FORGOTTEN, problem));
                }
                older.extend((!taken.is_zero()).then(|| (place, state.units(resource, taken))));
            }
            if left.is_zero() {
                break;
            }
        }
        if !left.is_zero() {
            let (spent, name, labels) =
                (Sum::from(amount) - left, &state.resource(resource).name, labels.text());
            let problem = format!(
                "{} has spent {spent} {name} with {labels}, so {amount} cannot be refunded",
                scope.path
            );
            return Err(refusal(reason::REFUND_TOO_LARGE, problem));
        }
    }
    let older = state.reversal(older.into_iter(), Selection::At(spent_at, &labels), cx.now);
    Ok(state.with_parts(older, choice.parts, cx.now))
}

/// The lots that an unnamed refund may take, in its order. `None` stands for the spends without a receipt.
fn sources(
    state: &State,
    place @ (scope, budget): Place,
    labels: &Labels,
    spent_at: Option<LogTime>,
    lines: &[Found<'_>],
) -> Vec<Option<ChargeLine>> {
    let before_lots = state.lots_of(place).map(|lot| lot.line.times.0.saturating_sub(1)).min().unwrap_or(0);
    let older_until = state.lots_at(place).last().map_or(before_lots, |lot| lot.times.1);
    let distance =
        |(from, until): (LogTime, LogTime)| spent_at.map(|time| time.abs_diff(time.max(from).min(until)));
    // A lot can span a month, and only its ends are known to be times of spends.
    let distance_to_end = |(from, until): (LogTime, LogTime)| {
        let time = spent_at.filter(|_| state.has(rules::NEAREST_REFUNDS))?;
        Some(time.abs_diff(from).min(time.abs_diff(until)))
    };
    let has_own_line = |of| of != budget && lines.iter().any(|it| (it.scope.id, it.resource) == (scope, of));
    let mut sources: Vec<_> = state
        .lots_of(place)
        .filter(|lot| lot.matches(labels))
        .map(|lot| Some(lot.line))
        .chain([None])
        .collect();
    // A refund of `model=a` means the spends of just that label before those with `tier=fast` too.
    let is_named_partly = |line: &ChargeLine| {
        let named =
            || line.labels.iter().filter(|(_, value)| !value.is_empty()).map(|(key, _)| labels.get(key));
        named().any(|it| it.is_some()) && named().any(|it| it.is_none())
    };
    // Only the lots that a label cap counted have its label.
    let caps = || {
        state.path_up(scope).flat_map(|above| {
            above.accounts().iter().flat_map(|it| state.label_caps_at((above.id, it.resource)))
        })
    };
    let lacks_cap_label = |line: &ChargeLine| {
        caps().any(|cap| {
            cap.selector.value_in(labels).is_some() && cap.selector.value_in(&line.labels).is_none()
        })
    };
    sources.sort_by_cached_key(|source| match source {
        Some(it) => (
            has_own_line(it.resource),
            distance(it.times),
            is_named_partly(it) || lacks_cap_label(it),
            distance_to_end(it.times),
            Reverse(it.revisions.1),
            it.resource != budget,
        ),
        None => (false, distance((0, older_until)), true, Some(LogTime::MAX), Reverse(0), false),
    });
    sources
}

/// Takes units off the newest commits of a hold. It returns fewer where a refund may have covered them.
pub(super) fn correction(
    cx: Context<'_>,
    hold: &PackedHold,
    lines: impl Iterator<Item = (Place, i128)>,
) -> Reversal {
    let (state, mut choice) = (cx.state, Choice::new(cx.state));
    let older = lines.map(|(place @ (_, budget), units)| {
        let (mut left, of_cost) = (state.sum(budget, units), state.is_cost(budget));
        for claim in state.money.claims_of(hold.id, place).rev() {
            let lot = choice.lots(place).source(&claim.line).filter(|(_, is_kept)| *is_kept);
            let contested = lot.map(|(lot, _)| lot.contested.less(claim.baseline)).unwrap_or_default();
            let wanted = |available: Size| {
                let backed = available.within(claim.line.size.less(contested));
                let amount = left.min(claim.committed).min(backed.of(of_cost));
                match of_cost || amount.is_zero() {
                    true => Size { quantity: Sum::ZERO, cost: amount },
                    false => {
                        Size { quantity: amount, cost: share(state, &claim.line, amount).min(backed.cost) }
                    }
                }
            };
            left -= choice.take_named(&mut claim.line.clone(), wanted).of(of_cost);
        }
        (place, state.units(budget, left))
    });
    let older = state.reversal(older, Selection::Of(hold), cx.now);
    state.with_parts(older, choice.parts, cx.now)
}

impl<'a> Choice<'a> {
    fn new(state: &'a State) -> Self {
        Self { state, lots: BTreeMap::new(), parts: Vec::new() }
    }

    fn lots(&mut self, place: Place) -> &mut Lots {
        self.lots.entry(place).or_insert_with(|| self.state.money.unpacked_lots(place))
    }

    fn add(&mut self, part: ChargeLine, is_named: bool) -> Size {
        let size = part.size;
        if !size.is_zero() {
            self.lots(part.place()).debit(&part, is_named);
            self.parts.push(part);
        }
        size
    }

    /// Takes a part of the rest of a known charge, which `wanted` chooses from the size that its lot still has.
    fn take_named(&mut self, rest: &mut ChargeLine, wanted: impl FnOnce(Size) -> Size) -> Size {
        let (state, place) = (self.state, rest.place());
        let source = self.lots(place).source(rest);
        let available = rest.size.within(match source {
            Some((lot, is_kept))
                if rest.revisions.0 <= lot.barred && (is_kept || !state.has(rules::OPEN_LOTS)) =>
            {
                Size::default()
            }
            Some((lot, _)) => lot.line.size,
            None if state.resource(place.1).kind == ResourceKind::Capacity => Size::default(),
            None => Size::only(state.is_cost(place.1), state.sum(place.1, state.unrecorded(place))),
        });
        let mut part = rest.take(wanted(available).within(available));
        // Unnamed refunds may have repaid the last payers of a split payment.
        if let Some((lot, true)) = source {
            part.postings = lot.line.clone().take(part.size).postings;
        }
        self.add(part, true)
    }

    /// Returns the amount that the lot gave.
    fn take_unnamed(&mut self, lot: &ChargeLine, of_cost: bool, most: Sum, spent_at: Option<LogTime>) -> Sum {
        let tariff = self.state.tariff();
        let Some((lot, is_kept)) = self.lots(lot.place()).source(lot) else { return Sum::ZERO };
        let mut line = lot.line.clone();
        let mut size = Size::only(of_cost, most).within(line.size);
        if !size.quantity.is_zero() {
            // The rest of the lot stays paid in full, so that many small refunds gain nothing by rounding.
            let rest = line.size.quantity - size.quantity;
            size.cost = line.size.cost.less(tariff.cost_at(&line, rest));
            if !rest.is_zero() || !is_kept {
                size.cost = size.cost.min(tariff.cost_at(&line, size.quantity));
            }
        }
        let date = spent_at.unwrap_or(LogTime::MAX).max(line.times.0).min(line.times.1);
        let mut part = ChargeLine { times: (date, date), ..line.take(size) };
        if !is_kept && self.lots(part.place()).lost != Lost::Nothing {
            self.state.guess_payers(&mut part, line.times.1, &self.parts);
        }
        self.add(part, false).of(of_cost)
    }
}
