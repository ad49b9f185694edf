//! What can be asked of the ledger. A command that exists is well-formed: whatever can be checked
//! without the state was checked when it was made.

mod access;
mod action;
mod audit;
mod automation;
mod batch;
mod booking;
mod credit;
mod hold;
mod increase;
mod invoice;
mod job;
mod keys;
mod lease;
mod overdraft;
mod plan;
mod policy;
mod precondition;
mod reported;
mod request;
mod resource;
mod settlement;
mod spend;
mod template;
mod tree;
mod upgrade;

use crate::Malformed;

pub use self::{
    access::*, action::*, audit::*, automation::*, batch::*, booking::*, credit::*, hold::*, increase::*,
    invoice::*, job::*, keys::*, lease::*, overdraft::*, plan::*, policy::*, precondition::*, request::*,
    resource::*, settlement::*, spend::*, template::*, tree::*, upgrade::*,
};

/// Most characters of a reason.
pub const MAX_REASON: usize = 256;

/// An action with the modifiers that several kinds of action share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub action: Action,
    pub key: Option<Box<IdempotencyKey>>,
    pub if_unchanged: Option<Box<Precondition>>,
    /// Lets a commit exceed limits, or a change of a limit break bookings.
    pub force: bool,
}

impl From<Action> for Command {
    #[inline]
    fn from(action: Action) -> Self {
        Self { action, key: None, if_unchanged: None, force: false }
    }
}

impl Command {
    /// The commands of a batch, or else this command alone.
    #[inline]
    pub fn parts(&self) -> &[Self] {
        match &self.action {
            Action::Batch(batch) => batch.commands(),
            _ => std::slice::from_ref(self),
        }
    }

    /// The charges that it refunds by id.
    #[inline]
    pub fn named_charges(&self) -> impl Iterator<Item = &NamedCharge> {
        self.parts().iter().filter_map(|part| match &part.action {
            Action::Refund(refund) => refund.charge.as_deref(),
            _ => None,
        })
    }

    pub fn named_charges_mut(&mut self) -> Vec<&mut NamedCharge> {
        match &mut self.action {
            Action::Batch(batch) => batch.commands.iter_mut().flat_map(Self::named_charges_mut).collect(),
            Action::Refund(refund) => refund.charge.as_deref_mut().into_iter().collect(),
            _ => Vec::new(),
        }
    }
}

/// Checks why somebody does something: a text that may have to be there.
fn check_reason(reason: &str, required: bool) -> Result<(), Malformed> {
    let malformed = |problem: String| Err(Malformed::new("reason", problem));
    if required && reason.is_empty() {
        return malformed(format!("is empty; say why, in at most {MAX_REASON} characters"));
    }
    if reason.chars().count() > MAX_REASON {
        return malformed(format!("has more than {MAX_REASON} characters"));
    }
    // They are shown to others: nothing in them may upset a terminal.
    if let Some(bad) = reason.chars().find(|c| c.is_control() && *c != '\n') {
        return malformed(format!("has the control character {bad:?}"));
    }
    Ok(())
}
