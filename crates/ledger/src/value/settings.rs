//! Cluster settings: replicated values that rules depend on, changed by a command.
//!
//! To add one: a variant with its [`Bounds`] here, a field of `ClusterSettings` in the protos, its line in
//! `codec::settings`, and a flag in `cli::settings`.

use std::collections::BTreeMap;

use super::{DAY_MS, Malformed};

/// How much is remembered at most, unless a cluster setting says otherwise: a grant counts 1, a rejection 2, and each 1
/// for every thing that it names. Some 128 bytes each.
pub const CAPACITY: usize = 2_000_000;

/// One setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Setting {
    /// How many outcomes the table of request ids holds.
    RequestCapacity,
    /// How long an idempotency key is remembered, in milliseconds.
    KeyWindow,
    /// How many outcomes the table of idempotency keys holds.
    KeyCapacity,
    /// How many scopes a subtree may have before those with grants on it alone can make no more.
    ScopeLimit,
    /// How many live holds and booked windows a tenant's subtree may have; 0 for any number.
    HoldLimit,
    /// How many holds one log entry charges for time or for a new price.
    AccrualBatch,
    /// How far ahead a tenant's booking may end, in milliseconds; 0 for any time.
    BookingHorizon,
    /// How many waiters a tenant's subtree may have.
    WaiterLimit,
    /// How long smaller requests may overtake the head of a queue, in milliseconds.
    BackfillWindow,
    /// How many values of a label get a counter of their own in one window of a cap.
    CapValues,
}

/// A default is a rule: it never changes within a cluster version.
struct Bounds {
    field: &'static str,
    least: u64,
    default: u64,
    most: u64,
}

impl Setting {
    /// Every setting.
    pub const ALL: &[Self] = &[
        Self::RequestCapacity,
        Self::KeyWindow,
        Self::KeyCapacity,
        Self::ScopeLimit,
        Self::HoldLimit,
        Self::AccrualBatch,
        Self::BookingHorizon,
        Self::WaiterLimit,
        Self::BackfillWindow,
        Self::CapValues,
    ];

    #[inline]
    const fn bounds(self) -> Bounds {
        let (field, least, default, most) = match self {
            Self::RequestCapacity => ("request_capacity", 1_000, CAPACITY as u64, 1_000_000_000),
            Self::KeyWindow => ("key_window_ms", 1_000, DAY_MS, 365 * DAY_MS),
            Self::KeyCapacity => ("key_capacity", 1, 20_000_000, 1_000_000_000),
            Self::ScopeLimit => ("scope_limit", 1, 10_000, 1_000_000_000),
            Self::HoldLimit => ("hold_limit", 0, 0, 1_000_000_000),
            Self::AccrualBatch => ("accrual_batch", 1, 8_192, 1_000_000_000),
            Self::BookingHorizon => ("booking_horizon_ms", 0, 0, 36_600 * DAY_MS),
            Self::CapValues => ("cap_values", 1, 1_000, 100_000),
            Self::WaiterLimit => ("waiter_limit", 1, 10_000, 1_000_000_000),
            Self::BackfillWindow => ("backfill_window_ms", 0, 300_000, 36_600 * DAY_MS),
        };
        Bounds { field, least, default, most }
    }

    /// Its name in the protocol.
    pub const fn field(self) -> &'static str {
        self.bounds().field
    }

    /// The values it may have.
    pub const fn range(self) -> std::ops::RangeInclusive<u64> {
        self.bounds().least..=self.bounds().most
    }
}

/// Values for some settings, each within its bounds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings(BTreeMap<Setting, u64>);

impl Settings {
    /// Checks the bounds.
    pub fn new(values: impl IntoIterator<Item = (Setting, u64)>) -> Result<Self, Malformed> {
        let check = |(setting, value): (Setting, u64)| {
            let Bounds { field, least, most, .. } = setting.bounds();
            if setting.range().contains(&value) {
                return Ok((setting, value));
            }
            let problem = format!("is {value}; {least} to {most} are allowed");
            Err(Malformed::new(format!("settings.{field}"), problem))
        };
        values.into_iter().map(check).collect::<Result<_, _>>().map(Self)
    }

    /// The value given, or else the default.
    #[inline]
    pub fn get(&self, setting: Setting) -> u64 {
        self.0.get(&setting).copied().unwrap_or(setting.bounds().default)
    }

    /// The values that are given.
    pub fn iter(&self) -> impl Iterator<Item = (Setting, u64)> {
        self.0.iter().map(|(setting, value)| (*setting, *value))
    }

    /// Whether none is given.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The values of exactly these settings, defaults included.
    pub fn only(&self, settings: impl IntoIterator<Item = Setting>) -> Self {
        Self(settings.into_iter().map(|setting| (setting, self.get(setting))).collect())
    }

    /// A default would also bind upgraded clusters.
    pub(crate) fn begin_new_ledger(&mut self) {
        // A tenant's half holds a day of 200 keyed spends a second, 8% of them denied.
        self.0.insert(Setting::KeyCapacity, 48_000_000);
        self.0.insert(Setting::HoldLimit, 100_000);
        self.0.insert(Setting::BookingHorizon, 366 * DAY_MS);
    }

    pub(crate) fn update(&mut self, changed: &Self) {
        self.0.extend(changed.iter());
    }
}
