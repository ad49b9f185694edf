//! Which commands give back: what a node still decides while it has no room for more.
//!
//! For a full disk it is asked before the log, so what is said of a hold may be old by the time a command is decided.
//! For a full table of keys it is a rule: what gives back in a released cluster version must do so for ever.

use rust_decimal::Decimal;

use super::amount::Amount;
use super::command::{ByHoldKey, Command, HoldAmount};
use super::hold::{HoldId, HoldLine};
use super::state::State;

/// Whether a command takes or adds.
pub(super) enum Grows<'a> {
    /// It gives back, ends or removes something.
    Never,
    Always,
    /// If it names more than the hold has reserved.
    BeyondHeld(HoldId, &'a [HoldAmount]),
    /// If it names more than the hold has reserved and committed.
    BeyondLive(HoldId, &'a [HoldAmount]),
    /// If it does on the hold with that key.
    ByHoldKey(&'a ByHoldKey),
    /// If one of these does.
    Any(&'a [Command]),
}

impl State {
    /// Whether a command gives back, ends or removes something, or leaves as much taken as there is. The
    /// others take or add. Of several commands under one request id each must.
    pub fn gives_back(&self, command: &Command) -> bool {
        match command.grows() {
            Grows::Never => true,
            Grows::Always => false,
            Grows::BeyondHeld(hold, lines) => self.has_enough(hold, lines, |line| line.held),
            Grows::BeyondLive(hold, lines) => self.has_enough(hold, lines, HoldLine::live),
            Grows::ByHoldKey(by_key) => {
                let hold = self.hold_with_key(by_key.key(), self.time()).ok();
                hold.is_none_or(|hold| self.gives_back(&by_key.on(hold)))
            }
            Grows::Any(commands) => commands.iter().all(|command| self.gives_back(command)),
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
