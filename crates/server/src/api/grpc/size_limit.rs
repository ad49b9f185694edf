//! Messages that are larger than this node takes. They are refused before anybody reads them, by the
//! transport, which says so with a code that a client cannot tell from its own trouble with an answer.
//! Here it becomes what it is: bad input, of which nothing was done.

use quorate_ledger::Malformed;
use tonic::body::Body;
use tonic::codegen::http::Response;
use tonic::{Code, Status};

use crate::service::Failure;

/// The same answer, which says so when a message is too large.
pub(super) fn explained(answer: Response<Body>, max_message_bytes: usize) -> Response<Body> {
    match Status::from_header_map(answer.headers()) {
        Some(said) if is_too_large(&said) => status(max_message_bytes).into_http(),
        _ => answer,
    }
}

/// What a stream of messages ended with, in the same words.
pub(super) fn explained_status(said: Status, max_message_bytes: usize) -> Status {
    if is_too_large(&said) { status(max_message_bytes) } else { said }
}

/// Whether this is how the transport says it: what the ledger says has details. The second code is for a message that
/// is too large once it is decompressed, and would pass for a denial.
fn is_too_large(said: &Status) -> bool {
    matches!(said.code(), Code::OutOfRange | Code::ResourceExhausted) && said.details().is_empty()
}

fn status(max_message_bytes: usize) -> Status {
    let problem = format!(
        "takes more than {max_message_bytes} bytes, the most that this node reads \
         (client.max_message_bytes): divide it into several"
    );
    Failure::from(Malformed::new("message", problem)).into()
}
