//! The debts of one quota with their repayments, so that the refund of a debt finds the credit that paid it.

use super::{Billed, add_payment};
use crate::Revision;
use crate::outcome::Payer;
use crate::value::Sum;

/// Beyond so many the oldest two debts merge.
const MAX_DEBTS: usize = 64;

/// Beyond so many a merged debt forgets its oldest repayments.
const MAX_REPAYMENTS: usize = 1024;

/// A run of overage within one period, up to its first repayment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Debt {
    /// The revision of its first charge; 0 for overage without a receipt.
    pub id: Revision,
    /// The revision of its last charge.
    pub grown: Revision,
    pub owed: Sum,
    pub repaid: Vec<(Payer, Sum)>,
    /// The statement on which a credit that repays it counts.
    pub billed: Option<Billed>,
}

/// Oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Debts(pub Vec<Debt>);

impl Debt {
    /// Returns the part of the funds that it took.
    pub(crate) fn repay(&mut self, payer: &Payer, funds: &mut Sum) -> Sum {
        let amount = self.owed.draw(funds);
        add_payment(&mut self.repaid, (payer.clone(), amount));
        amount
    }
}

impl Debts {
    pub(crate) fn owed(&self) -> Sum {
        self.0.iter().map(|debt| debt.owed).sum()
    }

    pub(crate) fn find(&mut self, id: Revision) -> Option<&mut Debt> {
        self.0.iter_mut().find(|debt| (debt.id..=debt.grown).contains(&id))
    }

    /// Follows the quota's meter, where resets and new periods write debt off.
    pub(crate) fn reconcile(&mut self, owed: Sum) {
        let (mut written_off, unrecorded) = (self.owed().less(owed), owed.less(self.owed()));
        for debt in &mut self.0 {
            debt.owed.draw(&mut written_off);
        }
        if let Some(debt) = self.find(0) {
            debt.owed += unrecorded;
        } else if !unrecorded.is_zero() {
            self.0.insert(0, Debt { owed: unrecorded, ..Debt::default() });
        }
        self.0.retain(|debt| !debt.owed.is_zero() || !debt.repaid.is_empty());
    }

    /// Returns the id of the debt that grew.
    pub(crate) fn add(&mut self, new: Debt, continues: bool) -> Revision {
        let joins = |last: &&mut Debt| {
            last.grown == new.id
                || continues && last.id > 0 && last.repaid.is_empty() && last.billed == new.billed
        };
        if let Some(last) = self.0.last_mut().filter(joins) {
            (last.grown, last.owed) = (new.id, last.owed + new.owed);
            return last.id;
        }
        if self.0.len() >= MAX_DEBTS {
            let (second, first) = (self.0.remove(1), &mut self.0[0]);
            (first.grown, first.owed, first.billed) = (second.grown, first.owed + second.owed, second.billed);
            second.repaid.into_iter().for_each(|payment| add_payment(&mut first.repaid, payment));
            first.repaid.drain(..first.repaid.len().saturating_sub(MAX_REPAYMENTS));
        }
        let id = new.id;
        self.0.push(new);
        id
    }
}
