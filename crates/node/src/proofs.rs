//! Checkpoints and proofs of the event tree.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::panics::Isolated;
use quorate_base::planted::{Bug, planted};
use quorate_codec::proof::merkle::Hash;
use quorate_codec::proof::signed_note::{Checkpoint, NoteSigner};
use quorate_codec::proof::{merkle, signed_note};
use quorate_engine::projection::proofs;
use quorate_engine::projection::proofs::{TILE_LEAVES, Tree};
use quorate_ledger::Revision;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::context::Context;
use super::read::ReadPath;
use super::read::event_tree::EventTree;
use super::read::projections::Projections;
use super::{Error, ErrorKind};

/// How long making a checkpoint may take, whoever waits for it.
const MAKING: Duration = Duration::from_secs(600);

/// A proof, with the tree it is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// The hashes of the proof, in the order of RFC 6962.
    pub hashes: Vec<Hash>,
    /// The tree.
    pub size: u64,
    /// Its root.
    pub root: Hash,
    /// Of an inclusion proof: the hash of the leaf; of a consistency proof: the root of the old tree.
    pub subject: Option<Hash>,
}

/// What is to be proven.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// That an event is in the tree.
    Includes(Revision),
    /// That the tree of this size is its beginning.
    Extends(u64),
    /// Nothing: the right edge of the tree of this size.
    Edge(u64),
}

/// Signs checkpoints, and proves inclusion and consistency.
pub(super) struct Prover {
    context: Arc<Context>,
    reads: Arc<ReadPath>,
    projections: Arc<Projections>,
    tree: Arc<EventTree>,
    pub signer: Arc<NoteSigner>,
    /// The last checkpoint that was made; made one at a time.
    checkpoints: Arc<Mutex<Option<Checkpoint>>>,
}

impl Prover {
    pub(super) fn new(
        context: Arc<Context>,
        reads: Arc<ReadPath>,
        projections: Arc<Projections>,
        tree: Arc<EventTree>,
        signer: Arc<NoteSigner>,
    ) -> Self {
        Self { context, reads, projections, tree, signer, checkpoints: Arc::default() }
    }

    /// How far the ledger has come: at least everything that was acknowledged anywhere before the call, or
    /// with `local` everything that this node has applied. Returns the signed note, too.
    pub(super) async fn checkpoint(
        self: &Arc<Self>,
        local: bool,
        deadline: Instant,
    ) -> Result<(Checkpoint, String), Error> {
        if !local {
            self.reads.linearize(deadline).await?;
        }
        let least = self.context.state().revision();
        let late = || {
            Error::unavailable(
                "the state was not read in that time, which goes on: try again, with more time",
            )
        };
        let lock = Arc::clone(&self.checkpoints).lock_owned();
        let mut last = timeout_at(deadline, lock).await.map_err(|_| late())?;
        // Nothing has happened since, or not much: the last one shows what is asked for.
        let checkpoint = match last.clone().filter(|last| last.size >= least) {
            Some(checkpoint) => checkpoint,
            None => {
                let prover = Arc::clone(self);
                // It is made to its end, whoever still waits for it: the next call finds it.
                let making = tokio::spawn(async move {
                    let work = pin!(prover.make_checkpoint(least, Instant::now() + MAKING));
                    let made = Isolated::new("a checkpoint", work).await.map_err(Error::panicked)??;
                    *last = Some(made.clone());
                    Ok::<_, Error>(made)
                });
                let made = timeout_at(deadline, making).await.map_err(|_| late())?;
                made.map_err(|error| {
                    Error::new(ErrorKind::Fault, format!("this node is stopping: {error}"))
                })??
            }
        };
        let note = self.signer.sign(&checkpoint.to_string());
        Ok((checkpoint, note))
    }

