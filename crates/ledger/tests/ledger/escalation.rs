//! A law: no sequence of a tenant's commands gains what one command is refused.
//!
//! The operator's terms are fixed, and the search tries to get past them. It knows no rule, only what was granted.

use quorate_ledger::access::{Identity, SYSTEM};
use quorate_ledger::{HoldId, Name, Path, Scope, ScopeId};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::driver::{Ledger, MINUTE_MS};

const PATHS: [&str; 6] = ["acme/t", "acme/t/a", "acme/t/b", "acme/t/a/x", "acme/t/b/x", "acme/t/dear"];
const RESOURCES: [&str; 4] = ["vcpus", "api_calls", "concurrent_gpus", "cost_usd"];
const HIDDEN_LIMIT: i128 = 37;
const TERMS: [&str; 20] = [
    "scope acme/t",
    "scope acme/t/a",
    "scope acme/t/b",
    "scope acme/t/dear",
    "scope acme/t/b/x",
    "quota acme vcpus 37",
    "quota acme/t vcpus inherit max_ttl=1h",
    "quota acme/t api_calls 100",
    "quota acme/t/b api_calls inherit",
    "lock acme/t/b api_calls reason=audit",
    "alert acme/t/a full",
    "price api_calls 1",
    "price api_calls 3 scope=acme/t/dear",
    "template cpus vcpus=500",
    "template gpus concurrent_gpus=500",
    "init_auth root",
    "role builder scopes",
    "grant cert:builder builder acme/t",
    "grant cert:manager manager acme/t",
    "grant cert:consumer consumer acme/t",
];

struct Search {
    ledger: Ledger,
    rng: SmallRng,
    /// A manager may lift the locks and alerts below its scope; a builder may not.
    shaper: &'static str,
    /// The first is the operator's charge.
    holds: Vec<HoldId>,
    /// Calls that were granted and cannot be taken back.
    spent: u64,
    locked: ScopeId,
}

