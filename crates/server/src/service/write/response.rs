//! What was done, as the response of its method.

use std::num::NonZeroU64;

use quorate_base::reason;
use quorate_codec::{charge, increase, number, overdraft, rejection};
use quorate_ledger::{Command, Granted};
use quorate_proto::v1;
use quorate_proto::v1::batch_result::Result as Answer;

use super::finish::CommandResult;
use crate::service::call::size;
use crate::service::read::pool::queue;
use crate::service::{ErrorDetail, Failure};

/// Most bytes that the events of a preview take. With as many warnings as there may be, an answer
/// stays below the 4 MiB that clients take.
const MAX_EVENTS: usize = 2 << 20;

/// Keeps the first events that there is room for beside so many other bytes; returns how many go. None may be kept:
/// that of a large tree that is deleted is larger than an answer.
pub(super) fn cut_events(events: &mut Vec<v1::Event>, beside: usize) -> u32 {
    let kept = size::fitting(events, MAX_EVENTS.min(size::MAX_LIST_BYTES.saturating_sub(beside)));
    let gone = events.len() - kept;
    events.truncate(kept);
    u32::try_from(gone).expect("a request writes fewer than 2^32 events")
}

impl CommandResult {
    fn version(&self) -> u64 {
        match self.grant.what {
            Granted::Version(version) => version,
            Granted::Hold { .. }
            | Granted::Waiting { .. }
            | Granted::Lease { .. }
            | Granted::Alternative { .. }
            | Granted::Increase(..)
            | Granted::Booking(_)
            | Granted::Done => 0,
        }
    }

    /// Of a template that was applied: said by the last part, or by the whole when there was
    /// nothing to do.
    fn template_version(&self) -> u64 {
        match self.grant.details().parts.last().map(|part| part.what) {
            Some(Granted::Version(version)) => version,
            _ => self.version(),
        }
    }

    fn expires_at_ms(&self) -> u64 {
        match self.grant.what {
            Granted::Hold { expires_at, .. } | Granted::Alternative { expires_at, .. } => {
                expires_at.map_or(0, NonZeroU64::get)
            }
            Granted::Lease { expires_at, .. } => expires_at,
            Granted::Version(_)
            | Granted::Waiting { .. }
            | Granted::Increase(..)
            | Granted::Booking(_)
            | Granted::Done => 0,
        }
    }

    fn charge_id(&self) -> u64 {
        self.grant.charging().charge_id.filter(|_| self.preview.is_none()).unwrap_or(0)
    }

    fn returned(&self) -> Option<v1::Returned> {
        self.grant.charging().returned.as_deref().map(charge::encode_returned)
    }

    fn lease_ttl_ms(&self) -> u64 {
        if let Granted::Lease { ttl_ms, .. } = self.grant.what { ttl_ms.into() } else { 0 }
    }

    /// Its warnings, as many as there is room for, and how many more there are.
    fn warnings(&self) -> (Vec<v1::Blocking>, u32) {
        let mut warnings = self.grant.details().warnings.iter().map(rejection::encode_blocking).collect();
        let omitted = rejection::cut_blocking(&mut warnings, self.warning_bytes);
        (warnings, omitted)
    }

    fn notes(&self) -> Vec<String> {
        let grants = self.grant.details().parts.iter().chain([&self.grant]);
        grants.flat_map(quorate_ledger::Grant::notes).map(|note| note.text.clone()).collect()
    }

    /// How many of its parts made a difference.
    fn changed(&self) -> u32 {
        u32::try_from(self.grant.details().parts.len()).expect("a request has fewer than 2^32 parts")
    }

    /// What it would write, as many events as there is room for, and how many more there are.
    fn would_write(&mut self) -> (Vec<v1::Event>, u32) {
        let mut events =
            self.preview.as_mut().map(|preview| std::mem::take(&mut preview.events)).unwrap_or_default();
        let omitted = cut_events(&mut events, self.warning_bytes);
        (events, omitted)
    }
}

impl From<CommandResult> for v1::ReserveResponse {
    fn from(mut done: CommandResult) -> Self {
        let mut displaced =
            done.preview.as_mut().map(|preview| std::mem::take(&mut preview.displaced)).unwrap_or_default();
        let displaced_omitted = queue::cut_victims(&mut displaced);
        let granted = done.grant.details().granted.as_deref().unwrap_or_default();
        let (outcome, deadline_ms) = match done.grant.what {
            Granted::Waiting { deadline, .. } => (v1::Outcome::Waiting, deadline),
            _ if granted.is_empty() => (v1::Outcome::Granted, 0),
            _ => (v1::Outcome::Partial, 0),
        };
        let hold_id = super::ended::hold_of(&done.grant).filter(|_| done.preview.is_none()).unwrap_or(0);
        let (warnings, warnings_omitted) = done.warnings();
        Self {
            hold_id,
            alternative: if let Granted::Alternative { position, .. } = done.grant.what {
                position.into()
            } else {
                0
            },
            held_cost: done.grant.charging().cost.map(number::write).unwrap_or_default(),
            overdraft: done
                .grant
                .charging()
                .overdraft
                .as_deref()
                .map(|terms| overdraft::encode(terms).into()),
            charge_id: done.charge_id(),
            notes: done.notes(),
            revision: done.revision,
            replayed: done.replayed,
            hold_ended: !done.ended_holds.is_empty(),
            outcome: outcome.into(),
            granted: granted.iter().map(|amount| number::write(*amount)).collect(),
            expires_at_ms: done.expires_at_ms(),
            ttl_ms: done.lease_ttl_ms(),
            warnings,
            warnings_omitted,
            deadline_ms,
            displaced,
            displaced_omitted,
            remaining_budget: done.remaining_budget.unwrap_or_default(),
        }
    }
}

