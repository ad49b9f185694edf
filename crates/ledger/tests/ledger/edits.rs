//! The laws of edits, on tiers:
//!
//! - Each difference between the policies before and after is named by the command, or by its answer and its preview.
//! - Until a limit is set by hand, the limit and each field that no patch has named are those of the tier.

use quorate_ledger::command::Action;
use std::collections::{BTreeMap, BTreeSet};

use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Grant, Limit, Name, Outcome, Path, Policy, preview};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::driver::Ledger;
use super::requests::{request, request_id};

const TIERS: [&str; 3] = ["small", "large", "prepaid"];
const USERS: [&str; 2] = ["acme/a", "acme/b"];

const TERMS: [&str; 12] = [
    "caps=20/day",
    "caps=100/week",
    "caps=9/hour,30/day",
    "label_caps=5/month,model=large",
    "label_caps=2/day,session=*",
    "soft=100",
    "burst=1000 max_burst=1h",
    "period=week",
    "period=month rollover=50",
    "rate=10/1s",
    "enforcement=warn",
    "count_denials=true",
];

/// By field, and of a cap also by its text.
fn settings(policy: Option<&Policy>) -> BTreeSet<(&'static str, String)> {
    let Some(policy) = policy else { return BTreeSet::new() };
    let (terms, timing, pacing) = (policy.terms(), policy.timing(), policy.pacing());
    let scalars = [
        ("limit", Some(policy.limit).filter(|it| *it != Limit::Inherit).map(|it| format!("{it:?}"))),
        ("soft", terms.soft.map(|it| it.to_string())),
        ("burst", terms.burst.map(|it| it.to_string())),
        ("period", timing.period.map(|it| it.to_string())),
        ("rollover", timing.rollover.map(|it| it.to_string())),
        ("rate", timing.rate.map(|it| format!("{it:?}"))),
        (
            "enforcement",
            Some(terms.enforcement).filter(|it| *it != Default::default()).map(|it| format!("{it:?}")),
        ),
        ("count_denials", timing.count_denials.then(String::new)),
    ];
    let caps = pacing.caps.iter().map(|it| ("caps", format!("{}/{}", it.amount, it.every)));
    let label_caps = pacing
        .label_caps
        .iter()
        .map(|it| ("label_caps", format!("{}/{},{}", it.cap.amount, it.cap.every, it.selector)));
    scalars
        .into_iter()
        .filter_map(|(field, value)| Some((field, value?)))
        .chain(caps)
        .chain(label_caps)
        .collect()
}

fn notes(outcome: &Outcome) -> Option<String> {
    let grant = outcome.verdict.as_ref().ok()?;
    let all = grant.details().parts.iter().chain([grant]).flat_map(Grant::notes);
    Some(all.map(|note| format!("{}\n", note.text)).collect())
}

impl Ledger {
    fn settings_of(&self, user: &str) -> BTreeSet<(&'static str, String)> {
        let cost = self.state.resource_id(&Name::parse("cost_usd").unwrap()).unwrap();
        settings(self.state.scope_at(&Path::parse(user).unwrap()).unwrap().quota(cost).map(|it| &it.policy))
    }

