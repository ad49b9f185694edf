//! Spends without holds, and refunds.

use quorate_ledger::command::{Action, Command, Consume, HoldAmount, Refund};
use quorate_ledger::outcome::Details;
use quorate_ledger::{Grant, Granted, Rejection};

use super::hold::growth_of;
use super::policy::place_of;
use super::room::warnings;
use super::world::{Happened, Hold, Place, World, places_up};
use super::{malformed, precondition};

impl World {
    pub fn consume(&mut self, command: &Consume) -> Result<Grant, Rejection> {
        let (places, amounts) = self.budget_lines(&command.lines)?;
        self.check_limited(&places)?;
        self.check_locks(places.iter().flat_map(places_up))?;
        let overruns = self.judge(&growth_of(&places, &amounts), command.force, None)?;
        let before = self.counters();
        self.count(&overruns);
        for (place, amount) in places.into_iter().zip(amounts) {
            *self.consumed.entry(place).or_default() += amount;
        }
        let details = Details { warnings: warnings(&overruns), ..Details::default() };
        self.happen(Happened { overruns, ..Happened::new("Consumed") }, &[], &before);
        Ok(Grant::new(Granted::Done, details))
    }

    pub fn refund(&mut self, command: &Refund) -> Result<Grant, Rejection> {
        let (places, amounts) = self.budget_lines(&command.lines)?;
        if places.iter().zip(&amounts).any(|(place, amount)| *amount > self.own_spend(place)) {
            return Err(precondition("REFUND_TOO_LARGE"));
        }
        self.judge(&growth_of(&places, &Vec::from_iter(amounts.iter().map(|amount| -amount))), false, None)?;
        let before = self.counters();
        for (place, amount) in places.into_iter().zip(amounts) {
            let has_spent = |hold: &Hold| hold.parts.iter().any(|part| part.place == place && part.used > 0);
            self.contested.extend(self.holds.iter().filter(|it| has_spent(it.1)).map(|it| *it.0));
            *self.consumed.entry(place).or_default() -= amount;
        }
        self.consumed.retain(|_, used| *used != 0);
        self.happen(Happened::new("Refunded"), &[], &before);
        Ok(Grant::plain(Granted::Done))
    }

    /// Whether it takes back what a live hold has committed, for which the model has no rule.
    pub fn refunds_a_live_hold(&self, command: &Command) -> bool {
        let Action::Refund(refund) = &command.action else { return false };
        let (places, amounts) = self.budget_lines(&refund.lines).unwrap_or_default();
        places.iter().zip(amounts).any(|(place, amount)| {
            amount > self.consumed.get(place).copied().unwrap_or(0) && amount <= self.own_spend(place)
        })
    }

    /// A resize gives back no spend twice, and the model does not know the order of spends.
    pub fn has_contested_hold(&self) -> bool {
        self.version >= 15 && self.contested.iter().any(|id| self.holds.contains_key(id))
    }

    /// Whether it may cancel the debt of a former parent. The model has no debts; `receipts.golden` has that rule.
    pub fn may_refund_a_former_parent(&self, command: &Command) -> bool {
        let Action::Refund(refund) = &command.action else { return false };
        self.version >= 15
            && refund.lines.iter().any(|line| self.debts_left_behind.contains(line.resource.as_str()))
    }

    /// What a scope has spent without those below it.
    fn own_spend(&self, place: &Place) -> i128 {
        let parts = self.holds.values().flat_map(|hold| &hold.parts).filter(|part| part.place == *place);
        parts.map(|part| part.used).sum::<i128>() + self.consumed.get(place).copied().unwrap_or(0)
    }

    fn budget_lines(&self, lines: &[HoldAmount]) -> Result<(Vec<Place>, Vec<i128>), Rejection> {
        self.check_lines(lines)?;
        if let Some(position) = lines.iter().position(|line| !self.is_budget(line.resource.as_str())) {
            return Err(malformed(format!("lines[{position}].resource")));
        }
        let places = lines.iter().map(|line| place_of(&line.scope, &line.resource)).collect();
        let amounts = lines.iter().map(|line| self.read(line.amount, line.resource.as_str(), "amount"));
        Ok((places, amounts.collect::<Result<_, _>>()?))
    }
}
