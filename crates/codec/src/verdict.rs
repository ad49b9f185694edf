//! Verdicts: what was decided about a request.

use std::num::NonZeroU64;

use quorate_ledger::outcome::{Charging, Details, Note, Verdict};
use quorate_ledger::{Grant, Granted};
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::verdict::Verdict as Message;

use super::fields::Writer;
use super::{Corrupt, number, rejection, required};

const WHAT: &str = "a verdict";

/// The message of a verdict.
pub fn encode(verdict: &Verdict) -> storage::Verdict {
    match verdict {
        Ok(grant) => encode_grant(grant),
        Err(rejection) => storage::Verdict {
            verdict: Some(Message::Rejection(rejection::encode(rejection))),
            ..Default::default()
        },
    }
}

/// Writes a verdict into a field.
pub(super) fn write(bytes: &mut Writer<'_>, field: u32, verdict: &Verdict) {
    match verdict {
        // Most of them.
        Ok(grant)
            if grant.is_plain()
                && let Granted::Hold { hold, expires_at } = grant.what =>
        {
            bytes.message(field, |bytes| {
                bytes.chosen(1, hold);
                bytes.number(5, expires_at.map_or(0, NonZeroU64::get));
            });
        }
        verdict => bytes.of(field, &encode(verdict)),
    }
}

/// A verdict from its message.
pub fn decode(message: storage::Verdict) -> Result<Verdict, Corrupt> {
    match message {
        storage::Verdict { verdict: Some(Message::Rejection(rejection)), .. } => {
            Ok(Err(Box::new(rejection::decode(rejection)?)))
        }
        message => decode_grant(message).map(Ok),
    }
}

fn encode_grant(grant: &Grant) -> storage::Verdict {
    let (what, expires_at_ms) = match grant.what {
        Granted::Hold { hold, expires_at } | Granted::Alternative { hold, expires_at, .. } => {
            (Message::HoldId(hold), expires_at.map_or(0, NonZeroU64::get))
        }
        Granted::Waiting { hold, deadline } => (Message::WaiterId(hold), deadline),
        Granted::Lease { hold, expires_at, ttl_ms } => {
            (Message::Lease(storage::verdict::Lease { hold_id: hold, ttl_ms }), expires_at)
        }
        Granted::Version(version) => (Message::Version(version), 0),
        Granted::Increase(increase_id, state) => {
            let state = crate::increase::encode_state(state);
            (Message::Increase(storage::verdict::Increase { increase_id, state }), 0)
        }
        Granted::Booking(id) => (Message::BookingId(id), 0),
        Granted::Done => (Message::Done(storage::verdict::Done {}), 0),
    };
    let Details { granted, warnings, parts } = grant.details();
    let Charging { cost, charge_id, returned, overdraft } = grant.charging();
    let note = |note: &Note| storage::verdict::Note {
        scope: note.scope.as_ref().map(ToString::to_string).unwrap_or_default(),
        text: note.text.clone(),
    };
    storage::Verdict {
        verdict: Some(what),
        alternative: if let Granted::Alternative { position, .. } = grant.what { position.into() } else { 0 },
        expires_at_ms,
        granted: granted.iter().flatten().map(|amount| number::write(*amount)).collect(),
        warnings: warnings.iter().map(rejection::encode_blocking).collect(),
        parts: parts.iter().map(encode_grant).collect(),
        charged: cost.map(number::write).unwrap_or_default(),
        charge_id: charge_id.unwrap_or(0),
        returned: returned.as_deref().map(|it| crate::charge::encode_returned(it).into()),
        overdraft: overdraft.as_deref().map(|terms| crate::overdraft::encode(terms).into()),
        notes: grant.notes().iter().map(note).collect(),
    }
}

fn decode_grant(message: storage::Verdict) -> Result<Grant, Corrupt> {
    let what = match required(message.verdict, WHAT, "the verdict")? {
        Message::HoldId(hold) if message.alternative > 0 => Granted::Alternative {
            hold,
            expires_at: NonZeroU64::new(message.expires_at_ms),
            position: crate::sharing::decode_alternative(message.alternative)?,
        },
        Message::HoldId(hold) => Granted::Hold { hold, expires_at: NonZeroU64::new(message.expires_at_ms) },
        Message::WaiterId(hold) => Granted::Waiting { hold, deadline: message.expires_at_ms },
        Message::Lease(lease) => {
            Granted::Lease { hold: lease.hold_id, expires_at: message.expires_at_ms, ttl_ms: lease.ttl_ms }
        }
        Message::Version(version) => Granted::Version(version),
        Message::Increase(it) => Granted::Increase(it.increase_id, crate::increase::decode_state(it.state)?),
        Message::BookingId(id) => Granted::Booking(id),
        Message::Done(_) => Granted::Done,
        Message::Rejection(_) => return Err(Corrupt::new(WHAT, "a part of what was granted was not")),
    };
    let details = Details {
        granted: rejection::decode_granted(&message.granted)?,
        warnings: message.warnings.iter().map(rejection::decode_blocking).collect::<Result<_, _>>()?,
        parts: message.parts.into_iter().map(decode_grant).collect::<Result<_, _>>()?,
    };
    let note = |note: storage::verdict::Note| {
        Ok(Note {
            scope: (!note.scope.is_empty()).then(|| rejection::decode_path(&note.scope)).transpose()?,
            text: note.text,
        })
    };
    let returned = message.returned.as_deref().map(crate::charge::decode_returned).transpose()?;
    let cost =
        (!message.charged.is_empty()).then(|| rejection::decode_number(&message.charged)).transpose()?;
    let charge_id = Some(message.charge_id).filter(|id| *id > 0);
    let overdraft = message.overdraft.as_deref().map(crate::overdraft::decode).transpose()?;
    Ok(Grant::new(what, details)
        .with_charging(Charging { cost, charge_id, returned, overdraft })
        .with_notes(message.notes.into_iter().map(note).collect::<Result<_, Corrupt>>()?))
}
