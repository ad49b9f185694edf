//! Events: one form for the disk, the stream and the wire.
//!
//! | file | subject |
//! |---|---|
//! | `tree` | what happened to scopes, resources and templates |
//! | `policy` | what happened to quotas |
//! | `hold` | what happened to holds |
//! | `queue` | what happened to waiters and victims |
//! | `timed` | what was spent, priced and booked |
//! | `write` | the events of one log entry, with what was asked, in full: what is proven |
//! | `abridged` | the same as a node keeps them |
//! | `stored` | events in full, looked into |
//! | `entry` | what was asked, from the events that it led to |
//! | `filter`, `names` | which events a reader wants; what an event names |

pub mod abridged;
mod annotations;
mod entry;
pub mod filter;
mod hold;
mod kinds;
mod names;
mod policy;
mod queue;
pub mod stored;
mod timed;
mod tree;
mod write;

use std::sync::Arc;

pub use entry::{Recorded, decode_entry};
pub use names::names_scope;
use quorate_ledger::access::Identity;
use quorate_ledger::command::UpgradeCluster;
use quorate_ledger::event::{CreditChange, EpochCause, KeyedCause, Part, Touched};
use quorate_ledger::tree::Clocks;
use quorate_ledger::{Amount, Body, Cause, Event, RequestId, ResourceId, ScopeId};
use quorate_proto::v1;
use quorate_proto::v1::event::Body as Message;
use rust_decimal::Decimal;
pub(super) use tree::{
    decode_rules, decode_template, decode_versions, encode_rules, encode_template, encode_versions,
};
#[cfg(test)]
pub(super) use write::Unwritten;
#[cfg(test)]
pub(super) use write::write;
pub use write::{write_alone, write_entry};

use super::command::{name, path};
use super::policy::{decode_clock, encode_clock};
use super::{
    Corrupt, access, array, automation, cost, credit, idempotency, number, rejection, required, settings,
};
use quorate_ledger::value::Sum;

const WHAT: &str = "an event";

/// How many decimals a resource has; `None` when there is no such resource.
pub type Decimals<'a> = &'a dyn Fn(ResourceId) -> Option<u8>;

/// Where a command stands in the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Position {
    /// The term of its leader.
    pub term: u64,
    /// The index of its entry.
    pub index: u64,
}

/// The message of an event.
pub fn encode(event: &Event, position: Position) -> v1::Event {
    let (request_id, fingerprint, (actor, identity)) = match event.cause.request() {
        Some((id, fingerprint, actor)) => (id.to_string(), fingerprint.to_vec(), Identity::of(actor)),
        None => Default::default(),
    };
    let (key, key_fingerprint) = match &event.cause {
        Cause::Keyed(cause) => (cause.key.as_str().to_owned(), cause.key_fingerprint.to_vec()),
        _ => Default::default(),
    };
    v1::Event {
        key,
        key_fingerprint,
        revision: event.revision,
        log_time_ms: event.time,
        raft_term: position.term,
        raft_index: position.index,
        request_id,
        fingerprint,
        actor: actor.to_owned(),
        principal: identity.principal.to_owned(),
        credential: identity.credential.to_owned(),
        groups: identity.groups.into_iter().map(str::to_owned).collect(),
        touched: event.touched.iter().map(encode_touched).collect(),
        part: event.part.map(|part| v1::Part { index: part.index, of: part.of }),
        body: Some(encode_body(event)),
        ..timed::encode_annotations(&event.details)
    }
}

/// An event as it is read by those who do not want to know what was asked.
pub fn without_commands(event: &v1::Event) -> v1::Event {
    v1::Event {
        revision: event.revision,
        log_time_ms: event.log_time_ms,
        raft_term: event.raft_term,
        raft_index: event.raft_index,
        request_id: event.request_id.clone(),
        fingerprint: event.fingerprint.clone(),
        actor: event.actor.clone(),
        principal: event.principal.clone(),
        credential: event.credential.clone(),
        groups: event.groups.clone(),
        touched: event.touched.clone(),
        part: event.part,
        reason: event.reason.clone(),
        key: event.key.clone(),
        key_fingerprint: event.key_fingerprint.clone(),
        command: None,
        batch: None,
        body: event.body.clone(),
        cost: event.cost.clone(),
        itemization: event.itemization.clone(),
        booking_id: event.booking_id,
        broken_booking_ids: event.broken_booking_ids.clone(),
    }
}

