//! What holds after every entry, whatever was asked.
//!
//! - Events follow each other without a gap, at the log time of their entry, and mean the same
//!   when they were encoded. Folding them gives the rows of the ledger that decided.
//! - A row that changed is told; it means the same when it was encoded.
//! - What is refused, and what already was, changes nothing but the ledger row and its request. Alerts count denials.
//! - What is counted is what live holds take at and below, with their cost, and what was spent of budgets.
//! - Nothing grows under a lock, nor over a limit, a cap or a rate that is enforced unless by force. Only the cost
//!   and the actual use of a hold that is admitted already do.
//! - Credits have spent the payments in the events, and no more than was issued.
//! - What grows counts in the period that runs, takes its tokens, and leaves the room of bookings.
//! - A clock runs exactly while use is over its line; limits fit those above them.
//! - Every rule has reached its scopes, which are few enough for one entry.

use std::collections::BTreeMap;

use ethnum::I256;
use quorate::proto::storage::v1 as storage;
use quorate_codec::batch;
use quorate_codec::block::in_full;
use quorate_codec::event::Position;
use quorate_codec::{event, local, rows, view};
use quorate_ledger::access::Identity;
use quorate_ledger::automation::EntryKey;
use quorate_ledger::command::{Action, Mode, Settlement};
use quorate_ledger::event::AutomationEvent;
use quorate_ledger::event::{Overrun, OverrunReason, Touched};
use quorate_ledger::hold::HoldLine;
use quorate_ledger::query::drift;
use quorate_ledger::state::{Row, RowKey};
use quorate_ledger::tree::Account;
use quorate_ledger::tree::ChildPolicy;
use quorate_ledger::tree::Rule;
use quorate_ledger::tree::{ClockKind, Clocks};
use quorate_ledger::{
    Applied, Body, Cause, Command, Event, Limit, LogTime, Quota, Request, ResourceId, ResourceKind, Scope,
    ScopeId, Stamp, State,
};

use super::exact::Exact;
use super::spent::{Spent, charges};
use super::{booked, pool, queued};
use crate::harness::event_block;

const YEAR_MS: u64 = 365 * 24 * 3_600_000;

/// Follows a ledger as others do: by its events, and by the rows that it says have changed.
pub struct Follower {
    by_events: State,
    by_rows: BTreeMap<RowKey, Row>,
    spent: Spent,
    /// By the credits of each quota.
    paid: BTreeMap<(ScopeId, ResourceId), I256>,
    /// Whether a scheduled or forced change may have left limits that do not nest.
    has_cut: bool,
    /// The framed blocks of the events.
    pub blocks: Vec<Vec<u8>>,
}

impl Follower {
    pub fn of(state: &State) -> Self {
        Self {
            by_events: state.clone(),
            by_rows: state.rows().map(|row| (row.key(), row)).collect(),
            spent: Spent::default(),
            paid: BTreeMap::new(),
            has_cut: false,
            blocks: Vec::new(),
        }
    }

