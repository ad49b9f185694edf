//! Which request ids are remembered, and which refused. Nothing is ever thrown away here, so an id that is decided
//! twice is noticed.

use std::collections::BTreeMap;

use quorate_ledger::RequestId;
use quorate_ledger::command::{UnusedIds, UpgradeCluster};
use quorate_ledger::outcome::Verdict;

use super::World;

const MINUTE_MS: u64 = 60_000;
const WINDOW_MS: u64 = 60 * MINUTE_MS;
const YEAR_MS: u64 = 365 * 24 * WINDOW_MS;

#[derive(Debug)]
pub struct Decided {
    pub fingerprint: [u8; 16],
    pub revision: u64,
    pub verdict: Verdict,
    /// The log time of the decision, or of a later upgrade.
    pub at: u64,
}

#[derive(Debug, Default)]
pub struct Ids {
    decided: BTreeMap<RequestId, Decided>,
    /// The greatest that is forgotten.
    forgotten: Option<RequestId>,
    /// Ids made before this time are refused, used or not.
    closed_before: u64,
}

impl Ids {
    pub fn remembered(&self, id: RequestId) -> Option<&Decided> {
        self.decided.get(&id).filter(|_| Some(id) > self.forgotten)
    }

    /// If an id that is not remembered is refused: from when on all are accepted.
    pub fn expired(&self, id: RequestId, world: &World) -> Option<u64> {
        let by_time = if world.version < 13 { world.now.saturating_sub(WINDOW_MS) } else { 0 };
        let is_refused = id.time_ms() < self.closed_before.max(by_time) || Some(id) <= self.forgotten;
        is_refused.then(|| self.above_floor().max(by_time))
    }

    pub fn remember(&mut self, id: RequestId, decided: Decided, world: &World) {
        assert!(self.decided.insert(id, decided).is_none(), "{id} is decided a second time");
        let window = world.now.saturating_sub(WINDOW_MS);
        if world.version < 13 {
            self.closed_before = self.closed_before.max(window);
        }
        let is_old = |(id, decided): &(&RequestId, &Decided)| {
            id.time_ms() < window && (world.version < 13 || decided.at / MINUTE_MS < window / MINUTE_MS)
        };
        let remembered = self.decided.iter().filter(|(id, _)| Some(**id) > self.forgotten);
        self.forgotten = remembered.take_while(is_old).last().map(|(id, _)| *id).or(self.forgotten);
    }

    /// What a node finds in the events.
    pub fn unused(&self) -> UnusedIds {
        UnusedIds { from_ms: self.above_forgotten(), to_ms: self.above_floor() }
    }

    /// Whether the command changes anything.
    pub fn upgrade(&mut self, command: UpgradeCluster, world: &World) -> bool {
        match command.unused() {
            Some(unused) if unused.to_ms == self.above_floor() => self.closed_before = unused.from_ms,
            _ if world.version >= command.version() => return false,
            _ if world.version >= 13 => {}
            _ => self.closed_before = self.closed_before.max(world.now.saturating_sub(YEAR_MS)),
        }
        self.decided.values_mut().for_each(|decided| decided.at = world.now);
        true
    }

    fn above_forgotten(&self) -> u64 {
        self.forgotten.map_or(0, RequestId::time_ms) + 1
    }

    fn above_floor(&self) -> u64 {
        self.above_forgotten().max(self.closed_before)
    }
}
