//! Random commands about cost, and their messages.

use quorate_codec::command::Message;
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::oracle::{Ask, Lines, Oracle};
use super::tariff::{COST, CPUS, GPU_HOURS, Price, decimals, is_budget};
use super::{TICK, time_of};
use crate::over_time::run::{GPUS, Run, SCOPES};

/// Up to `most` whole units: a round amount, which meets limits exactly, or one with every decimal, which is rounded.
pub fn amount(run: &mut Run, resource: &str, most: u64) -> u64 {
    let unit = 10u64.pow(decimals(resource));
    if run.is(2) { run.upto(most) * unit } else { run.upto(most * unit) }
}

/// `None` when there is nothing to do it to.
pub fn ask(run: &mut Run, oracle: &Oracle) -> Option<Ask> {
    let (now, scope, ttl, force) = (oracle.now, run.pick(&SCOPES), run.upto(14), run.is(8));
    let place = (scope, if run.is(5) { COST } else { GPU_HOURS });
    let held = || oracle.holds.iter().filter(|(_, hold)| !hold.committed);
    Some(match run.upto(32) {
        1..=4 => {
            let charge = run.pick(&[(GPUS, COST), (CPUS, COST), (GPUS, GPU_HOURS), (GPU_HOURS, COST)]);
            let amount = match run.upto(6) {
                1 => None,
                2 => Some(0),
                _ => Some(amount(run, charge.1, 2)),
            };
            let from = if run.is(2) { now + run.upto(10) } else { now - u64::from(run.is(8)).min(now) };
            Ask::Price(Price { charge, scope: if run.is(3) { "" } else { scope }, from, amount })
        }
        5..=7 => {
            let quota = *run.any(oracle.quotas.keys())?;
            let room = if run.is(8) { 0 } else { amount(run, quota.1, 40) };
            Ask::Limit { quota, limit: oracle.figures(quota).taken() + room }
        }
        8 => match oracle.quotas.iter().find(|(_, quota)| quota.locked) {
            Some((quota, _)) => Ask::Lock { quota: *quota, locked: false },
            None => Ask::Lock { quota: *run.any(oracle.quotas.keys()).filter(|_| run.is(3))?, locked: true },
        },
        9..=11 => Ask::Consume { place, amount: amount(run, place.1, 5), force },
        // From version 14 on, refunds follow the journal of `ledger/journal.rs`.
        12 | 13 if run.state.version() >= 14 => {
            Ask::StartCost { hold: *run.any(oracle.holds.iter().filter(|(_, hold)| hold.defer_cost))?.0 }
        }
        12 | 13 => {
            let spent_at = run.is(2).then(|| now.saturating_sub(run.upto(12)));
            Ask::Refund { place, amount: amount(run, place.1, 8), spent_at }
        }
        14..=20 => {
            let resources = [(); 2].map(|()| run.pick(&[GPUS, CPUS, GPU_HOURS]));
            let lines = resources.into_iter().map(|resource| (resource, amount(run, resource, 4))).collect();
            let commit = run.is(8);
            let defer_cost = run.state.version() >= 14 && run.is(3);
            Ask::Reserve {
                scope,
                lines,
                ttl: (!commit && !run.is(4)).then_some(ttl),
                commit,
                defer_cost,
                force,
            }
        }
        21..=24 => {
            let (id, hold) = run.any(held())?;
            let mut lines = Lines::new();
            for resource in hold.lines.keys() {
                if !run.is(3) {
                    lines.insert(resource, amount(run, resource, 7));
                }
            }
            Ask::Commit { hold: *id, lines, close: run.is(2), force: run.is(3) }
        }
        25 | 26 => Ask::Renew { hold: *run.any(held())?.0, ttl },
        27 | 28 => {
            let (id, hold) = run.any(&oracle.holds)?;
            // Not a budget that is committed: corrections follow that journal too.
            let resource = *run.any(hold.lines.keys().filter(|it| !hold.committed || !is_budget(it)))?;
            let amount = Some(amount(run, resource, 6)).filter(|amount| *amount != hold.lines[resource])?;
            Ask::Resize { hold: *id, lines: Lines::from([(resource, amount)]) }
        }
        _ => {
            let any = run.is(4);
            Ask::Release { hold: *run.any(oracle.holds.iter().filter(|it| any || it.1.expires.is_none()))?.0 }
        }
    })
}

