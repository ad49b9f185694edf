//! Errors, settings, metrics and small tools for every layer. It knows nothing of objects or holds.

pub(crate) mod error;
pub(crate) mod flag;
pub(crate) mod metrics;
pub(crate) mod recent;
pub(crate) mod settings;

use std::time::Duration;

/// The pause after a failure.
pub(crate) const RETRY: Duration = Duration::from_secs(1);
/// The resolution of timers.
pub(crate) const TICK: Duration = Duration::from_millis(250);