    /// Follows one entry.
    pub fn follow(&mut self, state: &mut State, stamp: Stamp, requests: &[Request], applied: &Applied) {
        let now = stamp.time.max(self.by_events.time());
        let before = self.by_events.revision();
        let had_periods = self.has_period();
        let position = Position::default();
        let commands = batch::commands(requests);
        let bytes = event::write_entry(&applied.events, requests, &commands, position);
        let block: storage::EventBlock = local::message("an event block", &bytes).expect("a block");
        let mut abridged = event::abridged::AbridgedEntry::new(requests.len(), position)
            .at_version(self.by_events.version());
        abridged.add(&applied.events, requests, &commands);
        if let Some(abridged) = abridged.finish() {
            assert_eq!(in_full(&abridged).expect("a block"), bytes, "abridged events come back as others");
            self.blocks.push(bytes);
        }
        assert_eq!(block.events.len(), applied.events.len());
        for (message, event) in block.events.into_iter().zip(&applied.events) {
            let known = self.by_events.resources();
            let decimals = |id: ResourceId| known.get(id.0 as usize).map(|resource| resource.decimals);
            let decoded = event::decode(message, &decimals).expect("what was encoded can be decoded");
            assert_eq!(decoded, *event, "an event means something else when it is read back");
            assert_eq!(decoded.time, now, "an event has the log time of its entry");
            event_block::note(&decoded);
            self.fold(&decoded);
        }
        check_outcomes(state, before, requests, applied);
        for key in state.take_changed() {
            self.take_row(state, key);
        }
        let late = check_clocks(state);
        assert!(late.is_none() || !requests.is_empty(), "a clock was not told that it has ended");
        let left = state.next_deadline().filter(|deadline| *deadline <= now && Some(*deadline) != late);
        // A command, an expiry or a scaled limit can make an accrual due, or run a budget dry: the next entry tells that.
        let expired = applied.events.iter().any(|event| matches!(event.body, Body::Expired { .. }));
        let scaled = applied.events.iter().any(is_scaling);
        let may_accrue =
            state.prices_from(None).next().is_some() && (expired || scaled || !requests.is_empty());
        let has_served = pool::has_pool(state) && applied.events.iter().any(queued::is_scheduled);
        assert!(left.is_none() || may_accrue || has_served, "something due at {left:?} was left");
        queued::check_waiters(state, now);
        assert_eq!(state.next_deadline(), self.by_events.next_deadline(), "a deadline was moved");
        self.check_counters(state);
        let is_forced = requests.iter().any(|request| asks_for_force(&request.command));
        let may_cut = |event: &Event| matches!(event.body, Body::QuotaSet { scheduled, .. } if is_forced || scheduled.is_some());
        self.has_cut |= state.version() >= 14 && applied.events.iter().any(may_cut);
        self.has_cut |= state.version() >= 14 && applied.events.iter().any(drops_limit) && had_periods;
        if !self.has_cut {
            check_places(state);
        }
        assert!(!scopes(state).any(|scope| state.is_rule_pending(scope)), "a rule has not reached a scope");
    }

    fn has_period(&self) -> bool {
        accounts(&self.by_events)
            .filter_map(|(_, account)| account.quota.as_ref())
            .any(|quota| quota.policy.timing().period.is_some())
    }

    /// Folds an event, and looks at what it changed.
    fn fold(&mut self, event: &Event) {
        assert_eq!(event.revision, self.by_events.revision() + 1, "revisions have no gap");
        queued::check_event(&self.by_events, event);
        let mut grown = Vec::new();
        for touched in &event.touched {
            let row = self.by_events.row(RowKey::Account(touched.scope, touched.resource));
            let before = row.and_then(|row| match row {
                Row::Account(_, account) => Some(account),
                _ => None,
            });
            let sequence = before.as_ref().map_or(0, |account| account.sequence);
            assert_eq!(touched.sequence, self.by_events.floors_at(touched.scope).next_sequence(sequence));
            check_touched(event, touched, before.as_ref());
            if takes_more(&self.by_events, event, touched) {
                assert!(
                    matches!(event.cause, Cause::Request { .. }) || queued::is_grant(event),
                    "time takes something: {event:?}"
                );
                grown.extend(before.map(|account| (touched, account)));
            }
        }
        for (touched, before) in &grown {
            check_limit(&self.by_events, event, touched, before);
        }
        let hold = hold_of(event);
        let lines = |state: &State| -> Vec<HoldLine> {
            let hold = hold.and_then(|hold| state.live_hold(hold));
            hold.map_or_else(Vec::new, |hold| hold.lines.to_vec())
        };
        let before = lines(&self.by_events);
        self.spent.inherit(&self.by_events, event);
        self.by_events.evolve(event);
        self.spent.follow(&self.by_events, event, &before, &lines(&self.by_events));
        grown.iter().for_each(|(touched, before)| check_meter(&self.by_events, event, touched, before));
        for payment in &event.details.payments {
            *self.paid.entry((payment.scope, payment.resource)).or_default() += payment.amount.exact();
        }
        booked::check(&self.by_events, event);
        let changes_nothing = matches!(event.body, Body::Rejected { .. } | Body::Unchanged { .. });
        for key in self.by_events.take_changed() {
            let is_account_of_the_request = matches!(key, RowKey::Ledger | RowKey::Request(_));
            let counts_a_denial = matches!(
                (&event.body, key),
                (Body::Rejected { .. }, RowKey::Automation(EntryKey::Condition(_)))
            );
            let opens_a_minute = key == RowKey::Globals
                && matches!(self.by_events.row(key), Some(Row::Globals(globals))
                    if globals.recent_minutes.values().last() == Some(&event.revision));
            assert!(
                !changes_nothing || is_account_of_the_request || opens_a_minute || counts_a_denial,
                "{:?} changes {key:?}",
                event.body
            );
        }
    }

