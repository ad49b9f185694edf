//! What lines cost at every scope of their paths, and whether there is room for it.

use quorate_base::planted::{Bug, planted};
use rust_decimal::Decimal;
use smallvec::SmallVec;

use super::explain;
use crate::decide::{Context, quota_name};
use crate::event::{Overrun, OverrunReason, Touched};
use crate::outcome::Blocking;
use crate::state::{CapReading, Reversal};
use crate::tree::{Account, Clocks, Enforcement, Metering, Rule, WindowId};
use crate::value::{CENTURY_HOURS, MAX_DEFICIT, Width, number_of};
use crate::{Amount, HoldId, LogTime, Quota, Rejection, ResourceId, Scope, ScopeId, State, rules};

/// By how much something changes, in units of its resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Change {
    pub(super) used: i128,
    pub(crate) held: i128,
    /// The part of `used` that was counted as accruing already.
    pub(super) settled: i128,
    /// The units per hour that begin to accrue without an end.
    pub(super) hourly: i128,
    /// The change of the period, less that of `used`. It applies at one account, not at its ancestors.
    pub(super) offset: i128,
}

impl Change {
    pub(crate) fn held(amount: Amount) -> Self {
        Self::of(0, amount.units())
    }

    #[inline]
    pub(crate) fn of(used: i128, held: i128) -> Self {
        Self { used, held, settled: 0, hourly: 0, offset: 0 }
    }

    /// By how much more is taken.
    pub(crate) fn growth(self) -> i128 {
        self.used + self.held - self.settled
    }

    /// Whether it needs a budget that is not dry.
    pub(super) fn accrues(self) -> bool {
        self.hourly > 0
    }

    fn is_zero(self) -> bool {
        self == Self::default()
    }
}

/// What all lines of one command together change at one (scope, resource).
pub(crate) struct Charge<'a> {
    pub(crate) scope: &'a Scope,
    /// What is counted there; nothing was ever taken without one.
    pub(super) account: Option<&'a Account>,
    pub(crate) resource: ResourceId,
    pub(crate) change: Change,
    pub(crate) depth: usize,
    /// The part of its growth that packs of units pay.
    pub(super) paid_by_packs: i128,
}

impl<'a> Charge<'a> {
    pub(crate) fn new(scope: &'a Scope, resource: ResourceId, change: Change, depth: usize) -> Self {
        Self { scope, account: scope.account(resource), resource, change, depth, paid_by_packs: 0 }
    }

