//! The denials of the requests of a subtree, whichever quota denied them.
//!
//! They are runs of `denied` with an empty resource, so a busy neighbour under the same limit cannot bury them.

use std::collections::BTreeSet;

use quorate_ledger::Revision;
use quorate_proto::v1;
use quorate_proto::v1::batch_command::Command;
use quorate_proto::v1::rejection::Reason;
use quorate_store::Read;

use super::denied;
use crate::projection::ProjectionError;

/// A request that lacked room, or met a lock.
pub struct Denial {
    /// Empty for a command that names no lines.
    pub lines: Vec<v1::HoldAmount>,
    /// A lock has no rule.
    pub obstacles: Vec<v1::Blocking>,
}

impl Denial {
    /// `None` for any other event.
    pub fn of(event: v1::Event) -> Option<Self> {
        let v1::event::Body::Rejected(rejected) = event.body? else { return None };
        let (command, reason) = match rejected.rejection?.reason? {
            Reason::PartFailed(part) => (
                event.batch.and_then(|batch| batch.commands.into_iter().nth(part.index as usize)),
                part.rejection?.reason?,
            ),
            reason => (event.command, reason),
        };
        let lock = |v1::QuotaName { scope, resource }| v1::Blocking { scope, resource, ..Default::default() };
        let obstacles = match reason {
            Reason::Denied(denied) => denied.blocking,
            Reason::Locked(locked) => locked.locks.into_iter().filter_map(|it| it.quota).map(lock).collect(),
            _ => return None,
        };
        let line = |v1::Line { scope, resource, amount, .. }| v1::HoldAmount { scope, resource, amount };
        let lines = match command.and_then(|it| it.command) {
            Some(Command::Reserve(reserve)) => reserve.lines.into_iter().map(line).collect(),
            Some(
                Command::Consume(v1::ConsumeRequest { lines, .. })
                | Command::Commit(v1::CommitRequest { lines, .. })
                | Command::Resize(v1::ResizeRequest { lines, .. }),
            ) => lines,
            _ => Vec::new(),
        };
        Some(Self { lines, obstacles })
    }

    /// The key prefixes of the subtrees that have an obstacle, or a line below one.
    pub(super) fn prefixes(&self) -> impl Iterator<Item = Vec<u8>> {
        let blocking = || self.obstacles.iter().map(|it| it.scope.as_str());
        let asking = self.lines.iter().map(|line| line.scope.as_str());
        let blocked = asking.filter(|path| path_up(path).any(|above| blocking().any(|it| it == above)));
        let paths: BTreeSet<&str> = blocked.chain(blocking()).flat_map(path_up).collect();
        paths.into_iter().map(|path| denied::prefix(path, ""))
    }
}

fn path_up(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0))
}

/// The revisions of the latest denials at and below a scope, newest first.
pub fn latest(store: &dyn Read, scope: &str, limit: usize) -> Result<Vec<Revision>, ProjectionError> {
    let subtree = v1::QuotaName { scope: scope.to_owned(), resource: String::new() };
    denied::revisions(store, &subtree, true, None, limit)
}
