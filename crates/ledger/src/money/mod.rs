//! Prices, the billings of live holds, the lots of past spends, and credits.

mod billing;
mod credit;
mod lots;
mod price;
mod price_list;

pub use self::billing::*;
pub use self::credit::*;
pub use self::lots::*;
pub use self::price::*;
pub use self::price_list::*;
