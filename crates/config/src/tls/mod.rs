//! TLS on the ports of a node.
//!
//! | file | subject |
//! |---|---|
//! | `material` | certificates from their files |
//! | `handshake` | accepting and dialling |
//! | `authority` | a CA of the cluster's own |

pub mod authority;
mod handshake;
mod material;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_proto::v1;

pub use self::handshake::{PeerNet, Port};
pub use self::material::provider;
use self::material::{Files, Material};
use crate::TlsSettings;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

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
    /// What it was made from.
    files: Files,
    /// Why what is in the files now is not used.
    problem: Option<String>,
}

impl Tls {
    pub fn load(settings: TlsSettings, cluster: &str, node_id: u64) -> Result<Arc<Self>, String> {
        let files = Files::read(&settings)?;
        let material = Arc::new(Material::new(&files, &settings, cluster, node_id)?);
        let current = Mutex::new(Current { material, files, problem: None });
        Ok(Arc::new(Self { settings, cluster: cluster.to_owned(), node_id, current }))
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().expect("nothing panics while it holds the certificates")
    }

    fn material(&self) -> Arc<Material> {
        Arc::clone(&self.current().material)
    }

    /// For ever. New connections get what has changed; those that are open go on.
    pub async fn keep_current(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let problem =
                self.reload().err().map(|problem| format!("the old certificates stay in use: {problem}"));
            let before = std::mem::replace(&mut self.current().problem, problem.clone());
            if let Some(problem) = problem.filter(|problem| before.as_ref() != Some(problem)) {
                tracing::warn!("{problem}");
            }
        }
    }

    fn reload(&self) -> Result<(), String> {
        let files = Files::read(&self.settings)?;
        if files != self.current().files {
            let material = Arc::new(Material::new(&files, &self.settings, &self.cluster, self.node_id)?);
            *self.current() = Current { material, files, problem: None };
            tracing::info!("the certificates were reloaded");
        }
        Ok(())
    }

    /// Adds the first expiry to a status, and what needs an operator.
    pub fn report(&self, status: &mut v1::NodeStatus) {
        let current = self.current();
        let lifetimes = &current.material.lifetimes;
        status.certificate_expires_at_ms =
            lifetimes.iter().map(|lifetime| lifetime.end_ms).min().unwrap_or(0);
        let expiring = lifetimes.iter().filter_map(|lifetime| lifetime.problem(status.clock_ms));
        let own = Some(status.problem.clone()).filter(|problem| !problem.is_empty());
        status.problem =
            own.into_iter().chain(expiring).chain(current.problem.clone()).collect::<Vec<_>>().join("; ");
    }
}