    pub(crate) fn quota(&self) -> Option<&'a Quota> {
        self.account?.quota.as_ref()
    }

    /// What is counted before.
    pub(super) fn counters(&self, state: &State) -> (Amount, Amount) {
        match self.account {
            Some(account) => (account.used, account.held),
            None => {
                let zero = state.zero(self.resource);
                (zero, zero)
            }
        }
    }

    /// What limits see as used and as held before: of the current period, and with what is accruing.
    #[inline]
    pub(super) fn taken(&self, cx: Context<'_>) -> (Amount, Amount) {
        let (used, held) = self.counters(cx.state);
        let period = self.quota().and_then(|quota| quota.period_at(cx.now));
        let accruing = cx.state.accruing(self.scope.id, self.resource, cx.now);
        (period.map_or(used, |period| period.used), cx.state.width().total(held, held.units() + accruing))
    }

    /// The units that it needs room for.
    #[inline]
    pub(super) fn asked(&self, admission: Admission) -> i128 {
        let has_period = || self.quota().is_some_and(|quota| quota.meter().period.is_some());
        if admission.metering.spent_at.is_none() && has_period() {
            return self.change.held;
        }
        let offset = Some(self.change.offset).filter(|offset| *offset != 0 && has_period());
        let growth = self.change.growth() + offset.unwrap_or(0);
        if self.change.accrues() { growth.max(1) } else { growth }
    }

    /// The units that it needs room for under the limit. Caps count all that it asks for.
    #[inline]
    pub(super) fn asked_of_limit(&self, admission: Admission) -> i128 {
        if self.quota().is_some_and(|quota| admission.metering.predates_period(quota)) {
            return 0;
        }
        self.asked(admission) - self.paid_by_packs
    }

    /// Whether a scope that moves to a prepaid customer exceeds the balance only by its past use, which that never pays.
    pub(super) fn is_past_use(&self, cx: Context<'_>, moved: ScopeId) -> bool {
        let (state, place) = (cx.state, (self.scope.id, self.resource));
        let position = state.position(place, cx.now);
        let accrues = state.money.burns().get(&(moved, self.resource)).is_some_and(|it| it.hourly > 0);
        let needed = self.change.held + state.accruing(moved, self.resource, cx.now) + i128::from(accrues);
        state.has(rules::PREPAID_ROOM)
            && (state.is_cost(self.resource) || state.money.has_wallet(place))
            && state.is_customer(self.scope.id)
            && state.has_zero_limit(place)
            && needed <= (position.meter.balance - position.held).max(0)
    }

    /// The units of late use that credits will pay although they have expired since.
    fn paid_by_lapsed(&self, cx: Context<'_>, used_at: LogTime, asked: i128) -> i128 {
        let place = (self.scope.id, self.resource);
        let lapsed = cx.state.money.lapsed(place, used_at).into_iter().map(|(_, units)| units).sum();
        (cx.state.position(place, cx.now).overage() + asked).clamp(0, lapsed)
    }

    #[inline]
    pub(super) fn needs_room(&self, admission: Admission) -> bool {
        admission.is_checked
            && self.asked(admission) > 0
            && (self.depth > 0 || !planted(Bug::AncestorUnchecked))
    }

    /// Whether its total stays within the share of its scope, and its token bucket can count the debt.
    #[inline]
    fn is_within_bounds(&self, cx: Context<'_>, admission: Admission) -> bool {
        if cx.state.width() == Width::Narrow {
            return true;
        }
        let growth = self.change.growth();
        let ahead = growth + self.change.hourly * CENTURY_HOURS;
        // A cost that rises in an unchecked step takes tokens too.
        let may_owe =
            admission.metering.takes_tokens && growth > 0 && (admission.force || !admission.is_checked);
        let debtor = self.quota().filter(|quota| may_owe && quota.is_enforced());
        (!admission.is_checked || cx.state.admits_growth(self.scope, self.resource, ahead))
            && debtor
                .and_then(|quota| quota.tokens_at(cx.now))
                .is_none_or(|tokens| tokens.deficit_after(growth) <= MAX_DEFICIT)
    }

    /// The account after the change; `None` when it cannot be counted exactly.
    pub(super) fn touched(&self, cx: Context<'_>, admission: Admission) -> Option<Touched> {
        let (metering, width) = (admission.metering, cx.state.width());
        let (used, held) = self.counters(cx.state);
        let Change { used: more_used, held: more_held, .. } = self.change;
        let (used_after, held_after) = (used.units() + more_used, held.units() + more_held);
        if used_after.min(held_after) < 0
            || used_after + held_after > width.max_total()
            || !self.is_within_bounds(cx, admission)
        {
            return None;
        }
        let (used_after, held_after) = (used.total(used_after), held.total(held_after));
        let clocks = match self.quota() {
            Some(quota) if quota.policy.has_terms() && quota.may_run_clocks() => {
                let in_period = quota.period_at(metering.at).map(|period| {
                    metering.at_quota(quota).used(&period, more_used + self.change.offset, width)
                });
                quota.clocks_at(width.sum(in_period.unwrap_or(used_after), held_after), metering.at)
            }
            _ => Clocks::default(),
        };
        Some(Touched {
            scope: self.scope.id,
            path: self.scope.path.clone(),
            resource: self.resource,
            name: cx.state.resource(self.resource).name.clone(),
            used: used_after,
            held: held_after,
            sequence: cx
                .state
                .next_sequence(self.scope.id, self.account.map_or(0, |account| account.sequence)),
            used_change: number_of(more_used, used.scale())?,
            held_change: number_of(more_held, held.scale())?,
            clocks,
        })
    }
}