/// An event from its message.
pub fn decode(message: v1::Event, decimals: Decimals<'_>) -> Result<Event, Corrupt> {
    let cause = if message.request_id.is_empty() {
        Cause::Time
    } else {
        let id = uuid::Uuid::parse_str(&message.request_id).map_err(|error| Corrupt::new(WHAT, error))?;
        let id = RequestId::from_bytes(id.into_bytes()).map_err(|problem| Corrupt::new(WHAT, problem))?;
        let groups = message.groups.iter().map(String::as_str).collect();
        let identity = Identity { principal: &message.principal, credential: &message.credential, groups };
        let fingerprint = array(&message.fingerprint, WHAT, "fingerprint")?;
        let actor = identity.try_sign(&message.actor).map_err(|problem| Corrupt::new(WHAT, problem))?;
        if message.key.is_empty() {
            Cause::Request { id, fingerprint, actor }
        } else {
            let mut key = idempotency::key("key", &message.key).map_err(Corrupt::from_malformed(WHAT))?;
            key.own(&identity);
            let key_fingerprint = array(&message.key_fingerprint, WHAT, "key_fingerprint")?;
            Cause::Keyed(Arc::new(KeyedCause { id, fingerprint, actor, key, key_fingerprint }))
        }
    };
    let body = required(message.body, WHAT, "the body")?;
    let mut details =
        message.itemization.as_ref().map(cost::decode_itemization).transpose()?.unwrap_or_default();
    details.cost = message.cost.map(|cost| cost::decode(cost, decimals)).transpose()?;
    details.booking = Some(message.booking_id).filter(|id| *id > 0);
    details.broken = message.broken_booking_ids;
    details.exceptions = policy::decode_exceptions(&body, decimals)?;
    hold::decode_terms(&body, &mut details)?;
    let touched = message.touched.into_iter().map(|touched| decode_touched(touched, decimals));
    Ok(Event {
        revision: message.revision,
        time: message.log_time_ms,
        cause,
        part: message.part.map(|part| Part { index: part.index, of: part.of }),
        body: decode_body(body, message.revision, decimals)?,
        touched: touched.collect::<Result<_, _>>()?,
        details: details.into(),
    })
}

