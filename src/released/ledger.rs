//! The rules: what a command means for the tree of quotas.

pub use quorate_ledger::apply::apply;
pub use quorate_ledger::{
    Amount, Applied, Applying, Body, Cause, Command, Event, Fingerprint, Grant, Granted, Hold, HoldId,
    HoldState, Labels, Limit, Lock, LogTime, Malformed, Name, Outcome, Path, Policy, Quota, Rejection,
    Request, RequestId, Resource, ResourceId, ResourceKind, Revision, Scope, ScopeId, Stamp, State, as_said,
    preview, preview_with,
};

pub mod access {
    pub use quorate_base::reason::{
        API_KEY_EXISTS, PERMISSION_DENIED, UNAUTHENTICATED, UNKNOWN_API_KEY, UNKNOWN_GRANT, UNKNOWN_ROLE,
    };
    pub use quorate_ledger::access::{
        ADMIN, ANONYMOUS, ApiKey, Identity, Permission, Permissions, Principal, PrincipalId, PrincipalName,
        Rights, SHIPPED_ROLES, SYSTEM, TokenHash, credential_of, permission_denied, unauthenticated,
    };
    pub use quorate_ledger::command::{AccessChange, Assignment, NewKey, PlanWithGrants};
}
pub mod amount {
    pub use quorate_ledger::value::{Amount, AmountError, MAX_AMOUNT, MAX_DECIMALS, number_of};
}
pub mod apply {
    pub use quorate_ledger::apply::{
        Applied, Applying, RefusedClock, SWEEP, Stamp, apply, preview, preview_with,
    };
}
pub mod automation {
    pub use quorate_ledger::automation::{
        Alert, AlertKind, Assignment, AssignmentRule, Condition, ConditionKey, Cursor, DenialWindow,
        Direction, Entry, EntryKey, MAX_BACKLOG, Monitor, Named, Notice, Notification, Pattern, Placed,
        Scaler, Scan, Selector, Severity, Source,
    };
    pub use quorate_ledger::command::AutomationChange;
    pub use quorate_ledger::event::{AutomationEvent, LimitScaled, RuleApplied, ScanAdvanced};
    pub use quorate_ledger::tree::{Autoscale, Step};
}
pub mod billing {
    pub use quorate_ledger::money::{Billing, BillingLine, Charged, CostKey, Costing};
}
pub mod booking {
    pub use quorate_base::reason::UNKNOWN_BOOKING;
    pub use quorate_ledger::hold::BookingId;
    pub use quorate_ledger::pool::{BookedLine, Booking, BookingEnd, MAX_DRAWS, MAX_WINDOWS};
}
pub mod calendar {
    pub use quorate_ledger::value::{Anchor, Calendar, Every, Window, Zone};
}
pub mod command {
    pub use quorate_ledger::command::{
        AddCredit, AdjustQuota, ApplyAndPrune, ApplyTemplate, Batch, ByHoldKey, CancelSchedule, Command,
        Commit, CommitActual, Consume, CountDenials, CreateBooking, CreateScope, CreditName, DeleteQuota,
        DeleteScope, Forced, HoldAmount, Keyed, Line, LockQuota, MAX_BATCH, MAX_COUNTED, MAX_LINES,
        MAX_REASON, Mode, MoveScope, NewLimit, NewPolicy, OverrideQuota, Plan, PlannedQuota, PlannedScope,
        PutTemplate, Refund, Release, Renew, Repeat, Reserve, ReserveBooked, ResetQuota, Resize, SetPrice,
        SetQuota, Subject, TemplateQuota, TransferQuota, UnlockQuota, UpdateResource, UpdateScope,
    };