/// An account that is touched without a change of what is counted: by a change of its policy,
/// after which the quota is this one.
pub(crate) fn touched_by_policy(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    quota: Option<&Quota>,
) -> Touched {
    let definition = cx.state.resource(resource);
    let fresh = Account::new(resource, definition.decimals);
    let account = scope.account(resource).unwrap_or(&fresh);
    Touched {
        scope: scope.id,
        path: scope.path.clone(),
        resource,
        name: definition.name.clone(),
        used: account.used,
        held: account.held,
        sequence: cx.state.next_sequence(scope.id, account.sequence),
        used_change: Decimal::ZERO,
        held_change: Decimal::ZERO,
        clocks: quota.map_or_else(Clocks::default, |quota| {
            let used = quota.period_at(cx.now).map_or(account.used, |period| period.used);
            quota.clocks_at(cx.state.width().sum(used, account.held), cx.now)
        }),
    }
}

/// Charges of lines, from the root down, one per (scope, resource) that changes.
pub(crate) fn charges(
    state: &State,
    lines: impl ExactSizeIterator<Item = (ScopeId, ResourceId, Change)>,
) -> Vec<Charge<'_>> {
    let single = lines.len() == 1;
    let mut charges: Vec<Charge<'_>> = Vec::with_capacity(8);
    for (scope, resource, change) in lines.filter(|line| !line.2.is_zero()) {
        let path: SmallVec<&Scope, 8> = state.path_up(scope).collect();
        let from_root = path.iter().rev().enumerate();
        charges.extend(from_root.map(|(depth, scope)| Charge::new(scope, resource, change, depth)));
    }
    if !single {
        add(&mut charges, Vec::new());
    }
    charges
}

pub(super) fn add<'a>(charges: &mut Vec<Charge<'a>>, more: Vec<Charge<'a>>) {
    charges.extend(more);
    merge(charges);
    charges.retain(|charge| !charge.change.is_zero());
}

/// Adds the periods that a reversal frees or leaves alone, former ancestors among them.
pub(super) fn add_offsets<'a>(state: &'a State, charges: &mut Vec<Charge<'a>>, reversal: &Reversal) {
    charges.extend(reversal.offsets.iter().map(|(&(scope, resource), &offset)| {
        Charge::new(
            state.scope(scope),
            resource,
            Change { offset, ..Change::default() },
            state.path_up(scope).count() - 1,
        )
    }));
    merge(charges);
}

/// Adds up what meets at one (scope, resource).
fn merge(charges: &mut Vec<Charge<'_>>) {
    charges.sort_by_key(|charge| (charge.depth, charge.scope.id, charge.resource));
    charges.dedup_by(|next, kept| {
        let same = next.scope.id == kept.scope.id && next.resource == kept.resource;
        if same {
            kept.change.used += next.change.used;
            kept.change.held += next.change.held;
            kept.change.settled += next.change.settled;
            kept.change.hourly += next.change.hourly;
            kept.change.offset += next.change.offset;
        }
        same
    });
}

/// How strictly charges are judged.
#[derive(Clone, Copy)]
pub(crate) struct Admission {
    /// Over the limits if need be.
    pub(crate) force: bool,
    /// The hold that is changed: that it expires gives it no room.
    pub(crate) hold: Option<HoldId>,
    pub(crate) metering: Metering,
    /// Whether limits are looked at. What gives back is not refused for its cost.
    pub(crate) is_checked: bool,

    /// Whether a denial says when there will be room, which takes long.
    pub(crate) explains: bool,
    /// Whether an uncountable cost is capped instead of rejected: only for time.
    pub(crate) caps_cost: bool,
}

