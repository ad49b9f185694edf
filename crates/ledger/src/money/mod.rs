//! Prices, the billings of live holds, receipts and their lots, credits, and statements.

mod billing;
mod books;
mod cap_counter;
mod credit;
mod debt;
pub(crate) mod legacy;
mod lots;
mod markup;
mod packed;
mod price;
mod price_list;
mod receipt;
mod statement;

use std::collections::BTreeMap;

use crate::{HoldId, Place};

pub use self::legacy::{OldClaim, OldLot, Paid, UNITS};
pub use self::{
    billing::*, books::*, cap_counter::*, credit::*, debt::*, lots::*, markup::*, packed::*, price::*,
    price_list::*, receipt::*, statement::*,
};

#[derive(Debug, Clone, Default)]
pub(crate) struct Money {
    prices: BTreeMap<PriceKey, Vec<PriceStep>>,
    price_lists: BTreeMap<PriceKey, PriceList>,
    wallets: BTreeMap<Place, Wallet>,
    billings: BTreeMap<HoldId, Billing>,
    /// Follows from the billings.
    burns: BTreeMap<Place, Burn>,
    books: books::Books,
    old_lots: BTreeMap<Place, Vec<OldLot>>,
    receipts: BTreeMap<HoldId, Commits>,
}
