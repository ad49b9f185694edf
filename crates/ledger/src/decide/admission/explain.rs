//! Why there is no room, and when there will be.

use std::collections::{BTreeMap, BTreeSet};

use super::charge::{Admission, Charge};
use crate::decide::{Context, quota_name};
use crate::money::Credit;
use crate::outcome::Blocking;
use crate::tree::{Metering, Planned, Rule, Scheduled};
use crate::value::Width;
use crate::{
    Amount, HoldId, HoldLine, Limit, LogTime, Quota, ResourceId, ResourceKind, Revision, ScopeId, State,
};

/// How many of the holds that expire next are looked at to tell when there will be room. A denial
/// must not cost more the more holds there are.
pub(super) const DEADLINES: usize = 256;

/// How many of their lines, of what was denied.
const LINES: usize = 1024;

/// How many periods ahead are looked at, for rollover to gather or overage to be paid off.
const PERIODS: usize = 32;

/// What a charge over a limit is told; `None` when narrow arithmetic cannot say by how much. When there
/// will be room is said by [`with_times`].
pub(super) fn blocking(
    cx: Context<'_>,
    charge: &Charge<'_>,
    rule: Rule,
    limit: Amount,
    admission: Admission,
) -> Option<Blocking> {
    let (used, held) = charge.taken(cx);
    let (growth, hold) = (charge.asked_of_limit(admission), admission.hold);
    let width = cx.state.width();
    let number = |units: i128| {
        (width == Width::Wide || units <= width.max_total()).then(|| limit.total(units).number())
    };
    Some(Blocking {
        quota: quota_name(cx.state, charge.scope, charge.resource),
        rule,
        limit: limit.number(),
        used: used.number(),
        held: held.number(),
        // What only begins to accrue needs the least unit, and asks for none.
        requested: number(if charge.change.accrues() { charge.change.growth().max(0) } else { growth })?,
        shortfall: number(used.units() + held.units() + growth - limit.units())?,
        waiting_can_help: for_good(cx, charge, hold) + growth <= limit.units(),
        fits_at: None,
    })
}

