//! Amounts become plain decimals in the unit of their resource before a command is decoded, so that the log, the
//! fingerprint and the rules never see a spelling.
//!
//! `1e3` needs no state. `3Gi` needs the resource's unit, and a linearizable read to learn it: this node may not have
//! applied the registration yet. A resource keeps its unit until it is deleted, so a retry is converted in the same way.

use std::collections::BTreeMap;

use quorate_base::values::quantity;
use quorate_base::values::quantity::{Quantity, Target};
use quorate_codec::command;
use quorate_codec::command::Message;
use quorate_ledger::money::COST;
use quorate_ledger::{Malformed, Rejection, State};
use quorate_proto::v1;

use crate::service::Failure;

/// An amount in a message that is no plain decimal.
struct Spelled<'a> {
    text: &'a mut String,
    /// None for a ratio.
    resource: Option<&'a str>,
    field: String,
    /// How many bytes of the text are the amount: a rate or a cap has its duration behind.
    length: usize,
}

impl Spelled<'_> {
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
    super::timing::normalize(message)?;
    let mut has_suffixes = false;
    for mut spelled in spelled(message) {
        let quantity = Quantity::parse(spelled.amount()).map_err(|problem| spelled.malformed(&problem))?;
        match (quantity.has_suffix(), spelled.resource) {
            (false, _) => spelled.replace(&quantity.number().map_err(|problem| spelled.malformed(&problem))?),
            (true, Some(_)) => has_suffixes = true,
            (true, None) => return Err(spelled.malformed("is not a number like 1.5: a ratio has no unit")),
        }
    }
    Ok(has_suffixes)
}

/// What the commands of one call say of resources, which the state does not show yet.
#[derive(Default)]
pub(in crate::service) struct Units {
    /// Whether they take effect together: then a registration holds for the commands after it, or none is applied.
    is_atomic: bool,
    declared: BTreeMap<String, Declared>,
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
        for mut spelled in spelled(message) {
            let Some(resource) = spelled.resource else { continue };
            let target = self.target(state, resource, &spelled)?;
            let plain = Quantity::parse(spelled.amount()).and_then(|quantity| quantity.convert(target));
            spelled.replace(&plain.map_err(|problem| spelled.malformed(&problem))?);
        }
        Ok(())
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

/// The amounts of a message that are no plain decimals; usually none, and then nothing is allocated.
fn spelled(message: &mut Message) -> Vec<Spelled<'_>> {
    let mut found = Found(Vec::new());
    match message {
        Message::Reserve(request) => {
            found.amount(&mut request.cost, Some(COST), || "cost".to_owned());
            for (at, v1::Line { resource, amount, minimum, .. }) in request.lines.iter_mut().enumerate() {
                found.amount(amount, Some(resource), || format!("lines[{at}].amount"));
                found.amount(minimum, Some(resource), || format!("lines[{at}].minimum"));
            }
            for (n, alternative) in request.alternatives.iter_mut().enumerate() {
                for (at, v1::Line { resource, amount, .. }) in alternative.lines.iter_mut().enumerate() {
                    found.amount(amount, Some(resource), || format!("alternatives[{n}].lines[{at}].amount"));
                }
            }
        }
        Message::Commit(v1::CommitRequest { lines, cost, .. })
        | Message::Consume(v1::ConsumeRequest { lines, cost, .. }) => {
            found.lines(lines);
            found.amount(cost, Some(COST), || "cost".to_owned());
        }
        Message::Release(v1::ReleaseRequest { lines, .. })
        | Message::Refund(v1::RefundRequest { lines, .. })
        | Message::CreateBooking(v1::CreateBookingRequest { lines, .. })
        | Message::Resize(v1::ResizeRequest { lines, .. }) => found.lines(lines),
        Message::SetQuota(request) => {
            let v1::SetQuotaRequest { resource, policy, .. } = &mut **request;
            found.policy(policy, resource, String::new);
        }
        Message::AdjustQuota(v1::AdjustQuotaRequest { resource, delta, .. }) => {
            found.amount(delta, Some(resource), || "delta".to_owned());
        }
        Message::OverrideQuota(v1::OverrideQuotaRequest { resource, limit, .. }) => {
            found.limit(limit, resource, String::new);
        }
        Message::TransferQuota(v1::TransferQuotaRequest { resource, amount, .. })
        | Message::AskIncrease(v1::AskIncreaseRequest { resource, amount, .. })
        | Message::ApproveIncrease(v1::ApproveIncreaseRequest { resource, amount, .. })
        | Message::AddCredit(v1::AddCreditRequest { resource, amount, .. }) => {
            found.amount(amount, Some(resource), || "amount".to_owned());
        }
        Message::AmendCredit(v1::AmendCreditRequest { resource, void_amount, .. }) => {
            found.amount(void_amount, Some(resource), || "void_amount".to_owned());
        }
        Message::SetPrice(v1::SetPriceRequest { amount, into, .. }) => found.price(amount, into, String::new),
        Message::PutTemplate(request) => found.quotas(&mut request.quotas, String::new),
        Message::ApplyPlan(v1::ApplyPlanRequest { plan: Some(plan), .. })
        | Message::ApplyAndPrune(v1::ApplyAndPruneRequest { plan: Some(plan), .. }) => {
            for (at, template) in plan.templates.iter_mut().enumerate() {
                found.quotas(&mut template.quotas, || format!("plan.templates[{at}]."));
            }
            for (at, scope) in plan.scopes.iter_mut().enumerate() {
                found.quotas(&mut scope.quotas, || format!("plan.scopes[{at}]."));
            }
            for (at, v1::PlannedPrice { amount, into, .. }) in plan.prices.iter_mut().enumerate() {
                found.price(amount, into, || format!("plan.prices[{at}]."));
            }
        }
        _ => {}
    }
    found.0
}

