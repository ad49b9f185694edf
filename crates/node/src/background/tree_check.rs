//! Detects diverged replicas: the nodes compare their event trees.
//!
//! Equal events have equal trees, so a node whose tree is another than that of a majority has events
//! that are not those that were decided: it stops rather than serve them.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_base::panics::Isolated;
use quorate_codec::proof::merkle::Hash;
use quorate_engine::projection::proofs::Tree;
use quorate_engine::raft::{Member, NodeId};
use tokio::time::{Instant, sleep};

use crate::Error;
use crate::context::Context;
use crate::read::event_tree::{ANSWER, EventTree};

/// How often the nodes compare their trees.
const COMPARE: Duration = Duration::from_secs(10);

/// Compares until the node is gone.
pub(crate) async fn run(check: Weak<TreeCheck>) {
    loop {
        sleep(COMPARE).await;
        let Some(check) = check.upgrade() else {
            return;
        };
        // A panic is logged at its boundary.
        let compared = Isolated::new("the tree check", pin!(check.compare_trees())).await;
        if let Ok(Err(error)) = compared {
            // It has been reported: the process ends.
            tracing::error!(%error, "the event trees could not be compared");
        }
    }
}

/// Stops this node when its event tree differs from that of a majority.
pub(crate) struct TreeCheck {
    context: Arc<Context>,
    tree: Arc<EventTree>,
}

impl TreeCheck {
    pub(crate) fn new(context: Arc<Context>, tree: Arc<EventTree>) -> Self {
        Self { context, tree }
    }

    /// Everybody else.
    fn others(&self) -> Vec<(NodeId, Member)> {
        let metrics = self.context.raft.metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.nodes().map(|(id, member)| (*id, member.clone()));
        nodes.filter(|(id, _)| *id != self.context.id).collect()
    }

    /// Asks all other nodes for their trees; stops this one when it is alone against a majority.
    async fn compare_trees(&self) -> Result<(), Error> {
        let own = self.tree.with_tree(|tree| Ok(tree.size()))?;
        let others = self.others();
        let deadline = Instant::now() + ANSWER;
        let asked = others.iter().map(async |(id, member)| {
            let answer = self.tree.ask_tree_head(*id, member, own, deadline).await;
            answer.ok().map(|(size, root)| (*id, size, root))
        });
        // Trees of different sizes are compared at the smaller one.
        let mut different = BTreeMap::new();
        for (id, size, root) in join_all(asked).await.into_iter().flatten() {
            // It may have been begun anew meanwhile.
            let same = |tree: &mut Tree<'_>| Ok(size > tree.size() || tree.root(size)? == root);
            if size <= own && self.tree.unless_pruned(same)? == Ok(false) {
                different.insert(id, size);
            }
        }
        let Some(size) = different.values().min().copied() else {
            return Ok(());
        };
        // Whether those that differ agree among each other is seen at one size.
        let asked = others.iter().filter(|(id, _)| different.contains_key(id)).map(async |(id, member)| {
            let answer = self.tree.ask_tree_head(*id, member, size, deadline + ANSWER).await;
            answer.ok().filter(|(at, _)| *at == size).map(|(_, root)| root)
        });
        let mut votes: BTreeMap<Hash, usize> = BTreeMap::new();
        for root in join_all(asked).await.into_iter().flatten() {
            *votes.entry(root).or_default() += 1;
        }
        let majority = others.len().div_ceil(2) + 1;
        let nodes: Vec<_> = different.keys().map(ToString::to_string).collect();
        let nodes = nodes.join(", ");
        if votes.values().any(|count| *count >= majority) {
            let problem = format!(
                "up to event {size} this node has other events than the majority (nodes {nodes}): its data \
                 is damaged or was changed; replace the node"
            );
            return Err(self.context.broken("compare the event trees", &problem));
        }
        tracing::error!(nodes, size, "the event trees of these nodes differ from that of this one");
        Ok(())
    }
}
