//! Room on the disks. A disk that fills up stops its node, and with it whatever else needs the disk to be
//! repaired; so before it is full a node stops to decide what takes or adds, and goes on with what gives
//! back.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_engine::raft::NodeId;
use quorate_ledger::Request;
use quorate_store::Health;
use tokio::time::Instant;

use super::context::Context;
use super::disk_trend::DiskTrend;
use super::{Error, ErrorKind};

/// There is room again when this part of the reserve is free besides it: what is freed by and by does not
/// open and close the node with every command.
const MORE: u64 = 8;

/// The warning comes so long before the reserve is reached, and below twice the reserve.
const WARNING_MS: u64 = 24 * 3_600_000;

/// Enough for the files of compactions and of a received snapshot.
const RESERVE_INODES: u64 = 1_000;

/// A disk, as its node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Disk {
    pub node: NodeId,
    pub free_bytes: u64,
    pub is_nearly_full: bool,
}

/// What a node knows of room.
pub(super) struct DiskSpace {
    reserve_bytes: u64,
    seen: Mutex<Seen>,
    trend: Mutex<DiskTrend>,
}

#[derive(Default)]
struct Seen {
    health: Health,
    is_nearly_full: bool,
    /// The disk for whose sake nothing is decided that takes more: as far as this node leads.
    short: Option<Disk>,
}

/// What is told of the disk of a node.
#[derive(Debug, Default)]
pub(super) struct DiskStatus {
    pub free_bytes: u64,
    pub is_nearly_full: bool,
    pub problem: Option<String>,
    pub full_in_ms: Option<u64>,
    pub warning: Option<String>,
}