struct Found<'a>(Vec<Spelled<'a>>);

impl<'a> Found<'a> {
    fn amount(&mut self, text: &'a mut String, resource: Option<&'a str>, field: impl Fn() -> String) {
        // The codec says what is wrong with one that is missing or too long to be shown.
        let length = text.len();
        self.prefix(text, length, resource, field);
    }

    fn prefix(
        &mut self,
        text: &'a mut String,
        length: usize,
        resource: Option<&'a str>,
        field: impl Fn() -> String,
    ) {
        if (1..=quantity::MAX_TEXT).contains(&length) && !quantity::is_plain(&text[..length]) {
            self.0.push(Spelled { text, resource, field: field(), length });
        }
    }

    fn lines(&mut self, lines: &'a mut [v1::HoldAmount]) {
        for (at, v1::HoldAmount { resource, amount, .. }) in lines.iter_mut().enumerate() {
            self.amount(amount, Some(resource), || format!("lines[{at}].amount"));
        }
    }

    fn price(&mut self, amount: &'a mut String, into: &'a str, prefix: impl Fn() -> String) {
        if !amount.ends_with('%')
            && !["inherit", "required", "optional"].iter().any(|word| amount.eq_ignore_ascii_case(word))
        {
            self.amount(amount, Some(if into.is_empty() { COST } else { into }), || {
                format!("{}amount", prefix())
            });
        }
    }

    fn limit(&mut self, limit: &'a mut Option<v1::Limit>, resource: &'a str, prefix: impl Fn() -> String) {
        if let Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(amount)) }) = limit {
            self.amount(amount, Some(resource), || format!("{}limit.amount", prefix()));
        }
    }

    fn policy(&mut self, policy: &'a mut Option<v1::Policy>, resource: &'a str, prefix: impl Fn() -> String) {
        let Some(v1::Policy {
            limit,
            soft,
            burst,
            overcommit,
            rollover,
            rate,
            rate_burst,
            autoscale,
            auto_approve,
            caps,
            label_caps,
            guarantee,
            lend,
            weight,
            ..
        }) = policy
        else {
            return;
        };
        if let Some(bounds) = auto_approve {
            self.amount(&mut bounds.up_to, Some(resource), || {
                format!("{}policy.auto_approve.up_to", prefix())
            });
        }
        if let Some(v1::Autoscale { min, max, step, .. }) = autoscale.as_deref_mut() {
            for (name, text) in [("min", min), ("max", max), ("step", step)] {
                if !text.ends_with('%') {
                    self.amount(text, Some(resource), || format!("{}policy.autoscale.{name}", prefix()));
                }
            }
        }
        self.amount(rollover, Some(resource), || format!("{}policy.rollover", prefix()));
        self.amount(rate_burst, Some(resource), || format!("{}policy.rate_burst", prefix()));
        let length = rate.rfind('/').unwrap_or(0);
        self.prefix(rate, length, Some(resource), || format!("{}policy.rate", prefix()));
        for (name, caps) in [("caps", caps), ("label_caps", label_caps)] {
            for (at, cap) in caps.iter_mut().enumerate() {
                let length = cap.find('/').unwrap_or(0);
                self.prefix(cap, length, Some(resource), || format!("{}policy.{name}[{at}]", prefix()));
            }
        }
        self.limit(limit, resource, || format!("{}policy.", prefix()));
        self.amount(soft, Some(resource), || format!("{}policy.soft", prefix()));
        self.amount(burst, Some(resource), || format!("{}policy.burst", prefix()));
        self.amount(guarantee, Some(resource), || format!("{}policy.guarantee", prefix()));
        self.amount(lend, Some(resource), || format!("{}policy.lend", prefix()));
        self.amount(weight, None, || format!("{}policy.weight", prefix()));
        self.amount(overcommit, None, || format!("{}policy.overcommit", prefix()));
    }

    fn quotas(&mut self, quotas: &'a mut [v1::ResourcePolicy], prefix: impl Fn() -> String) {
        for (at, v1::ResourcePolicy { resource, policy }) in quotas.iter_mut().enumerate() {
            self.policy(policy, resource, || format!("{}quotas[{at}].", prefix()));
        }
    }
}
