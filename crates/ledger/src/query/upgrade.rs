//! What an upgrade of the cluster version changes for one ledger.

use std::collections::BTreeSet;

use crate::access::ADMIN;
use crate::decide::decimals::coarse_resources;
use crate::money::COST;
use crate::tree::{ChildPolicy, Raised, Template};
use crate::value::version::Version;
use crate::{Amount, Name, Policy, ResourceKind, Scope, State};

/// Most things that one change names.
const MAX_NAMED: usize = 20;

/// One thing that an upgrade changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpgradeChange {
    /// Such as "grants" or "decimals".
    pub subject: &'static str,
    /// What is affected, what changes, and the step to take.
    pub text: String,
}

/// The changes of version 17 that touch this ledger; none unless the upgrade reaches that version.
pub fn changes_of_upgrade(state: &State, to: Version) -> Vec<UpgradeChange> {
    if state.version() >= 17 || to < 17 {
        return Vec::new();
    }
    let mut changes = Vec::from_iter(super::upgrade_money::changes(state));
    changes.extend(grants(state));
    changes.extend(clamped_quotas(state));
    changes.extend(alerts(state));
    changes.extend(decimals(state));
    changes.extend(tiers(state));
    changes
}

/// Such as "a, b and 3 more"; `None` if there are none.
pub(super) fn listed(mut things: impl Iterator<Item = String>) -> Option<String> {
    let named: Vec<String> = things.by_ref().take(MAX_NAMED).collect();
    match things.count() {
        _ if named.is_empty() => None,
        0 => Some(named.join(", ")),
        more => Some(format!("{} and {more} more", named.join(", "))),
    }
}

fn grants(state: &State) -> Option<UpgradeChange> {
    let grants = state.directory.iter().flat_map(|principal| {
        let of_admin = state.grants_of(principal).filter(|(_, role)| role.as_str() == ADMIN);
        let scopes: Vec<_> = of_admin.map(|(scope, _)| scope).collect();
        let is_top_admin = scopes.contains(&None);
        let losing = if is_top_admin { Vec::new() } else { scopes };
        losing.into_iter().flatten().map(move |scope| format!("{} at {scope}", principal.name))
    });
    let text = format!(
        "{}. A tenant's admin can no longer change the quotas and labels of its own scope, or raise a limit that has \
         none above it. To allow that, also grant a custom role with own_limit.",
        listed(grants)?
    );
    Some(UpgradeChange { subject: "grants", text })
}

fn clamped_quotas(state: &State) -> impl Iterator<Item = UpgradeChange> {
    let clamped = |is_shared_sum: bool| {
        let scopes = state.automation.clamped_scopes().filter(move |(scope, _)| {
            (state.rules(*scope).child_policy == ChildPolicy::SumWithinParent) == is_shared_sum
        });
        listed(scopes.flat_map(|(scope, assignment)| {
            let path = &state.scope(scope).path;
            assignment.clamped().map(move |resource| format!("{path}:{}", state.resource(resource).name))
        }))
    };
    let outcomes = [
        (clamped(false), "get the limit of their template"),
        (clamped(true), "rise toward their template as far as the sum above them allows"),
    ];
    outcomes.into_iter().filter_map(|(quotas, outcome)| {
        let text = format!(
            "{}. These clamped quotas will {outcome}. To keep a limit as it is, set it by hand first.",
            quotas?
        );
        Some(UpgradeChange { subject: "quotas", text })
    })
}

fn alerts(state: &State) -> Option<UpgradeChange> {
    let on_budgets = state.alerts_from(0).filter(|monitor| {
        let alert = &monitor.value.alert;
        let mut accounts = state.subtree(monitor.scope).flat_map(Scope::accounts);
        alert.lowest_threshold().is_some()
            && accounts.any(|account| {
                let resource = state.resource(account.resource);
                account.quota.is_some() && resource.kind == ResourceKind::Budget && alert.covers(resource)
            })
    });
    let names = on_budgets.map(|monitor| format!("{} at {}", monitor.name, state.scope(monitor.scope).path));
    let text = format!(
        "{}. These alerts will gauge what a budget has spent, without its holds, and will also fire for its caps. \
         Check their thresholds.",
        listed(names)?
    );
    Some(UpgradeChange { subject: "alerts", text })
}

fn decimals(state: &State) -> Vec<UpgradeChange> {
    let (possible, blocked): (Vec<_>, Vec<_>) =
        coarse_resources(state).partition(|(_, obstacles)| obstacles.is_empty());
    let raised = possible
        .iter()
        .map(|(Raised { name, decimals, previous, .. }, _)| format!("{name} from {previous} to {decimals}"));
    let raised = listed(raised)
        .map(|raised| format!("{raised}. Check that your programs accept these finer amounts."));
    let kept = blocked.into_iter().map(|(Raised { name, decimals, previous, .. }, obstacles)| {
        format!(
            "{name} keeps its {previous} decimals ({}). Remove that obstacle, and run: quorate resource update {name} \
             --decimals {decimals}",
            obstacles[0]
        )
    });
    raised.into_iter().chain(kept).map(|text| UpgradeChange { subject: "decimals", text }).collect()
}

/// The shipped tiers that are in use, and still have their price as a limit.
fn tiers(state: &State) -> Option<UpgradeChange> {
    let limit_on_cost = |state: &State, tier: &Template| {
        let policy = tier.policy(state.tree.last_resource(COST)?);
        policy.and_then(Policy::effective).map(Amount::number)
    };
    let scopes = state.trees().flat_map(|root| state.subtree(root.id));
    let applied = scopes.filter_map(|scope| Some(&scope.template.as_deref()?.template));
    let in_use: BTreeSet<&Name> =
        state.rules_from(0).map(|rule| &rule.value.template).chain(applied).collect();
    let shipped = State::default();
    let limiting = shipped.templates().filter(|tier| {
        let present = state.template(&tier.name).and_then(|present| limit_on_cost(state, present));
        in_use.contains(&tier.name) && present == limit_on_cost(&shipped, tier)
    });
    let text = format!(
        "{}. These tiers keep their monthly price as a limit on {COST}. To get the tiers of a new ledger, which have \
         no such limit, apply examples/shipped-tiers.yaml.",
        listed(limiting.map(|tier| tier.name.to_string()))?
    );
    Some(UpgradeChange { subject: "tiers", text })
}
