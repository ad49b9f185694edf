//! What a change costs. A hold is settled and priced anew at each change, so one function serves all of them.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use super::charge::{self, Admission, Change};
use super::overflow::uncountable;
use super::run_cost::{self, RunCost};
use super::{LineChange, Step};
use crate::decide::price::check_priced;
use crate::decide::{Context, Decided, admission, lease, legacy, settle};
use crate::event::EventDetails;
use crate::event::ItemizedCost;
use crate::money::{
    Billing, BillingLine, COST, Charged, CostKey, Costing, Flow, HOUR, LineItem, QUANTITY_DECIMALS,
};
use crate::state::{Due, Reversal};
use crate::tree::{Metering, Place, divide_up};
use crate::value::{Every, HOUR_MS, MAX_HOURLY, MAX_UNITS, Width};
use crate::{
    Amount, Body, Decision, HoldId, HoldLine, Labels, LogTime, PackedHold, Quota, Rejection, ResourceId,
    ResourceKind, ScopeId, State, rules,
};

/// After an outage, accruals are split, and exhaustion is told, for at most so many past periods.
const PAST_PERIODS: u64 = 32;

struct Bill {
    changes: Vec<LineChange>,
    costing: ItemizedCost,
}

/// What becomes of one key, in units.
#[derive(Default)]
struct Item {
    accrued: i128,
    spent: i128,
    held_before: i128,
    hourly_before: i128,
    /// Of budget that is held.
    held: i128,
    hourly: i128,
    /// In units × milliseconds: the remainder, and what accrues until the hold expires.
    remainder: i128,
    ahead: i128,
    /// Likewise: the further cost that a declared run holds if it can.
    of_run: i128,
}

impl Item {
    /// The units that it holds for its capacities.
    fn held_ahead(&self, run_cost: RunCost) -> i128 {
        let units =
            |ahead: i128| if ahead > 0 { divide_up(ahead.saturating_add(self.remainder), HOUR) } else { 0 };
        let of_run = units(self.ahead.saturating_add(self.of_run));
        match run_cost {
            RunCost::Kept => of_run.min(self.held_before - self.held - self.accrued).max(units(self.ahead)),
            RunCost::Held | RunCost::Admitted => of_run,
        }
    }
}

type Items = BTreeMap<CostKey, Item>;

fn item<'a>(items: &'a mut Items, scope: ScopeId, flow: &Flow) -> &'a mut Item {
    items.entry(CostKey { scope, priced: flow.priced, budget: flow.budget }).or_default()
}

/// Adds the cost of a step to its charges; `None` when no price bears on it.
#[inline]
pub(super) fn add_cost<'a>(
    cx: Context<'a>,
    step: &mut Step<'a>,
    admission: Admission,
) -> Result<Option<ItemizedCost>, Rejection> {
    let (state, flags) = (cx.state, step.flags(cx.state));
    let mut resources =
        step.changes.iter().map(|line| line.1).chain(step.after.iter().map(|line| line.resource));
    // Every lease has a billing, priced or not.
    let is_billed = flags.lease || step.before.is_some_and(|hold| state.billing(hold.id).is_some());
    if !is_billed && step.reversal.is_none() && !resources.any(|resource| state.money.is_priced(resource)) {
        return Ok(None);
    }
    let bill = bill(cx, step, admission)?;
    let (mut changes, cost) = bill.map_or((Vec::new(), None), |bill| (bill.changes, Some(bill.costing)));
    let is_refusable = admission.is_checked && !step.is_actual;
    if is_refusable && flags.defer_cost {
        changes.extend(deferred(cx, step));
    }
    let charges = charge::charges(state, changes.into_iter());
    if is_refusable {
        check_priced(cx, step, cost.as_ref().map(|cost| &cost.0))?;
        charge::check_locks(state, &charges)?;
    }
    charge::add(&mut step.charges, charges);
    if let Some(reversal) = step.reversal {
        charge::add_offsets(state, &mut step.charges, reversal);
    }
    Ok(cost)
}

