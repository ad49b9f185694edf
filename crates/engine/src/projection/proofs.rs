//! The Merkle tree over the encoded events (RFC 6962), kept as tiles: node hashes in runs of 256 at every
//! eighth level. Everything else of the tree follows from those.
//!
//! | key | value |
//! |---|---|
//! | level, 1 byte; number of the tile, 8 bytes | up to 256 hashes: nodes (8 × level, 256 × number + …) |
//! | 0xfe | `UpkeepCursor`: the leaves up to its revision are pruned |
//!
//! Pruning drops only tiles of level 0, and keeps the first, by which a node with few events is recognized. The rest still
//! gives the root and the consistency proof of every size that is a multiple of 256.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_base::planted::{Bug, planted};
use quorate_codec::Corrupt;
use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::{Edge, Hash, Nodes};
use quorate_ledger::Revision;
use quorate_proto::storage::v1::UpkeepCursor;
use quorate_store::{Read, Space};

use super::upkeep::Upkeep;
use super::views::{ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError};

/// What it is.
pub const ABOUT: About = About {
    name: "proofs",
    purpose: "the Merkle tree over all events: checkpoints and proofs",
    space: Space::Proofs,
    number: 0x10,
    version: 1,
    needs_all_events: false,
};

const WHAT: &str = "a tile of the event tree";

/// Hashes in a full tile, and as a power of two.
const WIDTH: usize = 1 << HEIGHT;
const HEIGHT: u32 = 8;

/// Bytes of a hash.
const HASH: usize = 32;

/// Levels of tiles that a tree can have.
const LEVELS: u8 = 8;

const CURSOR: [u8; 1] = [0xfe];

/// The leaves that are pruned together.
pub const TILE_LEAVES: u64 = 1 << HEIGHT;

/// The first tile of level 0 after the pruned ones.
fn first_kept(views: &Views<'_>) -> Result<u64, ProjectionError> {
    Ok(place(views.message::<UpkeepCursor>(&CURSOR)?.unwrap_or_default().revision).0.max(1))
}

/// The keys of the pruned tiles in their space.
pub fn pruned_keys(store: &dyn Read) -> Result<Range<Vec<u8>>, ProjectionError> {
    let views = Views::new(store, ABOUT);
    Ok(views.key(&key(0, 1))..views.key(&key(0, first_kept(&views)?)))
}

/// The tile with a node of its level, and how many come before it in the tile.
fn place(node: u64) -> (u64, usize) {
    (node >> HEIGHT, usize::try_from(node % (1 << HEIGHT)).expect("a tile has few hashes"))
}

fn key(level: u8, tile: u64) -> [u8; 9] {
    let mut key = [level; 9];
    key[1..].copy_from_slice(&tile.to_be_bytes());
    key
}

/// A tile that is not full: the last of its level.
#[derive(Debug, Default)]
struct Growing {
    number: u64,
    hashes: Vec<u8>,
    changed: bool,
}

/// The fold: only the last tile of each level is in memory.
#[derive(Debug, Default)]
pub struct Proofs {
    levels: Vec<Growing>,
    /// Full tiles that are not written yet.
    full: Vec<(u8, u64, Vec<u8>)>,
}

impl Proofs {
    fn push(&mut self, level: u8, hash: &Hash) {
        if self.levels.len() == usize::from(level) {
            self.levels.push(Growing::default());
        }
        let growing = &mut self.levels[usize::from(level)];
        growing.hashes.extend_from_slice(&hash.0);
        if planted(Bug::LeafOutOfOrder) && level == 0 {
            growing.hashes.rotate_right(HASH);
        }
        growing.changed = true;
        if growing.hashes.len() < WIDTH * HASH {
            return;
        }
        let hashes = std::mem::take(&mut growing.hashes);
        let above = merkle::above(nodes(&hashes));
        self.full.push((level, growing.number, hashes));
        growing.number += 1;
        growing.changed = false;
        self.push(level + 1, &above);
    }
}

/// The nodes in a tile, or in a part of it.
fn nodes(hashes: &[u8]) -> Vec<Hash> {
    hashes.as_chunks::<HASH>().0.iter().copied().map(Hash).collect()
}

