//! The amounts of an inventory's lines, as scripts and kubectl write them.

use std::collections::BTreeMap;

use quorate_base::values::kubernetes;
use quorate_base::values::quantity::{Quantity, Target};
use quorate_codec::number;
use quorate_ledger::{Amount, Malformed, Resource, ResourceKind};
use rust_decimal::Decimal;

use crate::service::truncate;

/// A missing value, as jq, Python, kubectl and Go templates print it.
const NOTHING: [&str; 7] = ["", "null", "none", "<none>", "<nil>", "<no value>", "-"];

/// The lines that were not taken as written, by cause: the first, and their number.
#[derive(Default)]
pub(super) struct Notes(BTreeMap<&'static str, (String, usize)>);

impl Notes {
    pub(super) fn texts(self) -> Vec<String> {
        self.0
            .into_iter()
            .map(|(cause, (first, count))| match count {
                1 => format!("{cause}: {first}"),
                _ => format!("{cause}: {first} and {} more", count - 1),
            })
            .collect()
    }
}

/// The amount of a line of the item `key`, in the unit of its resource.
pub(super) fn amount(
    key: &str,
    text: &str,
    resource: &Resource,
    notes: &mut Notes,
) -> Result<Decimal, Malformed> {
    let mut note = |cause| {
        notes.0.entry(cause).or_insert_with(|| (format!("{} {text:?} of {key}", resource.name), 0)).1 += 1;
    };
    if NOTHING.iter().any(|word| word.eq_ignore_ascii_case(text)) {
        note("a missing amount counts as 0");
        return Ok(Decimal::ZERO);
    }
    let target =
        Target { resource: resource.name.as_str(), unit: &resource.unit, decimals: resource.decimals.into() };
    let amount = match Quantity::parse(text).and_then(|quantity| quantity.convert(target)) {
        Ok(plain) => number::parse("amount", &plain)?,
        Err(problem) => kubernetes::rounded_up(text, target)
            .inspect(|_| match text.strip_suffix('m') {
                Some(digits) if digits.len() <= 6 => {
                    note("rounded up: m means thousandths, and mebibytes are Mi");
                }
                _ => note("rounded up to the byte, or to the decimals of the resource"),
            })
            .ok_or_else(|| Malformed::new("amount", format!("{:?} {problem}", truncate(text, 64))))?,
    };
    Amount::new(amount, resource.decimals).map_err(|error| Malformed::new("amount", error))?;
    if resource.kind == ResourceKind::Budget {
        note("ignored, since budgets are not compared");
    }
    Ok(amount)
}
