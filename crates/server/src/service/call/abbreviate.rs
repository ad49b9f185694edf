//! Abbreviates explanations where a response has no room for them. A text that was cut ends with an ellipsis.
//! The event always has the whole rejection.

use quorate_codec::rejection::shorten;
use quorate_ledger::value::MAX_NAME;
use quorate_proto::v1;
use quorate_proto::v1::rejection::Reason;

use super::normalize::text::{Kind, Texts as _};

const ELLIPSIS: &str = "…";

/// Cuts a text to at most so many bytes.
pub(crate) fn text(text: &mut String, bytes: usize) {
    if text.len() > bytes {
        text.truncate(text.floor_char_boundary(bytes.saturating_sub(ELLIPSIS.len())));
        text.push_str(ELLIPSIS);
    }
}

/// Cuts the list of a rejection to about `list_bytes`, but for its first item, and each path and free text to
/// `text_bytes`. Its kind, its numbers and names of up to 63 bytes stay.
pub(crate) fn rejection(rejection: &mut v1::Rejection, list_bytes: usize, text_bytes: usize) {
    shorten(rejection, list_bytes);
    if list_bytes == 0 {
        drop_selectors(rejection);
    }
    texts(rejection).into_iter().for_each(|long| text(long, text_bytes));
    rejection.for_each(|kind, name| {
        if kind == Kind::Name {
            text(name, text_bytes.max(MAX_NAME));
        }
    });
}

fn drop_selectors(rejection: &mut v1::Rejection) {
    match &mut rejection.reason {
        Some(Reason::Denied(it)) => it.blocking.iter_mut().for_each(|blocking| blocking.selector.clear()),
        Some(Reason::PartFailed(it)) => it.rejection.as_deref_mut().into_iter().for_each(drop_selectors),
        _ => {}
    }
}

/// The strings that can be longer than a name or an amount.
fn texts(rejection: &mut v1::Rejection) -> Vec<&mut String> {
    fn path(quota: &mut Option<v1::QuotaName>) -> impl Iterator<Item = &mut String> {
        quota.iter_mut().map(|quota| &mut quota.scope)
    }
    let Some(reason) = &mut rejection.reason else { return Vec::new() };
    match reason {
        Reason::Malformed(it) => vec![&mut it.field, &mut it.problem],
        Reason::UnknownScopes(it) => it.scopes.iter_mut().collect(),
        Reason::UnknownQuotas(it) => it.quotas.iter_mut().map(|quota| &mut quota.scope).collect(),
        Reason::Uncountable(it) => it.quotas.iter_mut().map(|quota| &mut quota.scope).collect(),
        Reason::Exists(it) => vec![&mut it.name],
        Reason::HasChildren(it) => vec![&mut it.scope],
        Reason::SchemaConflict(it) => vec![&mut it.scope, &mut it.problem],
        Reason::UnknownSchedule(it) => path(&mut it.quota).collect(),
        Reason::VersionMismatch(it) => path(&mut it.quota).collect(),
        Reason::TransferNotAllowed(it) => path(&mut it.quota).collect(),
        Reason::TtlTooLong(it) => path(&mut it.quota).collect(),
        Reason::ScheduleConflict(it) => path(&mut it.quota).chain([&mut it.problem]).collect(),
        Reason::LimitConflict(it) => {
            path(&mut it.quota).chain(path(&mut it.other)).chain([&mut it.problem]).collect()
        }
        Reason::HoldTooSmall(it) => it.lines.iter_mut().flat_map(|line| path(&mut line.quota)).collect(),
        Reason::InUse(it) => it.taken.iter_mut().flat_map(|taken| path(&mut taken.quota)).collect(),
        Reason::BelowUse(it) => it.taken.iter_mut().flat_map(|taken| path(&mut taken.quota)).collect(),
        Reason::SequenceMismatch(it) => {
            it.found.iter_mut().flat_map(|found| path(&mut found.quota)).collect()
        }
        Reason::Locked(it) => {
            let each = it.locks.iter_mut().flat_map(|locked| {
                let lock = locked.lock.iter_mut().flat_map(|lock| [&mut lock.reason, &mut lock.actor]);
                path(&mut locked.quota).chain(lock)
            });
            each.collect()
        }
        Reason::Denied(it) => it.blocking.iter_mut().map(|blocking| &mut blocking.scope).collect(),
        Reason::Unbookable(it) => {
            it.conflicts.iter_mut().flat_map(|conflict| path(&mut conflict.quota)).collect()
        }
        Reason::PreconditionFailed(it) => it.violations.iter_mut().collect(),
        Reason::PartFailed(it) => it.rejection.as_deref_mut().map(texts).unwrap_or_default(),
        Reason::UnknownResources(_)
        | Reason::UnknownHold(_)
        | Reason::UnknownTemplate(_)
        | Reason::HoldClosed(_)
        | Reason::OnLoan(_)
        | Reason::TemplateVersionMismatch(_)
        | Reason::RequestIdReused(_)
        | Reason::RequestIdExpired(_) => Vec::new(),
    }
}

#[cfg(test)]
pub(in crate::service) mod tests {
    use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, Kind, Value};

    use super::*;

    fn fill(message: &mut DynamicMessage, field: &FieldDescriptor) {
        let value = match (field.kind(), field.name()) {
            (Kind::String, "resource" | "resources" | "template") => Value::String("n".repeat(255)),
            (Kind::String, "what" | "command") => Value::String("register_resource".to_owned()),
            (Kind::String, "reason") if field.parent_message().name() != "Lock" => {
                Value::String("R".repeat(32))
            }
            (
                Kind::String,
                "limit" | "booked" | "holds" | "used" | "held" | "requested" | "shortfall" | "asked" | "live"
                | "over_by",
            ) => Value::String("9".repeat(30)),
            (Kind::String, "window") => {
                Value::String(quorate_ledger::value::span_text(quorate_ledger::value::MAX_DURATION_MS - 1))
            }
            (Kind::String, _) => Value::String("𝄞".repeat(512)),
            (Kind::Uint64, _) => Value::U64(u64::MAX),
            (Kind::Message(inner), _) if inner.name() != "Rejection" => {
                let mut message = DynamicMessage::new(inner.clone());
                inner.fields().for_each(|field| fill(&mut message, &field));
                Value::Message(message)
            }
            _ => return,
        };
        message.set_field(field, if field.is_list() { Value::List(vec![value; 3]) } else { value });
    }

    /// One of each kind in the proto with every field at its longest, as the failed part of a plan.
    pub(in crate::service) fn largest() -> Vec<v1::Rejection> {
        let pool = DescriptorPool::decode(v1::DESCRIPTORS).expect("descriptors");
        let descriptor = pool.get_message_by_name("quorate.v1.Rejection").expect("a message");
        let of_kind = |field| {
            let mut message = DynamicMessage::new(descriptor.clone());
            fill(&mut message, &field);
            let rejection = Some(Box::new(message.transcode_to().expect("a rejection")));
            let part =
                v1::rejection::PartFailed { index: 8_191, command: "register_resource".into(), rejection };
            v1::Rejection { reason: Some(Reason::PartFailed(Box::new(part))), omitted: 0 }
        };
        descriptor.oneofs().next().expect("the reason").fields().map(of_kind).collect()
    }

    #[test]
    fn a_text_is_cut_between_characters_and_says_so() {
        for (whole, bytes, cut) in [("äöü", 6, "äöü"), ("äöüß", 6, "ä…"), ("abcdefg", 6, "abc…")]
        {
            let mut whole = whole.to_owned();
            text(&mut whole, bytes);
            assert_eq!(whole, cut);
        }
    }
}
