//! The actor and the reason as gRPC metadata.

use quorate_describe::escape::is_unprintable;
use tonic::metadata::{Ascii, Binary, MetadataMap, MetadataValue};

use super::ClientError;

/// A text under its two keys.
#[derive(Debug)]
pub(super) struct Header {
    keys: (&'static str, &'static str),
    /// Percent-encoded beyond ASCII: a node of a release without the binary key records this.
    plain: MetadataValue<Ascii>,
    binary: Option<MetadataValue<Binary>>,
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
        let encode =
            |byte: u8| if byte.is_ascii() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
        let plain = text.bytes().map(encode).collect::<String>().try_into().expect("it is printable ASCII");
        Ok(Self {
            keys,
            plain,
            binary: (!text.is_ascii()).then(|| MetadataValue::from_bytes(text.as_bytes())),
        })
    }

    pub(super) fn insert_into(&self, metadata: &mut MetadataMap) {
        metadata.insert(self.keys.0, self.plain.clone());
        if let Some(binary) = &self.binary {
            metadata.insert_bin(self.keys.1, binary.clone());
        }
    }
}
