//! Rules, autoscaling and alerts to and from their messages.

mod alert;
mod command;
mod event;
mod row;
mod rule;

use quorate_ledger::automation::Named;
use quorate_ledger::{Malformed, Name};

pub use self::alert::{encode_alert, encode_notice, encode_notification};
pub(super) use self::command::{decode_command, encode_command};
pub(super) use self::event::{decode_event, encode_event};
pub(super) use self::row::{decode_entry, encode_entry};
pub(super) use self::rule::{decode_autoscale, decode_rule, encode_autoscale};
pub use self::rule::{encode_rule, encode_source};
use super::command::{name, path};

fn named(scope: &str, text: &str) -> Result<Named, Malformed> {
    Ok(Named { scope: path("scope", scope)?, name: name("name", text)? })
}

fn texts(named: &Named) -> (String, String) {
    (named.scope.to_string(), named.name.to_string())
}

fn optional_name(field: &str, text: &str) -> Result<Option<Name>, Malformed> {
    (!text.is_empty()).then(|| name(field, text)).transpose()
}

fn required<T>(field: &str, value: Option<T>) -> Result<T, Malformed> {
    value.ok_or_else(|| Malformed::new(field, "is missing"))
}

/// An enum whose numbers are the positions in `values`, from 1. 0 is unspecified.
pub(crate) fn choice<T: Copy>(field: &str, values: &[T], number: i32) -> Result<Option<T>, Malformed> {
    let found = (1..).zip(values).find(|(at, _)| *at == number).map(|(_, value)| *value);
    if found.is_none() && number != 0 {
        Err(Malformed::new(field, "has an unknown value"))
    } else {
        Ok(found)
    }
}

pub(crate) fn number_of<T: PartialEq>(values: &[T], value: &T) -> i32 {
    (1..).zip(values).find(|(_, listed)| *listed == value).expect("all values are listed").0
}
