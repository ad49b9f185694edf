//! The commands that the log of an older cluster version can hold: its releases refused the others before the log.
//! Generators skip those, because neither the model nor a law says what they do under the older rules. The names of
//! version 13 and the issuers of version 14 are left out, because no rule depends on them.

use quorate_ledger::Command;
use quorate_ledger::access::{Permission, Permissions};
use quorate_ledger::automation::AlertKind;
use quorate_ledger::command::{
    AccessChange, Action, AutomationChange, HoldRef, NewPolicy, OperationKind, Plan, SetPrice, Settlement,
};
use quorate_ledger::tree::{IncreaseTarget, PolicyField, Timing};
use quorate_ledger::value::Setting;
use quorate_ledger::value::version::{OLDEST, Version};

/// The first cluster version with a command.
pub fn since(command: &Command) -> Version {
    let condition = command.if_unchanged.as_deref();
    of_action(&command.action).max(newest([
        (13, command.key.is_some() || command.force),
        (14, condition.is_some() || command.force && matches!(command.action, Action::ApplyTemplate(_))),
        (15, condition.is_some_and(|condition| condition.epoch_id.is_some())),
    ]))
}

/// The newest of the versions whose features are used.
fn newest<const N: usize>(features: [(Version, bool); N]) -> Version {
    features
        .into_iter()
        .filter(|(_, is_used)| *is_used)
        .fold(OLDEST, |newest, (version, _)| newest.max(version))
}

fn of_action(action: &Action) -> Version {
    use Action::*;
    match action {
        Batch(batch) => batch.commands().iter().map(since).fold(OLDEST, Version::max),
        Reserve(reserve) => {
            let is_shared = reserve.wait_ms.is_some() || reserve.scheduling != Default::default();
            newest([
                (13, reserve.booking.is_some()),
                (14, is_shared || reserve.flags.any()),
                (15, reserve.cost.is_some() || reserve.job.is_some()),
                (16, is_shared && reserve.booking.is_some()),
            ])
        }
        Settle(HoldRef::Id(_), settlement) => of_settlement(settlement),
        Settle(HoldRef::Key(_), settlement) => of_settlement(settlement).max(13),
        SetQuota(set) => {
            let names = |first| set.fields.iter().flatten().any(|field| *field >= first);
            let mask = [(13, PolicyField::Period), (14, PolicyField::Caps), (15, PolicyField::LabelCaps)];
            let has_single_cap = set.fields.iter().flatten().any(|field| field.single_cap().is_some());
            let of_mask = newest(mask.map(|(version, first)| (version, names(first))));
            of_policy(&set.policy).max(of_mask).max(newest([(17, has_single_cap)]))
        }
        PutTemplate(template) => {
            template.quotas.iter().map(|quota| of_policy(&quota.policy)).fold(OLDEST, Version::max)
        }
        ApplyPlan(plan) => of_plan(plan),
        Access(change) => of_access(change),
        Automation(change) => match &**change {
            AutomationChange::PutRule(_, rule) if rule.creates_grandchildren() => 15,
            AutomationChange::PutAlert(_, alert) if alert.kind == AlertKind::Increase => 15,
            AutomationChange::PutAlert(_, alert)
                if matches!(alert.kind, AlertKind::Balance | AlertKind::Overdue) =>
            {
                14
            }
            _ => 13,
        },
        UpdateClusterSettings(settings) => {
            use Setting::*;
            let is_of_13 =
                |setting| matches!(setting, RequestCapacity | KeyWindow | KeyCapacity | ScopeLimit);
            newest([
                (13, true),
                (14, !settings.iter().all(|(setting, _)| is_of_13(setting))),
                (15, settings.iter().any(|(setting, _)| setting == CapValues)),
            ])
        }
        AddDiscount(_) => 16,
        UpdateScope(update) if update.patch.is_some() => 16,
        AskIncrease(ask) if ask.target != IncreaseTarget::Limit => 16,
        Settle(HoldRef::Name(..), _) | Reclaim(_) | AmendCredit(_) => 15,
        AskIncrease(_) | ApproveIncrease(_) | DenyIncrease(_) | WithdrawIncrease(_) => 15,
        EnableInvoices(_) | DisableInvoices(_) | CloseInvoices(_) => 15,
        Consume(spend) if spend.used_at.is_some() || spend.is_estimate || spend.cost.is_some() => 15,
        Refund(refund) if refund.charge.is_some() => 15,
        SetPrice(price) if price.is_markup() => 15,
        RecordOperation(record)
            if matches!(record.kind, OperationKind::Archive | OperationKind::ExpireArchive) =>
        {
            15
        }
        SetPrice(price) if price.per_million || price.entry.is_some() => 14,
        DeleteIdleScope(_) | AddCredit(_) | VoidCredit(_) | ExtendBooking(_) | RecordOperation(_) => 14,
        MoveScope(moved) if moved.from.parent().is_none() => 13,
        UpdateResource(_) | DeleteResource(_) | ClaimKey(_) | CountDenials(_) | ResetQuota(_) => 13,
        Consume(_) | Refund(_) | SetPrice(_) | CreateBooking(_) | CancelBooking(_) => 13,
        _ => OLDEST,
    }
}

fn of_settlement(settlement: &Settlement) -> Version {
    let has_zero = settlement.lines().iter().any(|line| line.amount.is_zero());
    match settlement {
        Settlement::Update(_) => 15,
        Settlement::Actual(actual) if actual.is_estimate || actual.cost.is_some() => 15,
        Settlement::Actual(_) | Settlement::StartCost | Settlement::Report(_) => 14,
        Settlement::Commit(commit) => newest([(13, commit.close), (14, has_zero)]),
        _ => newest([(13, has_zero)]),
    }
}

fn of_policy(NewPolicy { timing, pacing, .. }: &NewPolicy) -> Version {
    newest([
        (13, *timing != Timing::NONE),
        (14, !pacing.is_empty()),
        (15, !pacing.label_caps.is_empty() || pacing.auto_approve.is_some()),
        (15, pacing.sharing.max_run_ms.or(pacing.sharing.half_life_ms).is_some()),
        (17, pacing.sharing.min_run_ms.is_some() || pacing.sharing.shared_priority),
    ])
}

fn of_plan(plan: &Plan) -> Version {
    let of_templates = plan.templates.iter().flat_map(|template| &template.quotas).map(|quota| &quota.policy);
    let of_scopes = plan.scopes.iter().flat_map(|scope| &scope.quotas).map(|quota| &quota.policy);
    let of_lists = newest([
        (13, plan.prune || !plan.rules.is_empty() || !plan.grants.is_empty()),
        (14, plan.supplement_size() > 0),
        (17, !plan.exceptions.is_empty()),
        (15, plan.prices.iter().any(SetPrice::is_markup)),
        (15, plan.rules.iter().any(|(_, rule)| rule.creates_grandchildren())),
    ]);
    of_templates.chain(of_scopes).map(of_policy).fold(of_lists, Version::max)
}

fn of_access(change: &AccessChange) -> Version {
    let has = |role: &Permissions, permissions: [Permission; 2]| role.has_any(Permissions::of(&permissions));
    match change {
        AccessChange::RotateKeyOverlapping(..) => 15,
        AccessChange::PutRole(_, role) if has(role, [Permission::Invoices, Permission::Ask]) => 15,
        AccessChange::PutRole(_, role) if has(role, [Permission::Actuals, Permission::Credits]) => 14,
        AccessChange::RevokeKeyCascading(_) => 14,
        _ => 13,
    }
}
