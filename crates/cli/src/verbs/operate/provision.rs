//! `cluster new` and `cluster certificate`: the files of a cluster that is closed from its first byte.

use std::fmt::Write;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_config::archive::ArchiveSettings;
use quorate_config::auth::token;
use quorate_config::is_loopback;
use quorate_config::tls::authority;
use quorate_config::tls::authority::Issued;
use serde_json::json;

use crate::call::context::now_ms;
use crate::call::contexts::{Contexts, Named};
use crate::call::failure::Failure;
use crate::call::secret_file;
use crate::render::output::Output;

const FIRST_PORT: u16 = 7101;
/// From the client port to the peer port, and on to the HTTP port.
pub(super) const PORT_STEP: u16 = 100;
/// Where the package's service may write.
const DATA_DIR: &str = "/var/lib/quorate";

#[derive(Debug, Args)]
#[command(after_help = "\
A node listens on 7101 for gRPC, 7201 for its peers and 7301 for HTTP. HOST:PORT moves all three.
Nodes on one host get consecutive ports.")]
pub struct NewArgs {
    /// The host of each node, as the others and clients reach it
    #[arg(long, required = true, value_name = "HOST,…", value_delimiter = ',', value_parser = seat)]
    nodes: Vec<(String, Option<u16>)>,
    /// Back up every hour, to an absolute folder or s3://BUCKET/PREFIX
    #[arg(long, value_name = "DESTINATION", value_parser = destination)]
    backup: Option<String>,
    /// Archive all events, in an absolute folder that the nodes share or in s3://BUCKET/PREFIX
    #[arg(long, value_name = "DESTINATION", value_parser = destination)]
    archive: Option<String>,
    /// Keep archived events on the nodes for this long, such as 7d [default: forever]
    #[arg(long, value_name = "DURATION", requires = "archive", value_parser = retention)]
    retention: Option<u64>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
pub struct CertificateArgs {
    /// The directory with ca.pem and ca.key
    #[arg(long, value_name = "DIRECTORY")]
    ca: PathBuf,
    /// The node that the certificate is bound to
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    node_id: u64,
    /// The names and addresses under which clients reach it
    #[arg(long, required = true, value_name = "HOST,…", value_delimiter = ',', value_parser = host)]
    hosts: Vec<String>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Common {
    /// Where the files are written
    #[arg(short, long, value_name = "DIRECTORY")]
    out: PathBuf,
    /// Of the cluster [default: that of the CA; for a new one, quorate]
    #[arg(long, value_parser = cluster_name)]
    name: Option<String>,
    /// How long a node's certificate is valid [default: as long as its CA]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=3_650))]
    days: Option<u32>,
}

fn cluster_name(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    match is_plain && (1..=63).contains(&text.len()) && text.trim_matches('-') == text {
        true => Ok(text.to_owned()),
        false => Err("use 1 to 63 of a-z, 0-9 and '-', with no '-' at an end".to_owned()),
    }
}

fn destination(text: &str) -> Result<String, String> {
    let is_bucket = ArchiveSettings::at(text)
        .map_err(|problem| problem.replacen("the archive", "it", 1))?
        .store
        .bucket()
        .is_some();
    if is_bucket || Path::new(text).is_absolute() && !Path::new(text).is_file() {
        Ok(text.to_owned())
    } else {
        Err("write the absolute path of a folder".to_owned())
    }
}

fn retention(text: &str) -> Result<u64, String> {
    Some(crate::args::times::span(text)?)
        .filter(|ms| *ms >= 60_000)
        .ok_or_else(|| "use at least 1m".to_owned())
}

/// An IPv6 address loses its brackets.
fn host(text: &str) -> Result<String, String> {
    let bare = text.trim().trim_matches(['[', ']']);
    let is_everywhere = bare.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    match rustls::pki_types::ServerName::try_from(bare).is_ok() && !is_everywhere {
        true => Ok(bare.to_ascii_lowercase()),
        false => Err("write a host name or an IP address under which the node is reached".to_owned()),
    }
}

pub(super) fn seat(text: &str) -> Result<(String, Option<u16>), String> {
    let (name, port) = match text.trim().rsplit_once(':') {
        Some(parts)
            if !text.contains('/') && text.trim().trim_matches(['[', ']']).parse::<Ipv6Addr>().is_err() =>
        {
            parts
        }
        _ => return Ok((host(text)?, None)),
    };
    let most = u16::MAX - 2 * PORT_STEP;
    let port = port.parse().ok().filter(|port| (1..=most).contains(port));
    Ok((
        host(name)?,
        Some(port.ok_or_else(|| format!("write HOST, or HOST:PORT with a port from 1 to {most}"))?),
    ))
}

pub(super) fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|error| Failure::file(path, &error))
}