    fn take_row(&mut self, state: &State, key: RowKey) {
        let row = state.row(key);
        assert_eq!(row, self.by_events.row(key), "folding the events gives another row");
        let Some(row) = row else {
            self.by_rows.remove(&key);
            return;
        };
        let known = state.resources();
        let decimals = |id: ResourceId| known.get(id.0 as usize).map(|resource| resource.decimals);
        let decoded =
            rows::decode(&rows::encode([&row]), &decimals).expect("what was encoded can be decoded");
        assert_eq!(decoded, std::slice::from_ref(&row), "a row means something else when it is read back");
        self.by_rows.insert(key, row);
    }

    fn check_counters(&self, state: &State) {
        let mut taken: BTreeMap<(ScopeId, ResourceId), (I256, I256)> = BTreeMap::new();
        let mut count = |scope: ScopeId, resource: ResourceId, held: I256, used: I256| {
            for scope in state.path_up(scope) {
                let sum = taken.entry((scope.id, resource)).or_default();
                *sum = (sum.0 + held, sum.1 + used);
            }
        };
        for hold in state.live_holds_from(0) {
            for line in &hold.lines {
                let is_budget = state.resource(line.resource).kind == ResourceKind::Budget;
                let used = if is_budget { I256::ZERO } else { line.used.exact() };
                count(line.scope, line.resource, line.held.exact(), used);
            }
            let costs = state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines);
            for line in costs.filter(|line| !line.held.is_zero()) {
                count(line.key.scope, line.key.budget, line.held.exact(), I256::ZERO);
            }
        }
        for ((scope, resource), spent) in &self.spent.0 {
            if *spent != 0 {
                count(*scope, *resource, I256::ZERO, *spent);
            }
        }
        for (scope, account) in accounts(state) {
            let (held, used) = taken.remove(&(scope.id, account.resource)).unwrap_or_default();
            assert_eq!(account.held.exact(), held, "held at {}", scope.path);
            assert_eq!(account.used.exact(), used, "used at {}", scope.path);
            let credits = state.credits(scope.id, account.resource);
            let spent: I256 = credits.iter().map(|credit| account.used.total(credit.spent).exact()).sum();
            assert_eq!(
                spent,
                self.paid.get(&(scope.id, account.resource)).copied().unwrap_or_default(),
                "paid at {}",
                scope.path
            );
            assert!(credits.iter().all(|credit| credit.unspent() >= 0), "overdrawn: {credits:?}");
        }
        assert!(taken.is_empty(), "a hold takes what no scope has counted: {taken:?}");
    }

    /// In the end all see the same ledger, and whatever readers ask of it can be answered.
    pub fn check_all(&self, state: &State) {
        assert!(state.rows().eq(self.by_events.rows()), "folding the events gives another state");
        assert!(state.rows().eq(self.by_rows.values().cloned()), "a row changed that was not told");
        let loaded = State::from_rows(state.rows()).expect("the rows of a state make a state");
        assert!(state.rows().eq(loaded.rows()), "loading the rows gives another state");
        assert_eq!(state.next_deadline(), loaded.next_deadline(), "loading the rows moves a deadline");
        for (scope, account) in accounts(state) {
            view::quota(state, scope, account.resource);
            view::quota_at(state, scope, account.resource, state.time() + YEAR_MS);
            let holders = state.largest_holders(&[(scope.id, account.resource)], 3);
            holders.iter().flatten().for_each(|holder| drop(view::holder(state, holder)));
        }
        for scope in scopes(state) {
            view::scope(scope);
            drift(state, scope.id).iter().for_each(|found| drop(view::drift(state, found)));
        }
        state.live_holds_from(0).for_each(|hold| drop(view::live_hold(state, hold)));
        state.bookings_from(0).for_each(|booking| drop(view::booking(state, booking)));
        for (key, steps) in state.prices_from(None) {
            steps.iter().for_each(|step| drop(view::price(state, key, step, false)));
        }
        state.templates().for_each(|template| drop(view::template(state, template)));
    }
}

fn scopes(state: &State) -> impl Iterator<Item = &Scope> {
    state.trees().flat_map(|root| state.subtree(root.id))
}

