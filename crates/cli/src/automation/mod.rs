//! The verbs and flags of what the ledger does by itself. They know nothing of how it decides.
//!
//! | file | subject |
//! |---|---|
//! | `rule`, `default_rule` | `quorate rule`; its short form in `scope update` |
//! | `autoscale` | the flags of `quota set` |
//! | `alert`, `alert_list`, `channel` | `quorate alert`: changes, listings and delivery |
//! | `lookup` | finds the scope of a rule or an alert by its name |
//! | `text` | rules, alerts and their events in words |

pub(super) mod alert;
mod alert_list;
pub(super) mod autoscale;
mod channel;
pub(super) mod default_rule;
mod lookup;
pub(super) mod rule;
pub(super) mod text;
