//! The ledger's record of its archive, against which nodes and auditors check the archive's contents.

use super::State;
use crate::Revision;

/// The archive must have the events after `expired_through`, up to `through`. Neither ever falls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Archived {
    pub through: Revision,
    pub expired_through: Revision,
}

impl State {
    #[doc(hidden)]
    pub fn archived(&self) -> Archived {
        self.globals.archived
    }
}
