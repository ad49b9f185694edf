//! The leader releases the oldest holds that have only spent budget left.
//!
//! A service that commits a budget often never releases the hold, because the release returns nothing. Such holds would
//! reach the hold limit, and then nobody in that tenant could reserve.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_ledger::command::{Action, Command, HoldRef, Precondition, Settlement};
use quorate_ledger::value::Setting;
use quorate_ledger::{HoldId, PackedHold, ResourceKind, State};
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::service::Service;

const INTERVAL: Duration = Duration::from_secs(5);
/// Holds that are read under one lock of the state.
const SCAN_CHUNK: usize = 2_048;
const RELEASES_IN_FLIGHT: usize = 256;

impl Service {
    /// Runs until it is dropped.
    pub(crate) async fn release_spent_holds(self) {
        loop {
            sleep(INTERVAL).await;
            for holds in self.surplus_spent_holds().await.chunks(RELEASES_IN_FLIGHT) {
                let releases: Vec<_> = {
                    let state = self.node.state();
                    holds.iter().filter_map(|id| release_if_spent(&state, *id)).collect()
                };
                // The next pass retries a release that fails.
                join_all(releases.into_iter().map(|release| self.node.decide_own(release))).await;
            }
        }
    }

    /// In each tree, all but the newest spent holds, which may take half of the hold limit.
    async fn surplus_spent_holds(&self) -> Vec<HoldId> {
        let (limit, fullest) = {
            let state = self.node.state();
            let fullest = state.trees().map(|root| state.hold_count(root.id)).max().unwrap_or(0);
            (state.settings().get(Setting::HoldLimit), fullest.unsigned_abs())
        };
        let kept = usize::try_from(limit / 2).unwrap_or(usize::MAX);
        if limit == 0 || fullest <= kept || !self.node.is_leader() {
            return Vec::new();
        }
        let (mut by_root, mut next) = (BTreeMap::<_, Vec<_>>::new(), Some(0));
        while let Some(from) = next {
            {
                let state = self.node.state();
                let mut holds = state.live_holds_from(from);
                for hold in holds.by_ref().take(SCAN_CHUNK).filter(|hold| is_spent(&state, hold)) {
                    let root = hold.lines.first().map(|line| state.root_of(line.scope));
                    by_root.entry(root).or_default().push(hold.id);
                }
                next = holds.next().map(|hold| hold.id);
            }
            yield_now().await;
        }
        by_root.values().flat_map(|spent| &spent[..spent.len().saturating_sub(kept)]).copied().collect()
    }
}

/// A named hold stays, because its name keeps a repeated request from spending again.
fn is_spent(state: &State, hold: &PackedHold) -> bool {
    let is_budget = |resource| state.resource(resource).kind == ResourceKind::Budget;
    hold.lines.iter().all(|line| line.held.is_zero() && is_budget(line.resource))
        && state.hold_name(hold.id).is_none()
}

fn release_if_spent(state: &State, id: HoldId) -> Option<Command> {
    state.live_hold(id).filter(|hold| is_spent(state, hold))?;
    let unchanged = Precondition {
        revision: state.revision(),
        holds: Vec::new(),
        key: None,
        epoch_id: Some(state.epoch().id),
    };
    let release = Action::Settle(HoldRef::Id(id), Settlement::Release(Vec::new()));
    Some(Command { if_unchanged: Some(unchanged.into()), ..release.into() })
}
