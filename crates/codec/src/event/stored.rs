//! Events in full, looked into without making anything of them: for whoever folds all of them.
//!
//! | type | what it is |
//! |---|---|
//! | `Stored` | an event |
//! | `Gist` | what a fold needs of it |
//! | `Happened` | its body, of those that a fold asks for |
//! | `Touched` | what it touched |

use prost::Message as _;
use quorate_ledger::event::Part;
use quorate_ledger::{HoldId, LogTime, Revision};
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use rust_decimal::Decimal;

use super::write::{CREDENTIAL, GROUPS, KEY, PRINCIPAL};
use super::{Position, WHAT};
use crate::Corrupt;
use crate::fields::Fields;

/// An event in its bytes.
#[derive(Debug, Clone)]
pub struct Stored<'a> {
    /// Its position.
    pub revision: Revision,
    /// When it was decided.
    pub time: LogTime,
    /// Where its command stands in the Raft log.
    pub position: Position,
    /// The UUID of the request that it answers; nothing when nobody asked. Texts are bytes here: whoever wants
    /// to know what they say looks whether they are texts.
    pub request_id: &'a [u8],
    /// Of the command.
    pub fingerprint: &'a [u8],
    /// Who asked; nothing when nobody said, or nobody did.
    pub actor: &'a [u8],
    /// Its place among the events of one request that has several.
    pub part: Option<Part>,
    /// Why, for people.
    pub reason: &'a [u8],
    /// What was asked, a `BatchCommand`; of an atomic batch that took no effect, a `BatchRequest`.
    pub command: Option<&'a [u8]>,
    /// See `command`.
    pub batch: Option<&'a [u8]>,
    /// The idempotency key of the request; nothing without one.
    pub(super) key: &'a [u8],
    /// Who was authenticated, with what, and the groups.
    pub(super) identity: ([&'a [u8]; 2], Vec<&'a [u8]>),
    /// At the first that it touched, so that those need not be looked for among all fields.
    touched: Option<Fields<'a>>,
    body: (u32, &'a [u8]),
}

/// The field of an event with what it touched.
const TOUCHED: u32 = 8;

impl<'a> Stored<'a> {
    /// An event from its bytes.
    pub fn new(bytes: &'a [u8]) -> Result<Self, Corrupt> {
        let mut event = Self {
            revision: 0,
            time: 0,
            position: Position::default(),
            request_id: &[],
            fingerprint: &[],
            actor: &[],
            part: None,
            reason: &[],
            command: None,
            batch: None,
            key: &[],
            identity: Default::default(),
            touched: None,
            body: (0, &[]),
        };
        let mut fields = Fields::new(WHAT, bytes);
        while let Some(field) = fields.next()? {
            match field {
                1 => event.revision = fields.number()?,
                2 => event.time = fields.number()?,
                3 => event.position.term = fields.number()?,
                4 => event.position.index = fields.number()?,
                5 => event.request_id = fields.bytes()?,
                6 => event.fingerprint = fields.bytes()?,
                7 => event.actor = fields.bytes()?,
                TOUCHED if event.touched.is_none() => event.touched = Some(fields.clone()),
                9 => event.part = Some(part(fields.bytes()?)?),
                10 => event.reason = fields.bytes()?,
                11 => event.command = Some(fields.bytes()?),
                12 => event.batch = Some(fields.bytes()?),
                KEY => event.key = fields.bytes()?,
                PRINCIPAL => event.identity.0[0] = fields.bytes()?,
                CREDENTIAL => event.identity.0[1] = fields.bytes()?,
                GROUPS => event.identity.1.push(fields.bytes()?),
                body if Body::is_field(body) => event.body = (body, fields.bytes()?),
                _ => {}
            }
        }
        Ok(event)
    }

    /// Every account that it touched, from the root down.
    fn touched(&self) -> impl Iterator<Item = Result<Touched<'a>, Corrupt>> {
        let mut touched = self.touched.clone();
        std::iter::from_fn(move || {
            let fields = touched.as_mut()?;
            let account = fields.bytes().and_then(Touched::new);
            // They stand together. That there is nothing wrong between them was seen when the event was read.
            if !matches!(fields.next(), Ok(Some(TOUCHED))) {
                touched = None;
            }
            Some(account)
        })
    }

    /// What a fold needs of it; the accounts that it touched are added to `touched`.
    pub fn gist(&self, touched: &mut Vec<Touched<'a>>) -> Result<Gist<'a>, Corrupt> {
        for account in self.touched() {
            touched.push(account?);
        }
        Ok(Gist { revision: self.revision, time: self.time, actor: self.actor, body: self.body })
    }

    /// What was decided.
    pub fn happened(&self) -> Result<Happened<'a>, Corrupt> {
        Gist { revision: self.revision, time: self.time, actor: self.actor, body: self.body }.happened()
    }
}