impl Projection for Proofs {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self::default();
        let size = views.revision()?.unwrap_or(0);
        for level in 0..LEVELS {
            let nodes = size >> (u32::from(level) * HEIGHT);
            if nodes == 0 {
                break;
            }
            let (number, present) = place(nodes);
            let hashes = if present == 0 { Vec::new() } else { tile(views, level, number, present)? };
            self.levels.push(Growing { number, hashes, changed: false });
        }
        Ok(())
    }

    fn records(&self) -> usize {
        self.full.len()
    }

    fn fold(&mut self, _: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        self.push(0, &merkle::leaf(event.bytes));
        Ok(())
    }

    fn write(&mut self, _: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        for (level, number, hashes) in self.full.drain(..) {
            batch.put(&key(level, number), hashes);
        }
        for (level, growing) in (0..).zip(&mut self.levels) {
            if std::mem::take(&mut growing.changed) {
                batch.put(&key(level, growing.number), growing.hashes.clone());
            }
        }
        Ok(())
    }

    fn upkeep(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        upkeep: &Upkeep,
    ) -> Result<(), ProjectionError> {
        let (from, to) = (first_kept(views)?, place(upkeep.removed).0);
        if upkeep.prunes_tree && from < to {
            if from == 1 {
                tracing::info!("old leaves of the event tree are pruned from now on");
            }
            batch.delete_range(&key(0, from), &key(0, to));
            batch.put_message(&CURSOR, &UpkeepCursor { revision: to << HEIGHT, ..Default::default() });
        }
        Ok(())
    }

    /// Of events that were removed the tiles are all there is: those stay.
    fn clear(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        horizon: Revision,
    ) -> Result<Revision, ProjectionError> {
        if horizon == 0 {
            batch.clear();
            return Ok(0);
        }
        if views.revision()?.is_none_or(|written| written < horizon) {
            let problem = format!("it ends before event {horizon}, up to which events were removed");
            return Err(Corrupt::new("the event tree", problem).into());
        }
        for level in 0..LEVELS {
            let nodes = horizon >> (u32::from(level) * HEIGHT);
            let (number, present) = place(nodes);
            if present > 0 {
                let kept = tile(views, level, number, present)?;
                batch.put(&key(level, number), kept);
            } else {
                batch.delete(&key(level, number));
            }
            batch.delete_range(&key(level, number + 1), &key(level + 1, 0));
        }
        Ok(horizon)
    }
}

/// The first hashes of a tile, of which there must be so many.
fn tile(views: &Views<'_>, level: u8, number: u64, present: usize) -> Result<Vec<u8>, ProjectionError> {
    let problem = |problem| Corrupt::new(WHAT, format!("tile {level}/{number} {problem}"));
    let bytes = views.get(&key(level, number))?.ok_or_else(|| problem("is missing"))?;
    if bytes.len() < present * HASH || bytes.len() % HASH != 0 {
        return Err(problem("is too short").into());
    }
    Ok(bytes[..present * HASH].to_vec())
}

/// The tree as it is written.
pub struct Tree<'a> {
    views: Views<'a>,
    size: u64,
    /// Pruned tiles that were computed again.
    restored: BTreeMap<u64, Vec<u8>>,
    /// The pruned tile that a read needed; 0 for none.
    missed: AtomicU64,
}

impl<'a> Tree<'a> {
    /// The tree in a store.
    pub fn open(store: &'a dyn Read) -> Result<Self, ProjectionError> {
        let views = Views::new(store, ABOUT);
        let size = views.revision()?.unwrap_or(0);
        Ok(Self { views, size, restored: BTreeMap::new(), missed: AtomicU64::new(0) })
    }

    /// After an error: the pruned tile that caused it. Without one the tree is damaged.
    pub fn missed_tile(&self) -> Option<u64> {
        Some(self.missed.load(Ordering::Relaxed)).filter(|tile| *tile > 0)
    }

    /// Takes the leaves of a pruned tile, if they fit the tree.
    pub fn restore(&mut self, tile: u64, leaves: &[Hash]) -> Result<(), ProjectionError> {
        if leaves.len() == WIDTH && merkle::above(leaves.to_vec()) == self.node(HEIGHT, tile)? {
            self.restored.insert(tile, leaves.iter().flat_map(|leaf| leaf.0).collect());
        }
        Ok(())
    }

    fn tile(&self, level: u8, number: u64, present: usize) -> Result<Vec<u8>, ProjectionError> {
        if let Some(hashes) = self.restored.get(&number).filter(|_| level == 0) {
            return Ok(hashes[..present * HASH].to_vec());
        }
        let hashes = tile(&self.views, level, number, present);
        if hashes.is_err() && level == 0 && number < first_kept(&self.views)? {
            self.missed.store(number, Ordering::Relaxed);
        }
        hashes
    }

    /// How many leaves it has.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The root over the first `size` leaves.
    pub fn root(&self, size: u64) -> Result<Hash, ProjectionError> {
        merkle::root(self, size)
    }

    /// The right edge of the tree of the first `size` leaves.
    pub fn edge(&self, size: u64) -> Result<Edge, ProjectionError> {
        Edge::of(self, size)
    }

    /// The hashes of the leaves `from..to`.
    pub fn leaves(&self, from: u64, to: u64) -> Result<Vec<Hash>, ProjectionError> {
        let mut leaves = Vec::new();
        let mut next = from;
        while next < to {
            let (number, first) = place(next);
            let last = usize::try_from(to - (number << HEIGHT)).map_or(WIDTH, |last| last.min(WIDTH));
            let hashes = self.tile(0, number, last)?;
            leaves.extend(nodes(&hashes[first * HASH..]));
            next = (number + 1) << HEIGHT;
        }
        Ok(leaves)
    }
}

impl Nodes for Tree<'_> {
    type Error = ProjectionError;

    fn node(&self, level: u32, index: u64) -> Result<Hash, ProjectionError> {
        let (in_tile, above) = (level % HEIGHT, level / HEIGHT);
        let level = u8::try_from(above).expect("a tree has at most 64 levels");
        // The first of the hashes below it in its tile, and their number.
        let (first, count) = (index << in_tile, 1usize << in_tile);
        let (number, offset) = place(first);
        let hashes = self.tile(level, number, offset + count)?;
        Ok(merkle::above(nodes(&hashes[offset * HASH..])))
    }
}