/// Completes a response with the fields that every change has: its revision, and the events of its dry run.
macro_rules! change {
    ($done:ident; $($own:tt)*) => {{
        let (would_write, would_write_omitted) = $done.would_write();
        Self { revision: $done.revision, replayed: $done.replayed, would_write, would_write_omitted, $($own)* }
    }};
}

impl From<CommandResult> for v1::CommitResponse {
    fn from(mut done: CommandResult) -> Self {
        let (warnings, warnings_omitted) = done.warnings();
        change! { done;
            remaining_budget: done.remaining_budget.take().unwrap_or_default(),
            charge_id: done.charge_id(),
            charged: done.grant.charging().cost.map(number::write).unwrap_or_default(),
            notes: done.notes(),
            warnings,
            warnings_omitted,
        }
    }
}

impl From<CommandResult> for v1::ReportLeaseResponse {
    fn from(mut done: CommandResult) -> Self {
        let (warnings, warnings_omitted) = done.warnings();
        let total = done.grant.details().granted.iter().flatten().next().copied();
        change! { done;
            closed: done.grant.what == Granted::Done,
            total: total.map(number::write).unwrap_or_default(),
            expires_at_ms: done.expires_at_ms(),
            ttl_ms: done.lease_ttl_ms(),
            charge_id: done.charge_id(),
            charged: done.grant.charging().cost.map(number::write).unwrap_or_default(),
            warnings,
            warnings_omitted,
        }
    }
}

/// Responses that tell only of the revision and the dry run.
macro_rules! plain_responses {
    ($($response:ident),*) => {$(
        impl From<CommandResult> for v1::$response {
            fn from(mut done: CommandResult) -> Self {
                change! { done; }
            }
        }
    )*};
}

plain_responses!(CompactEventsResponse, ReleaseResponse);

impl From<CommandResult> for v1::ChangeResponse {
    fn from(mut done: CommandResult) -> Self {
        change! { done; notes: done.notes(), returned: done.returned() }
    }
}

impl From<CommandResult> for v1::RegisterResourceResponse {
    fn from(mut done: CommandResult) -> Self {
        let name_warnings = done.name_warnings.texts();
        change! { done; name_warnings }
    }
}

impl From<CommandResult> for v1::RenewResponse {
    fn from(mut done: CommandResult) -> Self {
        change! { done; expires_at_ms: done.expires_at_ms() }
    }
}

impl From<CommandResult> for v1::ResizeResponse {
    fn from(mut done: CommandResult) -> Self {
        let (warnings, warnings_omitted) = done.warnings();
        change! { done;
            notes: done.notes(),
            // Of the outcomes of a resize or a credit, only that of an `Unchanged` event is a version.
            unchanged: matches!(done.grant.what, Granted::Version(_)),
            charge_id: done.charge_id(),
            returned: done.returned(),
            warnings,
            warnings_omitted,
        }
    }
}

impl From<CommandResult> for v1::ScopeChangeResponse {
    fn from(mut done: CommandResult) -> Self {
        let (warnings, warnings_omitted) = done.warnings();
        change! { done;
            notes: done.notes(),
            warnings,
            warnings_omitted,
            name_warnings: done.name_warnings.texts(),
        }
    }
}

impl From<CommandResult> for v1::QuotaChangeResponse {
    fn from(mut done: CommandResult) -> Self {
        change! { done;
            notes: done.notes(),
            version: done.version(),
            broken_booking_ids: done.grant.details().parts.iter().filter_map(booking).collect(),
            quota: done.preview.and_then(|preview| preview.quota),
        }
    }
}

fn booking(grant: &quorate_ledger::Grant) -> Option<u64> {
    if let Granted::Booking(id) = grant.what { Some(id) } else { None }
}

impl From<CommandResult> for v1::ConsumeResponse {
    fn from(done: CommandResult) -> Self {
        let v1::CommitResponse {
            revision,
            replayed,
            warnings,
            warnings_omitted,
            would_write,
            would_write_omitted,
            charged,
            notes,
            charge_id,
            remaining_budget: _,
        } = done.into();
        Self {
            revision,
            replayed,
            would_write,
            would_write_omitted,
            warnings,
            warnings_omitted,
            charged,
            notes,
            charge_id,
        }
    }
}