fn text(resource: &str, amount: u64) -> String {
    Decimal::new(amount as i64, decimals(resource)).to_string()
}

fn amounts(scope: &str, lines: impl IntoIterator<Item = (&'static str, u64)>) -> Vec<v1::HoldAmount> {
    let line = |(resource, amount): (&str, u64)| v1::HoldAmount {
        scope: scope.into(),
        resource: resource.into(),
        amount: text(resource, amount),
    };
    lines.into_iter().map(line).collect()
}

pub fn message(ask: &Ask, oracle: &Oracle) -> Message {
    match ask.clone() {
        Ask::Price(Price { charge: (resource, into), scope, from, amount }) => {
            Message::SetPrice(v1::SetPriceRequest {
                resource: resource.into(),
                amount: amount.map_or("inherit".into(), |amount| text(into, amount)),
                per_hour: !is_budget(resource),
                scope: scope.into(),
                into: if into == COST { "" } else { into }.into(),
                effective_at_ms: if from == oracle.now { 0 } else { time_of(from) },
                ..Default::default()
            })
        }
        Ask::Limit { quota, limit } => {
            let period = oracle.quotas[&quota].period.map(|ticks| format!("{}ms", ticks * TICK));
            let limit = v1::Limit { limit: Some(v1::limit::Limit::Amount(text(quota.1, limit))) };
            Message::SetQuota(Box::new(v1::SetQuotaRequest {
                scope: quota.0.into(),
                resource: quota.1.into(),
                policy: Some(v1::Policy {
                    limit: Some(limit),
                    period: period.unwrap_or_default(),
                    ..Default::default()
                }),
                ..Default::default()
            }))
        }
        Ask::Lock { quota: (scope, resource), locked: true } => Message::LockQuota(v1::LockQuotaRequest {
            scope: scope.into(),
            resource: resource.into(),
            reason: "audit".into(),
            ..Default::default()
        }),
        Ask::Lock { quota: (scope, resource), locked: false } => {
            Message::UnlockQuota(v1::UnlockQuotaRequest {
                scope: scope.into(),
                resource: resource.into(),
                ..Default::default()
            })
        }
        Ask::Consume { place, amount, force } => Message::Consume(v1::ConsumeRequest {
            lines: amounts(place.0, [(place.1, amount)]),
            force,
            ..Default::default()
        }),
        Ask::Refund { place, amount, spent_at } => Message::Refund(v1::RefundRequest {
            lines: amounts(place.0, [(place.1, amount)]),
            spent_at_ms: spent_at.map_or(0, time_of),
            ..Default::default()
        }),
        Ask::Reserve { scope, lines, ttl, commit, defer_cost, force } => {
            let line = |v1::HoldAmount { scope, resource, amount }| v1::Line {
                scope,
                resource,
                amount,
                ..Default::default()
            };
            let mut request = v1::ReserveRequest {
                lines: amounts(scope, lines).into_iter().map(line).collect(),
                ttl_ms: ttl.map(|ttl| ttl * TICK),
                commit,
                defer_cost,
                ..Default::default()
            };
            request.set_mode(if force { v1::Mode::Force } else { v1::Mode::Strict });
            Message::Reserve(request)
        }
        Ask::Commit { hold, lines, close, force } => Message::Commit(v1::CommitRequest {
            hold_id: hold,
            lines: amounts(oracle.holds[&hold].scope, lines),
            close,
            force,
            ..Default::default()
        }),
        Ask::Renew { hold, ttl } => {
            Message::Renew(v1::RenewRequest { hold_id: hold, ttl_ms: ttl * TICK, ..Default::default() })
        }
        Ask::Resize { hold, lines } => Message::Resize(v1::ResizeRequest {
            hold_id: hold,
            lines: amounts(oracle.holds[&hold].scope, lines),
            ..Default::default()
        }),
        Ask::StartCost { hold } => {
            Message::StartCost(v1::StartCostRequest { hold_id: hold, ..Default::default() })
        }
        Ask::Release { hold } => Message::Release(v1::ReleaseRequest { hold_id: hold, ..Default::default() }),
    }
}