/// What a fold needs of an event, besides what it touched.
#[derive(Debug, Clone, Copy)]
pub struct Gist<'a> {
    /// Its position.
    pub revision: Revision,
    /// When it was decided.
    pub time: LogTime,
    pub(super) actor: &'a [u8],
    /// Its field and what stands there; of a new hold perhaps without its number and its lines.
    pub(super) body: (u32, &'a [u8]),
}

impl<'a> Gist<'a> {
    /// The grant of a waiter is a change: its `queued` event made the id.
    fn reserved(&self, body: &'a [u8]) -> Result<Happened<'a>, Corrupt> {
        let (mut hold, mut has_waited) = (0, false);
        let mut origin = Origin::default();
        let mut fields = Fields::new(WHAT, body);
        while let Some(field) = fields.next()? {
            match field {
                1 => hold = fields.number()?,
                6 => origin.job = fields.bytes()?,
                7 => origin.consumer = fields.bytes()?,
                14 => has_waited = true,
                15 => origin.actor = fields.bytes()?,
                28 => origin.name = fields.bytes()?,
                _ => {}
            }
        }
        Ok(if has_waited {
            Happened::Changed(hold, origin)
        } else {
            Happened::Reserved(Origin { actor: self.actor, ..origin })
        })
    }

    /// What was decided.
    pub fn happened(&self) -> Result<Happened<'a>, Corrupt> {
        let (field, body) = self.body;
        let message = |error: prost::DecodeError| Corrupt::new(WHAT, error);
        Ok(match field {
            Body::SCOPE_MOVED => Happened::ScopeMoved(Box::decode(body).map_err(message)?),
            Body::SCOPE_DELETED => Happened::ScopeDeleted(Box::decode(body).map_err(message)?),
            Body::RESOURCE_REGISTERED => Happened::ResourceRegistered(Box::decode(body).map_err(message)?),
            Body::RESERVED => self.reserved(body)?,
            Body::QUEUED => queued(body)?,
            Body::DEQUEUED => hold_and_origin(body).map(|(hold, origin)| Happened::Closed(hold, origin))?,
            Body::EARMARKED
            | Body::PREEMPTED
            | Body::NOTICE_WITHDRAWN
            | Body::HOLD_UPDATED
            | Body::PREEMPTION_OVERDUE => changed(body, false)?,
            Body::COMMITTED
            | Body::RENEWED
            | Body::RESIZED
            | Body::ACCRUED
            | Body::COST_STARTED
            | Body::LEASE_REPORTED => changed(body, false)?,
            Body::RELEASED | Body::EXPIRED => changed(body, true)?,
            Body::CONSUMED | Body::REFUNDED => spent(body)?,
            Body::TIME_REFUSED => Happened::TimeRefused(v1::TimeRefused::decode(body).map_err(message)?),
            Body::REJECTED => Happened::Rejected(Box::decode(body).map_err(message)?),
            Body::DENIALS_COUNTED => Happened::DenialsCounted(Box::decode(body).map_err(message)?),
            _ => Happened::Other,
        })
    }
}

fn part(bytes: &[u8]) -> Result<Part, Corrupt> {
    let mut part = Part { index: 0, of: 0 };
    let mut fields = Fields::new(WHAT, bytes);
    while let Some(field) = fields.next()? {
        match field {
            1 => part.index = fields.small()?,
            2 => part.of = fields.small()?,
            _ => {}
        }
    }
    Ok(part)
}

/// What became of a hold: the fields that all such bodies have alike. What gives back closes it, unless it says what is left.
fn changed(body: &[u8], gives_back: bool) -> Result<Happened<'_>, Corrupt> {
    let (mut hold, mut origin, mut closes) = (0, None, gives_back);
    let mut fields = Fields::new(WHAT, body);
    while let Some(field) = fields.next()? {
        match field {
            1 => hold = fields.number()?,
            2 => closes = false,
            4 => origin = Some(Origin::new(fields.bytes()?)?),
            _ => {}
        }
    }
    let origin = origin.ok_or_else(|| Corrupt::new(WHAT, "it does not say where its hold comes from"))?;
    Ok(if closes { Happened::Closed(hold, origin) } else { Happened::Changed(hold, origin) })
}

