//! The resident memory of a live hold: a node that keeps its holds, less a control that has released them.
//!
//! Both decide the same number of commands, so their tables of request ids and keys cancel out. Both are shut
//! down and restarted, which empties RocksDB's write buffers. It needs nothing of the node's program but its API.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::Client;
use tokio::time::Instant;

use super::{Cycle, Lifecycle, fill};
use crate::draw::Draw;
use crate::spawn::{Cluster, PATIENCE};
use crate::tree::Tree;
use crate::{BenchError, Figure, Observer, Options, Plan, Report, Usage, load};

/// Longer than the allocator keeps freed pages.
const QUIET_SECONDS: u64 = 6;

/// A node that takes more CPU time in a second is still indexing or compacting.
const IDLE_CPU: Duration = Duration::from_millis(50);

/// With fewer holds, the few megabytes by which any two nodes differ dominate the result.
const ENOUGH_HOLDS: usize = 200_000;

/// Adds its figures to the report.
pub(crate) async fn measure(
    plan: &Plan,
    options: &Options,
    lifecycle: Lifecycle,
    below: Option<&Path>,
    observer: &dyn Observer,
    report: &mut Report,
) -> Result<(), BenchError> {
    let tree = Arc::new(Tree::new(plan.shape, 0, None));
    let mut nodes = Vec::new();
    for is_control in [false, true] {
        let mut node = Cluster::configure(1, options.node_program.as_deref(), below, false, false, "", None)?
            .start(None)
            .await?;
        let client = node.client_from(0, &plan.client)?;
        tree.plant(&client, observer).await?;
        let draw = Draw::new(plan.skew, tree.leaves());
        let mut cycle =
            Cycle::new(Arc::clone(&tree), draw, plan.seed, 0, lifecycle.holds, lifecycle.has_keys);
        observer.begins("making holds", lifecycle.holds as u64);
        fill(&client, &mut cycle, if is_control { Cycle::cancel } else { Cycle::commit }, observer, 0)
            .await?;
        restart(&mut node, client).await?;
        nodes.push(node);
    }
    let [kept, control] = at_rest(&nodes, observer).await?.map(|usage| usage.memory as f64);
    let megabyte = f64::from(1 << 20);
    report.figures.extend([
        Figure { name: "a restarted node with the holds", value: kept / megabyte, unit: "MB" },
        Figure { name: "a restarted node without them", value: control / megabyte, unit: "MB" },
        Figure { name: "memory per live hold", value: (kept - control) / lifecycle.holds as f64, unit: "B" },
    ]);
    if lifecycle.holds < ENOUGH_HOLDS {
        report.notes.push(format!("the memory per live hold is unreliable below --holds {ENOUGH_HOLDS}"));
    }
    Ok(())
}

/// Restarts a single node once its projections have caught up.
pub(crate) async fn restart(node: &mut Cluster, client: Client) -> Result<(), BenchError> {
    load::projected(&[client], "before").await.map_err(BenchError::Plan)?;
    node.shut_down(0).await?;
    node.start_node(0)?;
    node.wait_until_answering(0).await?;
    node.wait_until_level().await
}

/// The usage of both nodes once they have been idle for a while. An earlier look would miss the indexes of holds.
pub(crate) async fn at_rest(nodes: &[Cluster], observer: &dyn Observer) -> Result<[Usage; 2], BenchError> {
    observer.begins("looking at memory", QUIET_SECONDS);
    let deadline = Instant::now() + PATIENCE * 5;
    let (mut seen, mut quiet) = ([Usage::default(); 2], 0);
    while quiet < QUIET_SECONDS {
        tokio::time::sleep(Duration::from_secs(1)).await;
        quiet += 1;
        for (node, before) in nodes.iter().zip(&mut seen) {
            let now = node.pid_of(0).and_then(Usage::of);
            let now = now.ok_or_else(|| node.failed(0, "shows no memory in /proc".to_owned()))?;
            if now.since(*before).cpu > IDLE_CPU {
                if Instant::now() >= deadline {
                    return Err(node.failed(0, "does not become idle".to_owned()));
                }
                quiet = 0;
            }
            *before = now;
        }
        observer.at(quiet, "");
    }
    Ok(seen)
}
