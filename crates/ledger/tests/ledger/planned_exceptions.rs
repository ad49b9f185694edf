//! Exceptions in plans and exports.

use quorate_ledger::automation::Named;
use quorate_ledger::command::{Action, MAX_BATCH, Plan};
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::*;

use super::driver::Ledger;

/// A user on a tier, with a cap and a soft limit of its own.
fn with_exceptions(version: u32) -> Ledger {
    let mut ledger = Ledger::at(version);
    ledger.grant("template monthly cost_usd=300");
    set_tier(&mut ledger, "300 period=month caps=20/day,100/week");
    ledger.grant("rule acme default monthly path=*");
    ledger.grant("scope acme/u");
    ledger.grant("patch acme/u cost_usd soft=100");
    if version > 16 {
        ledger.grant("patch acme/u cost_usd cap_changes=40/day");
    }
    ledger
}

fn set_tier(ledger: &mut Ledger, policy: &str) {
    let Action::SetQuota(set) = ledger.command(&format!("quota acme cost_usd {policy}")).action else {
        panic!()
    };
    let Action::PutTemplate(mut put) = ledger.command("template monthly cost_usd=1").action else { panic!() };
    put.quotas[0].policy = set.policy;
    ledger.decide(vec![Action::PutTemplate(put).into()]).remove(0).verdict.unwrap();
}

fn export(state: &State) -> Plan {
    let mut plan = query::export(state, None);
    for planned in &mut plan.scopes {
        let scope = state.scope_at(&planned.path).unwrap();
        query::omit_rule_quotas(state, scope, planned);
        plan.exceptions.extend(query::planned_exceptions(state, scope));
        plan.rules.extend(state.rules_at(scope.id).map(|rule| (Named::of(state, rule), rule.value.clone())));
    }
    plan.checked(MAX_BATCH).unwrap()
}

fn apply_plan(ledger: &mut Ledger, plan: &Plan) -> Outcome {
    ledger.decide(vec![Action::ApplyPlan(Box::new(plan.clone())).into()]).remove(0)
}

fn user_policy(ledger: &Ledger) -> command::NewPolicy {
    let user = ledger.state.scope_at(&Path::parse("acme/u").unwrap()).unwrap();
    query::planned_scope(&ledger.state, user).quotas.remove(0).policy
}

fn assert_follows_tier(ledger: &mut Ledger) {
    set_tier(ledger, "900 period=month caps=60/day,300/week");
    let expected = ledger.command("quota acme/u cost_usd 900 period=month soft=100 caps=40/day,300/week");
    let Action::SetQuota(expected) = expected.action else { panic!() };
    assert_eq!(user_policy(ledger), expected.policy);
}

#[test]
fn an_exported_quota_follows_its_tier_elsewhere_with_its_exceptions() {
    let original = with_exceptions(NEWEST);
    let plan = export(&original.state);
    let mut copy = Ledger::at(NEWEST);
    apply_plan(&mut copy, &plan).verdict.unwrap();
    assert_eq!(user_policy(&copy), user_policy(&original));
    assert_eq!(export(&copy.state), plan);
    let Ledger { mut state, now, actor, .. } = original;
    assert_eq!(query::rollout::difference(&mut state, now, actor, plan).unwrap(), []);
    assert_follows_tier(&mut copy);
}

#[test]
fn a_plan_in_parts_carries_exceptions_too() {
    let plan = export(&with_exceptions(NEWEST).state);
    let Ledger { state, now, actor, .. } = Ledger::at(NEWEST);
    let mut copy = Ledger::at(NEWEST);
    for part in query::rollout::parts(state, now, actor, plan, 1).unwrap() {
        copy.decide(vec![part.command]).remove(0).verdict.unwrap();
    }
    assert_follows_tier(&mut copy);
}

#[test]
fn planned_exceptions_replace_others_and_return_a_manual_quota_to_its_tier() {
    for edit in ["patch acme/u cost_usd enforcement=warn", "quota acme/u cost_usd 7"] {
        let mut ledger = with_exceptions(NEWEST);
        let plan = Plan { prune: true, ..export(&ledger.state) };
        ledger.grant(edit);
        apply_plan(&mut ledger, &plan).verdict.unwrap();
        assert_follows_tier(&mut ledger);
    }
}

#[test]
fn an_exception_needs_a_rule_and_cannot_stand_beside_the_whole_quota() {
    let original = with_exceptions(NEWEST);
    let plan = export(&original.state);
    let refused = apply_plan(&mut Ledger::at(NEWEST), &Plan { rules: Vec::new(), ..plan.clone() }).verdict;
    let Rejection::Malformed(error) = *refused.unwrap_err() else { panic!("it is malformed") };
    assert_eq!(error.field, "plan.exceptions[0].resource");
    let both = Plan { exceptions: plan.exceptions, ..query::export(&original.state, None) };
    assert_eq!(both.checked(MAX_BATCH).unwrap_err().field, "plan.exceptions[0]");
}

#[test]
fn an_export_at_version_16_lists_the_quota_whole() {
    let plan = export(&with_exceptions(16).state);
    let user = plan.scopes.iter().find(|scope| scope.path.as_str() == "acme/u").unwrap();
    assert_eq!((plan.exceptions.len(), user.quotas.len()), (0, 1));
}