fn encode_body(event: &Event) -> Message {
    let body = &event.body;
    match body {
        Body::Increase(event) => Message::IncreaseChanged(crate::increase::encode_event(event)),
        Body::Invoice(event) => crate::invoice::encode_event(event),
        Body::Credit(event) => credit::encode_event(event),
        Body::Consumed(_)
        | Body::Refunded { .. }
        | Body::QuotaReset { .. }
        | Body::DenialsCounted { .. }
        | Body::PriceSet { .. }
        | Body::PriceListed(_)
        | Body::Accrued { .. }
        | Body::BudgetExhausted { .. }
        | Body::BookingCreated { .. }
        | Body::BookingExtended { .. }
        | Body::BookingEnded { .. } => timed::encode(body),
        Body::Queue(event) => queue::encode(event),
        Body::QueueScanned(scanned) => queue::encode_scanned(scanned),
        Body::ScopeCreated { .. }
        | Body::ScopeUpdated { .. }
        | Body::ScopeMoved { .. }
        | Body::ScopeDeleted { .. }
        | Body::ResourceRegistered { .. }
        | Body::TemplatePut { .. }
        | Body::TemplateApplied { .. } => tree::encode(body),
        Body::QuotaSet { .. }
        | Body::QuotaDeleted { .. }
        | Body::QuotaLocked { .. }
        | Body::QuotaUnlocked { .. }
        | Body::QuotaScheduled { .. }
        | Body::ScheduleCancelled { .. }
        | Body::ScheduleFailed { .. }
        | Body::OverrideSwitched { .. }
        | Body::ClockEnded { .. }
        | Body::QuotaTransferred { .. }
        | Body::TransferReturned { .. } => policy::encode(body, event.details.exceptions.as_deref()),
        Body::Reserved(_)
        | Body::Committed { .. }
        | Body::Released { .. }
        | Body::Expired { .. }
        | Body::Renewed { .. }
        | Body::CostStarted { .. }
        | Body::LeaseReported { .. }
        | Body::Resized { .. } => hold::encode(body, &event.details),
        Body::Automation(event) => automation::encode_event(event),
        Body::AccessChanged(change) => {
            Message::AccessChanged(v1::AccessChanged { change: Some(access::encode(change)) })
        }
        Body::ResourceUpdated(raised) => Message::ResourceUpdated(tree::encode_raised(raised)),
        Body::ResourceDeleted { id, name } => {
            Message::ResourceDeleted(v1::ResourceDeleted { resource_id: id.0, resource: name.to_string() })
        }
        Body::TimeRefused { clock, node } => {
            Message::TimeRefused(v1::TimeRefused { clock_ms: *clock, node_id: *node })
        }
        Body::EventsCompacted { through, previous } => {
            Message::EventsCompacted(v1::EventsCompacted { through_revision: *through, previous: *previous })
        }
        Body::ClusterUpgraded { version, previous, reopened_from_ms, raised, monthly_tiers } => {
            Message::ClusterUpgraded(v1::ClusterUpgraded {
                version: *version,
                previous: *previous,
                reopened_from_ms: reopened_from_ms.unwrap_or(0),
                updated_resources: raised.iter().map(tree::encode_raised).collect(),
                monthly_tiers: *monthly_tiers,
            })
        }
        Body::OperationRecorded(operation) => {
            Message::OperationRecorded(crate::command::audit::encode(operation))
        }
        Body::ClusterSettingsUpdated { settings, previous } => {
            let [settings, previous] = [settings, previous].map(|values| Some(settings::encode(values)));
            Message::ClusterSettingsUpdated(v1::ClusterSettingsUpdated { settings, previous })
        }
        Body::EpochStarted { epoch, id, cause } => {
            let cause = encode_epoch_cause(*cause).into();
            Message::EpochStarted(v1::EpochStarted { epoch: *epoch, epoch_id: *id, cause })
        }
        Body::Rejected { command, rejection } => Message::Rejected(v1::Rejected {
            command: command.to_string(),
            rejection: Some(rejection::encode(rejection)),
        }),
        Body::Unchanged { command, version } => {
            Message::Unchanged(v1::Unchanged { command: command.to_string(), version: *version })
        }
    }
}

