//! Finds the small tables that RocksDB would never merge.
//!
//! In a space that only grows at its end, such as the events, no two tables overlap. RocksDB then moves each table down
//! the levels unchanged, so every flush leaves a file behind permanently.

use rocksdb::LiveFile;

use super::engine::column_name;
use crate::{STATE_SPACES, Space};

/// A merged table is merged again until it has this size.
const SMALL_BYTES: usize = 8 << 20;

const SHORTEST_RUN: usize = 8;

/// A node that stops waits for the merge of one run. With these bounds that takes about a second.
const LONGEST_RUN: usize = 1_000;
const RUN_BYTES: usize = 32 << 20;

/// The keys of neighbouring small tables of one level.
pub(super) struct Run {
    pub space: Space,
    pub first: Vec<u8>,
    pub last: Vec<u8>,
}

pub(super) fn runs(mut tables: Vec<LiveFile>) -> Vec<Run> {
    // RocksDB bounds the number of tables in level 0 itself.
    tables.retain(|table| table.level > 0);
    tables.sort_by(|one, other| (level_of(one), &one.start_key).cmp(&(level_of(other), &other.start_key)));
    let mut runs = Vec::new();
    let levels = tables.chunk_by(|one, other| level_of(one) == level_of(other));
    for mut rest in levels.flat_map(|level| level.split(|table| table.size >= SMALL_BYTES)) {
        while rest.len() >= SHORTEST_RUN {
            let (mut length, mut bytes) = (0, 0);
            while length < rest.len().min(LONGEST_RUN) && bytes < RUN_BYTES {
                bytes += rest[length].size;
                length += 1;
            }
            runs.extend(run_of(&rest[..length]));
            rest = &rest[length..];
        }
    }
    runs
}

fn level_of(table: &LiveFile) -> (&str, i32) {
    (&table.column_family_name, table.level)
}

fn run_of(tables: &[LiveFile]) -> Option<Run> {
    let (first, last) = (tables.first()?, tables.last()?);
    let space = STATE_SPACES.into_iter().find(|space| column_name(*space) == first.column_family_name)?;
    Some(Run { space, first: first.start_key.clone()?, last: last.end_key.clone()? })
}
