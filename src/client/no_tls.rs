//! Stands in for `tls` in a build without that feature: it has no value.

use std::io;

use tokio::net::TcpStream;

use super::ClientError;
use super::Credentials;
use super::credentials::invalid;

#[derive(Debug, Clone)]
pub(super) enum Tls {}

impl Tls {
    pub(super) fn new(_: &Credentials) -> Result<Self, ClientError> {
        Err(invalid("credentials", "TLS needs the feature `tls` of the crate quorate"))
    }

    pub(super) fn handshake(self, _: &str, _: TcpStream) -> std::future::Ready<io::Result<TcpStream>> {
        match self {}
    }
}