fn accounts(state: &State) -> impl Iterator<Item = (&Scope, &Account)> {
    scopes(state).flat_map(|scope| scope.accounts().iter().map(move |account| (scope, account)))
}

/// The limits around it become neighbours, and were never compared if it had another period.
fn drops_limit(event: &Event) -> bool {
    match &event.body {
        Body::QuotaSet { policy, .. } => policy.limit == Limit::Inherit,
        body => matches!(body, Body::QuotaDeleted { .. }),
    }
}

/// Whether it is a change of an autoscaled quota that nobody asked for.
fn is_scaling(event: &Event) -> bool {
    matches!((&event.cause, &event.body), (Cause::Time, Body::QuotaSet { policy, .. }) if policy.autoscale().is_some())
}

/// Whether autoscaling or an alert made it.
pub fn is_scaling_or_crossing(event: &Event) -> bool {
    let Body::Automation(body) = &event.body else { return is_scaling(event) };
    matches!(
        **body,
        AutomationEvent::LimitScaled(_)
            | AutomationEvent::AlertFired(_)
            | AutomationEvent::AlertResolved(_)
            | AutomationEvent::AlertChecked(_)
    )
}

/// The hold that an event is about.
fn hold_of(event: &Event) -> Option<u64> {
    match &event.body {
        Body::Reserved(reserved) => Some(reserved.hold),
        Body::Consumed(spend) => spend.hold,
        Body::Committed { hold, .. }
        | Body::Accrued { hold, .. }
        | Body::Released { hold, .. }
        | Body::Expired { hold, .. }
        | Body::Renewed { hold, .. }
        | Body::LeaseReported { hold, .. }
        | Body::Resized { hold, .. } => Some(*hold),
        _ => None,
    }
}

/// What each client is told is what happened, and is remembered.
fn check_outcomes(state: &State, before: u64, requests: &[Request], applied: &Applied) {
    assert_eq!(applied.outcomes.len(), requests.len(), "every request is answered");
    for (request, outcome) in requests.iter().zip(&applied.outcomes) {
        let of_request =
            |event: &&Event| matches!(&event.cause, Cause::Request { id, .. } if *id == request.id);
        let last = applied.events.iter().rfind(of_request);
        let decided = state.decided(request.id);
        if Identity::of(&request.actor).1.principal.is_empty() {
            let is_refused = last.is_none() && outcome.verdict.is_err();
            assert!(decided.is_some() || is_refused, "a decided request is remembered");
        } else {
            assert!(
                decided.is_none(),
                "the request of a principal is remembered under an id that others have"
            );
        }
        if let Some(decided) = decided.filter(|decided| decided.fingerprint == request.fingerprint) {
            let is_forced =
                |event: &Event| event.touched.iter().any(|touched| forced_over(event, touched).count() > 0);
            let forces = applied.events.iter().filter(of_request).any(is_forced);
            assert!(!forces || asks_for_force(&request.command), "force was not asked for: {request:?}");
            assert_eq!(outcome.verdict, decided.verdict, "a repeat is told something else");
            assert_eq!(outcome.revision, decided.revision);
            assert_eq!(outcome.replayed, outcome.revision <= before, "a repeat is not told as one");
        }
        if let Some(event) = last.filter(|event| event.part.is_none() && !outcome.replayed) {
            assert_eq!((event.revision, event.verdict()), (outcome.revision, outcome.verdict.clone()));
        }
    }
}

fn asks_for_force(command: &Command) -> bool {
    command.parts().iter().any(|part| match &part.action {
        Action::Reserve(reserve) => reserve.mode == Mode::Force,
        Action::Consume(consume) => consume.force,
        Action::MoveScope(moved) => moved.force,
        Action::Settle(_, Settlement::Actual(_)) => true,
        _ => part.force,
    })
}

/// What an event says of an account follows from the account before it.
fn check_touched(event: &Event, touched: &Touched, before: Option<&Account>) {
    let number = |before: Option<I256>| before.unwrap_or_default();
    let used = number(before.map(|account| account.used.exact()));
    let held = number(before.map(|account| account.held.exact()));
    assert_eq!(touched.used.exact() - used, touched.used_change.exact(), "used at {}", touched.path);
    assert_eq!(touched.held.exact() - held, touched.held_change.exact(), "held at {}", touched.path);
    let quota = before.and_then(|account| account.quota.as_ref());
    let clocks = quota.map(|quota| quota.clocks_now(event.time)).unwrap_or_default();
    for (before, after) in [(clocks.grace, touched.clocks.grace), (clocks.burst, touched.clocks.burst)] {
        let goes_on = before.zip(after).is_none_or(|(before, after)| before.since == after.since);
        assert!(goes_on, "a clock that runs began at another time: {event:?}");
    }
}

