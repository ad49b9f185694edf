//! Accepting connections, and dialling other nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::net::{Connection, Listener, Net, NetFuture, Origin};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::Instant;
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Tls, TlsMode, material, node_name};

/// The first byte of a TLS connection, and of no HTTP request.
const HANDSHAKE_RECORD: u8 = 0x16;

/// Anybody can fail a handshake, so each port logs one at most this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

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
        let stream = TlsAcceptor::from(Arc::clone(config)).accept(stream).await;
        let stream = stream.inspect_err(|error| self.warn(port, &origin, error))?;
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

    fn warn(&self, port: Port, origin: &Origin, error: &io::Error) {
        let warned = &mut self.current().warned[port as usize];
        if tls_error(error).is_some() && warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            let from = origin.address.map(tracing::field::display);
            tracing::warn!(%error, from, ?port, "a TLS handshake failed");
        }
    }

    pub(super) async fn dial(
        &self,
        config: Arc<ClientConfig>,
        node_id: u64,
        plain: Connection,
    ) -> io::Result<Box<TlsStream<Connection>>> {
        let name = ServerName::try_from(node_name(&self.cluster, node_id)).map_err(io::Error::other)?;
        TlsConnector::from(config).connect(name, plain).await.map(Box::new)
    }
}

/// In TLS 1.3 a client finishes before the server has judged its certificate. A node that accepts it sends its HTTP/2
/// settings at once; without waiting for those, a refusal would look like a broken connection.
pub(super) async fn confirm(mut stream: Box<TlsStream<Connection>>) -> io::Result<Connection> {
    stream.fill_buf().await?;
    Ok(Connection::new(*stream))
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

fn handshake_failure(error: io::Error) -> io::Error {
    let side = match tls_error(&error) {
        Some(rustls::Error::AlertReceived(_)) => "it refuses this node's certificate: ",
        Some(rustls::Error::InvalidMessage(_)) => "it does not speak TLS: ",
        _ => "",
    };
    io::Error::new(error.kind(), format!("TLS handshake: {side}{error}"))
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
            match self.tls.dial(dial, node_id, plain).await {
                Ok(stream) => confirm(stream).await.map_err(handshake_failure),
                // A wrong certificate must show before TLS is required.
                Err(error) if self.tls.settings.peers == TlsMode::Optional && is_plaintext(&error) => {
                    self.net.connect(address).await
                }
                Err(error) => Err(handshake_failure(error)),
            }
        })
    }

    /// A handshake takes up to three more round trips.
    fn connect_timeout(&self) -> Duration {
        self.net.connect_timeout() * 4
    }
}

/// A node without TLS answers a handshake in HTTP/2, or hangs up.
fn is_plaintext(error: &io::Error) -> bool {
    matches!(tls_error(error), None | Some(rustls::Error::InvalidMessage(_)))
}
