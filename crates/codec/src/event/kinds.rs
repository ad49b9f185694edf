//! The kinds of events that a filter can name.

use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use quorate_proto::v1::rejection::Reason;

use super::filter::KINDS;

/// Events of one kind, or rejections for one reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Body(&'static str),
    Rejected(&'static str),
}

/// The words that rejections are printed with where they differ from the name of the reason.
const LABELS: &[(&str, &[&str])] = &[
    (
        "not_found",
        &[
            "unknown_scopes",
            "unknown_resources",
            "unknown_quotas",
            "unknown_hold",
            "unknown_template",
            "unknown_schedule",
        ],
    ),
    ("exists_already", &["exists"]),
    ("cannot_be_booked", &["unbookable"]),
    ("closed", &["hold_closed"]),
    ("too_small", &["hold_too_small"]),
    ("not_empty", &["has_children"]),
    ("version_mismatch", &["template_version_mismatch"]),
    ("too_many_digits", &["uncountable"]),
];

impl Kind {
    /// What a word stands for: the name of a kind, its last word as events are printed ("created"), or the reason of a
    /// rejection ("denied"). Nothing if it is none of them.
    pub(super) fn parse(word: &str) -> Vec<Self> {
        let word = word.trim().to_ascii_lowercase().replace([' ', '-'], "_");
        let bodies = KINDS.into_iter().filter(|kind| *kind == word || kind.rsplit('_').next() == Some(&word));
        let labelled = LABELS.iter().filter(|(label, _)| *label == word).flat_map(|(_, reasons)| *reasons);
        let reasons =
            Reason::FIELD_NAMES.into_iter().filter(|reason| *reason == word).chain(labelled.copied());
        bodies.map(Self::Body).chain(reasons.map(Self::Rejected)).collect()
    }

    /// The problem with a word that stands for nothing. All kinds would not fit into a message.
    pub(super) fn why_unknown(word: &str) -> String {
        let word: String = word.chars().take(64).map(|c| c.to_ascii_lowercase()).collect();
        let names = KINDS.into_iter().chain(Reason::FIELD_NAMES);
        let hint = match names.map(|name| (strsim::osa_distance(&word, name), name)).min() {
            Some((..=3, name)) => format!("did you mean {name}?"),
            _ => "these are like reserved, quota_set or denied;".to_owned(),
        };
        format!("is not a kind of event or a reason for a rejection; {hint} see: quorate events list --help")
    }

    pub(super) fn matches(self, body: &Body) -> bool {
        match (self, body) {
            (Self::Body(kind), body) => body.field_name() == kind,
            (Self::Rejected(reason), Body::Rejected(rejected)) => {
                has_reason(rejected.rejection.as_ref(), reason)
            }
            (Self::Rejected(_), _) => false,
        }
    }
}

fn has_reason(rejection: Option<&v1::Rejection>, name: &str) -> bool {
    match rejection.and_then(|rejection| rejection.reason.as_ref()) {
        Some(Reason::PartFailed(part)) if has_reason(part.rejection.as_deref(), name) => true,
        reason => reason.is_some_and(|reason| reason.field_name() == name),
    }
}
