use quorate_client::ClientError;

use super::review::answer_failure;
use crate::common::error::Error;

#[test]
fn only_an_outage_fails_open() {
    let silence = Error::Ledger(ClientError::Unavailable { last: String::new() });
    assert_eq!(answer_failure(&silence, true, true).1["allowed"], true);
    assert_eq!(answer_failure(&silence, true, false).1["status"]["code"], 503);
    assert_eq!(answer_failure(&silence, false, true).1["status"]["code"], 429);
    let refusal = ClientError::Rejected { status: tonic::Status::unauthenticated(""), rejection: None };
    assert_eq!(answer_failure(&refusal.into(), true, true).1["status"]["code"], 403);
}