/// What stands against denied charges, with when there will be room. Whoever is only warned has what
/// was asked for, and is not told.
pub(super) fn with_times(
    cx: Context<'_>,
    denied: Vec<(&Charge<'_>, Blocking)>,
    admission: Admission,
) -> Vec<Blocking> {
    if !admission.explains || denied.iter().all(|(_, blocking)| blocking.rule.is_pacing()) {
        return denied.into_iter().map(|(_, blocking)| blocking).collect();
    }
    let hold = admission.hold;
    let expiries = Expiries::of(cx, &denied, hold);
    let told = denied.into_iter().map(|(charge, blocking)| {
        if blocking.rule.is_pacing() {
            return blocking;
        }
        let asked = charge.asked_of_limit(admission);
        let fits_at = fits_at(cx, charge, asked, expiries.at(charge));
        let for_good = for_good(cx, charge, hold);
        let most = charge.quota().and_then(|quota| {
            // Clocks stop when so little is taken.
            let mut free = Coming::of(cx.state, quota);
            free.go_on(cx.now, 0, charge.counters(cx.state).0.total(for_good));
            if let Some(mut credits) = free.quota.credit_meter() {
                // Pending credits will start, and spent ones do not return with the period.
                credits.balance =
                    cx.state.open_credits((charge.scope.id, charge.resource)).map(Credit::unspent).sum();
                if quota.policy.timing().period.is_some() {
                    (credits.paid, credits.excess) = (0, 0);
                }
                free.quota.set_credit_meter(credits);
            }
            free.most(cx.now)
        });
        let has_room = most.is_none_or(|most| for_good + asked <= most);
        Blocking { fits_at, waiting_can_help: has_room || fits_at.is_some(), ..blocking }
    });
    told.collect()
}

/// What stays taken if everything that can come back came back: what is committed of a budget never does, and the
/// hold that is to grow keeps what it has.
fn for_good(cx: Context<'_>, charge: &Charge<'_>, hold: Option<HoldId>) -> i128 {
    let committed = match cx.state.resource(charge.resource).kind {
        ResourceKind::Capacity => 0,
        ResourceKind::Budget
            if charge.quota().is_some_and(|quota| quota.policy.timing().period.is_some()) =>
        {
            0
        }
        ResourceKind::Budget => {
            charge.taken(cx).0.units() + cx.state.accruing(charge.scope.id, charge.resource, cx.now)
        }
    };
    committed + hold.map_or(0, |hold| kept(cx, charge, hold))
}

/// What the hold that is to grow takes already and keeps meanwhile.
fn kept(cx: Context<'_>, charge: &Charge<'_>, hold: HoldId) -> i128 {
    let hold = cx.state.live_hold(hold).expect("a hold that grows is live");
    let kind = cx.state.resource(charge.resource).kind;
    let lines = hold.lines.iter().filter(|line| line.resource == charge.resource);
    lines
        .filter(|line| cx.state.is_within(line.scope, charge.scope.id))
        .map(|line| match kind {
            ResourceKind::Capacity => line.live().units(),
            // What is committed of a budget counts as used already.
            ResourceKind::Budget => line.held.units(),
        })
        .sum()
}

/// What time does to the room at one account.
#[derive(Default)]
struct Moment {
    /// Units that expiring holds give back.
    freed: i128,
    /// Units by which transfers that go back change the limit.
    limit: i128,
}

/// The earliest time at which a charge fits if nothing else happens, as far as it is known. `expiries` are the
/// units that holds give back, by time.
pub(super) fn fits_at(
    cx: Context<'_>,
    charge: &Charge<'_>,
    asked: i128,
    expiries: &[(LogTime, i128)],
) -> Option<LogTime> {
    let quota = charge.quota()?;
    let mut moments: BTreeMap<LogTime, Moment> = BTreeMap::new();
    for (time, freed) in expiries {
        moments.entry(*time).or_default().freed += freed;
    }
    add_changes(
        &mut moments,
        cx.now,
        quota,
        returns(cx.state, charge.scope.id, charge.resource).map(|(_, back)| back),
    );
    let (used, held) = charge.taken(cx);
    let (mut held, mut periods) = (held.units(), 0..PERIODS);
    let mut coming = Coming::of(cx.state, quota);
    if quota.period_at(cx.now).is_some() {
        // What is accruing is settled into the period that ends.
        let accruing = cx.state.accruing(charge.scope.id, charge.resource, cx.now);
        coming.quota.count(Metering::passive(cx.now), accruing, 0, cx.state.width());
        held -= accruing;
    }
    let mut time = cx.now;
    loop {
        let turn = coming.quota.period_at(time).map(|period| period.end).filter(|end| *end < LogTime::MAX);
        if let Some(turn) = turn.filter(|turn| moments.keys().next().is_none_or(|next| turn < next))
            && periods.next().is_some()
        {
            moments.insert(turn, Moment::default());
        }
        let moment;
        (time, moment) = moments.pop_first()?;
        held -= moment.freed;
        let taken = |quota: &Quota| quota.period_at(time).map_or(used, |period| period.used).units() + held;
        coming.go_on(time, moment.limit, cx.state.width().total(used, taken(&coming.quota)));
        if coming.most(time).is_none_or(|most| taken(&coming.quota) + asked <= most) {
            return Some(time);
        }
    }
}

/// Adds the times at which loans return and the schedule of a quota does something.
fn add_changes(
    moments: &mut BTreeMap<LogTime, Moment>,
    now: LogTime,
    quota: &Quota,
    returns: impl Iterator<Item = (LogTime, i128)>,
) {
    for (time, change) in returns {
        moments.entry(time.max(now)).or_default().limit += change;
    }
    if let Some(end) = quota.raise().and_then(|raise| raise.until) {
        moments.entry(end.max(now)).or_default();
    }
    for item in quota.schedule() {
        moments.entry(item.start.max(now)).or_default();
        if let Planned::Override { end, .. } = item.plan {
            moments.entry(end.max(now)).or_default();
        }
    }
}

/// The enforced effective limit of a quota from now on, in units, from each time at which it is known to change.
pub(crate) fn coming_limits(
    state: &State,
    now: LogTime,
    quota: &Quota,
    zero: Amount,
    returns: impl Iterator<Item = (LogTime, i128)>,
) -> Vec<(LogTime, Option<i128>)> {
    let mut moments = BTreeMap::from([(now, Moment::default())]);
    add_changes(&mut moments, now, quota, returns);
    let mut coming = Coming::of(state, quota);
    let limit = |(time, moment): (LogTime, Moment)| {
        coming.go_on(time, moment.limit, zero);
        (time, coming.quota.effective().filter(|_| coming.quota.is_enforced()).map(Amount::units))
    };
    moments.into_iter().map(limit).collect()
}

/// What a quota becomes, from moment to moment: by its schedule, by transfers, and since less is taken of it.
struct Coming<'a> {
    state: &'a State,
    quota: Quota,
    /// Changes of the policy that are still to come, the next one last.
    changes: Vec<&'a Scheduled>,
}