/// The accrual that a step adds once its cost starts. It charges nothing, but a dry budget refuses it.
fn deferred(cx: Context<'_>, step: &Step<'_>) -> Vec<LineChange> {
    let mut changes = Vec::new();
    for &(scope, resource, change) in step.changes {
        let counted = cx.state.resource(resource);
        if counted.kind == ResourceKind::Capacity && change.growth() > 0 {
            let amount = Amount::zero(counted.decimals).clamped(change.growth());
            for flow in cx.state.tariff().flows(scope, resource, amount, cx.now) {
                changes.push((
                    scope,
                    flow.budget,
                    Change { hourly: flow.units.min(MAX_HOURLY), ..Change::default() },
                ));
            }
        }
    }
    changes
}

fn bill(cx: Context<'_>, step: &Step<'_>, admission: Admission) -> Result<Option<Bill>, Rejection> {
    // Nothing accrues after the deadline, however late the expiry is recorded.
    let end = step.before.and_then(|hold| hold.expires_at).map_or(cx.now, NonZeroU64::get);
    let time = step.accrues_until.unwrap_or(cx.now.min(end));
    let state = cx.state;
    let before = step.before.and_then(|hold| state.billing(hold.id));
    let time = before.map_or(time, |billing| time.max(billing.since));
    let mut items = Items::new();
    let labels = step.labels();
    for (billing, line) in
        before.into_iter().flat_map(|billing| billing.lines.iter().map(move |line| (billing, line)))
    {
        let (accrued, remainder) = billing.accrued(line, time);
        let (held_before, hourly_before) = (line.held.units(), line.hourly.units());
        items.insert(line.key, Item { accrued, remainder, held_before, hourly_before, ..Item::default() });
    }
    for (key, units) in step.reversal.iter().flat_map(|reversal| &reversal.costs) {
        items.entry(*key).or_default().spent -= units;
    }
    let (flags, spent_at) = (step.flags(state), step.used_at.or(admission.metering.spent_at).unwrap_or(time));
    if !state.has(rules::LOTS) {
        let used = step.changes.iter().map(|(scope, resource, change)| ((*scope, *resource), change.used));
        for (key, units) in legacy::refunded_costs(state.tariff(), used, spent_at) {
            items.entry(key).or_default().spent -= units;
        }
    }
    let spends = add_spends(state, &mut items, step, &labels, spent_at);
    let mut invoice = itemize(state, &items, before, step.reversal, spends);
    let is_deferred =
        |line: &HoldLine| flags.defer_cost && state.resource(line.resource).kind == ResourceKind::Capacity;
    let billable = || step.after.iter().filter(|line| state.is_billable(line) && !is_deferred(line));
    billable().for_each(|line| add_line(cx, &mut items, line, &labels, time, step));
    let price_change = billable()
        .filter_map(|line| state.tariff().next_change(line.scope, line.resource, time.saturating_add(1)))
        .min();

    let prepaid = step.expires_at.is_some();
    let was_accruing = before.is_some_and(|billing| !billing.prepaid);
    let (mut changes, mut charges, mut lines) = (Vec::new(), Vec::new(), Vec::new());
    let mut rooms = BTreeMap::new();
    // Narrow cluster versions never refuse a step that gives back, and cap its cost instead.
    let may_cap = admission.caps_cost || !admission.is_checked && state.width() == Width::Narrow;
    for (key, item) in items {
        let zero = state.zero(key.budget);
        let ahead = item.held_ahead(step.run_cost);
        let room = rooms.entry(key.budget).or_insert_with(|| Countable::of(state, key, step.after));
        // Setting a price by label checks no hold, so only a step that can be refused raises such an estimate.
        let is_kept = !admission.is_checked && item.held > 0 && state.is_priced_by_label(key, &labels, time);
        let most_held = if is_kept { item.held_before.max(ahead) } else { i128::MAX };
        let wanted = [item.accrued + item.spent, most_held.min(item.held + ahead)];
        let [used, held] = room.take(wanted, item.held_before);
        if !may_cap
            && ([used, held] != wanted
                || item.hourly > MAX_HOURLY
                || used < -MAX_UNITS && state.width() == Width::Wide)
        {
            return Err(uncountable(state, (key.scope, key.budget)));
        }
        // A capped cost has no quantity.
        invoice.retain(|line| line.key != key || used == wanted[0]);
        let settled = if was_accruing { item.accrued.min(used.max(0)) } else { 0 };
        let hourly = if prepaid { 0 } else { (item.hourly - item.hourly_before).clamp(0, MAX_HOURLY) };
        changes.push((
            key.scope,
            key.budget,
            Change { used, held: held - item.held_before, settled, hourly, offset: 0 },
        ));
        if used != 0 {
            charges.push(Charged { key, amount: zero.signed(used.max(-MAX_UNITS)) });
        }
        if held > 0 || item.hourly > 0 {
            let remainder = item.remainder.try_into().expect("it is less than an hour");
            lines.push(BillingLine {
                key,
                held: zero.clamped(held),
                hourly: zero.clamped(item.hourly.min(MAX_HOURLY)),
                remainder,
            });
        }
    }
    let boundary = next_boundary(cx, &lines, time);
    let hourly =
        lines.iter().any(|line| !line.hourly.is_zero()).then(|| time.saturating_add(HOUR_MS).max(cx.now));
    let due = [boundary, hourly, price_change].into_iter().flatten().min();
    // A boundary after the deadline stays due, in case the expiry is recorded later still.
    let due = due
        .filter(|due| step.expires_at.is_none_or(|end| *due <= end.get()))
        .or(boundary.filter(|_| state.has(rules::EXACT_PERIODS)));
    let due = if flags.lease { step.expires_at.map(NonZeroU64::get) } else { due }.filter(|due| *due > time);
    let billing =
        (due.is_some() || !lines.is_empty()).then_some(Billing { since: time, due, prepaid, lines });
    if before.is_none() && billing.is_none() && charges.is_empty() {
        return Ok(None);
    }
    Ok(Some(Bill { changes, costing: Box::new((Costing { charges, billing, labels }, invoice)) }))
}

