//! The condition that holds are as the sender of a command has read them.

use super::{Action, Command, Settlement};
use crate::retry::Key;
use crate::{HoldId, Malformed, Revision};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Precondition {
    /// The command's own hold has not changed after this revision.
    pub revision: Revision,
    /// Further holds that have not changed.
    pub holds: Vec<HoldId>,
    /// No newer hold at a scope of the command has this text as its key, or before a `#` in it.
    pub key: Option<Key>,
    /// The epoch in which `revision` was read.
    pub epoch_id: Option<u64>,
}

impl Precondition {
    pub const MAX_HOLDS: usize = 64;
}

impl Command {
    pub fn with_precondition(self, condition: Precondition) -> Result<Self, Malformed> {
        match &self.action {
            Action::Reserve(reserve) if reserve.wait_ms.is_none() => {}
            Action::Settle(_, Settlement::Release(_) | Settlement::Resize(_) | Settlement::StartCost) => {}
            _ => {
                let problem =
                    "is for a release, a resize, a start of cost, or a reservation that does not wait";
                return Err(Malformed::new("if_unchanged", problem));
            }
        }
        if condition.revision == 0 {
            return Err(Malformed::new("if_unchanged.revision", "is missing"));
        }
        if condition.holds.len() > Precondition::MAX_HOLDS {
            let problem =
                format!("has {}; at most {} are allowed", condition.holds.len(), Precondition::MAX_HOLDS);
            return Err(Malformed::new("if_unchanged.hold_ids", problem));
        }
        Ok(Self { if_unchanged: Some(Box::new(condition)), ..self })
    }
}
