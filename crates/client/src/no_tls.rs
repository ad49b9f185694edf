//! Stands in for `tls` in a build without that feature: it has no value.

use super::credentials::invalid;
use super::{ClientError, Credentials};

#[derive(Debug, Clone)]
pub(super) enum Tls {}

impl Tls {
    pub(super) fn new(_: &Credentials) -> Result<Self, ClientError> {
        Err(invalid(
            "credentials",
            "TLS needs the feature `tls` of the crate quorate; for plaintext, write http://HOST:PORT",
        ))
    }
}
