//! The leader deletes the idle scopes of rules with `auto_create`. It only nominates them: the ledger checks each again
//! in log order, so a deletion cannot erase a concurrent spend.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::long_work::aside;
use quorate_base::panics::isolate;
use quorate_ledger::command::Action;
use quorate_ledger::money::COST;
use quorate_ledger::{Path, ScopeId};
use tokio::time::sleep;

use super::rules;
use crate::service::Service;
use crate::service::call::page;

/// Scopes that are read under one lock of the state, and the most deletions in flight.
const CHUNK: usize = 64;
const PAUSE: Duration = Duration::from_millis(5);

/// The sum of each scope's account sequences, which every spend raises.
type Activity = BTreeMap<ScopeId, u128>;

impl Service {
    /// Runs until it is dropped.
    pub(crate) async fn delete_idle_scopes(self) {
        let creating = self.envoy.rules.iter().filter(|rule| rule.auto_create);
        let subtrees: BTreeSet<String> = creating.map(rules::fixed_prefix).collect();
        if subtrees.is_empty() || self.envoy.idle_timeout_ms == 0 {
            return std::future::pending().await;
        }
        let mut current = Activity::new();
        loop {
            sleep(Duration::from_millis(self.envoy.idle_timeout_ms)).await;
            let previous = std::mem::take(&mut current);
            for subtree in &subtrees {
                let mut after = None;
                while self.node.is_leader() {
                    let next = || aside(|| self.next_idle(subtree, &mut after, &previous, &mut current));
                    let Ok(Some(idle)) = isolate("the search for idle scopes", next) else { break };
                    // The next pass retries a deletion that fails.
                    join_all(
                        idle.into_iter()
                            .map(|path| self.node.decide_own(Action::DeleteIdleScope(path).into())),
                    )
                    .await;
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// The idle scopes of the next chunk. None at the end, or if the subtree does not exist.
    fn next_idle(
        &self,
        subtree: &str,
        after: &mut Option<Path>,
        previous: &Activity,
        current: &mut Activity,
    ) -> Option<Vec<Path>> {
        let now = self.now_ms();
        let state = self.node.state();
        let mut idle = Vec::new();
        for scope in page::scopes_after(&state, subtree, after.take()).ok()?.take(CHUNK) {
            *after = Some(scope.path.clone());
            // Cost reports give a deleted scope's cost to its parent, which would spoil an invoice.
            let is_billed = scope.accounts().iter().any(|account| {
                !account.used.is_zero() && state.resource(account.resource).name.as_str() == COST
            });
            if !is_billed && rules::recreate(&self.envoy.rules, &scope.path) {
                let activity: u128 =
                    scope.accounts().iter().map(|account| u128::from(account.sequence)).sum();
                current.insert(scope.id, activity);
                if previous.get(&scope.id) == Some(&activity)
                    && state.is_idle(&scope.path, now.max(state.time()))
                {
                    idle.push(scope.path.clone());
                }
            }
        }
        after.is_some().then_some(idle)
    }
}
