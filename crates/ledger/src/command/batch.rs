//! Commands that take effect together or not at all.

use super::{Action, AutomationChange, Command};
use crate::Malformed;

/// Most commands of one batch, and most changes of one plan.
pub const MAX_BATCH: usize = 8192;

/// Only the call of its own asks the members whether they support a version.
pub const NO_UPGRADE_IN_BATCH: &str =
    "cannot raise the cluster version in a batch or a stream; use: quorate cluster upgrade";

pub const LEADER_ONLY: &str = "is sent by the leader alone";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    pub(super) commands: Vec<Command>,
}

impl Batch {
    /// Checks a batch: 1 to 8,192 commands, none of which is made of commands itself.
    pub fn new(commands: Vec<Command>) -> Result<Self, Malformed> {
        if commands.is_empty() || commands.len() > MAX_BATCH {
            let problem = format!("has {}; 1 to {MAX_BATCH} are allowed", commands.len());
            return Err(Malformed::new("commands", problem));
        }
        for (position, command) in commands.iter().enumerate() {
            check_part(command)
                .map_err(|problem| Malformed::new(format!("commands[{position}]"), problem))?;
        }
        Ok(Self { commands })
    }

    /// In the order in which they are decided.
    pub fn commands(&self) -> &[Command] {
        &self.commands
    }
}

fn check_part(command: &Command) -> Result<(), String> {
    let problem = match &command.action {
        _ if command.key.is_some() => {
            "has a key, which is for commands on their own; an atomic batch has one for all"
        }
        Action::Reserve(reserve) if reserve.wait_ms.is_some() => {
            "cannot wait in an atomic batch; put all lines into one reservation"
        }
        action if action.has_parts() || matches!(action, Action::CloseInvoices(_)) => {
            let verb = action.verb();
            return Err(format!("is a {verb}, which is made of commands itself; send it on its own"));
        }
        Action::UpgradeCluster(_) => NO_UPGRADE_IN_BATCH,
        Action::CountDenials(_) | Action::RecordOperation(_) => LEADER_ONLY,
        Action::Automation(change) if matches!(**change, AutomationChange::ReportFinding { .. }) => {
            LEADER_ONLY
        }
        _ => return Ok(()),
    };
    Err(problem.to_owned())
}
