//! Cluster settings from and to their message.

use quorate_ledger::Malformed;
pub use quorate_ledger::value::Setting;
use quorate_ledger::value::Settings;
use quorate_proto::v1;

fn field(message: &mut v1::ClusterSettings, setting: Setting) -> &mut Option<u64> {
    match setting {
        Setting::RequestCapacity => &mut message.request_capacity,
        Setting::KeyWindow => &mut message.key_window_ms,
        Setting::KeyCapacity => &mut message.key_capacity,
        Setting::ScopeLimit => &mut message.scope_limit,
        Setting::HoldLimit => &mut message.hold_limit,
        Setting::AccrualBatch => &mut message.accrual_batch,
        Setting::BookingHorizon => &mut message.booking_horizon_ms,
        Setting::CapValues => &mut message.cap_values,
        Setting::WaiterLimit => &mut message.waiter_limit,
        Setting::BackfillWindow => &mut message.backfill_window_ms,
    }
}

pub fn encode(settings: &Settings) -> v1::ClusterSettings {
    let mut message = v1::ClusterSettings::default();
    settings.iter().for_each(|(setting, value)| *field(&mut message, setting) = Some(value));
    message
}

pub(crate) fn decode(message: Option<v1::ClusterSettings>) -> Result<Settings, Malformed> {
    let mut message = message.unwrap_or_default();
    Settings::new(
        Setting::ALL.iter().filter_map(|setting| Some((*setting, (*field(&mut message, *setting))?))),
    )
}
