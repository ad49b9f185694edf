//! Accepting connections, and dialling other nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::net::{Connection, Listener, Net, NetFuture, Origin};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Tls, material, node_name};
use crate::TlsMode;

/// The first byte of a TLS connection, and of no HTTP request.
const HANDSHAKE_RECORD: u8 = 0x16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    Grpc,
    Http,
    Peer,
}

impl Tls {
    pub fn mode(&self, port: Port) -> TlsMode {
        if port == Port::Peer { self.settings.peers } else { self.settings.clients }
    }

    /// The caller sets the deadline.
    pub async fn accept(&self, port: Port, connection: Connection) -> io::Result<Connection> {
        let material = self.material();
        let config = match (port, &material.peers) {
            _ if self.mode(port) == TlsMode::Off => return Ok(connection),
            (Port::Peer, Some((accept, _))) => accept,
            (Port::Http, _) => &material.http,
            _ => &material.grpc,
        };
        let mut origin = connection.origin.clone();
        // Later reads are larger than the buffer, and so bypass it.
        let mut stream = BufReader::with_capacity(1, connection);
        if stream.fill_buf().await? != [HANDSHAKE_RECORD] {
            return Ok(from(
                Origin { lacks_tls: self.mode(port) == TlsMode::Required, ..origin },
                Connection::new(stream),
            ));
        }
        let stream = TlsAcceptor::from(Arc::clone(config)).accept(stream).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        if port == Port::Peer {
            let node_id = certificate.and_then(|certificate| material::node_of(certificate, &self.cluster));
            origin.node_id = Some(
                node_id.ok_or_else(|| io::Error::other("the certificate is of no node of this cluster"))?,
            );
        } else {
            origin.subject = certificate.and_then(material::subject_of);
        }
        Ok(from(origin, Connection::new(stream)))
    }
}

fn from(origin: Origin, mut connection: Connection) -> Connection {
    connection.origin = origin;
    connection
}

/// A network on which nodes dial each other with mutual TLS.
pub struct PeerNet {
    pub net: Arc<dyn Net>,
    pub tls: Arc<Tls>,
}

impl Net for PeerNet {
    fn bind<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        self.net.bind(address)
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, Connection> {
        self.net.connect(address)
    }

    fn connect_to_node<'a>(&'a self, address: &'a str, node_id: u64) -> NetFuture<'a, Connection> {
        Box::pin(async move {
            let plain = self.net.connect(address).await?;
            let Some((_, dial)) = self.tls.material().peers.clone() else { return Ok(plain) };
            let name =
                ServerName::try_from(node_name(&self.tls.cluster, node_id)).map_err(io::Error::other)?;
            match TlsConnector::from(dial).connect(name, plain).await {
                Ok(stream) => Ok(Connection::new(stream)),
                // A wrong certificate must show before TLS is required.
                Err(error) if self.tls.settings.peers == TlsMode::Optional && is_plaintext(&error) => {
                    self.net.connect(address).await
                }
                Err(error) => Err(io::Error::new(error.kind(), format!("TLS handshake: {error}"))),
            }
        })
    }

    /// A handshake takes two more round trips.
    fn connect_timeout(&self) -> Duration {
        self.net.connect_timeout() * 4
    }
}

/// A node without TLS answers a handshake in HTTP/2, or hangs up.
fn is_plaintext(error: &io::Error) -> bool {
    let of_rustls = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(of_rustls, None | Some(rustls::Error::InvalidMessage(_)))
}
