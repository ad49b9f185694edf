//! `cluster new-node`: the files of a node that joins a cluster, made from the configuration of a member.

use std::path::{Path, PathBuf};

use clap::Args;
use quorate_client::v1;
use quorate_config::{Config, StartArgs, is_loopback, source};
use serde_json::json;
use toml::{Table, Value};

use super::provision::{PORT_STEP, address, issue, listen_address, node_hosts, read_authority, seat};
use super::replace;
use crate::call::failure::Failure;
use crate::render::output::Output;

#[derive(Debug, Args)]
#[command(after_help = "\
The new configuration has the settings of --like, without its members. Copy any other file that those
settings name, such as the secret of a channel, along with it.")]
pub struct NewNodeArgs {
    /// The configuration of a member: the one to replace, or any other
    #[arg(long, value_name = "FILE")]
    like: PathBuf,
    /// Never used in this cluster before
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1 << 53))]
    node_id: u64,
    /// Where the others and clients reach the new node; a port moves all three [default: the addresses of that member]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = seat)]
    host: Option<(String, Option<u16>)>,
    /// The directory with ca.pem and ca.key; needed if the cluster has TLS
    #[arg(long, value_name = "DIRECTORY")]
    ca: Option<PathBuf>,
    /// Where the files are written
    #[arg(short, long, value_name = "DIRECTORY")]
    out: PathBuf,
}

fn misuse(problem: impl ToString) -> Failure {
    Failure::Usage(problem.to_string())
}

/// The port of a checked `host:port`.
fn port_of(address: &str) -> u16 {
    address.rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or_default()
}

fn set(file: &mut Table, section: &str, key: &str, value: &str) {
    if let Some(Value::Table(section)) = file.get_mut(section) {
        section.insert(key.to_owned(), value.into());
    }
}

impl NewNodeArgs {
    pub(crate) fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let like = quorate_config::load(&StartArgs { config: self.like.clone(), ..StartArgs::default() })
            .map_err(misuse)?;
        if like.members.iter().map(|member| member.node_id).chain([like.node_id]).any(|id| id == self.node_id)
        {
            return Err(misuse(format!("--node-id {} is taken; an id is never used again", self.node_id)));
        }
        let path = self.out.join("quorate.toml");
        if path.exists() {
            return Err(misuse(format!("{} already exists; name a new directory", path.display())));
        }
        let text = source::read(&self.like).map_err(|error| Failure::file(&self.like, &error))?;
        let mut file: Table = text.parse().map_err(misuse)?;
        let member = self.place(&like, &mut file)?;
        file.remove("members");
        file.insert("node_id".to_owned(), Value::try_from(self.node_id).map_err(misuse)?);
        // A node on this machine that keeps its data beside its configuration.
        if std::path::absolute(&like.data_dir)?.parent() == std::path::absolute(&self.like)?.parent() {
            let data_dir = std::path::absolute(self.out.join("data"))?;
            file.insert("data_dir".to_owned(), data_dir.to_string_lossy().as_ref().into());
        }
        if like.security.tls.is_some() {
            self.certify(&like, &member, &mut file)?;
        }
        std::fs::create_dir_all(&self.out).map_err(|error| Failure::file(&self.out, &error))?;
        std::fs::write(&path, file.to_string()).map_err(|error| Failure::file(&path, &error))?;
        // It may hold a channel's secret, so it is no more open than its model.
        let copied = std::fs::metadata(&self.like)
            .and_then(|model| std::fs::set_permissions(&path, model.permissions()));
        copied.map_err(|error| Failure::file(&path, &error))?;
        self.show(output, &path, like.node_id, &member)
    }

    /// Sets the listening addresses, and returns those that the node advertises.
    fn place(&self, like: &Config, file: &mut Table) -> Result<v1::Member, Failure> {
        let (client_address, peer_address) = match &self.host {
            None => {
                let own = like.members.iter().find(|member| member.node_id == like.node_id);
                let own = own.ok_or_else(|| {
                    misuse("that configuration has no members, and so no addresses; give --host")
                })?;
                (own.client_address.clone(), own.peer_address.clone())
            }
            Some((host, first_port)) => {
                let http = like.http.as_ref().map_or("", |http| &http.listen);
                let old = [like.client.listen.as_str(), &like.peer.listen, http].map(port_of);
                let ports = first_port.map_or(old, |port| [0, 1, 2].map(|step| port + step * PORT_STEP));
                for (section, port) in ["client", "peer", "http"].into_iter().zip(ports) {
                    // A port that the member keeps on loopback, or has turned off, stays so.
                    let listen = match section {
                        "http" if http.is_empty() => continue,
                        "http" if is_loopback(http) => address("127.0.0.1", port),
                        _ => listen_address(host, port),
                    };
                    set(file, section, "listen", &listen);
                }
                (address(host, ports[0]), address(host, ports[1]))
            }
        };
        // Without members, the node would not know its own name.
        if let (Some(Value::Table(http)), Ok((host, _))) = (file.get_mut("http"), seat(&client_address))
            && !host.contains(':')
            && let Value::Array(allowed) = http.entry("allowed_hosts").or_insert(Value::Array(Vec::new()))
        {
            allowed.push(host.into());
        }
        Ok(v1::Member { node_id: self.node_id, client_address, peer_address, ..Default::default() })
    }

    fn certify(&self, like: &Config, member: &v1::Member, file: &mut Table) -> Result<(), Failure> {
        let folder = self
            .ca
            .as_ref()
            .ok_or_else(|| misuse("the cluster has TLS; give --ca, the directory with ca.pem and ca.key"))?;
        let (host, _) = seat(&member.client_address).map_err(misuse)?;
        issue(&read_authority(folder)?, (&like.cluster, self.node_id), &node_hosts(&host), None, &self.out)?;
        for (key, name) in [("certificate", "node.pem"), ("key", "node.key"), ("ca", "ca.pem")] {
            set(file, "tls", key, name);
        }
        Ok(())
    }

    fn show(
        &self,
        output: &mut Output,
        path: &Path,
        old_id: u64,
        member: &v1::Member,
    ) -> Result<(), Failure> {
        let v1::Member { node_id, client_address, peer_address, .. } = member;
        let text = if output.is_json() {
            let config = path.to_string_lossy();
            json!({"config": config, "node_id": node_id, "client_address": client_address, "peer_address": peer_address})
                .to_string()
        } else {
            let mut text = format!(
                "written: node {node_id} in {}\n\
                 1. Copy that folder to its host, and run there, with an empty data directory: quorate start --config {}\n\
                 2. To replace node {old_id}: {}",
                self.out.display(),
                path.display(),
                replace::command(old_id, member)
            );
            if self.host.is_some() {
                text += &format!("\n   To add it instead: {}", replace::join_commands(member));
            }
            text
        };
        Ok(output.line(&text)?)
    }
}
