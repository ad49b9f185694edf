//! A command that takes effect only if holds are as its sender has read them.

use quorate_base::reason;

use super::Command;
use crate::retry::Key;
use crate::{HoldId, Malformed, Revision};

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conditional {
    pub command: Command,
    /// The command's own hold has not changed after it.
    pub revision: Revision,
    /// Nor have these.
    pub holds: Vec<HoldId>,
    /// No newer hold at a scope of the command has this text as its key, or before a `#` in it.
    pub key: Option<Key>,
    /// The epoch in which `revision` was read.
    pub epoch_id: Option<u64>,
}

impl Conditional {
    /// The reason of the rejection.
    pub const FAILED: &str = reason::HOLD_CHANGED;
    pub const MAX_HOLDS: usize = 64;

    pub fn new(
        command: Command,
        revision: Revision,
        holds: Vec<HoldId>,
        key: Option<Key>,
    ) -> Result<Self, Malformed> {
        match &command {
            Command::Reserve(_)
            | Command::ReserveBooked(_)
            | Command::Release(_)
            | Command::Resize(_)
            | Command::StartCost(_) => {}
            Command::ReserveShared(shared) if shared.wait_ms.is_none() => {}
            _ => {
                let problem =
                    "is for a release, a resize, a start of cost, or a reservation that does not wait";
                return Err(Malformed::new("if_unchanged", problem));
            }
        }
        if revision == 0 {
            return Err(Malformed::new("if_unchanged.revision", "is missing"));
        }
        if holds.len() > Self::MAX_HOLDS {
            let problem = format!("has {}; at most {} are allowed", holds.len(), Self::MAX_HOLDS);
            return Err(Malformed::new("if_unchanged.hold_ids", problem));
        }
        Ok(Self { command, revision, holds, key, epoch_id: None })
    }

    pub fn in_epoch(self, epoch_id: Option<u64>) -> Self {
        Self { epoch_id, ..self }
    }
}