    async fn make_checkpoint(&self, least: Revision, deadline: Instant) -> Result<Checkpoint, Error> {
        let digested = self.context.replica.digest(least).await;
        let digested = digested.map_err(|error| self.context.broken("read the state", &error))?;
        self.projections.projected(proofs::ABOUT.name, digested.revision, deadline).await?;
        let late = u64::from(planted(Bug::CheckpointOfAnotherSize));
        let root = self.tree.with_tree(|tree| tree.root(digested.revision.saturating_sub(late)))?;
        Ok(Checkpoint {
            origin: signed_note::origin(&self.context.cluster),
            size: digested.revision,
            root,
            time: digested.time,
            state: digested.digest,
        })
    }

    /// A proof about the tree of some size; `None` is what is written of it, or as much more as is asked about.
    pub(super) async fn proof(
        &self,
        claim: Claim,
        size: Option<u64>,
        deadline: Instant,
    ) -> Result<Proof, Error> {
        let (Claim::Includes(asked) | Claim::Extends(asked) | Claim::Edge(asked)) = claim;
        if size.unwrap_or(asked) > self.context.state().revision() {
            self.reads.linearize(deadline).await?;
        }
        let size = match size {
            Some(size) => size,
            // What was decided just now is waited for.
            None => {
                self.tree.with_tree(|tree| Ok(tree.size()))?.max(asked.min(self.context.state().revision()))
            }
        };
        let newest = self.context.state().revision();
        let invalid = |problem: String| Err(Error::new(ErrorKind::Invalid, problem));
        if size > newest {
            return invalid(format!("size is {size}; there are {newest} events"));
        }
        match claim {
            Claim::Includes(revision) if revision == 0 || revision > size => {
                return invalid(format!("revision is {revision}; the tree has the events 1 to {size}"));
            }
            Claim::Extends(old) | Claim::Edge(old) if old > size => {
                return invalid(format!("the old size is {old}, which is more than the size {size}"));
            }
            _ => {}
        }
        self.projections.projected(proofs::ABOUT.name, size, deadline).await?;
        let prove = |tree: &Tree<'_>| {
            let (hashes, subject) = match claim {
                Claim::Includes(revision) => {
                    let index = revision - 1;
                    let leaf = tree.leaves(index, revision)?.first().copied();
                    (merkle::inclusion(tree, index, size)?, leaf)
                }
                Claim::Extends(0) => (Vec::new(), Some(merkle::empty_root())),
                Claim::Extends(old) => (merkle::consistency(tree, old, size)?, Some(tree.root(old)?)),
                Claim::Edge(old) => (tree.edge(old)?.nodes().to_vec(), None),
            };
            Ok(Proof { hashes, size, root: tree.root(size)?, subject })
        };
        let mut restored = BTreeMap::<u64, Vec<Hash>>::new();
        loop {
            let proven = self.tree.unless_pruned(|tree| {
                restored.iter().try_for_each(|(tile, leaves)| tree.restore(*tile, leaves))?;
                prove(tree)
            });
            let tile = match proven? {
                Ok(proof) => return Ok(proof),
                Err(tile) => tile,
            };
            let (first, last) = (tile * TILE_LEAVES + 1, (tile + 1) * TILE_LEAVES);
            let Some(archive) = self.context.archive.as_ref().filter(|_| !restored.contains_key(&tile))
            else {
                return Err(Error::refused(format!(
                    "the hashes of the events {first} to {last} were pruned, and no archive has those events; the sizes {} and {last} can still be proven",
                    first - 1
                )));
            };
            if matches!(claim, Claim::Edge(old) if old / TILE_LEAVES == tile)
                && let Ok(root) = self.tree.unless_pruned(|tree| tree.root(size))?
            {
                return Ok(Proof {
                    hashes: Box::pin(archive.edge(asked, deadline)).await?,
                    size,
                    root,
                    subject: None,
                });
            }
            restored.insert(tile, Box::pin(archive.leaves(first, last, deadline)).await?);
        }
    }
}