/// Whether an account grows, and not by the cost of a hold that is live before the event.
fn takes_more(before: &State, event: &Event, touched: &Touched) -> bool {
    let is_cost = hold_of(event).filter(|hold| before.live_hold(*hold).is_some()).is_some_and(|hold| {
        let after = event.details.cost.as_ref().and_then(|cost| cost.billing.as_ref());
        let billed = before.billing(hold).into_iter().chain(after).flat_map(|billing| &billing.lines);
        let mut keys = billed.map(|line| line.key).chain(charges(event).iter().map(|charge| charge.key));
        keys.any(|key| key.budget == touched.resource && before.is_within(key.scope, touched.scope))
    });
    touched.used_change.exact() + touched.held_change.exact() > I256::ZERO && !is_cost
}

/// An account that grows has room, before the event is folded.
fn check_limit(state: &State, event: &Event, touched: &Touched, before: &Account) {
    let Some(quota) = before.quota.as_ref() else {
        return;
    };
    let is_actual = event.details.actual_of.is_some();
    assert!(quota.lock.is_none() || is_actual, "something grows under a lock: {event:?}");
    let standing = state.standing(touched.scope, before, event.time);
    let moves_no_use = is_move(event) && standing.period.is_some();
    let growth =
        touched.held_change.exact() + if moves_no_use { I256::ZERO } else { touched.used_change.exact() };
    let taken = standing.taken().exact() + growth;
    let over = quota.ceiling_in(state, event.time).is_some_and(|ceiling| taken > ceiling.amount.exact());
    // An ended grace does not take away what is booked.
    let draws = event.details.booking.is_some()
        || hold_of(event).is_some_and(|hold| state.booking_of(hold).is_some());
    let is_promised = draws && quota.effective().is_none_or(|limit| taken <= limit.exact());
    if over && growth > I256::ZERO && quota.is_enforced() && !is_promised {
        let mut rules = forced_over(event, touched);
        assert!(
            rules.any(|rule| !matches!(rule, Rule::Rate | Rule::Booked | Rule::Cap)),
            "over a limit: {event:?}"
        );
    }
    let pending = taken - standing.used.exact();
    let is_over_cap =
        quota.caps_at(event.time).any(|(cap, window)| window.used.exact() + pending > cap.amount.exact());
    if is_over_cap && quota.is_enforced() && !is_move(event) {
        assert!(forced_over(event, touched).any(|rule| rule == Rule::Cap), "over a cap: {event:?}");
    }
}

/// An account that has grown counts that in its period and in its bucket, after the event is folded.
fn check_meter(state: &State, event: &Event, touched: &Touched, before: &Account) {
    let Some((before, after)) = before.quota.as_ref().zip(state.scope(touched.scope).quota(touched.resource))
    else {
        return;
    };
    let counted = |change: I256| if is_move(event) { I256::ZERO } else { change };
    // A resize may also correct a spend that another period counted.
    let may_correct = state.version() >= 14 && matches!(event.body, Body::Resized { .. });
    if touched.used_change.exact() >= I256::ZERO && !may_correct {
        let used = |quota: &Quota| quota.period_at(event.time).map(|period| period.used.exact());
        let expected = used(before).map(|used| used + counted(touched.used_change.exact()));
        assert_eq!(used(after), expected, "used in the period at {}: {event:?}", touched.path);
    }
    let tokens = |quota: &Quota| quota.tokens_at(event.time).map(|tokens| tokens.available().exact());
    let Some(had) = tokens(before) else {
        return;
    };
    let growth = counted(touched.used_change.exact() + touched.held_change.exact());
    let left = match (growth <= had, before.is_enforced()) {
        (true, _) => had - growth,
        (false, false) => had,
        (false, true) => {
            assert!(forced_over(event, touched).any(|rule| rule == Rule::Rate), "over a rate: {event:?}");
            I256::ZERO
        }
    };
    assert_eq!(tokens(after), Some(left), "tokens at {}: {event:?}", touched.path);
}