impl Admission {
    #[inline]
    pub(crate) fn new(now: LogTime, force: bool) -> Self {
        Self {
            force,
            hold: None,
            metering: Metering::taking(now),
            is_checked: true,

            explains: true,
            caps_cost: false,
        }
    }

    /// Of what nothing can stand against.
    pub(crate) fn unchecked(metering: Metering) -> Self {
        Self { metering, is_checked: false, ..Self::new(metering.at, false) }
    }
}

/// A charge over a ceiling or the warning line.
pub(crate) enum Over {
    Denied(Blocking),
    Granted(Overrun),
}

/// What a charge goes over. `None` also when it cannot be said by how much.
/// An ended grace does not take away the booking of a draw.
pub(super) fn over_limit(
    cx: Context<'_>,
    charge: &Charge<'_>,
    admission: Admission,
    is_drawn: bool,
) -> Option<Over> {
    let quota = charge.quota()?;
    let (used, held) = charge.taken(cx);
    let asked = charge.asked_of_limit(admission);
    let taken = used.units() + held.units() + asked;
    let terms = quota.policy.terms();
    let is_exempt = asked <= 0 && asked < charge.asked(admission);
    if is_exempt || terms.enforcement == Enforcement::Off {
        return None;
    }
    let blocking = |rule, limit| explain::blocking(cx, charge, rule, limit, admission);

    let ceiling = quota.ceiling_in(cx.state, cx.now).map(|mut ceiling| {
        if let Some(used_at) = admission.metering.used_at {
            let lapsed = charge.paid_by_lapsed(cx, used_at, asked);
            ceiling.amount = ceiling.amount.total(ceiling.amount.units() + lapsed);
        }
        ceiling
    });
    if let Some(ceiling) = ceiling.filter(|ceiling| taken > ceiling.amount.units()) {
        let is_promised = is_drawn
            && cx.state.bookings.is_booked((charge.scope.id, charge.resource))
            && quota.effective().is_none_or(|limit| taken <= limit.units());
        if !is_promised {
            return Some(enforced(charge, quota, admission, blocking(ceiling.rule, ceiling.amount)?));
        }
    }
    let soft = quota.lifted(terms.soft?, cx.now);
    let soft = quota.period_at(cx.now).map_or(soft, |period| cx.state.width().sum(soft, period.rolled_over));
    if taken <= soft.units() || terms.enforcement == Enforcement::Shadow {
        return None;
    }
    Some(granted(charge, OverrunReason::Soft, blocking(Rule::SoftLimit, soft)?))
}

pub(super) fn over_caps(
    cx: Context<'_>,
    charge: &Charge<'_>,
    quota: &Quota,
    admission: Admission,
    reversal: Option<&Reversal>,
) -> impl Iterator<Item = Over> {
    // A move brings its holds, and no window's use.
    let asked =
        if admission.metering.spent_at.is_none() { charge.change.held } else { charge.asked(admission) };
    let account = charge.account.filter(|_| quota.policy.terms().enforcement != Enforcement::Off);
    let rooms =
        account.into_iter().flat_map(move |account| cx.state.cap_rooms(charge.scope.id, account, cx.now));
    // A correction makes room only in the window that counted it.
    let rooms = rooms.map(move |(cap, current, room)| {
        let kept = |it| {
            cx.state.kept_by_cap(it, (charge.scope.id, charge.resource), WindowId::of(cap, current), cx.now)
        };
        (cap, current, room, reversal.map_or(asked, |it| charge.change.growth() + kept(it)))
    });
    let short = rooms.enumerate().filter(move |(_, (_, current, room, asked))| {
        *asked > 0.max(*room) && admission.metering.reaches(current.window)
    });
    short.map(move |(index, (cap, current, room, asked))| {
        let reading = CapReading { used: current.used, pending: charge.taken(cx).1, room };
        let cap = CapWindow { index, limit: cap.amount, end: current.window.end };
        over_cap(cx, charge, quota, admission, cap, (reading, charge.counters(cx.state).1), asked)
    })
}