impl DiskSpace {
    pub(super) fn new(reserve_bytes: u64) -> Self {
        Self { reserve_bytes, seen: Mutex::default(), trend: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How the disk was when it was looked at last.
    pub(super) fn seen(&self) -> DiskStatus {
        let seen = self.lock();
        let Health { free_bytes, free_inodes, holds_up_writes } = seen.health;
        let few_inodes = free_inodes.filter(|free| self.reserve_bytes > 0 && *free < 2 * RESERVE_INODES);
        let problem = if let Some(free) = few_inodes {
            Some(format!(
                "its disk has only {free} inodes free, and growth is refused below {RESERVE_INODES}: delete files"
            ))
        } else if seen.is_nearly_full {
            Some(format!("its disk is nearly full, with {} free: make room", mebibytes(free_bytes)))
        } else {
            holds_up_writes.then(|| "its store holds up writes until it has put in order earlier ones".into())
        };
        let trend = self.trend.lock().unwrap_or_else(PoisonError::into_inner);
        let full_in_ms = trend.time_to_take(free_bytes.saturating_sub(self.reserve_bytes));
        // Without a check so far, nothing is known to be free.
        let is_low = (free_bytes > 0 && free_bytes / 2 < self.reserve_bytes)
            || full_in_ms.is_some_and(|left| left < WARNING_MS);
        let warning = (is_low && !seen.is_nearly_full).then(|| {
            format!(
                "its disk has {} free, and growth is refused below disk.reserve_bytes ({}). Add space, or shorten \
                 events.max_age_ms",
                mebibytes(free_bytes),
                mebibytes(self.reserve_bytes)
            )
        });
        DiskStatus { free_bytes, is_nearly_full: seen.is_nearly_full, problem, full_in_ms, warning }
    }

    /// Whether too few bytes or inodes are free. `was` is the answer of the last check.
    pub(super) fn is_nearly_full(&self, health: Health, was: bool) -> bool {
        let is_below =
            |free: u64, reserve: u64| free < reserve.saturating_add(if was { reserve / MORE } else { 0 });
        let lacks_inodes = health.free_inodes.is_some_and(|free| is_below(free, RESERVE_INODES));
        is_below(health.free_bytes, self.reserve_bytes) || self.reserve_bytes > 0 && lacks_inodes
    }

    /// Takes note of what was seen, and says so where it is another than before.
    pub(super) fn note(&self, health: Health, is_nearly_full: bool, short: Option<Disk>) {
        let before = std::mem::replace(&mut *self.lock(), Seen { health, is_nearly_full, short });
        let (free_bytes, reserve_bytes) = (health.free_bytes, self.reserve_bytes);
        self.trend.lock().unwrap_or_else(PoisonError::into_inner).note(Instant::now(), free_bytes);
        match (before.is_nearly_full, is_nearly_full) {
            (false, true) => tracing::warn!(
                free_bytes,
                reserve_bytes,
                free_inodes = health.free_inodes,
                "the disk is nearly full: make room; while this node leads, what takes or adds is refused"
            ),
            (true, false) => tracing::info!(free_bytes, reserve_bytes, "the disk has room again"),
            _ => {}
        }
        match (before.health.holds_up_writes, health.holds_up_writes) {
            (false, true) => tracing::warn!("the store holds up writes until compactions have caught up"),
            (true, false) => tracing::info!("the store takes writes again"),
            _ => {}
        }
        let others = |disk: Option<Disk>| disk.map(|disk| disk.node).filter(|_| !is_nearly_full);
        match (others(before.short), others(short)) {
            (None, Some(node)) => tracing::warn!(
                node,
                "too few disks of the others have room: what takes or adds is refused until this one has"
            ),
            (Some(_), None) => tracing::info!("enough disks of the others have room"),
            _ => {}
        }
    }

    fn short(&self) -> Option<Disk> {
        self.lock().short
    }

    /// As of the last check: whether this disk was nearly full, and whether commands were refused.
    pub(super) fn last_check(&self) -> (bool, bool) {
        let seen = self.lock();
        (seen.is_nearly_full, seen.short.is_some())
    }

    /// Which commands are not proposed now, by their positions, and why. A repeat of one that was decided is,
    /// and gets its outcome.
    pub(super) fn refusals<'a>(
        &self,
        context: &Context,
        requests: impl Iterator<Item = &'a Request>,
    ) -> BTreeMap<usize, Error> {
        let Some(short) = self.short() else {
            return BTreeMap::new();
        };
        let state = context.state();
        let is_admitted = |request: &Request| {
            let own = request.with_own_keys();
            let request = own.as_ref().unwrap_or(request);
            state.gives_back(&request.command)
                || state.decided(request.own_id()).is_some()
                || state.knows_key_of(&request.command)
        };
        let refused = requests.enumerate().filter(|(_, request)| !is_admitted(request));
        refused.map(|(position, _)| (position, refusal(short))).collect()
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

fn refusal(disk: Disk) -> Error {
    let Disk { node, free_bytes, .. } = disk;
    Error::new(
        ErrorKind::NoRoom { node, free_bytes },
        format!(
            "the disk of node {node} is nearly full, with {} free: nothing was decided; free space or \
             inodes on it, then repeat the command with the same request_id; what gives back is decided \
             meanwhile",
            mebibytes(free_bytes)
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(free_bytes: u64) -> Health {
        Health { free_bytes, ..Health::default() }
    }

    #[test]
    fn a_disk_without_inodes_is_nearly_full() {
        let disk = DiskSpace::new(800);
        let check = |free_inodes| {
            let health = Health { free_inodes, ..with(1 << 30) };
            disk.note(health, disk.is_nearly_full(health, false), None);
            let seen = disk.seen();
            (seen.is_nearly_full, seen.problem.is_some_and(|problem| problem.contains("inodes")))
        };
        let expected = [(false, false), (false, false), (false, true), (true, true)];
        assert_eq!([None, Some(2_000), Some(1_000), Some(999)].map(check), expected);
    }

    #[test]
    fn a_warning_precedes_the_refusal() {
        let disk = DiskSpace::new(800);
        let warns = |free_bytes| {
            disk.note(with(free_bytes), disk.is_nearly_full(with(free_bytes), false), None);
            disk.seen().warning.is_some_and(|warning| warning.contains("disk.reserve_bytes"))
        };
        assert_eq!([1_600, 1_599, 800, 799].map(warns), [false, true, true, false]);
    }

    #[test]
    fn room_is_lost_at_the_reserve_and_found_an_eighth_above_it() {
        let room = DiskSpace::new(800);
        assert!(!room.is_nearly_full(with(800), false));
        assert!(room.is_nearly_full(with(799), false));
        assert!(room.is_nearly_full(with(899), true));
        assert!(!room.is_nearly_full(with(900), true));
        assert!(!DiskSpace::new(0).is_nearly_full(with(0), false), "no reserve is never touched");
        assert!(!DiskSpace::new(0).is_nearly_full(with(0), true));
    }
}
