//! The actor and the reason as gRPC metadata.

use quorate_describe::escape::is_unprintable;
use tonic::metadata::{Ascii, Binary, MetadataMap, MetadataValue};

use super::ClientError;

/// A text under its key. A plain metadata value can only be ASCII.
#[derive(Debug)]
pub(super) enum Header {
    Plain(&'static str, MetadataValue<Ascii>),
    Binary(&'static str, MetadataValue<Binary>),
}

impl Header {
    /// `keys` are the plain and the binary one; `what` names the text in the error.
    pub(super) fn new(
        what: &str,
        keys: (&'static str, &'static str),
        text: &str,
    ) -> Result<Self, ClientError> {
        if let Some(bad) = text.chars().find(|c| is_unprintable(*c)) {
            let problem = format!("it has {bad:?}: use printable characters only");
            return Err(ClientError::Invalid { what: what.to_owned(), text: text.to_owned(), problem });
        }
        Ok(if text.is_ascii() {
            Self::Plain(keys.0, text.try_into().expect("it is printable ASCII"))
        } else {
            Self::Binary(keys.1, MetadataValue::from_bytes(text.as_bytes()))
        })
    }

    pub(super) fn insert_into(&self, metadata: &mut MetadataMap) {
        match self {
            Self::Plain(key, value) => drop(metadata.insert(*key, value.clone())),
            Self::Binary(key, value) => drop(metadata.insert_bin(*key, value.clone())),
        }
    }
}
