//! What can be asked of the ledger. A command that exists is well-formed: whatever can be checked
//! without the state was checked when it was made.

mod access;
mod audit;
mod automation;
mod booking;
mod conditional;
mod credit;
mod declaration;
mod hold;
mod increase;
mod invoice;
mod job;
mod keyed;
mod lease;
mod operation;
mod plan;
mod policy;
mod queue;
mod reported;
mod request;
mod resource;
mod spend;
mod supplement;
mod template;
mod tree;
mod version;

use crate::Malformed;

pub(crate) use self::operation::*;
pub use self::{
    access::*, audit::*, automation::*, booking::*, conditional::*, credit::*, declaration::*, hold::*,
    increase::*, invoice::*, job::*, keyed::*, lease::*, plan::*, policy::*, queue::*, request::*,
    resource::*, spend::*, supplement::*, template::*, tree::*, version::*,
};

/// Most characters of a reason.
pub const MAX_REASON: usize = 256;

/// Most commands of one batch, and most changes of one plan.
pub const MAX_BATCH: usize = 8192;

/// Only the call of its own asks the members whether they support a version.
pub const NO_UPGRADE_IN_BATCH: &str =
    "cannot raise the cluster version in a batch or a stream; use: quorate cluster upgrade";

pub const LEADER_ONLY: &str = "is sent by the leader alone";

/// Commands that take effect together or not at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    commands: Vec<Command>,
}

impl Batch {
    /// Checks a batch: 1 to 8,192 commands, none of which is made of commands itself.
    pub fn new(commands: Vec<Command>) -> Result<Self, Malformed> {
        if commands.is_empty() || commands.len() > MAX_BATCH {
            let problem = format!("has {}; 1 to {MAX_BATCH} are allowed", commands.len());
            return Err(Malformed::new("commands", problem));
        }
        if let Some(position) = commands.iter().position(|command| matches!(command, Command::Keyed(_))) {
            let problem = "has a key, which is for commands on their own; an atomic batch has one for all";
            return Err(Malformed::new(format!("commands[{position}]"), problem));
        }
        if let Some(position) = commands
            .iter()
            .position(|command| matches!(command, Command::ReserveShared(shared) if shared.wait_ms.is_some()))
        {
            return Err(Malformed::new(
                format!("commands[{position}]"),
                "cannot wait in an atomic batch; put all lines into one reservation",
            ));
        }
        if let Some(position) = commands.iter().position(|command| {
            command.operation().action.has_parts() || matches!(command, Command::CloseInvoices(_))
        }) {
            return Err(Malformed::new(
                format!("commands[{position}]"),
                format!(
                    "is a {}, which is made of commands itself; send it on its own",
                    commands[position].verb()
                ),
            ));
        }
        if let Some(position) =
            commands.iter().position(|command| matches!(command, Command::UpgradeCluster(_)))
        {
            return Err(Malformed::new(format!("commands[{position}]"), NO_UPGRADE_IN_BATCH));
        }
        let is_the_leaders = |command: &Command| match command {
            Command::Automation(change) => matches!(**change, AutomationChange::ReportFinding { .. }),
            command => matches!(command, Command::CountDenials(_) | Command::RecordOperation(_)),
        };
        if let Some(position) = commands.iter().position(is_the_leaders) {
            return Err(Malformed::new(format!("commands[{position}]"), LEADER_ONLY));
        }
        Ok(Self { commands })
    }

    /// In the order in which they are decided.
    pub fn commands(&self) -> &[Command] {
        &self.commands
    }
}

impl Command {
    /// The charges that it refunds by id.
    #[doc(hidden)]
    #[inline]
    pub fn named_charges(&self) -> impl Iterator<Item = &NamedCharge> {
        let parts = match self.unkeyed() {
            Self::Batch(batch) => batch.commands(),
            command => std::slice::from_ref(command),
        };
        parts
            .iter()
            .filter_map(|part| if let Self::Refund(refund) = part { refund.charge.as_deref() } else { None })
    }

    #[doc(hidden)]
    pub fn named_charges_mut(&mut self) -> Vec<&mut NamedCharge> {
        match self {
            Self::Keyed(keyed) => keyed.command.named_charges_mut(),
            Self::Batch(batch) => batch.commands.iter_mut().flat_map(Self::named_charges_mut).collect(),
            Self::Refund(refund) => refund.charge.as_deref_mut().into_iter().collect(),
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
