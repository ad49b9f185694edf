//! The rules: what a command means for the tree of quotas.

pub use quorate_ledger::Amount;
pub use quorate_ledger::Applied;
pub use quorate_ledger::Applying;
pub use quorate_ledger::Body;
pub use quorate_ledger::Cause;
pub use quorate_ledger::Command;
pub use quorate_ledger::Event;
pub use quorate_ledger::Fingerprint;
pub use quorate_ledger::Grant;
pub use quorate_ledger::Granted;
pub use quorate_ledger::Hold;
pub use quorate_ledger::HoldId;
pub use quorate_ledger::HoldState;
pub use quorate_ledger::Labels;
pub use quorate_ledger::Limit;
pub use quorate_ledger::Lock;
pub use quorate_ledger::LogTime;
pub use quorate_ledger::Malformed;
pub use quorate_ledger::Name;
pub use quorate_ledger::Outcome;
pub use quorate_ledger::Path;
pub use quorate_ledger::Policy;
pub use quorate_ledger::Quota;
pub use quorate_ledger::Rejection;
pub use quorate_ledger::Request;
pub use quorate_ledger::RequestId;
pub use quorate_ledger::Resource;
pub use quorate_ledger::ResourceId;
pub use quorate_ledger::ResourceKind;
pub use quorate_ledger::Revision;
pub use quorate_ledger::Scope;
pub use quorate_ledger::ScopeId;
pub use quorate_ledger::Stamp;
pub use quorate_ledger::State;
pub use quorate_ledger::apply::apply;
pub use quorate_ledger::as_said;
pub use quorate_ledger::preview;
pub use quorate_ledger::preview_with;

