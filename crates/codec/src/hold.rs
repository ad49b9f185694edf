//! What clients attach to a hold, and where it is in its life.

use std::sync::Arc;

use quorate_ledger::HoldState;
use quorate_ledger::hold::{Tags, TagsRef};
use quorate_proto::v1;

use super::Corrupt;
use super::command::{Labelled, labels};
use super::fields::Writer;

/// The job, the consumer and the labels of a hold; all are empty when nothing is attached.
pub(super) fn encode_tags<'a>(tags: impl Into<TagsRef<'a>>) -> (String, String, Labelled) {
    let tags = tags.into();
    let labels = tags.labels().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    (tags.job.unwrap_or_default().into(), tags.consumer.unwrap_or_default().into(), labels)
}

/// Writes the job, the consumer and the labels of a hold into three fields.
pub(super) fn write_tags<'a>(bytes: &mut Writer<'_>, first_field: u32, tags: impl Into<TagsRef<'a>>) {
    let tags = tags.into();
    bytes.text(first_field, tags.job.unwrap_or_default());
    bytes.text(first_field + 1, tags.consumer.unwrap_or_default());
    bytes.labels(first_field + 2, tags.labels());
}

/// What is attached to a hold; `what` names the message in the error.
pub(super) fn decode_tags(
    what: &'static str,
    job: &str,
    consumer: &str,
    message: Labelled,
) -> Result<Option<Arc<Tags>>, Corrupt> {
    let malformed = Corrupt::from_malformed(what);
    let labels = labels("labels", message).map_err(&malformed)?;
    let tags = Tags::new(job, consumer, labels).map_err(malformed)?;
    Ok((tags != Tags::default()).then(|| Arc::new(tags)))
}

/// The message of a hold's state.
pub(super) fn encode_state(state: HoldState) -> v1::HoldState {
    match state {
        HoldState::Held => v1::HoldState::Held,
        HoldState::Committed => v1::HoldState::Committed,
        HoldState::Released => v1::HoldState::Released,
        HoldState::Expired => v1::HoldState::Expired,
    }
}

/// A hold's state from its message.
pub(super) fn decode_state(state: i32) -> Result<HoldState, Corrupt> {
    match v1::HoldState::try_from(state) {
        Ok(v1::HoldState::Held) => Ok(HoldState::Held),
        Ok(v1::HoldState::Committed) => Ok(HoldState::Committed),
        Ok(v1::HoldState::Released) => Ok(HoldState::Released),
        Ok(v1::HoldState::Expired) => Ok(HoldState::Expired),
        Ok(v1::HoldState::Unspecified | v1::HoldState::Waiting) | Err(_) => {
            Err(Corrupt::new("a hold", format!("{state} is not a state of a hold")))
        }
    }
}
