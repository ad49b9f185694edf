//! The standing for one resource.

use quorate_codec::headroom::Headroom;
use quorate_codec::increase::encode_raise;
use quorate_ledger::outcome::Blocking;
use quorate_ledger::query::Probe;
use quorate_ledger::{Amount, Limit, Path, Quota, Rejection, ResourceKind};
use quorate_proto::v1::{self, ConstraintKind, Remedy};

use super::advice::{self, Wait};
use super::constraint;
use crate::service::call::sight::Sight;
use crate::service::read::quota::usage;

/// Fails only for an amount that cannot be counted.
pub(super) fn standing(
    probe: Probe<'_>,
    sight: &Sight,
    may_ask: bool,
    asked: Option<Amount>,
) -> Result<v1::QuotaStanding, Rejection> {
    let Probe { state, resource, .. } = probe;
    let sees = |path: &Path| sight.sees(path.as_str());
    let borrower = Probe { preemptible: true, ..probe };
    let is_shared = state.pool_share(probe.scope, resource).is_some();
    let (available, borrowable) = (probe.most(sees), is_shared.then(|| borrower.most(sees)).flatten());
    let mut standing = v1::QuotaStanding {
        available: available.map(|amount| amount.to_string()),
        borrowable: borrowable.map(|amount| amount.to_string()),
        ..figures(probe, sight)
    };

    let least = Amount::zero(state.resource(resource).decimals).total(1);
    let mut amount = asked.unwrap_or(least);
    let mut refusal = probe.check(amount).err();
    standing.blocked = refusal.is_some();
    if let Some(available) = available.filter(|_| !standing.blocked) {
        amount = available.plus(least);
        refusal = probe.check(amount).err();
    }
    refusal.iter_mut().for_each(|refusal| sight.rejection(refusal));
    let is_futile = matches!(&refusal, Some(Rejection::Denied(all)) if exceeds_pacing(all));
    match refusal {
        Some(Rejection::Denied(mut all)) => {
            // Otherwise the answer would compare a hidden limit with a visible one.
            all.retain(|blocking| standing.blocked || sees(&blocking.quota.scope));
            let can_borrow = if standing.blocked {
                is_shared && borrower.check(amount).is_ok()
            } else {
                borrowable > available
            };
            explain(probe, sight, &all, can_borrow, &mut standing);
        }
        Some(Rejection::Locked(locks)) => {
            standing.binding = locks.iter().map(|(quota, _)| constraint::of_lock(quota)).collect();
        }
        Some(uncountable) if standing.blocked && asked.is_some() => return Err(uncountable),
        _ => {}
    }
    let own = standing.binding.iter().find_map(|it| own_limit(probe, it));
    let open = own.or(state.scope(probe.scope).quota(resource)).and_then(Quota::open_increase);
    standing.open_increase_id = open.map_or(0, |it| it.id);
    if may_ask && !is_futile && own.is_some() && open.is_none() {
        standing.push_remedies(Remedy::Ask);
    }
    standing.advice = advice::of(&standing, asked, wait(probe, sight, amount, &standing.binding), probe.now);
    Ok(standing)
}

/// The parts that need no admission.
fn figures(probe: Probe<'_>, sight: &Sight) -> v1::QuotaStanding {
    let Probe { state, now, resource, .. } = probe;
    let scope = state.scope(probe.scope);
    let view = usage::consumer_quota(state, sight, scope, resource, now);
    let has_hidden_limit =
        |budget| Headroom::of(state, scope, budget, now, |path| sight.sees(path)).hidden_limit;
    let visible = state.path_up(scope.id).filter(|level| sight.sees(level.path.as_str()));
    let guaranteed = scope.parent.and(state.pool_share(scope.id, resource)).map(|share| share.guaranteed);
    let credits =
        scope.quota(resource).and_then(|quota| quota.credits_at(now)).filter(|meter| meter.is_funded);
    let text = |units| Amount::zero(state.resource(resource).decimals).total(units).to_string();
    v1::QuotaStanding {
        resource: view.resource,
        unit: view.unit,
        limit: view.limit,
        used: view.used,
        hidden_limit: view.hidden_limit || probe.budgets().into_iter().any(has_hidden_limit),
        constraints: visible
            .flat_map(|level| constraint::all_at(probe, level, resource))
            .map(|it| it.0)
            .collect(),
        guaranteed: guaranteed.filter(|amount| !amount.is_zero()).map(|amount| amount.to_string()),
        raised: scope.quota(resource).and_then(Quota::approved_increase).and_then(encode_raise),
        credit_balance: credits.map(|meter| text(meter.balance)),
        debt: credits.map(|meter| text(meter.debt + meter.arrears)),
        ..Default::default()
    }
}

/// Adds the binding constraints of a redacted denial, and their remedies.
fn explain(
    probe: Probe<'_>,
    sight: &Sight,
    all: &[Blocking],
    can_borrow: bool,
    standing: &mut v1::QuotaStanding,
) {
    for constraint in all.iter().rev().map(|blocking| constraint::of_blocking(probe, sight, blocking)) {
        if standing.binding.iter().all(|earlier| earlier.description != constraint.description) {
            standing.binding.push(constraint);
        }
    }
    standing.lifts_at_ms = all.iter().try_fold(0, |last, it| Some(it.fits_at?.max(last))).unwrap_or(0);
    let remedies = [
        (Remedy::Wait, !all.is_empty() && all.iter().all(|blocking| blocking.waiting_can_help)),
        (Remedy::Borrow, can_borrow),
        (
            Remedy::TopUp,
            !exceeds_pacing(all) && standing.binding.iter().any(|it| it.kind() == ConstraintKind::Balance),
        ),
    ];
    standing.remedies =
        remedies.into_iter().filter(|(_, helps)| *helps).map(|(remedy, _)| remedy.into()).collect();
}

/// Neither credits nor a raise admit a request that is larger than a whole cap or token bucket.
fn exceeds_pacing(all: &[Blocking]) -> bool {
    all.iter().any(|blocking| blocking.rule.is_pacing() && !blocking.waiting_can_help)
}

/// The quota of a constraint that a raise would lift. An account without an allowance is purely prepaid.
fn own_limit<'a>(Probe { state, scope, .. }: Probe<'a>, constraint: &v1::Constraint) -> Option<&'a Quota> {
    let scope = state.scope(scope);
    let account =
        scope.accounts().iter().find(|it| state.resource(it.resource).name.as_str() == constraint.resource);
    let quota = account.and_then(|it| it.quota.as_ref()).filter(|_| constraint.scope == scope.path.as_str());
    quota.filter(|quota| match (constraint.kind(), quota.policy.limit) {
        _ if quota.active_override().is_some() => false,
        (ConstraintKind::Limit, Limit::Amount(_)) => true,
        (ConstraintKind::Balance, Limit::Amount(allowance)) => !allowance.is_zero(),
        _ => false,
    })
}

fn wait(
    Probe { state, scope, resource, .. }: Probe<'_>,
    sight: &Sight,
    amount: Amount,
    binding: &[v1::Constraint],
) -> Wait {
    let mut teams =
        state.path_up(scope).filter(|level| level.parent.is_some() && sight.sees(level.path.as_str()));
    if state.resource(resource).kind == ResourceKind::Budget {
        Wait::Retry
    } else if binding.iter().all(|it| it.kind() == ConstraintKind::Pool)
        && teams.any(|team| state.pool_share(team.id, resource).is_some_and(|share| share.idle >= amount))
    {
        Wait::Reclaim
    } else {
        Wait::Queue
    }
}