impl<'a> Coming<'a> {
    fn of(state: &'a State, quota: &'a Quota) -> Self {
        let changes = quota.schedule().iter().filter(|item| matches!(item.plan, Planned::Change { .. }));
        let mut changes: Vec<&Scheduled> = changes.collect();
        changes.sort_by_key(|item| std::cmp::Reverse((item.start, item.id)));
        Self { state, quota: quota.clone(), changes }
    }

    /// Goes on to a time, at which so much is taken. Transfers move the limit by so many units after the changes of
    /// that time.
    fn go_on(&mut self, time: LogTime, moved: i128, taken: Amount) {
        while let Some(item) = self.changes.pop_if(|item| item.start <= time) {
            if let Planned::Change { policy, fields } = &item.plan {
                let changed = self.quota.policy.changed(policy, fields.as_deref());
                self.quota.set_policy(changed, item.start, taken.clamped(0), self.state.version());
            }
        }
        self.quota.turn(time);
        if let Limit::Amount(limit) = self.quota.policy.limit {
            let limit = limit.of_units((limit.units() + moved).max(0)).unwrap_or(limit);
            self.quota.policy.limit = Limit::Amount(limit);
        }
        self.quota.go_on(taken, time);
    }

    /// The most that may be taken at the time that it has come to; `None` when nothing limits then.
    fn most(&self, time: LogTime) -> Option<i128> {
        self.quota.ceiling_in(self.state, time).map(|ceiling| ceiling.amount.units())
    }
}

/// What is given back at and below some scopes, by time: gathered in one walk over the holds that
/// expire next, so that a denial costs as much whatever stands against it, and all of it is told.
struct Expiries(BTreeMap<(ScopeId, ResourceId), Vec<(LogTime, i128)>>);

impl Expiries {
    fn of(cx: Context<'_>, denied: &[(&Charge<'_>, Blocking)], hold: Option<HoldId>) -> Self {
        let mut freed: BTreeMap<_, Vec<_>> =
            denied.iter().map(|(charge, _)| ((charge.scope.id, charge.resource), Vec::new())).collect();
        let resources: BTreeSet<ResourceId> = denied.iter().map(|(charge, _)| charge.resource).collect();
        // All lines of a command are in one tree, and so are those of a hold.
        let tree_of = |scope: ScopeId| cx.state.path_up(scope).last().map(|root| root.id);
        let tree = denied.first().and_then(|(charge, _)| tree_of(charge.scope.id));
        let deadlines = cx.state.holds.deadlines();
        let mut lines_left = LINES;
        for (time, id) in deadlines.take(DEADLINES).filter(|(_, id)| Some(*id) != hold) {
            let expiring = cx.state.live_hold(id).expect("a deadline is that of a live hold");
            let flags = cx.state.hold_flags(id);
            if flags.lasting
                || flags.lease
                || expiring.lines.first().and_then(|line| tree_of(line.scope)) != tree
            {
                continue;
            }
            let gives = |line: &&HoldLine| !line.held.is_zero() && resources.contains(&line.resource);
            for line in expiring.lines.iter().filter(gives) {
                let Some(left) = lines_left.checked_sub(1) else { return Self(freed) };
                lines_left = left;
                for scope in cx.state.path_up(line.scope) {
                    if let Some(freed) = freed.get_mut(&(scope.id, line.resource)) {
                        freed.push((time.max(cx.now), line.held.units()));
                    }
                }
            }
        }
        Self(freed)
    }

    fn at(&self, charge: &Charge<'_>) -> &[(LogTime, i128)] {
        self.0.get(&(charge.scope.id, charge.resource)).map_or(&[], Vec::as_slice)
    }
}

/// By how much transfers that go back change the limit of one quota, by time.
pub(crate) fn returns(
    state: &State,
    scope: ScopeId,
    resource: ResourceId,
) -> impl Iterator<Item = (Revision, (LogTime, i128))> {
    state.loans(scope, resource).map(move |transfer| {
        let has = match state.scope(transfer.to).quota(resource).map(|quota| quota.policy.limit) {
            Some(Limit::Amount(limit)) => transfer.amount.units().min(limit.units()),
            // What has no limit any more gives nothing back, and nothing is asked of it.
            _ if transfer.from == scope => transfer.amount.units(),
            _ => 0,
        };
        (transfer.id, (transfer.until, if transfer.from == scope { has } else { -has }))
    })
}
