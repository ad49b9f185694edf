//! Who asks, and until when.

use std::sync::Arc;

use tokio::time::Instant;

use crate::ledger::Malformed;
use crate::proto::v1;

const MAX_ACTOR_CHARACTERS: usize = 128;
const MAX_REASON_CHARACTERS: usize = 256;

#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// Recorded in events, like the reason; "" for none.
    pub(super) actor: Arc<str>,
    pub(super) reason: Arc<str>,
    pub(super) deadline: Instant,
}

impl Caller {
    /// A caller that names no actor, which is enough for calls that record nothing.
    pub(crate) fn until(deadline: Instant) -> Self {
        Self { actor: Arc::default(), reason: Arc::default(), deadline }
    }

    /// Validates the actor and the reason as the transport received them.
    pub(crate) fn new(actor: &[u8], reason: &[u8], deadline: Instant) -> Result<Self, Malformed> {
        Ok(Self {
            actor: printable(v1::ACTOR_KEY, actor, MAX_ACTOR_CHARACTERS)?,
            reason: printable(v1::REASON_KEY, reason, MAX_REASON_CHARACTERS)?,
            deadline,
        })
    }
}

fn printable(field: &str, bytes: &[u8], longest: usize) -> Result<Arc<str>, Malformed> {
    let text = str::from_utf8(bytes).ok().filter(|text| text.bytes().all(|byte| matches!(byte, b' '..=b'~')));
    let problem = match text {
        Some(text) if text.len() <= longest => return Ok(text.into()),
        Some(text) => format!("has {} characters; at most {longest} are allowed", text.len()),
        None => "has characters that are not printable ASCII".to_owned(),
    };
    Err(Malformed::new(field, problem))
}
