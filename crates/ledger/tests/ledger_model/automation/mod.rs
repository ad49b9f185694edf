//! Rules, autoscaling and alerts under random commands. The oracles follow docs/reference/assignment.md,
//! docs/reference/autoscaling.md and docs/reference/alerts.md, and have no indexes, deadlines or budgets.
//!
//! | file | subject |
//! |---|---|
//! | `run` | the ledger under test, checked against its events, its rows, its dry runs and the audit replay |
//! | `rules` | the winner and the quotas of each scope; auto-create |
//! | `scaling` | the time and the size of each step |
//! | `stability` | autoscaling under steady load and square waves |
//! | `crossings` | incidents and the outbox |

/// A command with some fields of its request.
macro_rules! message {
    ($variant:ident $type:ident { $($fields:tt)* }) => {
        quorate_codec::command::Message::$variant(quorate_proto::v1::$type { $($fields)*, ..Default::default() }.into())
    };
}

mod crossings;
mod rules;
mod run;
mod scaling;
mod stability;