fn decode_body(message: Message, revision: u64, decimals: Decimals<'_>) -> Result<Body, Corrupt> {
    match message {
        Message::ScopeCreated(_)
        | Message::ScopeUpdated(_)
        | Message::ScopeMoved(_)
        | Message::ScopeDeleted(_)
        | Message::ResourceRegistered(_)
        | Message::TemplatePut(_)
        | Message::TemplateApplied(_) => tree::decode(message, decimals),
        Message::QuotaSet(_)
        | Message::QuotaDeleted(_)
        | Message::QuotaLocked(_)
        | Message::QuotaUnlocked(_)
        | Message::QuotaScheduled(_)
        | Message::ScheduleCancelled(_)
        | Message::ScheduleFailed(_)
        | Message::OverrideSwitched(_)
        | Message::ClockEnded(_)
        | Message::QuotaTransferred(_)
        | Message::TransferReturned(_) => policy::decode(message, decimals),
        Message::Reserved(_)
        | Message::Committed(_)
        | Message::Released(_)
        | Message::Expired(_)
        | Message::Renewed(_)
        | Message::CostStarted(_)
        | Message::LeaseReported(_)
        | Message::Resized(_) => hold::decode(message, revision, decimals),
        Message::Consumed(_)
        | Message::Refunded(_)
        | Message::QuotaReset(_)
        | Message::DenialsCounted(_)
        | Message::PriceSet(_)
        | Message::PriceListed(_)
        | Message::Accrued(_)
        | Message::BudgetExhausted(_)
        | Message::BookingCreated(_)
        | Message::BookingExtended(_)
        | Message::BookingEnded(_) => timed::decode(message, decimals),
        Message::Queued(_)
        | Message::Earmarked(_)
        | Message::Dequeued(_)
        | Message::Preempted(_)
        | Message::NoticeWithdrawn(_)
        | Message::HoldUpdated(_)
        | Message::PreemptionOverdue(_) => queue::decode(message, decimals),
        Message::QueueScanned(body) => queue::decode_scanned(&body),
        Message::RulePut(_)
        | Message::RuleDeleted(_)
        | Message::RuleApplied(_)
        | Message::ScanAdvanced(_)
        | Message::LimitScaled(_)
        | Message::AlertPut(_)
        | Message::AlertDeleted(_)
        | Message::AlertSilenced(_)
        | Message::AlertFired(_)
        | Message::AlertResolved(_)
        | Message::AlertChecked(_)
        | Message::ChannelAdvanced(_) => {
            automation::decode_event(message).map_err(Corrupt::from_malformed(WHAT))
        }
        Message::CreditAdded(terms) => credit::decode_event(CreditChange::Added, terms, decimals),
        Message::CreditActivated(terms) => credit::decode_event(CreditChange::Started, terms, decimals),
        Message::CreditLapsed(terms) => credit::decode_event(CreditChange::Expired, terms, decimals),
        Message::CreditProlonged(terms) => credit::decode_event(CreditChange::Extended, terms, decimals),
        Message::CreditReduced(terms) => {
            let amount = decode_amount(WHAT, &terms.voided, ResourceId(terms.resource_id), decimals)?;
            credit::decode_event(CreditChange::Reduced(amount), terms, decimals)
        }
        Message::IncreaseChanged(message) => crate::increase::decode_event(message, decimals),
        Message::InvoicesEnabled(message) => crate::invoice::decode_enabled(&message, true),
        Message::InvoicesDisabled(message) => crate::invoice::decode_enabled(&message, false),
        Message::StatementsIssued(message) => crate::invoice::decode_closed(&message),
        Message::CreditVoided(terms) => credit::decode_event(CreditChange::Voided, terms, decimals),
        Message::AccessChanged(body) => {
            let change = access::decode(&required(body.change, WHAT, "the change")?);
            Ok(Body::AccessChanged(Box::new(change.map_err(Corrupt::from_malformed(WHAT))?)))
        }
        Message::ResourceUpdated(body) => tree::decode_raised(&body, decimals).map(Body::ResourceUpdated),
        Message::ResourceDeleted(body) => Ok(Body::ResourceDeleted {
            id: ResourceId(body.resource_id),
            name: name("resource", &body.resource).map_err(Corrupt::from_malformed(WHAT))?,
        }),
        Message::TimeRefused(body) => Ok(Body::TimeRefused { clock: body.clock_ms, node: body.node_id }),
        Message::EventsCompacted(body) => {
            Ok(Body::EventsCompacted { through: body.through_revision, previous: body.previous })
        }
        Message::ClusterUpgraded(body) => {
            let version = UpgradeCluster::to(body.version).map_err(Corrupt::from_malformed(WHAT))?.version();
            let reopened_from_ms = Some(body.reopened_from_ms).filter(|ms| *ms > 0);
            let raised = body.updated_resources.iter().map(|raised| tree::decode_raised(raised, decimals));
            let raised = raised.collect::<Result<_, _>>()?;
            Ok(Body::ClusterUpgraded {
                version,
                previous: body.previous,
                reopened_from_ms,
                raised,
                monthly_tiers: body.monthly_tiers,
            })
        }
        Message::OperationRecorded(body) => crate::command::audit::decode(body)
            .map(Body::OperationRecorded)
            .map_err(Corrupt::from_malformed(WHAT)),
        Message::ClusterSettingsUpdated(body) => {
            let decode = |message| settings::decode(message).map_err(Corrupt::from_malformed(WHAT));
            Ok(Body::ClusterSettingsUpdated {
                settings: decode(body.settings)?,
                previous: decode(body.previous)?,
            })
        }
        Message::EpochStarted(body) => {
            let cause = decode_epoch_cause(body.cause)?;
            Ok(Body::EpochStarted { epoch: body.epoch, id: body.epoch_id, cause })
        }
        Message::Rejected(body) => Ok(Body::Rejected {
            command: body.command.into(),
            rejection: Box::new(rejection::decode(required(body.rejection, WHAT, "rejection")?)?),
        }),
        Message::Unchanged(body) => {
            Ok(Body::Unchanged { command: body.command.into(), version: body.version })
        }
    }
}