/// The running window of a cap.
pub(super) struct CapWindow {
    /// Among all caps of the quota.
    pub(super) index: usize,
    pub(super) limit: Amount,
    pub(super) end: LogTime,
}

/// `carried` is the amount that the next window begins with.
pub(super) fn over_cap(
    cx: Context<'_>,
    charge: &Charge<'_>,
    quota: &Quota,
    admission: Admission,
    CapWindow { index, limit, end }: CapWindow,
    (reading, carried): (CapReading, Amount),
    asked: i128,
) -> Over {
    // A raise may end with this window.
    let next = quota.increases().and_then(|_| quota.cap_amount_at(index, end)).unwrap_or(limit).units();
    let blocking = Blocking {
        quota: quota_name(cx.state, charge.scope, charge.resource),
        rule: if index < quota.policy.pacing().caps.len() { Rule::Cap } else { Rule::LabelCap },
        limit: limit.number(),
        used: reading.used.number(),
        held: reading.pending.number(),
        requested: limit.total(if charge.change.accrues() { charge.change.growth() } else { asked }).number(),
        shortfall: limit.total(asked - reading.room).number(),
        waiting_can_help: asked <= next.max(limit.units() - reading.used.units()),
        fits_at: (carried.units() + asked <= next).then_some(end),
    };
    enforced(charge, quota, admission, blocking)
}

/// Whether a charge lacks tokens.
pub(crate) fn over_rate(
    cx: Context<'_>,
    charge: &Charge<'_>,
    quota: &Quota,
    admission: Admission,
) -> Option<Over> {
    let (tokens, units) = (quota.tokens_at(cx.now)?, charge.change.growth());
    if units <= 0 || tokens.has(units) || quota.policy.terms().enforcement == Enforcement::Off {
        return None;
    }
    let (requested, available, fits_at) =
        (tokens.burst.clamped(units), tokens.available(), tokens.fits_at(units));
    let blocking = Blocking {
        quota: quota_name(cx.state, charge.scope, charge.resource),
        rule: Rule::Rate,
        limit: tokens.burst.number(),
        used: tokens.burst.saturating_sub(available).number(),
        held: Decimal::ZERO,
        requested: requested.number(),
        shortfall: tokens.missing(units, cx.state.width()).number(),
        waiting_can_help: fits_at.is_some(),
        fits_at,
    };
    Some(enforced(charge, quota, admission, blocking))
}

fn enforced(charge: &Charge<'_>, quota: &Quota, admission: Admission, blocking: Blocking) -> Over {
    match quota.policy.terms().enforcement {
        Enforcement::Shadow => granted(charge, OverrunReason::Shadow, blocking),
        Enforcement::Warn | Enforcement::Off => granted(charge, OverrunReason::Warn, blocking),
        Enforcement::Enforce if admission.force => granted(charge, OverrunReason::Forced, blocking),
        Enforcement::Enforce => Over::Denied(blocking),
    }
}

fn granted(charge: &Charge<'_>, reason: OverrunReason, blocking: Blocking) -> Over {
    Over::Granted(Overrun { scope: charge.scope.id, resource: charge.resource, blocking, reason })
}

/// What grows must not do so under a lock.
pub(crate) fn check_locks(state: &State, charges: &[Charge<'_>]) -> Result<(), Rejection> {
    let mut locks = Vec::new();
    for charge in charges {
        if let Some(lock) = charge.quota().and_then(|quota| quota.lock.as_deref())
            && (charge.change.growth() > 0 || charge.change.accrues())
        {
            locks.push((quota_name(state, charge.scope, charge.resource), lock.clone()));
        }
    }
    if locks.is_empty() { Ok(()) } else { Err(Rejection::Locked(locks)) }
}
