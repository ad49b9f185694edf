//! Deciding: reads the state, changes nothing, reports everything that is wrong.
//!
//! [`command`] leads to the rule of each action, and every rule that changes a counter goes through `admission`. The
//! steps of each stand in the order of precedence that [`Rejection`] documents.

pub(crate) mod access;
mod actual;
pub(crate) mod admission;
pub(crate) mod automation;
pub(crate) mod conditional;
pub(crate) mod credit;
pub(crate) mod decimals;
mod invoice;
mod lease;
pub(crate) mod legacy;
pub(crate) mod lines;
pub(crate) mod overdraft;
pub(crate) mod permit;
pub(crate) mod pool;
mod prepaid;
pub(crate) mod price;
pub(crate) mod probe;
pub(crate) mod quota;
mod refund;
mod reported;
pub(crate) mod reserve;
mod settings;
pub(crate) mod settle;
mod spend;
pub(crate) mod template;
pub(crate) mod tree;

use std::sync::{Arc, LazyLock};

use self::admission::bill;
use self::automation::idle;
use self::lines::hold_named;
use self::pool::{booked, booking, queue};
use self::quota::{guarantee, increase, schedule, transfer};
use self::settings::{compact, record_operation, upgrade};
use crate::command::{Action, Command};
use crate::state::Due;
use crate::{Body, Decision, LogTime, Name, Path, QuotaName, Rejection, ResourceId, Scope, State};

/// What a decision is made from.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) state: &'a State,
    pub(super) now: LogTime,
    /// Who asks; "" for time.
    pub(super) actor: &'a Arc<str>,
    /// The actor with its principal.
    pub(super) signed: &'a Arc<str>,
    /// Whether how limits nest is looked at later, when several have been changed.
    pub(super) places_later: bool,
    /// Whether limits and bookings give way.
    pub(super) force: bool,
}

impl<'a> Context<'a> {
    /// Without an actor, as for time.
    pub(super) fn new(state: &'a State, now: LogTime) -> Self {
        static NOBODY: LazyLock<Arc<str>> = LazyLock::new(Arc::default);
        Self { state, now, actor: &NOBODY, signed: &NOBODY, places_later: false, force: false }
    }
}

pub(super) type Decided = Result<Decision, Rejection>;

/// Bookings and guarantees are guarded here, so that no way to lower a limit can forget them.
#[inline]
pub(super) fn command(cx: Context<'_>, command: &Command) -> Decided {
    let cx = Context { force: cx.force || command.force, ..cx };
    if let Some(condition) = &command.if_unchanged {
        conditional::check(cx, condition, &command.action)?;
    }
    if matches!(command.action, Action::Reserve(_) | Action::Settle(..) | Action::Consume(_)) {
        return unguarded(cx, &command.action);
    }
    let decision = unguarded(cx, &command.action)?;
    if !cx.places_later {
        let is_forced = cx.force || matches!(decision.body, Body::ScopeMoved { forced: true, .. });
        guarantee::guard(cx, &decision.body, is_forced)?;
    }
    booked::guard(cx, decision)
}

