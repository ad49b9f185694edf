//! Adopts changed files, unless that would break connections which work.
//!
//! A certificate and a CA that are replaced together pass every local check, so the peers are asked by a trial
//! handshake. While one refuses, the node trusts both CAs; nodes that all got the new files thus converge on them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_base::net::{Net, TcpNet};
use quorate_proto::v1;
use tokio::time::{sleep, timeout};

use super::Tls;
use super::handshake::confirm;
use super::material::{Files, Material};

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
const TRIAL_TIMEOUT: Duration = Duration::from_secs(3);

impl Tls {
    /// As [`Tls::keep_current_among`], for a server without peers.
    pub async fn keep_current(self: Arc<Self>) {
        self.keep_current_among(Arc::new(TcpNet), Vec::new).await;
    }

    /// Never ends. New connections get the new certificates; open ones go on.
    pub async fn keep_current_among(
        self: Arc<Self>,
        net: Arc<dyn Net>,
        members: impl Fn() -> Vec<v1::Member>,
    ) {
        self.material().defects(SystemClock.now_ms()).iter().for_each(|defect| tracing::warn!("{defect}"));
        loop {
            sleep(RELOAD_INTERVAL).await;
            let reloaded = Box::pin(self.reload(&*net, members())).await;
            let problem =
                reloaded.err().map(|problem| format!("the old certificates stay in use: {problem}"));
            let before = std::mem::replace(&mut self.current().problem, problem.clone());
            if let Some(problem) = problem.filter(|problem| before.as_ref() != Some(problem)) {
                tracing::warn!("{problem}");
            }
        }
    }

    async fn reload(&self, net: &dyn Net, members: Vec<v1::Member>) -> Result<(), String> {
        let (old, files) = (self.material(), Files::read(&self.settings)?);
        if files == old.files {
            return Ok(());
        }
        let build = |files| Material::new(files, &self.settings, &self.cluster, self.node_id).map(Arc::new);
        let new = build(files)?;
        let is_alone = matches!(&members[..], [only] if only.node_id == self.node_id);
        new.check_against(&old, is_alone, SystemClock.now_ms())?;
        if let Some(own) = members.iter().find(|member| member.node_id == self.node_id) {
            new.check_keeps_host(&old, &own.client_address)?;
        }
        // Only the peer's verdict counts: a CA that the operator withdraws must not stay trusted for a peer's sake.
        let trial = build(new.files.also_trusting(&old.files))?;
        let Some(refusal) = self.refusal(net, &members, &trial).await else {
            self.current().material = new;
            tracing::info!("the certificates were reloaded");
            return Ok(());
        };
        self.current().material = build(old.files.also_trusting(&new.files))?;
        Err(refusal)
    }

    /// A peer that is down, or that fails with the certificates in use too, holds up no renewal.
    async fn refusal(&self, net: &dyn Net, members: &[v1::Member], new: &Material) -> Option<String> {
        for peer in members.iter().filter(|member| member.node_id != self.node_id) {
            if let Err(error) = Box::pin(self.trial(net, peer, new)).await
                && Box::pin(self.trial(net, peer, &self.material())).await.is_ok()
            {
                return Some(format!(
                    "with the new files, the TLS handshake with node {} fails ({error}): tls.ca on each node needs \
                     the CAs of all nodes. Meanwhile this node trusts both its old and its new tls.ca",
                    peer.node_id
                ));
            }
        }
        None
    }

    async fn trial(&self, net: &dyn Net, peer: &v1::Member, material: &Material) -> io::Result<()> {
        let Some((_, config)) = material.peers.clone() else { return Ok(()) };
        let handshake = async {
            let plain = net.connect(&peer.peer_address).await?;
            confirm(self.dial(config, peer.node_id, plain).await?).await.map(drop)
        };
        timeout(TRIAL_TIMEOUT, handshake).await?
    }
}
