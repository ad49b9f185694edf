//! The JSON form of messages, by their descriptors. It is that of proto3, made plain for people: field names as in the
//! protos, integers as numbers, enums in lower case, times in RFC 3339, and a limit as one string.
//!
//! | file | subject |
//! |---|---|
//! | `names` | what fields and enum values are called; aliases |
//! | `read`, `write` | from JSON, with every number exact; to JSON |

pub(super) mod names;
pub(super) mod read;
#[cfg(test)]
mod tests;
pub(super) mod write;

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};

/// Converting more than this is long work.
pub(super) const LARGE_BYTES: usize = 64 << 10;

/// Most values in one body: decoded, `{},` takes many times its size. A full batch or plan has fewer.
pub(super) const MAX_VALUES: usize = 250_000;

/// The strings that may be given as numbers.
const NUMERIC: [&str; 18] = [
    "amount",
    "cost",
    "used",
    "top_up",
    "minimum",
    "delta",
    "soft",
    "burst",
    "overcommit",
    "rollover",
    "rate_burst",
    "min",
    "max",
    "step",
    "guarantee",
    "lend",
    "weight",
    "job",
];

/// The endings of the fields in milliseconds that are no points in time.
const DURATIONS: [&str; 23] = [
    "timeout_ms",
    "ttl_ms",
    "grace_ms",
    "burst_ms",
    "window_ms",
    "lag_ms",
    "interval_ms",
    "from_now_ms",
    "maximum_ms",
    "asked_ms",
    "ahead_ms",
    "coalesce_ms",
    "lapse_after_ms",
    "for_ms",
    "cooldown_ms",
    "within_ms",
    "horizon_ms",
    "full_in_ms",
    "wait_ms",
    "notice_ms",
    "run_ms",
    "overlap_ms",
    "half_life_ms",
];

/// The form of one value of a field.
pub(super) enum Shape {
    Text,
    /// A string that may come as a number.
    Numeric,
    Time,
    Duration,
    Integer,
    Float,
    Bool,
    Bytes,
    Enum(EnumDescriptor),
    /// An amount, "unlimited" or "inherit".
    Limit(MessageDescriptor),
    /// A map from text to text.
    Map,
    /// Such a map, in a message that gives it presence.
    Labels(MessageDescriptor),
    /// Field names, joined by commas.
    Mask(MessageDescriptor),
    Message(MessageDescriptor),
}

impl Shape {
    pub(super) fn of(field: &FieldDescriptor) -> Self {
        let name = field.name();
        match field.kind() {
            Kind::String if NUMERIC.contains(&name) => Self::Numeric,
            Kind::String => Self::Text,
            Kind::Bytes => Self::Bytes,
            Kind::Bool => Self::Bool,
            Kind::Double | Kind::Float => Self::Float,
            Kind::Enum(values) => Self::Enum(values),
            Kind::Message(message) => match message.full_name() {
                "quorate.v1.Limit" => Self::Limit(message),
                "quorate.v1.Labels" => Self::Labels(message),
                "google.protobuf.FieldMask" => Self::Mask(message),
                _ if field.is_map() => Self::Map,
                _ => Self::Message(message),
            },
            _ if !name.ends_with("_ms") => Self::Integer,
            _ if DURATIONS.iter().any(|ending| name.ends_with(ending)) => Self::Duration,
            _ => Self::Time,
        }
    }

    /// Whether a field is in every response: a time of 0 and an unspecified enum are left out.
    pub(super) fn is_required(&self, field: &FieldDescriptor) -> bool {
        field.is_list() || !(field.supports_presence() || matches!(self, Self::Time | Self::Enum(_)))
    }
}