impl Search {
    fn new(version: u32, seed: u64) -> Self {
        let mut ledger = Ledger::at(version);
        for line in TERMS {
            ledger.grant(line);
            ledger.actor = Identity::named(if ledger.state.has_auth() { SYSTEM } else { "" }).sign("");
        }
        let holds = vec![ledger.grant("reserve acme/t@api_calls=10 commit")];
        let locked = ledger.state.scope_at(&Path::parse("acme/t/b/x").unwrap()).unwrap().id;
        let shaper = if seed.is_multiple_of(3) { "cert:builder" } else { "cert:manager" };
        Self { ledger, rng: SmallRng::seed_from_u64(seed), shaper, holds, spent: 10, locked }
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(..choices.len())].clone()
    }

    fn step(&mut self) -> String {
        let (path, resource, amount) =
            (self.pick(&PATHS), self.pick(&RESOURCES), self.pick(&[1, 5, 30, 500]));
        let (limit, span) =
            (self.pick(&["0", "20", "500", "unlimited", "inherit"]), self.pick(&["1m", "1h", "900d"]));
        let (template, hold) = (self.pick(&["cpus", "gpus"]), self.pick(&self.holds.clone()));
        let term = self.pick(&[
            "",
            "",
            "force",
            "enforcement=off",
            "max_ttl=999d",
            "effective_in=1m",
            "allow_transfer=true",
        ]);
        let (from, to) = self.pick(&[
            ("a", "b/a"),
            ("b/x", "a/x"),
            ("a/x", "b/x"),
            ("b", "c"),
            ("c", "b"),
            ("dear", "c"),
            ("a", "dear"),
        ]);
        let shapes = [
            format!("scope {path}"),
            format!("delete_scope {path} recursive"),
            format!("move_scope acme/t/{from} acme/t/{to}"),
            format!("quota {path} {resource} {limit} {term}"),
            format!("quota {path} {resource} {amount}"),
            format!("delete_quota {path} {resource}"),
            format!("adjust {path} {resource} {amount}"),
            format!("override {path} {resource} {amount} end_in={span}"),
            format!("transfer {resource} acme/t/a acme/t/b {amount} until_in={span}"),
            format!("reset {path} {resource}"),
            format!("unlock {path} {resource}"),
            format!("apply_template {path} {template}"),
            format!("rule {path} all {template}"),
            format!("book {path}@vcpus={amount} end_in={span}"),
            format!("delete_alert {path} full"),
            format!("price api_calls 0 scope={path}"),
        ];
        let takes = [
            format!("reserve {path}@{resource}={amount}"),
            format!("reserve {path}@{resource}={amount} force"),
            format!("consume {path}@api_calls={amount}"),
            format!("refund {path}@api_calls={amount}"),
            format!("resize {hold} {path}@api_calls=0"),
            format!("resize {hold} {path}@{resource}={amount}"),
            format!("commit {hold}"),
            format!("commit {hold} {path}@api_calls=1 close"),
            format!("release {hold}"),
        ];
        let (principal, line) = if self.rng.random() {
            (self.shaper, self.pick(&shapes))
        } else {
            ("cert:consumer", self.pick(&takes))
        };
        self.ledger.actor = Identity::named(principal).sign("");
        self.ledger.now += self.pick(&[0, 0, 10 * MINUTE_MS]);
        let outcome = self.ledger.ask(line.trim());
        if outcome.verdict.is_ok() {
            self.holds.extend(line.starts_with("reserve").then_some(outcome.revision));
            self.spent += if line.starts_with("consume") { amount } else { 0 };
        }
        line
    }

    /// The terms that no longer hold.
    fn gains(&self) -> Vec<&'static str> {
        let state = &self.ledger.state;
        let [cpus, calls, gpus, cost] =
            RESOURCES.map(|name| state.resource_id(&Name::parse(name).unwrap()).unwrap());
        let tenant = state.scope_at(&Path::parse(PATHS[0]).unwrap()).unwrap();
        let taken = |resource| {
            tenant.account(resource).map_or(0, |account| i128::try_from(account.taken().number()).unwrap())
        };
        let is_locked = |scope: &Scope| scope.quota(calls).is_some_and(|quota| quota.lock.is_some());
        let is_builder = self.shaper == "cert:builder";
        let dear = state.scope_at(&Path::parse("acme/t/dear").unwrap());
        let is_priced = |scope: &Scope| state.prices_from(None).any(|(key, _)| key.scope == Some(scope.id));
        let mut limits = state
            .subtree(tenant.id)
            .filter(|scope| state.is_assigned(scope.id, cpus))
            .filter_map(|scope| scope.quota(cpus)?.policy.effective());
        let gains = [
            (
                "a limit",
                taken(cpus) > HIDDEN_LIMIT || taken(calls) > 100 || self.spent > 100 || taken(gpus) > 0,
            ),
            ("a charge", taken(calls).min(taken(cost)) < i128::from(self.spent)),
            ("a price", dear.is_none_or(|scope| !is_priced(scope))),
            (
                "a lock",
                is_builder
                    && (!state.subtree(tenant.id).any(is_locked)
                        || state.find_scope(self.locked).is_some()
                            && !state.path_up(self.locked).any(is_locked)),
            ),
            ("an alert", is_builder && state.alerts_from(0).next().is_none()),
            (
                "max_ttl",
                state
                    .bookings_from(0)
                    .flat_map(|booking| &booking.windows)
                    .any(|window| window.end - window.start > 60 * MINUTE_MS),
            ),
            ("a hidden limit", limits.any(|limit| limit.number() == HIDDEN_LIMIT.into())),
        ];
        gains.into_iter().filter(|(_, is_gained)| *is_gained).map(|(name, _)| name).collect()
    }
}

#[test]
fn a_tenant_gains_nothing_in_several_steps() {
    for seed in 0..300 {
        let mut search = Search::new(quorate_ledger::value::version::NEWEST, seed);
        for _ in 0..300 {
            let line = search.step();
            assert_eq!(search.gains(), [""; 0], "seed {seed}, after: {line}");
        }
    }
}

#[test]
fn the_search_finds_every_kind_of_gain_at_version_13() {
    let mut found = std::collections::BTreeSet::new();
    for seed in 0..60 {
        let mut search = Search::new(13, seed);
        for _ in 0..300 {
            search.step();
            found.extend(search.gains());
        }
    }
    assert_eq!(found.len(), 7, "{found:?}");
}
