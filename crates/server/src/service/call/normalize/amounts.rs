//! Amounts become plain decimals in the unit of their resource before a command is decoded, so that the log, the
//! fingerprint and the rules never see a spelling.
//!
//! `1e3` needs no state. `3Gi` needs the resource's unit, and a linearizable read to learn it: this node may not have
//! applied the registration yet. A resource keeps its unit until it is deleted, so a retry is converted in the same way.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Arguments;

use quorate_base::values::quantity;
use quorate_base::values::quantity::{Quantity, Target};
use quorate_codec::command;
use quorate_codec::command::Message;
use quorate_ledger::money::COST;
use quorate_ledger::{Malformed, Rejection, State};
use quorate_proto::v1;

use super::timing;
use crate::service::Failure;

/// The values of the option `amount_form` in the protos.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Resource,
    Cost,
    Price,
    Lease,
    Ratio,
    Rate,
    Cap,
    Bound,
}

enum Value<'a> {
    /// With the resource that its message names.
    Amount(Form, &'a mut String, &'a str),
    /// Visited before its amounts.
    Policy(&'a mut v1::Policy),
    /// A name and a rule.
    Zone(&'a mut String, &'a mut String),
}

/// Takes a value with the path of its field, or with the prefix of its fields.
type Visit<'a, E> = &'a mut dyn FnMut(Value<'_>, Arguments<'_>) -> Result<(), E>;

quorate_proto::command_values!();

/// An amount in a message that is no plain decimal.
struct Spelled<'a> {
    text: &'a mut String,
    field: String,
    /// How many bytes of the text are the amount: a rate or a cap has its duration behind.
    length: usize,
}

impl<'a> Spelled<'a> {
    fn of(form: Form, text: &'a mut String, field: Arguments<'_>) -> Option<Self> {
        let is_word =
            || ["inherit", "required", "optional"].iter().any(|word| text.eq_ignore_ascii_case(word));
        let length = match form {
            Form::Rate => text.rfind('/')?,
            Form::Cap if text.starts_with("none/") => return None,
            Form::Cap => text.find('/')?,
            Form::Price | Form::Bound if text.ends_with('%') => return None,
            Form::Price if is_word() => return None,
            Form::Resource | Form::Cost | Form::Price | Form::Lease | Form::Ratio | Form::Bound => text.len(),
        };
        // The codec says what is wrong with one that is missing or too long to be shown.
        let is_spelled = (1..=quantity::MAX_TEXT).contains(&length) && !quantity::is_plain(&text[..length]);
        is_spelled.then(|| Self { text, field: field.to_string(), length })
    }

    fn amount(&self) -> &str {
        &self.text[..self.length]
    }

    fn replace(&mut self, amount: &str) {
        self.text.replace_range(..self.length, amount);
    }

    fn malformed(&self, problem: &str) -> Malformed {
        Malformed::new(&self.field, format!("{:?} {problem}", self.text))
    }
}

/// Rewrites the amounts that have no suffix, and says whether any is left for [`Units::convert`].
pub(in crate::service) fn spell_out(message: &mut Message) -> Result<bool, Malformed> {
    if matches!(message, Message::Refund(refund) if refund.charge.is_some()) {
        return Err(Malformed::new("charge", "is attached by the node: give only charge_id"));
    }
    if let Message::AskIncrease(ask) = message {
        ask.window = timing::window(&ask.window).map_err(|problem| Malformed::new("window", problem))?;
        ask.selector = super::text::nfc(ask.selector.trim()).into();
    }
    let mask = if let Message::SetQuota(request) = message { request.update_mask.as_ref() } else { None };
    let has_zone =
        mask.is_none_or(|mask| mask.paths.is_empty() || mask.paths.iter().any(|path| path == "tz"));
    let mut has_suffixes = false;
    visit_values(message, &mut |value, at| match value {
        Value::Policy(policy) => timing::policy(policy, has_zone, at),
        Value::Zone(name, rule) => {
            timing::zone(name, rule).map_err(|problem| Malformed::new(format!("{at}tz"), problem))
        }
        Value::Amount(form, text, _) => {
            let Some(mut spelled) = Spelled::of(form, text, at) else { return Ok(()) };
            let quantity =
                Quantity::parse(spelled.amount()).map_err(|problem| spelled.malformed(&problem))?;
            match quantity.has_suffix() {
                false => spelled.replace(&quantity.number().map_err(|problem| spelled.malformed(&problem))?),
                true if form != Form::Ratio => has_suffixes = true,
                true => return Err(spelled.malformed("is not a number like 1.5: a ratio has no unit")),
            }
            Ok(())
        }
    })?;
    Ok(has_suffixes)
}

