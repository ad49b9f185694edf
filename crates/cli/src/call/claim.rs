//! `--key` for a verb that sends several commands, or one that depends on the ledger.
//!
//! No single command can carry the key, so it is claimed first, bound to a digest of the verb's input. Other input under
//! the key is then refused before anything is sent.

use std::fmt::Write as _;

use quorate_client::{Client, ClientError, new_request_id, v1};
use quorate_codec::idempotency::MAX_KEY_BYTES;
use quorate_codec::sha256::sha256;

use super::failure::Failure;

pub(crate) struct Claim {
    key: String,
    digest: String,
}

impl Claim {
    /// `input` is all that tells one use of the verb from another.
    pub(crate) fn new(key: &str, input: &[&[u8]]) -> Self {
        Self { key: key.to_owned(), digest: hex_digest(input) }
    }

    /// A second claim, to be made when the work is done.
    pub(crate) fn completion(&self) -> Self {
        let key = format!("done#{}", hex_digest(&[self.digest.as_bytes(), self.key.as_bytes()]));
        Self { key, digest: self.digest.clone() }
    }

    fn message(&self) -> v1::ClaimKeyRequest {
        v1::ClaimKeyRequest { key: self.key.clone(), digest: self.digest.clone(), ..Default::default() }
    }

    /// Succeeds on a repeat too.
    pub(crate) async fn make(&self, client: &Client) -> Result<(), Failure> {
        Box::pin(client.with_new_id(|id| client.claim_key(id, self.message()))).await?;
        Ok(())
    }

    /// The revision at which it was made, if it was.
    pub(crate) async fn find(&self, client: &Client) -> Result<Option<u64>, Failure> {
        let question = v1::ClaimKeyRequest { validate_only: true, ..self.message() };
        match Box::pin(client.claim_key(new_request_id(), question)).await {
            Ok(response) => Ok(response.replayed.then_some(response.revision)),
            // What stands in the way is reported when the key is used.
            Err(ClientError::Rejected { status, .. }) if status.code() != tonic::Code::Internal => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

fn hex_digest(input: &[&[u8]]) -> String {
    sha256(input).iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a string takes it");
        text
    })
}

/// The key of one of several commands that a verb sends.
pub(crate) fn of_part(key: &str, part: usize) -> Result<String, Failure> {
    let numbered = format!("{key}#{part}");
    if numbered.len() > MAX_KEY_BYTES {
        let problem =
            format!("--key: with \"#{part}\" appended it has more than {MAX_KEY_BYTES} bytes; shorten it");
        return Err(Failure::Usage(problem));
    }
    Ok(numbered)
}