fn is_move(event: &Event) -> bool {
    matches!(event.body, Body::ScopeMoved { .. })
}

/// The rules of an account that an event went over by force.
fn forced_over<'a>(event: &'a Event, touched: &'a Touched) -> impl Iterator<Item = Rule> + 'a {
    let overruns: &[Overrun] = match &event.body {
        Body::Reserved(reserved) if reserved.forced => &reserved.overruns,
        Body::Consumed(spend) => &spend.overruns,
        Body::Committed { overruns, .. } | Body::ScopeMoved { forced: true, overruns, .. } => overruns,
        _ => &[],
    };
    let is_here = |overrun: &&Overrun| {
        (overrun.scope, overrun.resource) == (touched.scope, touched.resource)
            && overrun.reason == OverrunReason::Forced
    };
    overruns.iter().filter(is_here).map(|overrun| overrun.blocking.rule)
}

/// A clock runs exactly while use is over its line, and has ended exactly when its time is up. Only one that was given
/// less time than has passed ends with the next entry: gives when the first of those should have.
fn check_clocks(state: &State) -> Option<LogTime> {
    let mut late = None;
    for (scope, account) in accounts(state) {
        let Some(quota) = account.quota.as_ref() else {
            continue;
        };
        // The clocks are those of the period that is stored, and stop with it.
        let period = quota.meter().period;
        if period.is_some_and(|period| period.end <= state.time()) {
            assert_eq!(quota.clocks_now(state.time()), Clocks::default(), "clocks at {}", scope.path);
            continue;
        }
        let taken = period.map_or(account.taken().exact(), |period| {
            (period.used.exact() + account.held.exact() - period.rolled_over.exact()).max(I256::ZERO)
        });
        let (terms, clocks) = (quota.policy.terms(), quota.clocks());
        let runs = quota.active_override().is_none();
        let grace = terms.soft.filter(|_| runs && terms.grace_ms.is_some());
        let burst =
            quota.effective().filter(|_| runs && terms.burst.is_some() && terms.max_burst_ms.is_some());
        let both = [(grace, clocks.grace, ClockKind::Grace), (burst, clocks.burst, ClockKind::Burst)];
        for (line, clock, kind) in both {
            let over = line.is_some_and(|line| taken > line.exact());
            assert_eq!(clock.is_some(), over, "{kind:?} at {}", scope.path);
            if let (Some(clock), Some(end)) = (clock, quota.ends(kind)) {
                let is_over = state.time() >= end;
                assert!(is_over || !clock.ended, "{kind:?} at {} ended early", scope.path);
                if is_over && !clock.ended {
                    late = Some(late.map_or(end, |late: LogTime| late.min(end)));
                }
            }
        }
    }
    late
}

/// Limits of policies fit those above them as their tree says.
fn check_places(state: &State) {
    for root in state.trees() {
        let policy = state.rules(root.id).child_policy;
        if policy == ChildPolicy::Unchecked {
            continue;
        }
        let mut promised: BTreeMap<(ScopeId, ResourceId), I256> = BTreeMap::new();
        for scope in state.subtree(root.id) {
            for account in scope.accounts() {
                let Some(quota) = account.quota.as_ref() else {
                    continue;
                };
                let above = state
                    .path_up(scope.id)
                    .skip(1)
                    .find_map(|above| Some((above, above.quota(account.resource)?.policy.effective()?)));
                let Some((above, most)) = above else {
                    continue;
                };
                // From version 17 a limit from a rule may exceed the one above, which binds anyway.
                if state.version() >= 17
                    && policy != ChildPolicy::SumWithinParent
                    && state.assignment(scope.id).is_some()
                {
                    continue;
                }
                let place = format!("{} below {}", scope.path, above.path);
                assert!(quota.policy.limit != Limit::Unlimited, "no limit at {place}");
                let period = |scope: &Scope| scope.quota(account.resource)?.policy.timing().period;
                if let Some(limit) = quota
                    .policy
                    .effective()
                    .filter(|_| state.version() < 14 || period(scope) == period(above))
                {
                    assert!(limit <= most, "{limit} of {most} at {place}");
                    let sum = promised.entry((above.id, account.resource)).or_default();
                    *sum += limit.exact();
                    let fits = policy != ChildPolicy::SumWithinParent || *sum <= most.exact();
                    assert!(fits, "{sum} of {most} are promised by {}", above.path);
                }
            }
        }
    }
}