pub mod access {
    pub use quorate_ledger::access::ADMIN;
    pub use quorate_ledger::access::ANONYMOUS;
    pub use quorate_ledger::access::API_KEY_EXISTS;
    pub use quorate_ledger::access::AccessChange;
    pub use quorate_ledger::access::ApiKey;
    pub use quorate_ledger::access::Assignment;
    pub use quorate_ledger::access::Identity;
    pub use quorate_ledger::access::NewKey;
    pub use quorate_ledger::access::PERMISSION_DENIED;
    pub use quorate_ledger::access::Permission;
    pub use quorate_ledger::access::Permissions;
    pub use quorate_ledger::access::PlanWithGrants;
    pub use quorate_ledger::access::Principal;
    pub use quorate_ledger::access::PrincipalId;
    pub use quorate_ledger::access::PrincipalName;
    pub use quorate_ledger::access::Rights;
    pub use quorate_ledger::access::SHIPPED_ROLES;
    pub use quorate_ledger::access::SYSTEM;
    pub use quorate_ledger::access::TokenHash;
    pub use quorate_ledger::access::UNAUTHENTICATED;
    pub use quorate_ledger::access::UNKNOWN_API_KEY;
    pub use quorate_ledger::access::UNKNOWN_GRANT;
    pub use quorate_ledger::access::UNKNOWN_ROLE;
    pub use quorate_ledger::access::credential_of;
    pub use quorate_ledger::access::permission_denied;
    pub use quorate_ledger::access::unauthenticated;
}
pub mod amount {
    pub use quorate_ledger::amount::Amount;
    pub use quorate_ledger::amount::AmountError;
    pub use quorate_ledger::amount::MAX_AMOUNT;
    pub use quorate_ledger::amount::MAX_DECIMALS;
    pub use quorate_ledger::amount::number_of;
}
pub mod apply {
    pub use quorate_ledger::apply::Applied;
    pub use quorate_ledger::apply::Applying;
    pub use quorate_ledger::apply::RefusedClock;
    pub use quorate_ledger::apply::SWEEP;
    pub use quorate_ledger::apply::Stamp;
    pub use quorate_ledger::apply::apply;
    pub use quorate_ledger::apply::preview;
    pub use quorate_ledger::apply::preview_with;
}
pub mod automation {
    pub use quorate_ledger::automation::Alert;
    pub use quorate_ledger::automation::AlertKind;
    pub use quorate_ledger::automation::Assignment;
    pub use quorate_ledger::automation::AssignmentRule;
    pub use quorate_ledger::automation::AutomationChange;
    pub use quorate_ledger::automation::AutomationEvent;
    pub use quorate_ledger::automation::Autoscale;
    pub use quorate_ledger::automation::Condition;
    pub use quorate_ledger::automation::ConditionKey;
    pub use quorate_ledger::automation::Cursor;
    pub use quorate_ledger::automation::DenialWindow;
    pub use quorate_ledger::automation::Direction;
    pub use quorate_ledger::automation::Entry;
    pub use quorate_ledger::automation::EntryKey;
    pub use quorate_ledger::automation::LimitScaled;
    pub use quorate_ledger::automation::MAX_BACKLOG;
    pub use quorate_ledger::automation::Monitor;
    pub use quorate_ledger::automation::Named;
    pub use quorate_ledger::automation::Notice;
    pub use quorate_ledger::automation::Notification;
    pub use quorate_ledger::automation::Pattern;
    pub use quorate_ledger::automation::Placed;
    pub use quorate_ledger::automation::RuleApplied;
    pub use quorate_ledger::automation::Scaler;
    pub use quorate_ledger::automation::Scan;
    pub use quorate_ledger::automation::ScanAdvanced;
    pub use quorate_ledger::automation::Selector;
    pub use quorate_ledger::automation::Severity;
    pub use quorate_ledger::automation::Source;
    pub use quorate_ledger::automation::Step;
}
pub mod billing {
    pub use quorate_ledger::billing::Billing;
    pub use quorate_ledger::billing::BillingLine;
    pub use quorate_ledger::billing::Charged;
    pub use quorate_ledger::billing::CostKey;
    pub use quorate_ledger::billing::Costing;
}
pub mod booking {
    pub use quorate_ledger::booking::BookedLine;
    pub use quorate_ledger::booking::Booking;
    pub use quorate_ledger::booking::BookingEnd;
    pub use quorate_ledger::booking::BookingId;
    pub use quorate_ledger::booking::MAX_DRAWS;
    pub use quorate_ledger::booking::MAX_WINDOWS;
    pub use quorate_ledger::booking::UNKNOWN_BOOKING;
}
pub mod calendar {
    pub use quorate_ledger::calendar::Anchor;
    pub use quorate_ledger::calendar::Calendar;
    pub use quorate_ledger::calendar::Every;
    pub use quorate_ledger::calendar::Window;
    pub use quorate_ledger::calendar::Zone;
}
pub mod command {
    pub use quorate_ledger::command::AdjustQuota;
    pub use quorate_ledger::command::ApplyAndPrune;
    pub use quorate_ledger::command::ApplyTemplate;
    pub use quorate_ledger::command::Batch;
    pub use quorate_ledger::command::ByHoldKey;
    pub use quorate_ledger::command::CancelSchedule;
    pub use quorate_ledger::command::Command;
    pub use quorate_ledger::command::Commit;
    pub use quorate_ledger::command::Consume;
    pub use quorate_ledger::command::CountDenials;
    pub use quorate_ledger::command::CreateBooking;
    pub use quorate_ledger::command::CreateScope;
    pub use quorate_ledger::command::DeleteQuota;
    pub use quorate_ledger::command::DeleteScope;
    pub use quorate_ledger::command::Forced;
    pub use quorate_ledger::command::HoldAmount;
    pub use quorate_ledger::command::Keyed;
    pub use quorate_ledger::command::Line;
    pub use quorate_ledger::command::LockQuota;
    pub use quorate_ledger::command::MAX_BATCH;
    pub use quorate_ledger::command::MAX_COUNTED;
    pub use quorate_ledger::command::MAX_LINES;
    pub use quorate_ledger::command::MAX_REASON;
    pub use quorate_ledger::command::Mode;
    pub use quorate_ledger::command::MoveScope;
    pub use quorate_ledger::command::NewLimit;
    pub use quorate_ledger::command::NewPolicy;
    pub use quorate_ledger::command::OverrideQuota;
    pub use quorate_ledger::command::Plan;
    pub use quorate_ledger::command::PlannedQuota;
    pub use quorate_ledger::command::PlannedScope;
    pub use quorate_ledger::command::PutTemplate;
    pub use quorate_ledger::command::Refund;
    pub use quorate_ledger::command::Release;
    pub use quorate_ledger::command::Renew;
    pub use quorate_ledger::command::Repeat;
    pub use quorate_ledger::command::Reserve;
    pub use quorate_ledger::command::ReserveBooked;
    pub use quorate_ledger::command::ResetQuota;
    pub use quorate_ledger::command::Resize;
    pub use quorate_ledger::command::SetPrice;
    pub use quorate_ledger::command::SetQuota;
    pub use quorate_ledger::command::Subject;
    pub use quorate_ledger::command::TemplateQuota;
    pub use quorate_ledger::command::TransferQuota;
    pub use quorate_ledger::command::UnlockQuota;
    pub use quorate_ledger::command::UpdateResource;
    pub use quorate_ledger::command::UpdateScope;

