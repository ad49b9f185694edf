//! Which commands give back: what a node still decides while it has no room for more.
//!
//! For a full disk it is asked before the log, so what is said of a hold may be old by the time a command is decided.
//! For a full table of keys it is a rule: what gives back in a released cluster version must do so for ever.

use rust_decimal::Decimal;

use crate::command::{AccessChange, Action, AutomationChange, HoldAmount, Settlement};
use crate::decide::lines::hold_named;
use crate::{Amount, Command, HoldId, HoldLine, State};

impl State {
    /// Whether a command gives back, ends or removes something, or leaves as much taken as there is. The
    /// others take or add. Of several commands under one request id each must.
    pub fn gives_back(&self, command: &Command) -> bool {
        match &command.action {
            Action::Settle(hold, settlement) => {
                hold_named(self, hold, self.time()).ok().is_none_or(|id| match settlement {
                    Settlement::Commit(commit) => self.has_enough(id, &commit.lines, |line| line.held),
                    Settlement::Resize(lines) => self.has_enough(id, lines, HoldLine::live),
                    Settlement::Report(report) => report.top_up.is_zero(),
                    // A full disk or key table must not lose a charge, and each hold has only one of these.
                    Settlement::Actual(_) | Settlement::StartCost => true,
                    Settlement::Release(_) | Settlement::Update(_) | Settlement::Renew { .. } => true,
                })
            }
            Action::Batch(batch) => batch.commands().iter().all(|command| self.gives_back(command)),
            // A key can be revoked on a full disk.
            Action::Access(change) => matches!(
                **change,
                AccessChange::RevokeKey(_)
                    | AccessChange::RevokeKeyCascading(_)
                    | AccessChange::RotateKey(_)
                    | AccessChange::RotateKeyOverlapping(..)
                    | AccessChange::Revoke(_)
            ),
            // Alerts can be delivered and stopped on a nearly full disk.
            Action::Automation(change) => matches!(
                **change,
                AutomationChange::DeleteAlert(_)
                    | AutomationChange::SilenceAlert { .. }
                    | AutomationChange::AdvanceChannel { .. }
            ),
            // Forming a cluster, making room for keys, and the audit trail must not depend on free space.
            Action::UpgradeCluster(_) | Action::UpdateClusterSettings(_) | Action::RecordOperation(_) => true,
            Action::DeleteScope(_)
            | Action::DeleteIdleScope(_)
            | Action::DeleteResource(_)
            | Action::DeleteQuota(_)
            | Action::LockQuota(_)
            | Action::Reclaim(_)
            | Action::CancelSchedule(_)
            | Action::Refund(_)
            | Action::VoidCredit(_)
            | Action::DenyIncrease(_)
            | Action::WithdrawIncrease(_)
            | Action::AmendCredit(_)
            | Action::DisableInvoices(_)
            | Action::CancelBooking(_)
            | Action::CompactEvents(_) => true,
            Action::ClaimKey(_)
            | Action::Reserve(_)
            | Action::Consume(_)
            | Action::CreateScope(_)
            | Action::UpdateScope(_)
            | Action::MoveScope(_)
            | Action::RegisterResource(_)
            | Action::UpdateResource(_)
            | Action::SetQuota(_)
            | Action::AdjustQuota(_)
            | Action::UnlockQuota(_)
            | Action::OverrideQuota(_)
            | Action::TransferQuota(_)
            | Action::PutTemplate(_)
            | Action::ApplyTemplate(_)
            | Action::ApplyPlan(_)
            | Action::AddCredit(_)
            | Action::AddDiscount(_)
            | Action::AskIncrease(_)
            | Action::ApproveIncrease(_)
            | Action::EnableInvoices(_)
            | Action::CloseInvoices(_)
            | Action::ResetQuota(_)
            | Action::CountDenials(_)
            | Action::SetPrice(_)
            | Action::CreateBooking(_)
            | Action::ExtendBooking(_) => false,
        }
    }

    /// Whether none of the amounts is more than a hold has. One that is not there has nothing to grow.
    fn has_enough(&self, hold: HoldId, lines: &[HoldAmount], has: impl Fn(&HoldLine) -> Amount) -> bool {
        self.live_hold(hold).is_none_or(|hold| {
            lines.iter().all(|asked| {
                let scope = self.scope_at(&asked.scope).map(|scope| scope.id);
                let resource = self.resource_id(&asked.resource);
                let line = hold
                    .lines
                    .iter()
                    .find(|line| (Some(line.scope), Some(line.resource)) == (scope, resource));
                line.map_or(Decimal::ZERO, |line| has(line).number()) >= asked.amount
            })
        })
    }
}
