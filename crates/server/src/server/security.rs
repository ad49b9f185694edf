//! What protects the ports of a node, and what it says when they are not protected.

use std::sync::Arc;

use quorate_base::net::Net;
use quorate_codec::access;
use quorate_config::auth::oidc::Providers;
use quorate_config::tls::{PeerNet, Port, Tls};
use quorate_config::{Config, TlsMode};
use quorate_node::Node;
use quorate_proto::v1;
use tokio::task::JoinSet;

use super::exposure;
use crate::api::forwarded::Proxies;
use crate::service::{BeforeAuth, Gate};

pub(super) struct Protection {
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) proxies: Arc<Proxies>,
    pub(super) gate: Arc<Gate>,
    /// The keys of the addresses beyond loopback.
    exposed: Vec<(&'static str, Port)>,
}

impl Protection {
    pub(super) fn load(config: &Config) -> Result<Arc<Self>, String> {
        let security = config.security.clone();
        let oidc = Providers::new(&security)?;
        let proxies = Arc::new(Proxies::new(config.proxy.clone(), &security));
        let tls = security.tls.map(|tls| Tls::load(tls, &config.cluster, config.node_id)).transpose()?;
        let is_joining = config.members.is_empty();
        let before_auth = match &security.auth.first_token_hash {
            None if !exposure::needs_authentication(config) => BeforeAuth::Everybody,
            // A copied configuration may have the hash of a token that was revoked since.
            Some(hash) if !is_joining => BeforeAuth::FirstToken(access::hash("", hash).unwrap_or_default()),
            _ => BeforeAuth::Nobody,
        };
        let gate = Gate::new(security.auth, before_auth, oidc, Some(config.data_dir.clone()));
        Ok(Arc::new(Self { proxies, tls, gate: Arc::new(gate), exposed: exposure::exposed_ports(config) }))
    }

    pub(super) fn port(&self, port: Port) -> Option<(Arc<Tls>, Port)> {
        self.tls.clone().zip(Some(port))
    }

    pub(super) fn peer_net(&self, net: Arc<dyn Net>) -> Arc<dyn Net> {
        match self.tls.clone() {
            Some(tls) => Arc::new(PeerNet { net, tls }),
            None => net,
        }
    }

    /// Keeps certificates and signing keys current, and has the node report on them.
    pub(super) fn start(self: &Arc<Self>, node: &Arc<Node>, net: Arc<dyn Net>, tasks: &mut JoinSet<()>) {
        if let Some(tls) = &self.tls {
            let node = Arc::clone(node);
            tasks.spawn(Arc::clone(tls).keep_current_among(net, move || node.list_members().members));
        }
        for oidc in self.gate.oidc.all() {
            tasks.spawn(Arc::clone(oidc).keep_current());
        }
        self.warnings(node).iter().for_each(|warning| tracing::warn!("{warning}"));
        let (protection, weak) = (Arc::clone(self), Arc::downgrade(node));
        node.report_security(Box::new(move |status: &mut v1::NodeStatus| {
            status.security_warnings =
                weak.upgrade().map(|node| protection.warnings(&node)).unwrap_or_default();
            status
                .security_warnings
                .extend(protection.gate.oidc.all().iter().filter_map(|oidc| oidc.problem()));
            protection.tls.iter().for_each(|tls| tls.report(status));
        }));
    }

    fn warnings(&self, node: &Node) -> Vec<String> {
        let keys = |is_wanted: &dyn Fn(Port) -> bool| {
            let keys: Vec<_> =
                self.exposed.iter().filter(|(_, port)| is_wanted(*port)).map(|(key, _)| *key).collect();
            Some(keys.join(", ")).filter(|keys| !keys.is_empty())
        };
        let is_plain = |port| self.tls.as_ref().is_none_or(|tls| tls.mode(port) != TlsMode::Required);
        let is_open = self.gate.is_open(node);
        let warnings = [
            keys(&|port| is_open && port != Port::Peer)
                .map(|keys| format!("open beyond loopback ({keys}): whoever reaches it needs no token")),
            keys(&|port| port != Port::Peer && is_plain(port))
                .map(|keys| format!("plaintext beyond loopback ({keys})")),
            keys(&|port| port == Port::Peer && is_plain(port)).map(|keys| {
                format!("no mutual TLS beyond loopback ({keys}): whoever reaches it can act as a node")
            }),
        ];
        warnings.into_iter().flatten().map(|warning| warning + "; see docs/operations/security.md").collect()
    }
}
