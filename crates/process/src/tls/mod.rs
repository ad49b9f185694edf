//! TLS on the ports of a node.
//!
//! | file | subject |
//! |---|---|
//! | `material` | certificates from their files |
//! | `verify` | whether the other end would accept them |
//! | `renewal` | adopting changed files |
//! | `handshake` | accepting and dialling |
//! | `authority` | a CA of the cluster's own |

pub mod authority;
mod handshake;
mod material;
mod renewal;
mod settings;
mod verify;

use std::sync::{Arc, Mutex, MutexGuard};

use quorate_proto::v1;
use tokio::time::Instant;

pub use self::handshake::{PeerNet, Port};
pub use self::material::provider;
use self::material::{Files, Material};
pub use self::settings::{TlsMode, TlsSettings};

/// The name in the certificate of a node, which binds it to its cluster and its id.
fn node_name(cluster: &str, node_id: u64) -> String {
    format!("node-{node_id}.{cluster}.quorate.internal")
}

fn node_in(name: &str, cluster: &str) -> Option<u64> {
    let node_id = name.strip_prefix("node-")?.split('.').next()?.parse().ok()?;
    name.eq_ignore_ascii_case(&node_name(cluster, node_id)).then_some(node_id)
}

/// The certificates of one node, as they are now.
pub struct Tls {
    settings: TlsSettings,
    cluster: String,
    node_id: u64,
    current: Mutex<Current>,
}

struct Current {
    material: Arc<Material>,
    /// When a failed handshake was last logged, by port.
    warned: [Option<Instant>; 3],
    /// Why what is in the files now is not used.
    problem: Option<String>,
}

impl Tls {
    pub fn load(settings: TlsSettings, cluster: &str, node_id: u64) -> Result<Arc<Self>, String> {
        let files = Files::read(&settings)?;
        let material = Arc::new(Material::new(files, &settings, cluster, node_id)?);
        let current = Mutex::new(Current { material, warned: [None; 3], problem: None });
        Ok(Arc::new(Self { settings, cluster: cluster.to_owned(), node_id, current }))
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().expect("nothing panics while it holds the certificates")
    }

    fn material(&self) -> Arc<Material> {
        Arc::clone(&self.current().material)
    }

    /// Adds the first expiry to a status, and what needs an operator.
    pub fn report(&self, status: &mut v1::NodeStatus) {
        let current = self.current();
        let lifetimes = &current.material.lifetimes;
        status.certificate_expires_at_ms =
            lifetimes.iter().map(|lifetime| lifetime.end_ms).min().unwrap_or(0);
        let expiring = lifetimes.iter().filter_map(|lifetime| lifetime.problem(status.clock_ms));
        let mut problems = current.material.defects(status.clock_ms);
        problems.extend(expiring.chain(current.problem.clone()));
        problems.sort();
        problems.dedup();
        let own = Some(status.problem.clone()).filter(|problem| !problem.is_empty());
        status.problem = own.into_iter().chain(problems).collect::<Vec<_>>().join("; ");
    }
}
