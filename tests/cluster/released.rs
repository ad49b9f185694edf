//! Data that only the last release can make, since this one takes no commands below cluster version 16.

use std::path::PathBuf;

use quorate_ledger::value::version::Version;

use crate::harness::{Cluster, Directory, Seat, Settings};

pub fn program() -> PathBuf {
    std::env::var_os("QUORATE_RELEASED_BIN").expect("QUORATE_RELEASED_BIN").into()
}

/// Nodes of that release, which are not formed yet.
pub async fn start(settings: Settings) -> Cluster {
    let directory = Directory::new();
    let seat = Seat { program: program(), ..Seat::here(directory.path()) };
    Cluster::start_on(settings, vec![seat], Some(directory)).await
}

/// One node of that release at a cluster version.
pub async fn single(version: Version) -> Cluster {
    start(Settings { nodes: 1, ..Settings::default() }).await.formed_at(version).await
}

/// Kills all nodes, and starts this release on their data. It leaves the cluster version as it is.
pub async fn replace_all(cluster: &mut Cluster) {
    restart_on_this_release(cluster);
    cluster.leader().await;
}

/// The same without waiting for a leader, whose status a secured cluster tells only for a token.
pub fn restart_on_this_release(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.kill();
        node.run_as(env!("CARGO_BIN_EXE_quorate").into());
    }
    (0..cluster.nodes.len()).for_each(|at| cluster.start_node(at));
}