/// A spend or a refund, which closes its hold if it has one.
fn spent(body: &[u8]) -> Result<Happened<'_>, Corrupt> {
    let (hold, origin) = hold_and_origin(body)?;
    Ok(if hold == 0 { Happened::Spent(origin) } else { Happened::Closed(hold, origin) })
}

fn queued(body: &[u8]) -> Result<Happened<'_>, Corrupt> {
    let (_, mut origin) = hold_and_origin(body)?;
    let mut fields = Fields::new(WHAT, body);
    while let Some(field) = fields.next()? {
        if field == 25 {
            origin.name = fields.bytes()?;
        }
    }
    Ok(Happened::Reserved(origin))
}

fn hold_and_origin(body: &[u8]) -> Result<(HoldId, Origin<'_>), Corrupt> {
    let (mut hold, mut origin) = (0, Origin::default());
    let mut fields = Fields::new(WHAT, body);
    while let Some(field) = fields.next()? {
        match field {
            1 => hold = fields.number()?,
            4 => origin = Origin::new(fields.bytes()?)?,
            _ => {}
        }
    }
    Ok((hold, origin))
}

/// What was decided, as far as a fold asks for it.
#[derive(Debug, Clone, PartialEq)]
pub enum Happened<'a> {
    /// A scope was moved with everything below it.
    ScopeMoved(Box<v1::ScopeMoved>),
    /// A resource was added.
    ResourceRegistered(Box<v1::ResourceRegistered>),
    /// A hold was made, or queued.
    Reserved(Origin<'a>),
    /// A hold was committed, renewed, resized, charged, preempted or given back in part, or a waiter earmarked or granted.
    Changed(HoldId, Origin<'a>),
    /// Nothing is left of a hold: this is its last event.
    Closed(HoldId, Origin<'a>),
    /// A leader's clock was not believed.
    TimeRefused(v1::TimeRefused),
    /// A command was not carried out.
    Rejected(Box<v1::Rejected>),
    /// Anything else.
    Other,
    /// Budgets were spent or refunded without a hold.
    Spent(Origin<'a>),
    /// A scope was deleted with everything below it.
    ScopeDeleted(Box<v1::ScopeDeleted>),
    /// Denials without events of their own were recorded.
    DenialsCounted(Box<v1::DenialsCounted>),
}

/// Where a hold comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Origin<'a> {
    /// Who reserved it; nothing when nobody said.
    pub actor: &'a [u8],
    /// Who consumes it; nothing for nobody who is named.
    pub consumer: &'a [u8],
    /// The job it is for; nothing for none.
    pub job: &'a [u8],
    /// Its name, which only the event that creates it has.
    pub name: &'a [u8],
}

impl<'a> Origin<'a> {
    fn new(bytes: &'a [u8]) -> Result<Self, Corrupt> {
        let mut origin = Self::default();
        let mut fields = Fields::new(WHAT, bytes);
        while let Some(field) = fields.next()? {
            match field {
                1 => origin.actor = fields.bytes()?,
                2 => origin.consumer = fields.bytes()?,
                3 => origin.job = fields.bytes()?,
                _ => {}
            }
        }
        Ok(origin)
    }
}

/// An account that an event touched, with its counters after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Touched<'a> {
    /// The number of the scope.
    pub scope: u32,
    /// Its path at that time.
    pub path: &'a [u8],
    /// The number of the resource.
    pub resource: u32,
    /// Committed use after the event.
    pub used: Decimal,
    /// Reserved use after the event.
    pub held: Decimal,
    /// By how much `used` changed.
    pub used_change: Decimal,
    /// By how much `held` changed.
    pub held_change: Decimal,
}

impl<'a> Touched<'a> {
    #[inline]
    pub(super) fn new(bytes: &'a [u8]) -> Result<Self, Corrupt> {
        let mut touched = Self::default();
        let mut fields = Fields::new(WHAT, bytes);
        while let Some(field) = fields.next()? {
            match field {
                1 => touched.scope = fields.small()?,
                2 => touched.path = fields.bytes()?,
                3 => touched.resource = fields.small()?,
                5 => touched.used = fields.decimal()?,
                6 => touched.held = fields.decimal()?,
                8 => touched.used_change = fields.decimal()?,
                9 => touched.held_change = fields.decimal()?,
                _ => {}
            }
        }
        Ok(touched)
    }
}

#[cfg(test)]
pub(crate) mod tests;
