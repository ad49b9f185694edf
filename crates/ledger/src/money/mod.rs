//! Prices, the billings of live holds, the lots of past spends, and credits.

mod billing;
mod credit;
mod lots;
mod price;
mod price_list;

use std::collections::BTreeMap;

use crate::{HoldId, Place};

pub use self::{billing::*, credit::*, lots::*, price::*, price_list::*};

#[derive(Debug, Clone, Default)]
pub(crate) struct Money {
    prices: BTreeMap<PriceKey, Vec<PriceStep>>,
    price_lists: BTreeMap<PriceKey, PriceList>,
    wallets: BTreeMap<Place, Wallet>,
    billings: BTreeMap<HoldId, Billing>,
    /// Follows from the billings.
    burns: BTreeMap<Place, Burn>,
    lots: BTreeMap<Place, Vec<Lot>>,
    receipts: BTreeMap<HoldId, Receipt>,
}
