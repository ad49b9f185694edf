//! What the ledger does by itself: rules assign quotas, limits follow use, and alerts fire.
//!
//! Folding an event only notes what is due. The reactor then records the consequences as events of the same log
//! entry, without a request, so that `verify` derives them again.
//!
//! | file | subject |
//! |---|---|
//! | `change`, `event` | the commands with their permissions; the events |
//! | `store` | the state, its rows and its indexes |
//! | `fold` | how events change that state |
//! | `react` | the consequences of an entry, within its budgets |
//! | `rule`, `selector` | which rule wins for a scope |
//! | `assign` | a rule's template at one scope; auto-create |
//! | `idle` | the scopes that can be deleted without resetting a limit |
//! | `scan` | a changed rule or alert reaches its subtree in steps |
//! | `autoscale`, `scaler` | the policy; its controller |
//! | `alert`, `condition`, `notice` | the definition; its state on one quota; what is reported |
//! | `outbox` | notifications that channels have yet to take |

mod alert;
mod assign;
mod autoscale;
mod change;
mod condition;
mod event;
mod fold;
mod idle;
mod notice;
mod outbox;
mod react;
mod rule;
mod scaler;
mod scan;
mod selector;
mod store;

pub use self::alert::{Alert, AlertKind, Monitor, Severity};
pub use self::assign::{Assignment, Source};
pub(super) use self::assign::{auto_create, auto_create_for_batch};
pub use self::autoscale::{Autoscale, Step};
pub(super) use self::change::decide;
pub use self::change::{AutomationChange, Named};
pub use self::condition::{Condition, ConditionKey, DenialWindow};
pub use self::event::{AutomationEvent, LimitScaled, RuleApplied, ScanAdvanced};
pub(super) use self::idle::delete_idle;
pub use self::notice::Notice;
pub use self::outbox::{Cursor, MAX_BACKLOG, Notification};
pub(super) use self::react::Reactor;
pub use self::rule::AssignmentRule;
pub use self::scaler::{Direction, Scaler};
pub use self::scan::Scan;
pub use self::selector::{Pattern, Selector};
pub(super) use self::store::Automation;
pub use self::store::{Entry, EntryKey, Placed};

pub const UNKNOWN_RULE: &str = "UNKNOWN_RULE";
pub const UNKNOWN_ALERT: &str = "UNKNOWN_ALERT";

/// With one decimal, cut toward zero. `whole` is above 0.
fn percent_text(part: i128, whole: i128) -> String {
    match part * 1000 / whole {
        tenths if tenths % 10 == 0 => (tenths / 10).to_string(),
        tenths => format!("{}.{}", tenths / 10, tenths % 10),
    }
}
