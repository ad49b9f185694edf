//! Figures as integers of 18 decimals, in which sums of totals keep all their digits.

use ethnum::I256;
use quorate_ledger::Amount;
use rust_decimal::Decimal;

pub trait Exact {
    fn exact(self) -> I256;
}

impl Exact for Amount {
    fn exact(self) -> I256 {
        I256::new(self.units()) * 10i128.pow(18 - u32::from(self.scale()))
    }
}

impl Exact for Decimal {
    fn exact(self) -> I256 {
        I256::new(self.mantissa()) * 10i128.pow(18 - self.scale())
    }
}
