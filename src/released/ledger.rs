//! The rules: what a command means for the tree of quotas.

pub use quorate_ledger::apply::apply;
pub use quorate_ledger::{
    Amount, Applied, Applying, Body, Cause, Command, Event, Fingerprint, Grant, Granted, Hold, HoldId,
    HoldState, Labels, Limit, Lock, LogTime, Malformed, Name, Outcome, Path, Policy, Quota, Rejection,
    Request, RequestId, Resource, ResourceId, ResourceKind, Revision, Scope, ScopeId, Stamp, State, as_said,
    preview, preview_with,
};

pub mod access {
    pub use quorate_ledger::access::{
        ADMIN, ANONYMOUS, API_KEY_EXISTS, AccessChange, ApiKey, Assignment, Identity, NewKey,
        PERMISSION_DENIED, Permission, Permissions, PlanWithGrants, Principal, PrincipalId, PrincipalName,
        Rights, SHIPPED_ROLES, SYSTEM, TokenHash, UNAUTHENTICATED, UNKNOWN_API_KEY, UNKNOWN_GRANT,
        UNKNOWN_ROLE, credential_of, permission_denied, unauthenticated,
    };
}
pub mod amount {
    pub use quorate_ledger::amount::{Amount, AmountError, MAX_AMOUNT, MAX_DECIMALS, number_of};
}
pub mod apply {
    pub use quorate_ledger::apply::{
        Applied, Applying, RefusedClock, SWEEP, Stamp, apply, preview, preview_with,
    };
}
pub mod automation {
    pub use quorate_ledger::automation::{
        Alert, AlertKind, Assignment, AssignmentRule, AutomationChange, AutomationEvent, Autoscale,
        Condition, ConditionKey, Cursor, DenialWindow, Direction, Entry, EntryKey, LimitScaled, MAX_BACKLOG,
        Monitor, Named, Notice, Notification, Pattern, Placed, RuleApplied, Scaler, Scan, ScanAdvanced,
        Selector, Severity, Source, Step,
    };
}
pub mod billing {
    pub use quorate_ledger::billing::{Billing, BillingLine, Charged, CostKey, Costing};
}
pub mod booking {
    pub use quorate_ledger::booking::{
        BookedLine, Booking, BookingEnd, BookingId, MAX_DRAWS, MAX_WINDOWS, UNKNOWN_BOOKING,
    };
}
pub mod calendar {
    pub use quorate_ledger::calendar::{Anchor, Calendar, Every, Window, Zone};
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
        pub use quorate_ledger::command::hold::{
            Commit, HoldAmount, Line, MAX_LINES, Mode, Release, Renew, Reserve, Resize,
        };
    }
    pub mod plan {
        pub use quorate_ledger::command::plan::{ApplyAndPrune, Plan, PlannedQuota, PlannedScope};
    }
    pub mod policy {
        pub use quorate_ledger::command::policy::{
            AdjustQuota, CancelSchedule, DeleteQuota, LockQuota, NewLimit, NewPolicy, OverrideQuota,
            SetQuota, TransferQuota, UnlockQuota,
        };
    }
    pub mod template {
        pub use quorate_ledger::command::template::{
            ApplyTemplate, MAX_TEMPLATE_QUOTAS, PutTemplate, TemplateQuota,
        };
    }
    pub mod tree {
        pub use quorate_ledger::command::tree::{CreateScope, DeleteScope, MoveScope, UpdateScope};
    }
}
pub mod drift {
    pub use quorate_ledger::drift::{Drift, QuotaDrift, drift};
}
pub mod epoch {
    pub use quorate_ledger::epoch::{Epoch, EpochCause};
}
pub mod event {
    pub use quorate_ledger::event::{
        Annotated, Body, Cause, Event, EventLine, HoldAfter, Overrun, OverrunReason, Part, Reserved, Spend,
        Touched, TransferSide,
    };
}
pub mod export {
    pub use quorate_ledger::export::{export, export_to, is_at_most};
}
pub mod floors {
    pub use quorate_ledger::floors::Floors;
}
pub mod hold {
    pub use quorate_ledger::hold::{
        CLOSED_HOLDS_KEPT, Closing, Hold, HoldId, HoldLine, HoldLines, HoldState, Origin, Tags,
    };
}
pub mod holders {
    pub use quorate_ledger::holders::Holder;
}
pub mod key {
    pub use quorate_ledger::key::{
        HoldKey, KEY_REUSED, KEY_TABLE_FULL, Key, KeyFingerprint, KeyHash, KeyOutcome, KeySlot, KeyUsage,
        KeyedCause, MAX_KEY_BYTES, UNKNOWN_HOLD_KEY,
    };
}
pub mod labels {
    pub use quorate_ledger::labels::{Labels, MAX_LABEL, MAX_LABELS};
}
pub mod loading {
    pub use quorate_ledger::loading::Loading;
}
pub mod meter {
    pub use quorate_ledger::meter::{Bucket, Meter, PeriodUse, Standing, Tokens};
}
pub mod name {
    pub use quorate_ledger::name::{MAX_DEPTH, MAX_NAME, Name, NameError, Path};
}
pub mod outcome {
    pub use quorate_ledger::outcome::{Details, Grant, Granted, Outcome, Verdict};
}
pub mod price {
    pub use quorate_ledger::price::{COST, MAX_STEPS, PriceKey, PriceStep, step_at};
}
pub mod quota {
    pub use quorate_ledger::quota::{
        Ceiling, Clock, ClockKind, Clocks, Enforcement, Limit, Live, Lock, MAX_DURATION_MS, MAX_OVERCOMMIT,
        MAX_SCHEDULED, OVERCOMMIT_DECIMALS, OnReduce, Planned, Policy, PolicyField, Quota, Scheduled, Terms,
    };
}
pub mod rejection {
    pub use quorate_ledger::rejection::{
        BelowUse, Blocking, BookingConflict, Malformed, Mismatch, QuotaName, Rejection, Rule, Taken, TooSmall,
    };
}
pub mod request {
    pub use quorate_ledger::request::{
        AHEAD_MS, CAPACITY, Decided, Fingerprint, Request, RequestId, WINDOW_MS,
    };
}
pub mod resource {
    pub use quorate_ledger::resource::{Raised, Resource, ResourceId, ResourceKind};
}
pub mod rows {
    pub use quorate_ledger::rows::{BadRows, Changes, Count, PathHistory, Row, RowKey, TemplateId};
}
pub mod scope {
    pub use quorate_ledger::scope::{Account, Scope, ScopeId};
}
pub mod settings {
    pub use quorate_ledger::settings::{Setting, Settings};
}
pub mod state {
    pub use quorate_ledger::state::{Due, Globals, State};
}
pub mod template {
    pub use quorate_ledger::template::{Applied, Template};
}
pub mod timing {
    pub use quorate_ledger::timing::{Rate, Timing};
}
pub mod transfer {
    pub use quorate_ledger::transfer::{MAX_LOANS, Transfer};
}
pub mod tree {
    pub use quorate_ledger::tree::{ChildPolicy, Level, SHIPPED, Schema, TreeRules};
}
pub mod version {
    pub use quorate_ledger::version::{NEWEST, OLDEST, UnusedIds, UpgradeCluster, Version};
}
pub mod warm {
    pub use quorate_ledger::warm::{TOGETHER, warm_rows};
}