/// The spends of a step with its accruals and reversals, from cluster version 14 on.
fn itemize(
    state: &State,
    items: &Items,
    before: Option<&Billing>,
    reversal: Option<&Reversal>,
    mut lines: Vec<LineItem>,
) -> Vec<LineItem> {
    if !state.has(rules::LINE_ITEMS) {
        return Vec::new();
    }
    let number = |resource, units| state.zero(resource).signed(units);
    lines.extend(items.iter().filter(|(_, item)| item.accrued > 0).filter_map(|(&key, item)| {
        let unit_price = state.tariff().price(key.scope, key.priced, key.budget, before?.since)?;
        let cost = number(key.budget, item.accrued);
        Some(LineItem {
            key,
            quantity: cost.checked_div(unit_price)?.round_dp(QUANTITY_DECIMALS).normalize(),
            unit_price,
            cost,
        })
    }));
    for (&(key, unit_price), (units, cost)) in reversal.iter().flat_map(|reversal| &reversal.by_price) {
        lines.push(LineItem {
            key,
            quantity: number(key.priced, -units),
            unit_price,
            cost: number(key.budget, -cost),
        });
    }
    lines
}

/// The units of a budget that a step can still charge.
struct Countable {
    /// Left of the root's total.
    total: i128,
    /// Left of the amounts that one event can use, and one hold can hold.
    amounts: [i128; 2],
}

impl Countable {
    fn of(state: &State, key: CostKey, lines: &[HoldLine]) -> Self {
        let root = state.path_up(key.scope).last().and_then(|root| root.account(key.budget));
        let held = lines.iter().filter(|line| line.resource == key.budget).map(|line| line.held.units());
        let held = if state.width() == Width::Wide { held.sum() } else { 0 };
        let total = state.width().max_total() - root.map_or(0, |account| account.taken().units());
        Self { total, amounts: [MAX_UNITS, (MAX_UNITS - held).max(0)] }
    }

    /// As much as fits of what is to be used and held, in place of what was held.
    fn take(&mut self, mut wanted: [i128; 2], held_before: i128) -> [i128; 2] {
        self.total += held_before;
        for (units, left) in wanted.iter_mut().zip(&mut self.amounts) {
            *units = self.total.min(*left).min(*units);
            self.total -= 0.max(*units);
            *left -= 0.max(*units);
        }
        wanted
    }
}