    pub mod hold {
        pub use quorate_ledger::command::hold::Commit;
        pub use quorate_ledger::command::hold::HoldAmount;
        pub use quorate_ledger::command::hold::Line;
        pub use quorate_ledger::command::hold::MAX_LINES;
        pub use quorate_ledger::command::hold::Mode;
        pub use quorate_ledger::command::hold::Release;
        pub use quorate_ledger::command::hold::Renew;
        pub use quorate_ledger::command::hold::Reserve;
        pub use quorate_ledger::command::hold::Resize;
    }
    pub mod plan {
        pub use quorate_ledger::command::plan::ApplyAndPrune;
        pub use quorate_ledger::command::plan::Plan;
        pub use quorate_ledger::command::plan::PlannedQuota;
        pub use quorate_ledger::command::plan::PlannedScope;
    }
    pub mod policy {
        pub use quorate_ledger::command::policy::AdjustQuota;
        pub use quorate_ledger::command::policy::CancelSchedule;
        pub use quorate_ledger::command::policy::DeleteQuota;
        pub use quorate_ledger::command::policy::LockQuota;
        pub use quorate_ledger::command::policy::NewLimit;
        pub use quorate_ledger::command::policy::NewPolicy;
        pub use quorate_ledger::command::policy::OverrideQuota;
        pub use quorate_ledger::command::policy::SetQuota;
        pub use quorate_ledger::command::policy::TransferQuota;
        pub use quorate_ledger::command::policy::UnlockQuota;
    }
    pub mod template {
        pub use quorate_ledger::command::template::ApplyTemplate;
        pub use quorate_ledger::command::template::MAX_TEMPLATE_QUOTAS;
        pub use quorate_ledger::command::template::PutTemplate;
        pub use quorate_ledger::command::template::TemplateQuota;
    }
    pub mod tree {
        pub use quorate_ledger::command::tree::CreateScope;
        pub use quorate_ledger::command::tree::DeleteScope;
        pub use quorate_ledger::command::tree::MoveScope;
        pub use quorate_ledger::command::tree::UpdateScope;
    }
}
pub mod drift {
    pub use quorate_ledger::drift::Drift;
    pub use quorate_ledger::drift::QuotaDrift;
    pub use quorate_ledger::drift::drift;
}
pub mod epoch {
    pub use quorate_ledger::epoch::Epoch;
    pub use quorate_ledger::epoch::EpochCause;
}
pub mod event {
    pub use quorate_ledger::event::Annotated;
    pub use quorate_ledger::event::Body;
    pub use quorate_ledger::event::Cause;
    pub use quorate_ledger::event::Event;
    pub use quorate_ledger::event::EventLine;
    pub use quorate_ledger::event::HoldAfter;
    pub use quorate_ledger::event::Overrun;
    pub use quorate_ledger::event::OverrunReason;
    pub use quorate_ledger::event::Part;
    pub use quorate_ledger::event::Reserved;
    pub use quorate_ledger::event::Spend;
    pub use quorate_ledger::event::Touched;
    pub use quorate_ledger::event::TransferSide;
}
pub mod export {
    pub use quorate_ledger::export::export;
    pub use quorate_ledger::export::export_to;
    pub use quorate_ledger::export::is_at_most;
}
pub mod floors {
    pub use quorate_ledger::floors::Floors;
}
pub mod hold {
    pub use quorate_ledger::hold::CLOSED_HOLDS_KEPT;
    pub use quorate_ledger::hold::Closing;
    pub use quorate_ledger::hold::Hold;
    pub use quorate_ledger::hold::HoldId;
    pub use quorate_ledger::hold::HoldLine;
    pub use quorate_ledger::hold::HoldLines;
    pub use quorate_ledger::hold::HoldState;
    pub use quorate_ledger::hold::Origin;
    pub use quorate_ledger::hold::Tags;
}
pub mod holders {
    pub use quorate_ledger::holders::Holder;
}
pub mod key {
    pub use quorate_ledger::key::HoldKey;
    pub use quorate_ledger::key::KEY_REUSED;
    pub use quorate_ledger::key::KEY_TABLE_FULL;
    pub use quorate_ledger::key::Key;
    pub use quorate_ledger::key::KeyFingerprint;
    pub use quorate_ledger::key::KeyHash;
    pub use quorate_ledger::key::KeyOutcome;
    pub use quorate_ledger::key::KeySlot;
    pub use quorate_ledger::key::KeyUsage;
    pub use quorate_ledger::key::KeyedCause;
    pub use quorate_ledger::key::MAX_KEY_BYTES;
    pub use quorate_ledger::key::UNKNOWN_HOLD_KEY;
}
pub mod labels {
    pub use quorate_ledger::labels::Labels;
    pub use quorate_ledger::labels::MAX_LABEL;
    pub use quorate_ledger::labels::MAX_LABELS;
}
pub mod loading {
    pub use quorate_ledger::loading::Loading;
}
pub mod meter {
    pub use quorate_ledger::meter::Bucket;
    pub use quorate_ledger::meter::Meter;
    pub use quorate_ledger::meter::PeriodUse;
    pub use quorate_ledger::meter::Standing;
    pub use quorate_ledger::meter::Tokens;
}
pub mod name {
    pub use quorate_ledger::name::MAX_DEPTH;
    pub use quorate_ledger::name::MAX_NAME;
    pub use quorate_ledger::name::Name;
    pub use quorate_ledger::name::NameError;
    pub use quorate_ledger::name::Path;
}
pub mod outcome {
    pub use quorate_ledger::outcome::Details;
    pub use quorate_ledger::outcome::Grant;
    pub use quorate_ledger::outcome::Granted;
    pub use quorate_ledger::outcome::Outcome;
    pub use quorate_ledger::outcome::Verdict;
}
pub mod price {
    pub use quorate_ledger::price::COST;
    pub use quorate_ledger::price::MAX_STEPS;
    pub use quorate_ledger::price::PriceKey;
    pub use quorate_ledger::price::PriceStep;
    pub use quorate_ledger::price::step_at;
}
pub mod quota {
    pub use quorate_ledger::quota::Ceiling;
    pub use quorate_ledger::quota::Clock;
    pub use quorate_ledger::quota::ClockKind;
    pub use quorate_ledger::quota::Clocks;
    pub use quorate_ledger::quota::Enforcement;
    pub use quorate_ledger::quota::Limit;
    pub use quorate_ledger::quota::Live;
    pub use quorate_ledger::quota::Lock;
    pub use quorate_ledger::quota::MAX_DURATION_MS;
    pub use quorate_ledger::quota::MAX_OVERCOMMIT;
    pub use quorate_ledger::quota::MAX_SCHEDULED;
    pub use quorate_ledger::quota::OVERCOMMIT_DECIMALS;
    pub use quorate_ledger::quota::OnReduce;
    pub use quorate_ledger::quota::Planned;
    pub use quorate_ledger::quota::Policy;
    pub use quorate_ledger::quota::PolicyField;
    pub use quorate_ledger::quota::Quota;
    pub use quorate_ledger::quota::Scheduled;
    pub use quorate_ledger::quota::Terms;
}
pub mod rejection {
    pub use quorate_ledger::rejection::BelowUse;
    pub use quorate_ledger::rejection::Blocking;
    pub use quorate_ledger::rejection::BookingConflict;
    pub use quorate_ledger::rejection::Malformed;
    pub use quorate_ledger::rejection::Mismatch;
    pub use quorate_ledger::rejection::QuotaName;
    pub use quorate_ledger::rejection::Rejection;
    pub use quorate_ledger::rejection::Rule;
    pub use quorate_ledger::rejection::Taken;
    pub use quorate_ledger::rejection::TooSmall;
}
pub mod request {
    pub use quorate_ledger::request::AHEAD_MS;
    pub use quorate_ledger::request::CAPACITY;
    pub use quorate_ledger::request::Decided;
    pub use quorate_ledger::request::Fingerprint;
    pub use quorate_ledger::request::Request;
    pub use quorate_ledger::request::RequestId;
    pub use quorate_ledger::request::WINDOW_MS;
}
pub mod resource {
    pub use quorate_ledger::resource::Raised;
    pub use quorate_ledger::resource::Resource;
    pub use quorate_ledger::resource::ResourceId;
    pub use quorate_ledger::resource::ResourceKind;
}
pub mod rows {
    pub use quorate_ledger::rows::BadRows;
    pub use quorate_ledger::rows::Changes;
    pub use quorate_ledger::rows::Count;
    pub use quorate_ledger::rows::PathHistory;
    pub use quorate_ledger::rows::Row;
    pub use quorate_ledger::rows::RowKey;
    pub use quorate_ledger::rows::TemplateId;
}
pub mod scope {
    pub use quorate_ledger::scope::Account;
    pub use quorate_ledger::scope::Scope;
    pub use quorate_ledger::scope::ScopeId;
}
pub mod settings {
    pub use quorate_ledger::settings::Setting;
    pub use quorate_ledger::settings::Settings;
}
pub mod state {
    pub use quorate_ledger::state::Due;
    pub use quorate_ledger::state::Globals;
    pub use quorate_ledger::state::State;
}
pub mod template {
    pub use quorate_ledger::template::Applied;
    pub use quorate_ledger::template::Template;
}
pub mod timing {
    pub use quorate_ledger::timing::Rate;
    pub use quorate_ledger::timing::Timing;
}
pub mod transfer {
    pub use quorate_ledger::transfer::MAX_LOANS;
    pub use quorate_ledger::transfer::Transfer;
}
pub mod tree {
    pub use quorate_ledger::tree::ChildPolicy;
    pub use quorate_ledger::tree::Level;
    pub use quorate_ledger::tree::SHIPPED;
    pub use quorate_ledger::tree::Schema;
    pub use quorate_ledger::tree::TreeRules;
}
pub mod version {
    pub use quorate_ledger::version::NEWEST;
    pub use quorate_ledger::version::OLDEST;
    pub use quorate_ledger::version::UnusedIds;
    pub use quorate_ledger::version::UpgradeCluster;
    pub use quorate_ledger::version::Version;
}
pub mod warm {
    pub use quorate_ledger::warm::TOGETHER;
    pub use quorate_ledger::warm::warm_rows;
}
