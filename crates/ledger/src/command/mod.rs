//! What can be asked of the ledger. A command that exists is well-formed: whatever can be checked
//! without the state was checked when it was made.
//!
//! | file | subject |
//! |---|---|
//! | `declaration` | every command, with all that the rest of the program asks about it |
//! | `tree` | scopes, their labels, and what holds for a tree |
//! | `policy` | quotas: limits, locks, schedules, transfers |
//! | `hold` | reservations and what becomes of them |
//! | `spend`, `booking` | spends and prices; bookings |
//! | `keyed` | commands that carry a key of the caller |
//! | `template` | policies by the dozen |
//! | `plan` | a whole tree as one document |

mod booking;
mod declaration;
pub mod hold;
mod keyed;
pub mod plan;
pub mod policy;
mod resource;
mod spend;
pub mod template;
pub mod tree;

use super::automation::AutomationChange;
use super::rejection::Malformed;
pub use booking::CreateBooking;
pub use booking::Forced;
pub use booking::Repeat;
pub use booking::ReserveBooked;
pub use declaration::Command;
pub use declaration::Subject;
pub use hold::Commit;
pub use hold::HoldAmount;
pub use hold::Line;
pub use hold::MAX_LINES;
pub use hold::Mode;
pub use hold::Release;
pub use hold::Renew;
pub use hold::Reserve;
pub use hold::Resize;
pub use keyed::ByHoldKey;
pub use keyed::Keyed;
pub use plan::ApplyAndPrune;
pub use plan::Plan;
pub use plan::PlannedQuota;
pub use plan::PlannedScope;
pub use policy::AdjustQuota;
pub use policy::CancelSchedule;
pub use policy::DeleteQuota;
pub use policy::LockQuota;
pub use policy::NewLimit;
pub use policy::NewPolicy;
pub use policy::OverrideQuota;
pub use policy::SetQuota;
pub use policy::TransferQuota;
pub use policy::UnlockQuota;
pub use resource::UpdateResource;
pub use spend::Consume;
pub use spend::CountDenials;
pub use spend::MAX_COUNTED;
pub use spend::Refund;
pub use spend::ResetQuota;
pub use spend::SetPrice;
pub use template::ApplyTemplate;
pub use template::PutTemplate;
pub use template::TemplateQuota;
pub use tree::CreateScope;
pub use tree::DeleteScope;
pub use tree::MoveScope;
pub use tree::UpdateScope;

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
        let composed = |command: &Command| {
            matches!(
                command,
                Command::Batch(_)
                    | Command::ApplyPlan(_)
                    | Command::ApplyAndPrune(_)
                    | Command::ApplyWithGrants(_)
                    | Command::ApplyTemplate(_)
            )
        };
        if let Some(position) = commands.iter().position(composed) {
            return Err(Malformed::new(
                format!("commands[{position}]"),
                format!(
                    "is a {}, which is made of commands itself; send it on its own",
                    commands[position].name()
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
            command => matches!(command, Command::CountDenials(_)),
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