/// A node on loopback listens only there.
pub(super) fn listen_address(host: &str, port: u16) -> String {
    match address(host, port) {
        own if is_loopback(&own) => own,
        _ => address(if host.contains(':') { "::" } else { "0.0.0.0" }, port),
    }
}

/// The names in a node's certificate. An operator on the node itself reaches it by loopback.
pub(super) fn node_hosts(host: &str) -> Vec<String> {
    let mut hosts = Vec::from([host, "localhost", "127.0.0.1"].map(str::to_owned));
    hosts.sort();
    hosts.dedup();
    hosts
}

pub(super) fn read_authority(directory: &Path) -> Result<Issued, Failure> {
    let read = |name| {
        let path = directory.join(name);
        std::fs::read_to_string(&path).map_err(|error| Failure::file(&path, &error))
    };
    Ok(Issued { certificate: read("ca.pem")?, key: read("ca.key")? })
}

/// Writes node.pem, node.key and ca.pem.
pub(super) fn issue(
    ca: &Issued,
    node: (&str, u64),
    hosts: &[String],
    days: Option<u32>,
    directory: &Path,
) -> Result<(), Failure> {
    let issued = authority::issue(ca, node, hosts, now_ms(), days);
    let issued = issued.map_err(|error| Failure::Usage(format!("the CA cannot sign: {error}")))?;
    std::fs::create_dir_all(directory).map_err(|error| Failure::file(directory, &error))?;
    // While a CA is replaced the file has both.
    let trusted = directory.join("ca.pem");
    let before = std::fs::read_to_string(&trusted).unwrap_or_default();
    if !before.contains(ca.certificate.trim()) {
        write(&trusted, format!("{}\n{}", before.trim_end(), ca.certificate).trim_start())?;
    }
    write_pair(directory, "node", &issued)
}

fn write_pair(directory: &Path, name: &str, issued: &Issued) -> Result<(), Failure> {
    let key = directory.join(format!("{name}.key"));
    secret_file::write(&key, &issued.key).map_err(|error| Failure::file(&key, &error))?;
    write(&directory.join(format!("{name}.pem")), &issued.certificate)
}

impl CertificateArgs {
    pub(crate) fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let ca = read_authority(&self.ca)?;
        let (Self { node_id, hosts, .. }, Common { out, name, days }) = (self, &self.common);
        let name = name.clone().or_else(|| authority::cluster_of(&ca.certificate));
        let name = name.ok_or_else(|| Failure::Usage("the CA names no cluster; give --name".to_owned()))?;
        issue(&ca, (&name, *node_id), hosts, *days, out)?;
        let lifetime = days.map_or_else(|| "as long as its CA".to_owned(), |days| format!("{days} days"));
        Ok(output.line(&match output.is_json() {
            true => {
                json!({"directory": out.to_string_lossy(), "cluster": name, "node_id": node_id}).to_string()
            }
            false => format!(
                "issued: node.pem and node.key in {}, for node {node_id} of {name} and {lifetime}",
                out.display()
            ),
        })?)
    }
}

impl NewArgs {
    /// The sections for backups, the archive and retention.
    fn sections(&self) -> Result<String, Failure> {
        let out = std::path::absolute(&self.common.out)?;
        let data_dirs =
            (1..=self.nodes.len()).map(|id| out.join(format!("node{id}/data"))).chain([DATA_DIR.into()]);
        let mut text = String::new();
        for (section, destination) in [("backup", &self.backup), ("archive", &self.archive)] {
            let Some(destination) = destination.as_deref() else { continue };
            if data_dirs.clone().any(|data_dir| Path::new(destination).starts_with(data_dir)) {
                return Err(Failure::Usage(format!(
                    "--{section} lies within a data directory, and would be lost with it"
                )));
            }
            text += &format!("\n[{section}]\ndestination = {}\n", toml::Value::from(destination));
            if section == "backup" && self.archive.is_some() {
                text += "omit_archived = true\n";
            }
        }
        text.extend(self.retention.map(|ms| format!("\n[events]\nmax_age_ms = {ms}\n")));
        Ok(text)
    }

