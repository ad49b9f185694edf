//! The ports of a node that lie beyond loopback, and what they need before the node starts.

use quorate_config::tls::Port;
use quorate_config::{Config, TlsMode, is_loopback};
use quorate_ledger::State;
use quorate_ledger::access::{Identity, Permission};

/// A node would serve beyond loopback without protection.
#[derive(Debug, thiserror::Error)]
#[error(
    "this node listens beyond loopback, and is not protected: {0}\n  \
     To give it TLS and authentication, use a configuration from `quorate cluster new`, or see docs/operations/security.md.\n  \
     To run it unprotected on a network that you trust, set QUORATE_INSECURE=1, or `insecure = true` at the top of \
     its configuration."
)]
pub struct Unprotected(String);

/// The configuration keys of the ports beyond loopback.
pub(super) fn exposed_ports(config: &Config) -> Vec<(&'static str, Port)> {
    let http = config.http.as_ref().map(|http| ("http.listen", Port::Http, &http.listen));
    let ports = [
        ("client.listen", Port::Grpc, &config.client.listen),
        ("peer.listen", Port::Peer, &config.peer.listen),
    ];
    let exposed = ports.into_iter().chain(http).filter(|(.., address)| !is_loopback(address));
    exposed.map(|(key, port, _)| (key, port)).collect()
}

/// Whether this node must never serve a caller without authentication.
pub(super) fn needs_authentication(config: &Config) -> bool {
    !config.insecure && exposed_ports(config).iter().any(|(_, port)| *port != Port::Peer)
}

/// Whom the ledger of a node serves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LedgerAccess {
    /// It has no authentication, or does not exist yet.
    Unsecured,
    /// It has authentication, but a caller without credentials can grant itself anything.
    AnonymousAdmin,
    Secured,
}

impl LedgerAccess {
    pub(super) fn of(state: &State) -> Self {
        let anonymous = state.rights_of(&Identity::named(""), state.time());
        match anonymous.is_ok_and(|rights| rights.require(Permission::Grants, None).is_ok()) {
            _ if !state.has_auth() => Self::Unsecured,
            true => Self::AnonymousAdmin,
            false => Self::Secured,
        }
    }
}

pub(super) fn check(config: &Config, ledger: LedgerAccess) -> Result<(), Unprotected> {
    if config.insecure {
        return Ok(());
    }
    let modes = config.security.tls.as_ref().map(|tls| (tls.clients, tls.peers));
    let (clients, peers) = modes.unwrap_or((TlsMode::Off, TlsMode::Off));
    // A node without members answers nobody until it has received a ledger with authentication.
    let authenticates = ledger == LedgerAccess::Secured
        || config.security.auth.first_token_hash.is_some()
        || config.members.is_empty();
    let encrypts = clients == TlsMode::Required || config.proxy.trusts_any();
    let mut problems = Vec::new();
    for (key, port) in exposed_ports(config) {
        let problem = match (port, encrypts, authenticates) {
            (Port::Peer, ..) if peers != TlsMode::Required => "does not require mutual TLS",
            (Port::Peer, ..) => continue,
            _ if ledger == LedgerAccess::AnonymousAdmin => {
                "makes anybody an administrator (quorate auth revoke anonymous admin /)"
            }
            (_, true, true) => continue,
            (_, true, false) => "has no authentication",
            (_, false, true) => "does not require TLS",
            (_, false, false) => "requires neither TLS nor authentication",
        };
        problems.push(format!("{key} {problem}"));
    }
    if problems.is_empty() { Ok(()) } else { Err(Unprotected(problems.join("; "))) }
}
