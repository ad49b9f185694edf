//! The limits on files, which docs/reference/limits.md states. Each is checked while reading, before more memory is spent.

use super::problem::{Position, Problem};

/// A file that is read whole.
pub const FILE_MIB: u64 = 128;

/// Levels of lists and mappings.
pub const DEPTH: usize = 32;

/// Levels of a value that is skipped.
pub const SKIPPED_DEPTH: usize = 256;

/// Keys and values in one item of a top-level list, or in one command.
pub const ITEM_VALUES: usize = 500_000;

/// Text in one such item.
pub const ITEM_BYTES: usize = 16 << 20;

/// Keys and values that anchors keep in memory.
pub const ANCHORED_VALUES: usize = 500_000;

/// Text that aliases repeat.
pub const ALIASED_BYTES: usize = 32 << 20;

/// Resources, templates, scopes and quotas of a plan.
pub const PLAN_ITEMS: usize = 1_000_000;

/// Columns of a table: the most that a spreadsheet has.
pub const COLUMNS: usize = 16_384;

/// Prices of one table, and as many skipped cells.
pub const PRICES: usize = 200_000;

/// Keys and values that the aliases of a file of this size may repeat.
pub fn aliased_values(file_bytes: usize) -> usize {
    (500_000 + 10 * file_bytes).min(5_000_000)
}

pub fn too_deep(at: Position) -> Problem {
    at.problem(format!("is nested deeper than the limit of {DEPTH} levels"))
}

pub fn item_too_large(at: Position) -> Problem {
    let mib = ITEM_BYTES >> 20;
    at.problem(format!(
        "one item or command is larger than the limit of {ITEM_VALUES} values or {mib} MiB: split it"
    ))
}

pub fn too_many_items(at: Position) -> Problem {
    at.problem(format!("there are more items than the limit of {PLAN_ITEMS}: split the file"))
}
