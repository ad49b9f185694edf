//! The standing for one resource.

use quorate_codec::headroom::Headroom;
use quorate_codec::increase::encode_raise;
use quorate_ledger::query::Probe;
use quorate_ledger::{Amount, Path, Quota, Rejection, ResourceKind};
use quorate_proto::v1::{self, ConstraintKind};

use super::advice::{self, Wait};
use super::constraint;
use super::remedies::{self, Asker};
use crate::service::call::sight::Sight;
use crate::service::read::quota::usage;

/// Fails only for an amount that cannot be counted.
pub(super) fn standing(
    probe: Probe<'_>,
    asker @ Asker { sight, may_check, .. }: Asker<'_>,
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
    let mut is_less = false;
    if let Some(available) = available.filter(|_| !standing.blocked) {
        // A hidden obstacle may bind first, and raising a visible limit would not get past it.
        is_less =
            may_check && standing.hidden_limit && matches!(probe.check(available), Err(Rejection::Denied(_)));
        amount = if is_less { available } else { available.plus(least) };
        refusal = probe.check(amount).err();
    }
    if let Some(refusal) = &mut refusal {
        state.assume_renewals(refusal, probe.now);
        sight.rejection(refusal);
    }
    match refusal {
        Some(Rejection::Denied(mut all)) => {
            // Only a caller who could learn it from a dry run may compare a hidden limit with a visible one.
            let names_hidden = standing.blocked || may_check;
            all.retain(|blocking| names_hidden || sees(&blocking.quota.scope));
            let can_borrow = if names_hidden {
                is_shared && borrower.check(amount).is_ok()
            } else {
                borrowable > available
            };
            remedies::explain(probe, asker, (&all, amount), can_borrow, &mut standing);
        }
        Some(Rejection::Locked(locks)) => {
            standing.binding = locks.iter().map(|(quota, _)| constraint::of_lock(quota)).collect();
        }
        Some(uncountable) if standing.blocked && asked.is_some() => return Err(uncountable),
        _ => {}
    }
    let wait = wait(probe, asker, amount, &standing.binding);
    if standing.remedies().any(|remedy| remedy == v1::Remedy::Wait) {
        standing.can_queue = matches!(wait, Wait::Queue | Wait::Reclaim);
        standing.reclaims = matches!(wait, Wait::Reclaim);
    }
    standing.advice = advice::of(&standing, asked, is_less, wait, probe.now);
    let is_booked = |it: &v1::Constraint| it.rule() == v1::Rule::Guaranteed && probe.has_booked(&it.scope);
    if standing.binding.iter().any(is_booked) {
        standing.advice +=
            " Your bookings count against your guarantee, so a job that ends before them may fit.";
    }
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
        open_increase_id: scope.quota(resource).and_then(Quota::open_increase).map_or(0, |it| it.id),
        unknown_cost: probe.unknown_cost().is_some(),
        max_run_ms: probe.max_run_ms().unwrap_or(0),
        credit_balance: credits.map(|meter| text(meter.balance)),
        debt: credits.map(|meter| text(meter.debt + meter.arrears)),
        ..Default::default()
    }
}

fn wait(
    Probe { state, scope, resource, .. }: Probe<'_>,
    Asker { sight, has_waited, .. }: Asker<'_>,
    amount: Amount,
    binding: &[v1::Constraint],
) -> Wait {
    let mut teams =
        state.path_up(scope).filter(|level| level.parent.is_some() && sight.sees(level.path.as_str()));
    if state.resource(resource).kind == ResourceKind::Budget {
        Wait::Retry
    } else if has_waited {
        Wait::Longer
    } else if binding.iter().all(|it| it.kind() == ConstraintKind::Pool && it.rule() != v1::Rule::Guaranteed)
        && teams.any(|team| state.pool_share(team.id, resource).is_some_and(|share| share.idle >= amount))
    {
        Wait::Reclaim
    } else {
        Wait::Queue
    }
}