/// The cost of budget that is spent.
fn add_spends(
    state: &State,
    items: &mut Items,
    step @ Step { changes, fallback_labels, before, .. }: &Step<'_>,
    labels: &Labels,
    time: LogTime,
) -> Vec<LineItem> {
    let mut lines = Vec::new();

    for &(scope, resource, Change { used, .. }) in *changes {
        let counted = state.resource(resource);
        if used <= 0 || counted.kind == ResourceKind::Capacity {
            continue;
        }
        let quantity = Amount::zero(counted.decimals).clamped(used);
        let labels =
            fallback_labels.filter(|_| state.lacks_price(scope, resource, labels, time)).unwrap_or(labels);
        let flows = match before.filter(|hold| state.hold_flags(hold.id).lease) {
            Some(lease) => lease::flows(state, lease, labels, quantity),
            None => budget_flows(state, step, (scope, resource), labels, quantity, time),
        };
        for flow in flows {
            let units = flow.units;
            item(items, scope, &flow).spent += units;
            let (key, cost) = (
                CostKey { scope, priced: resource, budget: flow.budget },
                state.zero(flow.budget).signed(units),
            );
            lines.push(LineItem { key, quantity: quantity.number(), unit_price: flow.price, cost });
        }
    }
    lines
}

/// The cost of an amount of a budget. A hold whose required price has ended pays the last one; after a move that price is
/// no longer on its path, and follows from its estimate.
fn budget_flows(
    state: &State,
    step: &Step<'_>,
    place @ (scope, priced): Place,
    labels: &Labels,
    amount: Amount,
    time: LogTime,
) -> Vec<Flow> {
    if step.is_unpriced(state) {
        return Vec::new();
    }
    let tariff = state.tariff_for(labels);
    let mut flows = tariff.flows(scope, priced, amount, time);
    if flows.is_empty()
        && (step.before.is_some() || step.is_actual)
        && state.has(rules::FALLBACK_PRICES)
        && state.lacks_price(scope, priced, labels, time)
        && let Some(budget) = state.tree.last_resource(COST)
    {
        let key = CostKey { scope, priced, budget };
        let price =
            tariff.ended_price(key, step.before.map_or(0, |hold| hold.created_at)..=time).or_else(|| {
                let held = step.before?.lines.iter().find(|line| (line.scope, line.resource) == place)?.held;
                state.billing(step.before?.id)?.lines.iter().find(|line| line.key == key)?.implied_price(held)
            });
        let flow = |price| Flow {
            priced,
            budget,
            units: tariff.cost_of(priced, amount.units(), price, budget),
            price,
        };
        flows.extend(price.map(flow).filter(|flow| flow.units > 0));
    }
    flows
}

/// What a line costs from a time on.
fn add_line(
    cx: Context<'_>,
    items: &mut Items,
    line: &HoldLine,
    labels: &Labels,
    time: LogTime,
    step: &Step<'_>,
) {
    let state = cx.state;
    let flows = |amount, time| state.tariff().flows(line.scope, line.resource, amount, time);
    if state.resource(line.resource).kind == ResourceKind::Budget {
        return budget_flows(state, step, (line.scope, line.resource), labels, line.held, time)
            .iter()
            .for_each(|flow| item(items, line.scope, flow).held += flow.units);
    }
    flows(line.live(), time).iter().for_each(|flow| item(items, line.scope, flow).hourly += flow.units);
    let (mut from, expiry) = (time, step.expires_at.map_or(0, NonZeroU64::get));
    let run_end = run_cost::run_end(state, step.run(state), step.expires_at);
    let end = run_end.unwrap_or(expiry);
    while from < end {
        let to =
            state.tariff().next_change(line.scope, line.resource, from + 1).map_or(end, |next| next.min(end));
        for flow in flows(line.live(), from) {
            let item = item(items, line.scope, &flow);
            let cost = |from: LogTime, to: LogTime| flow.units.saturating_mul(to.saturating_sub(from).into());
            let horizon = run_end.map_or(expiry, |_| run_cost::horizon(cx, (line.scope, flow.budget)));
            // The next window pays for the part of a TTL that lies in it.
            let least = if horizon > cx.now { horizon.min(expiry) } else { expiry };
            item.ahead = item.ahead.saturating_add(cost(from, to.min(least)));
            item.of_run = item.of_run.saturating_add(cost(from.max(least), to.min(horizon.max(expiry))));
        }
        from = to;
    }
}