impl From<CommandResult> for v1::CreditChangeResponse {
    fn from(done: CommandResult) -> Self {
        let v1::ResizeResponse {
            revision, replayed, would_write, would_write_omitted, unchanged, notes, ..
        } = done.into();
        Self { revision, replayed, would_write, would_write_omitted, unchanged, notes }
    }
}

impl From<CommandResult> for v1::CloseInvoicesResponse {
    fn from(done: CommandResult) -> Self {
        let next_cursor = done.version().checked_sub(1).and_then(|cursor| cursor.try_into().ok());
        let v1::ChangeResponse { revision, replayed, would_write, would_write_omitted, .. } = done.into();
        Self { revision, replayed, would_write, would_write_omitted, next_cursor }
    }
}

impl From<CommandResult> for v1::IncreaseResponse {
    fn from(done: CommandResult) -> Self {
        let (increase_id, state) = match done.grant.what {
            Granted::Increase(id, state) => {
                (if done.preview.is_none() { id } else { 0 }, increase::encode_state(state))
            }
            _ => (0, 0),
        };
        let v1::ChangeResponse { revision, replayed, would_write, would_write_omitted, notes, .. } =
            done.into();
        Self { revision, replayed, would_write, would_write_omitted, increase_id, state, notes }
    }
}

impl From<CommandResult> for v1::SetPriceResponse {
    fn from(done: CommandResult) -> Self {
        let v1::CommitResponse {
            revision, replayed, warnings, would_write, would_write_omitted, notes, ..
        } = done.into();
        let zero_limits = warnings
            .into_iter()
            .map(|v1::Blocking { scope, resource, .. }| v1::QuotaName { scope, resource })
            .collect();
        Self { revision, replayed, would_write, would_write_omitted, zero_limits, notes }
    }
}

impl From<CommandResult> for v1::CreateBookingResponse {
    fn from(done: CommandResult) -> Self {
        let booking_id = booking(&done.grant).filter(|_| done.preview.is_none()).unwrap_or_default();
        let v1::ChangeResponse { revision, replayed, would_write, would_write_omitted, notes, .. } =
            done.into();
        Self { revision, replayed, would_write, would_write_omitted, booking_id, notes }
    }
}

impl From<CommandResult> for v1::TemplateChangeResponse {
    fn from(mut done: CommandResult) -> Self {
        change! { done; version: done.version(), notes: done.notes() }
    }
}

impl From<CommandResult> for v1::ApplyTemplateResponse {
    fn from(mut done: CommandResult) -> Self {
        change! { done;
            notes: done.notes(),
            template_version: done.template_version(),
            // The last part says that it was applied.
            changed: done.changed().saturating_sub(1),
        }
    }
}

impl From<CommandResult> for v1::ApplyPlanResponse {
    fn from(mut done: CommandResult) -> Self {
        change! { done;
            notes: done.notes(),
            changed: done.changed(),
            parts: 0,
            name_warnings: done.name_warnings.texts(),
        }
    }
}

/// Makes the answer to a command of a batch out of what was done.
pub(super) type Shape = fn(CommandResult) -> Answer;

quorate_proto::response_shapes!();

/// The result of a command of a batch that was carried out; its warnings take about `bytes`.
pub(super) fn done(tag: u64, shape: Shape, mut done: CommandResult, bytes: usize) -> v1::BatchResult {
    let CommandResult { revision, replayed, .. } = done;
    done.warning_bytes = bytes;
    v1::BatchResult { tag, revision, replayed, result: Some(shape(done)), ..Default::default() }
}

/// The result of a command of a batch that was not carried out, in about `bytes`.
pub(super) fn not_done(tag: u64, failure: &Failure, bytes: usize) -> v1::BatchResult {
    let ErrorDetail { code, reason, message } = failure.detail(bytes / 4);
    let (revision, replayed) = match failure {
        Failure::Rejected { revision, replayed, .. } => (*revision, *replayed),
        _ => (0, false),
    };
    let rejection = failure.rejection().map(|mut rejection| {
        rejection::shorten(&mut rejection, bytes);
        Answer::Rejection(Box::new(rejection))
    });
    v1::BatchResult {
        tag,
        code: code.into(),
        message,
        reason: reason.to_owned(),
        revision,
        replayed,
        result: rejection,
    }
}

/// Whether nothing was decided about a command for now: nobody knows what became of it, or it was not tried. What
/// can never be decided, and for what there is no room, is refused.
pub(super) fn is_open(result: &v1::BatchResult) -> bool {
    let known = [tonic::Code::Ok.into(), tonic::Code::InvalidArgument.into()];
    result.code == i32::from(tonic::Code::Unavailable)
        || result.reason.is_empty() && !known.contains(&result.code)
}

/// The result of a command of an atomic batch that failed because of another.
pub(super) fn not_applied(tag: u64, failed: usize, revision: u64, replayed: bool) -> v1::BatchResult {
    v1::BatchResult {
        tag,
        code: tonic::Code::Aborted.into(),
        message: format!("not applied: commands[{failed}] failed"),
        reason: reason::NOT_APPLIED.to_owned(),
        revision,
        replayed,
        result: None,
    }
}
