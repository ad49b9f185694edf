//! Reads the Merkle tree over the events: that of this node, and the heads of others.

use std::sync::Arc;
use std::time::Duration;

use quorate_codec::proof::merkle::Hash;
use quorate_engine::projection::proofs::Tree;
use quorate_engine::projection::{ProjectionError, proofs};
use quorate_engine::raft::{Member, NodeId};
use quorate_proto::peer::v1 as peer;
use tokio::time::Instant;

use super::projections::Projections;
use crate::Error;
use crate::context::Context;
use crate::deadline::timed;
use crate::error::answer;

/// How long another node may take to say what its tree is.
pub(crate) const ANSWER: Duration = Duration::from_secs(2);

/// Read access to the event tree, which a projection writes.
pub(crate) struct EventTree {
    context: Arc<Context>,
    projections: Arc<Projections>,
}

impl EventTree {
    pub(crate) fn new(context: Arc<Context>, projections: Arc<Projections>) -> Self {
        Self { context, projections }
    }

    /// Looks at the tree. One that cannot be read is a fault, unless it is being made anew.
    pub(crate) fn with_tree<T>(
        &self,
        look: impl FnOnce(&Tree<'_>) -> Result<T, ProjectionError>,
    ) -> Result<T, Error> {
        let pruned = |_| Error::unavailable("that part of the event tree has just been pruned; try again");
        self.unless_pruned(|tree| look(tree))?.map_err(pruned)
    }

    /// As [`Self::with_tree`]; the inner error is a pruned tile that `look` needs.
    pub(crate) fn unless_pruned<T>(
        &self,
        look: impl FnOnce(&mut Tree<'_>) -> Result<T, ProjectionError>,
    ) -> Result<Result<T, u64>, Error> {
        let store = &**self.context.replica.store();
        let generation = self.context.replica.generation();
        let tree = Tree::open(store);
        let size = tree.as_ref().map_or(0, Tree::size);
        tree.and_then(|mut tree| {
            look(&mut tree).map(Ok).or_else(|error| tree.missed_tile().map(Err).ok_or(error))
        })
        .map_err(|error| {
            let is_settled = !self.context.replica.is_replaced_since(generation)
                && !self.projections.is_catching_up(proofs::ABOUT.name)
                && Tree::open(store).is_ok_and(|tree| tree.size() == size);
            if is_settled { self.context.broken("read the event tree", &error) } else { being_made_anew() }
        })
    }

    /// The root over `size` events, or fewer when there are fewer or their tile is pruned.
    pub(crate) fn tree_head(&self, size: u64) -> Result<(u64, Hash), Error> {
        let head = self.unless_pruned(|tree| {
            let size = size.min(tree.size());
            Ok((size, tree.root(size)?))
        })?;
        head.or_else(|tile| self.tree_head(tile * proofs::TILE_LEAVES))
    }

    /// Whether what another node has are events of this one, or the other way round.
    pub(crate) async fn shares_events_with(
        &self,
        id: NodeId,
        member: &Member,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let own = self.with_tree(|tree| Ok(tree.size()))?;
        let ask = |size| self.ask_tree_head(id, member, size, deadline.min(Instant::now() + ANSWER));
        let mut theirs = ask(own).await?;
        let ours = self.tree_head(theirs.0)?;
        if (1..theirs.0).contains(&ours.0) && theirs.0 - ours.0 < proofs::TILE_LEAVES {
            theirs = ask(ours.0).await?;
        }
        if ours.0 < theirs.0 {
            return Err(being_made_anew());
        }
        Ok(ours == theirs)
    }

    /// Asks another node for the root of its event tree: over `size` events, or fewer if it has fewer.
    pub(crate) async fn ask_tree_head(
        &self,
        id: NodeId,
        member: &Member,
        size: u64,
        deadline: Instant,
    ) -> Result<(u64, Hash), Error> {
        let mut client = self.context.relay_client(id, member)?;
        let request = timed(peer::TreeHeadRequest { size }, deadline);
        let reply = client.tree_head(request).await.map_err(|status| answer(&status))?.into_inner();
        let root = reply.root.try_into().map_err(|_| Error::unavailable("a root has 32 bytes"))?;
        Ok((reply.size, Hash(root)))
    }
}

fn being_made_anew() -> Error {
    Error::unavailable("the event tree is being made anew; ask another node or try again")
}