/// The next boundary of a period, a cap or an invoiced month that is charged.
fn next_boundary(cx: Context<'_>, lines: &[BillingLine], since: LogTime) -> Option<LogTime> {
    let quotas = lines
        .iter()
        .filter(|line| !line.hourly.is_zero())
        .flat_map(|line| cx.state.path_up(line.key.scope).filter_map(|scope| scope.quota(line.key.budget)));
    let of_caps = |quota: &Quota| {
        let shortest = quota.policy.pacing().all_caps().map(|cap| cap.every.mean_ms()).min()?;
        let oldest = cx.now.saturating_sub(PAST_PERIODS * shortest);
        quota.all_caps_at(since.max(oldest)).map(|(_, current)| current.window.end).min()
    };
    let of_period = |quota: &Quota| {
        let oldest = cx.now.saturating_sub(PAST_PERIODS * quota.policy.timing().period?.mean_ms());
        let period = quota.period_at(since.max(oldest))?;
        // A command may have turned the period while this hold was in the backlog.
        let has_turned = cx.state.has(rules::EXACT_PERIODS) && since.max(oldest) < period.start;
        Some(if has_turned { period.start } else { period.end })
    };
    let oldest = since.max(cx.now.saturating_sub(PAST_PERIODS * Every::Month.mean_ms()));
    let accruing = lines.iter().filter(|line| !line.hourly.is_zero());
    let months =
        accruing.map(|line| Some(cx.state.money.billed_at(&cx.state.tree, line.key.scope, oldest)?.1));
    quotas.flat_map(|quota| [of_period(quota), of_caps(quota)]).chain(months).flatten().min()
}

/// Settles a hold, since its time has come.
pub(crate) fn due(cx: Context<'_>, id: HoldId) -> Decided {
    let hold = cx.state.live_hold(id).expect("what is billed is live");
    let due = cx.state.billing(id).and_then(|billing| billing.due).expect("it is due");
    let is_over = hold.is_expired(due.saturating_sub(1)) || cx.state.hold_flags(id).lease;
    if is_over { settle::expire(cx, id) } else { accrue(cx, hold, due) }
}

/// Charges the cost that a hold has accrued by a time.
pub(crate) fn accrue(cx: Context<'_>, hold: &PackedHold, due: LogTime) -> Decided {
    let admission = Admission { caps_cost: cx.force, ..Admission::unchecked(Metering::accrued(due)) };
    let run_cost = if run_cost::can_hold(cx, hold, due) { RunCost::Held } else { RunCost::Kept };
    let step = &mut Step { accrues_until: Some(due), run_cost, ..Step::keeping(cx.state, hold) };
    let admitted = admission::admit(cx, step, admission)?;
    let body = Body::Accrued { hold: hold.id, origin: hold.origin(), through: due };
    Ok(Decision::new(body, admitted.touched).with(EventDetails::of_cost(admitted.cost)))
}

/// Says that a budget is dry.
pub(crate) fn exhaust(cx: Context<'_>, scope: ScopeId, budget: ResourceId) -> Decision {
    let state = cx.state;
    let &(mut at, due) = state.deadlines.first_of_cost().expect("it is due");
    assert_eq!(due, Due::Exhaustion(scope, budget), "deadlines are taken in order");
    let quota = state.scope(scope).quota(budget).expect("what runs dry has a quota");
    // Without any room, a command made it dry: the time of the accruals says nothing.
    if state.room_for_accrual(scope, budget, at).is_some_and(|room| room <= 0) {
        at = at.max(quota.period_at(at).map_or(state.time(), |period| state.time().min(period.end - 1)));
    }
    if let Some(every) = quota.policy.timing().period {
        at = at.max(cx.now.saturating_sub(PAST_PERIODS * every.mean_ms()));
    }
    let touched =
        charge::touched_by_policy(Context { now: at, ..cx }, state.scope(scope), budget, Some(quota));
    Decision::new(Body::BudgetExhausted { scope, resource: budget, at }, vec![touched])
}