    /// The host and the client port of each node.
    fn seats(&self) -> Result<Vec<(&str, u16)>, Failure> {
        let mut seats: Vec<(&str, u16)> = Vec::new();
        for (host, port) in &self.nodes {
            let beside = || seats.iter().filter(|(other, _)| other == host).map(|(_, port)| *port);
            let port = port.unwrap_or_else(|| beside().fold(FIRST_PORT, |next, _| next + 1));
            if beside().any(|other| [0, PORT_STEP, 2 * PORT_STEP].contains(&other.abs_diff(port))) {
                return Err(Failure::Usage(format!(
                    "--nodes: the ports of {} are another node's",
                    address(host, port)
                )));
            }
            seats.push((host, port));
        }
        Ok(seats)
    }

    pub(crate) fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let (seats, Common { out, name, .. }) = (self.seats()?, &self.common);
        let (name, sections) = (name.as_deref().unwrap_or("quorate"), self.sections()?);
        if std::fs::read_dir(out).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::Usage(format!(
                "{} is not empty, and a CA is never overwritten; name a new directory",
                out.display()
            )));
        }
        let root = std::fs::create_dir_all(out)
            .and_then(|()| std::path::absolute(out))
            .map_err(|error| Failure::file(out, &error))?;
        let ca = authority::new_authority(name, now_ms())
            .map_err(|error| Failure::Usage(format!("make a CA: {error}")))?;
        write_pair(out, "ca", &ca)?;
        let token = token::generate();
        for (node_id, (host, _)) in (1..).zip(&seats) {
            let directory = root.join(format!("node{node_id}"));
            issue(&ca, (name, node_id), &node_hosts(host), self.common.days, &directory)?;
            write(
                &directory.join("quorate.toml"),
                &(configuration(name, node_id, &seats, &directory, &token) + &sections),
            )?;
        }
        let endpoints: Vec<_> =
            seats.iter().map(|(host, port)| format!("https://{}", address(host, *port))).collect();
        let context = Named {
            endpoints: endpoints.clone(),
            token: Some(token),
            ca_cert: Some("ca.pem".into()),
            ..Named::default()
        };
        let contexts = root.join("admin.toml");
        Contexts::only(name, context).save_as(&contexts)?;
        let (out, contexts) = (out.display(), contexts.to_string_lossy());
        Ok(output.line(&match output.is_json() {
            true => json!({"directory": root.to_string_lossy(), "cluster": name, "endpoints": endpoints, "contexts": contexts}).to_string(),
            false => format!(
                "written: the cluster {name} in {out}\n\
                 1. Copy each {out}/nodeN to its host, and run there: quorate start --config nodeN/quorate.toml\n\
                 2. export QUORATE_CONTEXTS={contexts}\n\
                 3. quorate cluster init\n\
                 Keep ca.key and admin.toml secret, and off the nodes."
            ),
        })?)
    }
}

fn configuration(
    cluster: &str,
    node_id: u64,
    seats: &[(&str, u16)],
    directory: &Path,
    token: &str,
) -> String {
    let (_, &(host, port)) = (1..).zip(seats).find(|(id, _)| *id == node_id).expect("it is one of them");
    let is_local = is_loopback(&address(host, port));
    let listen = |step: u16| listen_address(host, port + step * PORT_STEP);
    let data_dir = match seats.iter().filter(|(other, _)| *other == host).count() {
        _ if is_local => directory.join("data").to_string_lossy().into_owned(),
        1 => DATA_DIR.to_owned(),
        _ => format!("{DATA_DIR}/node{node_id}"),
    };
    let (data_dir, hash) = (toml::Value::String(data_dir), token::hash_text(token));
    let [client, peer, http] = [0, 1, 2].map(listen);
    let mut text = format!(
        r#"# Every key is described in docs/operations/configuration.md.
cluster = "{cluster}"
node_id = {node_id}
data_dir = {data_dir}

[client]
listen = "{client}"

[peer]
listen = "{peer}"

[http]
listen = "{http}"

# Relative to this file, and read again when they change.
[tls]
certificate = "node.pem"
key = "node.key"
ca = "ca.pem"

# The only token until `quorate cluster init` makes it the first administrator's.
[auth]
first_token_hash = "{hash}"
"#
    );
    for (id, (host, port)) in (1..).zip(seats) {
        let (client, peer) = (address(host, *port), address(host, port + PORT_STEP));
        write!(
            text,
            "\n[[members]]\nnode_id = {id}\nclient_address = \"{client}\"\npeer_address = \"{peer}\"\n"
        )
        .expect("a string has room");
    }
    text
}
