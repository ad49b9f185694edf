//! What the ledger does by itself: rules assign quotas, limits follow use, and alerts fire.
//!
//! Folding an event only notes what is due. The reactor then records the consequences as events of the same log
//! entry, without a request, so that `verify` derives them again.

mod alert;
mod assignment;
mod notice;
mod outbox;
mod rule;
mod scaler;
mod scan;
mod selector;
mod store;

pub use self::alert::*;
pub use self::assignment::*;
pub use self::notice::*;
pub use self::outbox::*;
pub use self::rule::*;
pub use self::scaler::*;
pub use self::scan::*;
pub use self::selector::*;
pub use self::store::*;

pub const UNKNOWN_RULE: &str = "UNKNOWN_RULE";
pub const UNKNOWN_ALERT: &str = "UNKNOWN_ALERT";

/// With one decimal, cut toward zero. `whole` is above 0.
pub(crate) fn percent_text(part: i128, whole: i128) -> String {
    match part * 1000 / whole {
        tenths if tenths % 10 == 0 => (tenths / 10).to_string(),
        tenths => format!("{}.{}", tenths / 10, tenths % 10),
    }
}
