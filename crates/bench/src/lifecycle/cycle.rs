//! One client's holds, and the commands that keep their number steady.
//!
//! Knows nothing of how commands are sent or timed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_client::v1;
use quorate_client::v1::batch_command::Command;
use quorate_client::v1::batch_result::Result as Answer;

use crate::draw::{Draw, Random};
use crate::realistic::Realistic;
use crate::tree::Tree;

/// Values of the label `queue`.
const QUEUES: usize = 16;

#[derive(Debug)]
pub struct Cycle {
    tree: Arc<Tree>,
    draw: Draw,
    random: Random,
    realistic: Realistic,
    has_keys: bool,
    /// The number of committed holds that it keeps.
    pub(super) share: usize,
    /// Ids of holds with no command in flight, oldest first.
    reserved: VecDeque<u64>,
    committed: VecDeque<u64>,
    turn: u8,
}

impl Cycle {
    pub(super) fn new(
        tree: Arc<Tree>,
        draw: Draw,
        seed: u64,
        client: usize,
        share: usize,
        has_keys: bool,
    ) -> Self {
        Self {
            tree,
            draw,
            random: Random::new(seed, client as u64),
            realistic: Realistic::new(seed, client),
            has_keys,
            share,
            reserved: VecDeque::new(),
            committed: VecDeque::new(),
            turn: 0,
        }
    }

    /// A reserve, a commit and a release in turn, without a request id. A step that has no hold yet is skipped.
    pub(crate) fn command(&mut self) -> v1::BatchCommand {
        loop {
            self.turn = (self.turn + 1) % 3;
            let command = match self.turn {
                1 => Some(self.reserve()),
                2 => self.commit(),
                _ if self.committed.len() > self.share => self.committed.pop_front().map(release),
                _ => None,
            };
            if let Some(command) = command {
                return command;
            }
        }
    }

    pub(super) fn reserve(&mut self) -> v1::BatchCommand {
        let mut request = self.tree.reserve(self.draw.pick(&mut self.random));
        self.realistic.vary(&mut request);
        // 32 bytes with the names. No two holds have the same set, so a node gains nothing by sharing sets.
        request.labels = BTreeMap::from([
            ("queue".to_owned(), format!("queue-{:02}", self.random.below(QUEUES))),
            ("run".to_owned(), format!("{:016x}", self.random.next())),
        ]);
        if self.has_keys {
            // Runs with one seed have the same jobs, but not the same root.
            request.key = [self.tree.root(), "/", request.job.as_str()].concat();
        }
        v1::BatchCommand { tag: 0, command: Some(Command::Reserve(request)) }
    }

    /// Commits the oldest uncommitted hold. The result does not name the hold, so the tag does.
    pub(super) fn commit(&mut self) -> Option<v1::BatchCommand> {
        let hold_id = self.reserved.pop_front()?;
        let request = v1::CommitRequest { hold_id, ..Default::default() };
        Some(v1::BatchCommand { tag: hold_id, command: Some(Command::Commit(request)) })
    }

    /// Releases the oldest uncommitted hold.
    pub(super) fn cancel(&mut self) -> Option<v1::BatchCommand> {
        self.reserved.pop_front().map(release)
    }

    /// Queues a hold for its next step. One whose command failed is given up.
    pub(crate) fn answered(&mut self, result: &v1::BatchResult) {
        match &result.result {
            Some(Answer::Reserve(response)) => self.reserved.push_back(response.hold_id),
            Some(Answer::Commit(_)) => self.committed.push_back(result.tag),
            _ => {}
        }
    }

    pub(super) fn live(&self) -> usize {
        self.reserved.len() + self.committed.len()
    }
}

fn release(hold_id: u64) -> v1::BatchCommand {
    let request = v1::ReleaseRequest { hold_id, ..Default::default() };
    v1::BatchCommand { tag: 0, command: Some(Command::Release(request)) }
}