    pub mod hold {
        pub use quorate_ledger::command::{
            Commit, HoldAmount, Line, MAX_LINES, Mode, Release, Renew, Reserve, Resize,
        };
    }
    pub mod plan {
        pub use quorate_ledger::command::{ApplyAndPrune, Plan, PlannedQuota, PlannedScope};
    }
    pub mod policy {
        pub use quorate_ledger::command::{
            AdjustQuota, CancelSchedule, DeleteQuota, LockQuota, NewLimit, NewPolicy, OverrideQuota,
            SetQuota, TransferQuota, UnlockQuota,
        };
    }
    pub mod template {
        pub use quorate_ledger::command::{ApplyTemplate, MAX_TEMPLATE_QUOTAS, PutTemplate, TemplateQuota};
    }
    pub mod tree {
        pub use quorate_ledger::command::{CreateScope, DeleteScope, MoveScope, UpdateScope};
    }
}
pub mod drift {
    pub use quorate_ledger::query::{Drift, QuotaDrift, drift};
}
pub mod epoch {
    pub use quorate_ledger::event::EpochCause;
    pub use quorate_ledger::state::Epoch;
}
pub mod event {
    pub use quorate_ledger::event::{
        Annotated, Body, Cause, Event, EventLine, HoldAfter, Overrun, OverrunReason, Part, Reserved, Spend,
        Touched, TransferSide,
    };
}
pub mod export {
    pub use quorate_ledger::query::{export, export_to, is_at_most};
}
pub mod floors {
    pub use quorate_ledger::tree::Floors;
}
pub mod hold {
    pub use quorate_ledger::hold::{
        CLOSED_HOLDS_KEPT, Closing, Hold, HoldId, HoldLine, HoldLines, HoldState, Origin, Tags,
    };
}
pub mod holders {
    pub use quorate_ledger::query::Holder;
}
pub mod key {
    pub use quorate_base::reason::{KEY_REUSED, KEY_TABLE_FULL, UNKNOWN_HOLD_KEY};
    pub use quorate_ledger::event::KeyedCause;
    pub use quorate_ledger::retry::{
        HoldKey, Key, KeyFingerprint, KeyHash, KeyOutcome, KeySlot, KeyUsage, MAX_KEY_BYTES,
    };
}
pub mod labels {
    pub use quorate_ledger::value::{Labels, MAX_LABEL, MAX_LABELS};
}
pub mod loading {
    pub use quorate_ledger::Loading;
}
pub mod meter {
    pub use quorate_ledger::tree::{Bucket, Meter, PeriodUse, Standing, Tokens};
}
pub mod name {
    pub use quorate_ledger::value::{MAX_DEPTH, MAX_NAME, Name, NameError, Path};
}
pub mod outcome {
    pub use quorate_ledger::outcome::{Details, Grant, Granted, Outcome, Verdict};
}
pub mod price {
    pub use quorate_ledger::money::{COST, MAX_STEPS, PriceKey, PriceStep, step_at};
}
pub mod quota {
    pub use quorate_ledger::tree::{
        Ceiling, Clock, ClockKind, Clocks, Enforcement, Limit, Live, Lock, MAX_SCHEDULED, OnReduce, Planned,
        Policy, PolicyField, Quota, Scheduled, Terms,
    };
    pub use quorate_ledger::value::{MAX_DURATION_MS, MAX_OVERCOMMIT, OVERCOMMIT_DECIMALS};
}
pub mod rejection {
    pub use quorate_ledger::outcome::{
        BelowUse, Blocking, BookingConflict, Mismatch, QuotaName, Rejection, Taken, TooSmall,
    };
    pub use quorate_ledger::tree::Rule;
    pub use quorate_ledger::value::Malformed;
}
pub mod request {
    pub use quorate_ledger::command::Request;
    pub use quorate_ledger::retry::{AHEAD_MS, Decided, Fingerprint, RequestId, WINDOW_MS};
    pub use quorate_ledger::value::CAPACITY;
}
pub mod resource {
    pub use quorate_ledger::tree::{Raised, Resource, ResourceId, ResourceKind};
}
pub mod rows {
    pub use quorate_ledger::state::{Changes, Count, Row, RowKey};
    pub use quorate_ledger::tree::{PathHistory, TemplateId};
    pub use quorate_ledger::value::BadRows;
}
pub mod scope {
    pub use quorate_ledger::tree::{Account, Scope, ScopeId};
}
pub mod settings {
    pub use quorate_ledger::value::{Setting, Settings};
}
pub mod state {
    pub use quorate_ledger::state::{Due, Globals, State};
}
pub mod template {
    pub use quorate_ledger::tree::{Applied, Template};
}
pub mod timing {
    pub use quorate_ledger::tree::{Rate, Timing};
}
pub mod transfer {
    pub use quorate_ledger::tree::{MAX_LOANS, Transfer};
}
pub mod tree {
    pub use quorate_ledger::tree::{ChildPolicy, Level, SHIPPED, Schema, TreeRules};
}
pub mod version {
    pub use quorate_ledger::command::{UnusedIds, UpgradeCluster};
    pub use quorate_ledger::value::version::{NEWEST, OLDEST, Version};
}
pub mod warm {
    pub use quorate_ledger::apply::{TOGETHER, warm_rows};
}