fn encode_epoch_cause(cause: EpochCause) -> v1::EpochCause {
    match cause {
        EpochCause::Restore => v1::EpochCause::Restore,
        EpochCause::Recovery => v1::EpochCause::Recovery,
    }
}

pub fn decode_epoch_cause(cause: i32) -> Result<EpochCause, Corrupt> {
    match v1::EpochCause::try_from(cause) {
        Ok(v1::EpochCause::Restore) => Ok(EpochCause::Restore),
        Ok(v1::EpochCause::Recovery) => Ok(EpochCause::Recovery),
        Ok(v1::EpochCause::Unspecified) | Err(_) => {
            Err(Corrupt::new(WHAT, format!("{cause} is not a cause of an epoch")))
        }
    }
}

fn encode_touched(touched: &Touched) -> v1::Touched {
    let clock = |clock: Option<_>| clock.map(|clock| encode_clock(clock, None));
    v1::Touched {
        scope_id: touched.scope.0,
        scope: touched.path.as_str().to_owned(),
        resource_id: touched.resource.0,
        resource: touched.name.as_str().to_owned(),
        used: touched.used.to_string(),
        held: touched.held.to_string(),
        sequence: touched.sequence,
        used_change: number::write_change(touched.used_change),
        held_change: number::write_change(touched.held_change),
        grace: clock(touched.clocks.grace),
        burst: clock(touched.clocks.burst),
    }
}

fn decode_touched(message: v1::Touched, decimals: Decimals<'_>) -> Result<Touched, Corrupt> {
    let malformed = Corrupt::from_malformed(WHAT);
    let resource = ResourceId(message.resource_id);
    let change = |field: &str, text: &str| match text {
        "" => Ok(Decimal::ZERO),
        text => number::parse(field, text).map_err(&malformed),
    };
    Ok(Touched {
        scope: ScopeId(message.scope_id),
        path: path("scope", &message.scope).map_err(&malformed)?,
        resource,
        name: name("resource", &message.resource).map_err(&malformed)?,
        used: decode_total(WHAT, &message.used, resource, decimals)?,
        held: decode_total(WHAT, &message.held, resource, decimals)?,
        sequence: message.sequence,
        used_change: change("used_change", &message.used_change)?,
        held_change: change("held_change", &message.held_change)?,
        clocks: Clocks { grace: message.grace.map(decode_clock), burst: message.burst.map(decode_clock) },
    })
}

/// An amount from its text, at the scale of its resource.
pub(super) fn decode_amount(
    what: &'static str,
    text: &str,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Amount, Corrupt> {
    let number = number::parse("an amount", text).map_err(Corrupt::from_malformed(what))?;
    amount_at_scale(what, number, resource, decimals)
}

/// As [`decode_amount`], for a counter, which may have more digits.
pub(super) fn decode_total(
    what: &'static str,
    text: &str,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Amount, Corrupt> {
    let wide = || Sum::parse(text)?.total(decimals(resource)?);
    decode_amount(what, text, resource, decimals).or_else(|corrupt| wide().ok_or(corrupt))
}

/// A number as an amount of a resource.
pub(super) fn amount_at_scale(
    what: &'static str,
    number: Decimal,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Amount, Corrupt> {
    let decimals = decimals(resource)
        .ok_or_else(|| Corrupt::new(what, format!("resource {} is unknown", resource.0)))?;
    Amount::new(number, decimals)
        .map_err(|error| Corrupt::new(what, format!("an amount of {number} {error}")))
}

/// The text of an amount that need not be there.
fn encode_optional(amount: Option<Amount>) -> String {
    amount.map(|amount| amount.to_string()).unwrap_or_default()
}

/// An amount that need not be there.
fn decode_optional(
    text: &str,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Option<Amount>, Corrupt> {
    if text.is_empty() { Ok(None) } else { decode_total(WHAT, text, resource, decimals).map(Some) }
}