pub(in crate::service) fn clear_costs(message: &mut Message) {
    let Ok(()) = visit_values::<Infallible>(message, &mut |value, _| {
        if let Value::Amount(Form::Cost, text, _) = value {
            text.clear();
        }
        Ok(())
    });
}

/// What the commands of one call say of resources, which the state does not show yet.
#[derive(Default)]
pub(in crate::service) struct Units {
    /// Whether they take effect together: then a registration holds for the commands after it, or none is applied.
    is_atomic: bool,
    declared: BTreeMap<String, Declared>,
    /// The resource of the lease that the next command reports.
    pub lease_resource: Option<String>,
}

#[derive(Default)]
struct Declared {
    unit: Option<String>,
    decimals: u32,
    /// Registered with two units.
    is_contested: bool,
}

impl Units {
    pub(in crate::service) fn atomic() -> Self {
        Self { is_atomic: true, ..Self::default() }
    }

    /// Takes note of the resources that a command registers or updates.
    pub(in crate::service) fn note(&mut self, message: &Message) {
        let registered = match message {
            Message::RegisterResource(request) => request.resource.as_slice(),
            Message::ApplyPlan(v1::ApplyPlanRequest { plan: Some(plan), .. })
            | Message::ApplyAndPrune(v1::ApplyAndPruneRequest { plan: Some(plan), .. }) => &plan.resources,
            Message::UpdateResource(request) => {
                let declared = self.declared.entry(request.resource.clone()).or_default();
                declared.decimals = declared.decimals.max(request.decimals);
                return;
            }
            _ => return,
        };
        for v1::Resource { name, unit, decimals, .. } in registered {
            let declared = self.declared.entry(name.clone()).or_default();
            declared.is_contested |= declared.unit.replace(unit.clone()).is_some_and(|first| first != *unit);
            declared.decimals = declared.decimals.max(*decimals);
        }
    }

    /// Converts what [`spell_out`] has left of the next command.
    pub(in crate::service) fn convert(
        &mut self,
        state: &State,
        message: &mut Message,
    ) -> Result<(), Failure> {
        self.note(message);
        visit_values(message, &mut |value, at| {
            let Value::Amount(form, text, named) = value else { return Ok(()) };
            let Some(mut spelled) = Spelled::of(form, text, at) else { return Ok(()) };
            let resource = match form {
                Form::Cost => COST,
                Form::Price if named.is_empty() => COST,
                Form::Lease => self.lease_resource.as_deref().ok_or_else(|| {
                    spelled.malformed("has a suffix, but its lease was not found; write a bare number")
                })?,
                Form::Resource | Form::Price | Form::Ratio | Form::Rate | Form::Cap | Form::Bound => named,
            };
            let target = self.target(state, resource, &spelled)?;
            let plain = Quantity::parse(spelled.amount()).and_then(|quantity| quantity.convert(target));
            spelled.replace(&plain.map_err(|problem| spelled.malformed(&problem))?);
            Ok(())
        })
    }

    fn target<'a>(
        &'a self,
        state: &'a State,
        resource: &'a str,
        spelled: &Spelled<'_>,
    ) -> Result<Target<'a>, Failure> {
        let problem =
            |error: Malformed| spelled.malformed(&format!("is of a resource whose name {}", error.problem));
        let name = command::name("resource", resource).map_err(problem)?;
        let live = state.resource_id(&name).map(|id| state.resource(id));
        let declared = self.declared.get(resource);
        let decimals = declared.map_or(0, |declared| declared.decimals);
        if let Some(Declared { unit: Some(unit), is_contested, .. }) = declared {
            if !self.is_atomic && (*is_contested || live.is_some_and(|live| live.unit != *unit)) {
                let problem = format!("is ambiguous: this call registers {resource} anew with another unit");
                return Err(spelled.malformed(&problem).into());
            }
            let decimals = decimals.max(live.map_or(0, |live| live.decimals.into()));
            return Ok(Target { resource, unit, decimals });
        }
        // A deleted one too: the retry of a command that was decided before must get its first outcome.
        match live.or_else(|| state.resources().iter().rfind(|known| known.name == name)) {
            Some(known) => {
                Ok(Target { resource, unit: &known.unit, decimals: decimals.max(known.decimals.into()) })
            }
            None => Err(Failure::not_found(Rejection::UnknownResources(vec![name]), state.revision())),
        }
    }
}