pub(super) fn unguarded(cx: Context<'_>, action: &Action) -> Decided {
    match action {
        Action::Reserve(it) => queue::reserve_or_wait(cx, it),
        Action::Settle(hold, it) => settle::settle(cx, hold_named(cx.state, hold, cx.now)?, it),
        Action::CreateScope(it) => tree::create(cx, it),
        Action::UpdateScope(it) => tree::update(cx, it),
        Action::MoveScope(it) => tree::relocate(cx, it),
        Action::DeleteScope(it) => tree::delete(cx, it),
        Action::DeleteIdleScope(it) => idle::delete_idle(cx, it),
        Action::RegisterResource(it) => tree::register_resource(cx, it),
        Action::UpdateResource(it) => decimals::update_resource(cx, it),
        Action::DeleteResource(it) => tree::delete_resource(cx, it),
        Action::SetQuota(it) => quota::set(cx, it),
        Action::AdjustQuota(it) => quota::adjust(cx, it),
        Action::DeleteQuota(it) => quota::delete(cx, it),
        Action::LockQuota(it) => quota::lock(cx, it),
        Action::UnlockQuota(it) => quota::unlock(cx, it),
        Action::OverrideQuota(it) => schedule::replace(cx, it),
        Action::CancelSchedule(it) => schedule::cancel(cx, it),
        Action::TransferQuota(it) => transfer::transfer(cx, it),
        Action::AskIncrease(it) => increase::ask(cx, it),
        Action::ApproveIncrease(it) => increase::approve(cx, it),
        Action::DenyIncrease(it) => increase::deny(cx, it),
        Action::WithdrawIncrease(id) => increase::withdraw(cx, *id),
        Action::PutTemplate(it) => template::put(cx, it),
        Action::Consume(it) => spend::consume(cx, it),
        Action::Refund(it) => refund::refund(cx, it),
        Action::EnableInvoices(it) => invoice::enable(cx, it),
        Action::DisableInvoices(it) => invoice::disable(cx, it),
        Action::CloseInvoices(it) => invoice::close(cx, it),
        Action::AmendCredit(it) => credit::amend(cx, it),
        Action::AddCredit(it) => credit::add(cx, it, false),
        Action::AddDiscount(it) => credit::add(cx, it, true),
        Action::VoidCredit(it) => credit::void(cx, it),
        Action::ResetQuota(it) => spend::reset(cx, it),
        Action::CountDenials(it) => spend::count_denials(cx, it),
        Action::SetPrice(it) => price::set(cx, it),
        Action::CreateBooking(it) => booking::create(cx, it),
        Action::CancelBooking(it) => booking::cancel(cx, it),
        Action::CompactEvents(it) => compact(cx, it),
        Action::UpgradeCluster(it) => upgrade(cx, it),
        Action::UpdateClusterSettings(it) => settings::update(cx, it),
        Action::RecordOperation(it) => record_operation(cx, it),
        Action::Access(it) => access::decide(cx, it),
        Action::Automation(it) => automation::decide(cx, it),
        // The key is remembered as that of any command.
        Action::ClaimKey(_) => Ok(unchanged("ClaimKey", 0)),
        Action::Batch(_)
        | Action::ApplyPlan(_)
        | Action::ApplyTemplate(_)
        | Action::Reclaim(_)
        | Action::ExtendBooking(_) => {
            unreachable!("`bulk` takes it apart first")
        }
    }
}

/// What happens on a quota or a transfer, since its time has come. Only an uncountable cost fails, unless forced.
pub(super) fn due(cx: Context<'_>, due: Due) -> Decided {
    let timely = Context { now: cx.state.effective_time(cx.now), ..cx };
    match due {
        Due::Quota(scope, resource) => Ok(schedule::due(timely, scope, resource)),
        Due::Billing(hold) => bill::due(cx, hold),
        Due::Credit(scope, resource, number) => Ok(credit::due(timely, scope, resource, number)),
        Due::Booking(id) => Ok(booking::due(cx, id)),
        Due::Exhaustion(scope, budget) => Ok(bill::exhaust(cx, scope, budget)),
        Due::Transfer(id) => transfer::back(timely, id, None),
    }
}

/// What a command that is not carried out leaves behind.
pub(super) fn rejected(command: &'static str, rejection: Rejection) -> Decision {
    Decision::plain(Body::Rejected { command: Arc::from(command), rejection: Box::new(rejection) })
}

/// What a command leaves behind that asked for what already was.
pub(super) fn unchanged(command: &'static str, version: u64) -> Decision {
    Decision::plain(Body::Unchanged { command: Arc::from(command), version })
}

/// The scope and resource a policy command names.
fn find<'a>(state: &'a State, scope: &Path, resource: &Name) -> Result<(&'a Scope, ResourceId), Rejection> {
    let scope = state.scope_at(scope).ok_or_else(|| Rejection::UnknownScopes(vec![scope.clone()]))?;
    let resource =
        state.resource_id(resource).ok_or_else(|| Rejection::UnknownResources(vec![resource.clone()]))?;
    Ok((scope, resource))
}

pub(super) fn quota_name(state: &State, scope: &Scope, resource: ResourceId) -> QuotaName {
    QuotaName { scope: scope.path.clone(), resource: state.resource(resource).name.clone() }
}