    fn tier_of(&self, user: &str) -> (String, BTreeSet<(&'static str, String)>) {
        let scope = self.state.scope_at(&Path::parse(user).unwrap()).unwrap();
        let tier = scope.labels.get("tier").unwrap_or(TIERS[0]);
        let template = self.state.template(&Name::parse(tier).unwrap()).unwrap();
        (tier.into(), settings(Some(&template.quotas[0].1)))
    }

    /// The notes of an edit that was carried out.
    fn edit(&mut self, command: quorate_ledger::Command) -> Option<String> {
        let dry_run = request(request_id(self.now, 0), "", command.clone());
        let previewed = notes(&preview(&mut self.state, self.now, &dry_run).outcomes[0]);
        let answered = notes(&self.decide(vec![command])[0]);
        assert_eq!(previewed, answered);
        answered
    }

    fn template(&self, tier: &str, policy: &str) -> quorate_ledger::Command {
        let mut command = self.command(&format!("template {tier} cost_usd=0"));
        let (Action::PutTemplate(template), Action::SetQuota(quota)) =
            (&mut command.action, self.command(&format!("quota acme cost_usd {policy}")).action)
        else {
            unreachable!()
        };
        template.quotas[0].policy = quota.policy;
        command
    }
}

/// Returns the number of differences that only a note names.
fn run(seed: u64) -> usize {
    let (mut ledger, mut rng) = (Ledger::at(NEWEST), SmallRng::seed_from_u64(seed));
    for (tier, policy) in
        TIERS.into_iter().zip(["300 period=month caps=20/day", "900 period=month soft=800", "0"])
    {
        ledger.edit(ledger.template(tier, policy)).unwrap();
        ledger.grant(&format!("rule acme {tier} {tier} selector=tier={tier} priority=1"));
    }
    ledger.grant("rule acme default small");
    USERS.iter().for_each(|user| _ = ledger.grant(&format!("scope {user}")));
    // `None` for a manual quota.
    let mut patched: BTreeMap<_, _> = USERS.map(|user| (user, Some(String::new()))).into();
    let mut noted = 0;
    for _ in 0..80 {
        let [user, tier, term] = [&USERS[..], &TIERS, &TERMS].map(|all| *all.choose(&mut rng).unwrap());
        let limit = [0, 200, 500][rng.random_range(0..3usize)];
        let line = match rng.random_range(0..20) {
            0..7 => format!("patch {user} cost_usd {term}"),
            7..12 => format!("update_scope {user} label.tier={tier} patch"),
            12 => format!("update_scope {user} label.region=eu patch"),
            13 => format!("update_scope {user} label.region=eu"),
            14 => format!("quota {user} cost_usd {limit} {term}"),
            15..18 => format!("apply_template {user} {}", ledger.tier_of(user).0),
            _ => format!("template {tier} {limit} {term}"),
        };
        let (verb, rest) = line.split_once(' ').unwrap();
        let command = if verb == "template" {
            ledger.template(tier, &rest[tier.len()..])
        } else {
            ledger.command(&line)
        };
        let before = USERS.map(|user| ledger.settings_of(user));
        let Some(notes) = ledger.edit(command) else { continue };
        let own = patched.get_mut(user).unwrap();
        match verb {
            "patch" => own.iter_mut().for_each(|it| it.push_str(&format!(" {term}"))),
            "quota" => *own = None,
            "apply_template" => *own = Some(String::new()),
            _ => {}
        }
        for (other, before) in USERS.into_iter().zip(before) {
            let (after, (_, of_tier)) = (ledger.settings_of(other), ledger.tier_of(other));
            for setting @ (field, value) in before.symmetric_difference(&after) {
                let is_cap = field.ends_with("caps");
                let window = |cap: &str| cap.split_once('/').map(|(_, rest)| rest.to_owned());
                let is_set =
                    after.iter().any(|it| it.0 == *field && (!is_cap || window(&it.1) == window(value)));
                let is_named =
                    is_set && other == user && ["patch", "quota", "apply_template"].contains(&verb);
                let word = if is_cap { value } else { *field };
                assert!(
                    is_named || notes.contains(word),
                    "seed {seed}: {line} changes {setting:?} of {other}:\n{notes}"
                );
                noted += usize::from(!is_named);
            }
            let Some(patched) = &patched[other] else { continue };
            let mut departures = after.symmetric_difference(&of_tier);
            let stray = departures.find(|(field, _)| !patched.contains(&format!(" {field}=")));
            assert_eq!(stray, None, "seed {seed}: after {line}, {other} does not follow its tier");
        }
    }
    noted
}

#[test]
fn an_edit_or_its_answer_names_each_difference_and_the_rest_follows_the_tier() {
    assert!((0..60).map(run).sum::<usize>() > 1000);
}
