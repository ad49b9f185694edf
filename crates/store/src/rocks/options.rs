//! How RocksDB is tuned, and why.
//!
//! Knows nothing of what is written.

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, DBRecoveryMode,
    Env, LogLevel, Options,
};

use super::engine::Instance;
use crate::{Space, StoreError, counters};

const MIB: usize = 1 << 20;

/// Uncompressed blocks, filters and indexes of both instances, all generations.
const BLOCK_CACHE_BYTES: usize = 32 * MIB;

/// How many bytes of events are compressed together.
const EVENTS_TOGETHER: usize = 64 << 10;

/// And of rows, which are read from one end to the other: to begin anew every 4 KiB costs time and room.
const ROWS_TOGETHER: usize = 16 << 10;

/// What the instances of one node share.
#[derive(Clone)]
pub(super) struct Shared {
    /// One, so that its size bounds the sum.
    cache: Cache,
    /// `None`: those of the operating system.
    files: Option<Env>,
}

impl Shared {
    pub(super) fn new(files: Option<Env>) -> Self {
        Self { cache: Cache::new_lru_cache(BLOCK_CACHE_BYTES), files }
    }
}

fn parsed(options: &str) -> Result<Options, StoreError> {
    let parsed = Options::default().get_options_from_string(options);
    parsed.map_err(|error| StoreError::new("set the options of RocksDB", error))
}

/// The options of a whole instance.
pub(super) fn instance(which: Instance, create: bool, shared: &Shared) -> Result<Options, StoreError> {
    // A close is no more than a crash: what was to survive has been flushed by someone who could
    // be told of a failure, which a destructor cannot. The crate has no setter for it.
    let mut options = parsed("avoid_flush_during_shutdown=true")?;
    if let Some(files) = &shared.files {
        options.set_env(files);
    }
    options.create_if_missing(create);
    options.create_missing_column_families(create);
    options.set_paranoid_checks(true);
    // The default mode stops at the first bad record and forgets, silently, all that come after.
    // This one forgives only what looks like a write cut short. So does some damage, which `recovery`
    // tells apart before RocksDB reads a WAL.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_background_jobs(2);
    options.set_max_open_files(256);
    options.set_max_manifest_file_size(16 * MIB);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(MIB);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    // The tables are one moment of all spaces. The state has no WAL to make them so; of the log, one sequence number
    // then says where the WALs have to take over.
    options.set_atomic_flush(true);
    if which == Instance::Log {
        // Bounds what a start replays.
        options.set_max_total_wal_size(128 * MIB as u64);
    }
    Ok(options)
}

/// The column families of an instance: RocksDB's own, which stays empty, and one per space.
pub(super) fn columns(
    which: Instance,
    Shared { cache, .. }: &Shared,
) -> Result<Vec<ColumnFamilyDescriptor>, StoreError> {
    let unused = ("default", Space::Meta);
    let used = which.spaces().iter().map(|&space| (super::engine::column_name(space), space));
    let all = std::iter::once(unused).chain(used);
    all.map(|(name, space)| Ok(ColumnFamilyDescriptor::new(name, column(which, space, cache)?))).collect()
}

fn column(which: Instance, space: Space, cache: &Cache) -> Result<Options, StoreError> {
    // The crate has no setters for these. When somebody has read everything as of one moment, RocksDB writes the files
    // anew that it had only moved until then, if they are old enough. With this none ever is.
    let mut settings = vec![format!("bottommost_file_compaction_delay={}", u32::MAX)];
    // Records are written many at a time, in the order of their keys: each finds its place in the memtable from
    // that of the one before, of those that begin alike, instead of from the top.
    let alike = match space {
        Space::Rows | Space::Holds | Space::Closed | Space::Requests => Some(1),
        Space::Views => Some(3),
        Space::History => Some(7),
        Space::Keyframes => Some(8),
        Space::Meta | Space::Entries | Space::Events | Space::Proofs => None,
    };
    settings.extend(
        alike.map(|bytes| format!("memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.{bytes}")),
    );
    if space == Space::Views {
        // Many are read at a time, in the order of their keys: found like that, too.
        settings.push("memtable_batch_lookup_optimization=true".to_owned());
    }
    let mut options = parsed(&settings.join(";"))?;
    if space == Space::Views {
        options.set_merge_operator_associative("quorate.counters", |_, stored, increments| {
            counters::add(stored.into_iter().chain(increments))
        });
    }
    let compression = match (which, space) {
        // Large entries come compressed, and all are gone within minutes: to compress them here took 8 % of all CPU.
        (Instance::Log, _) => DBCompressionType::None,
        // Hashes have nothing in common.
        (Instance::State, Space::Proofs) => DBCompressionType::None,
        // Kept for long, and much the same from one to the next.
        (Instance::State, Space::Events | Space::Views | Space::History | Space::Keyframes) => {
            DBCompressionType::Zstd
        }
        (Instance::State, _) => DBCompressionType::Lz4,
    };
    options.set_compression_type(compression);
    if compression == DBCompressionType::Zstd {
        // Level 1: the default of 3 saves only 1 % of the bytes of events.
        options.set_compression_options(-14, 1, 0, 0);
    }
    // Memtables are allocated as they fill: an idle node pays for none of this. An atomic flush
    // empties all spaces when one is full, so Meta, which every write touches, is not the small one.
    options.set_write_buffer_size(match space {
        // The newest entries are in the cache of the log as well.
        Space::Meta | Space::Entries => 16 * MIB,
        // With half of it a ledger of a million scopes spends an eighth more on putting records in order.
        _ => 64 * MIB,
    });
    options.set_max_write_buffer_number(3);
    // What is flushed of these has something of all kinds of records, from the first to the last, so that everything
    // below, or the end of the history or of the event tree, is written anew with it.
    // That waits for more files than the usual four,
    // or for 256 MiB of them: the longer, the less somebody looks for single records, and so into each file.
    let files = match space {
        Space::Views => 8,
        Space::History | Space::Proofs => 16,
        Space::Rows | Space::Holds | Space::Closed | Space::Requests => 24,
        Space::Meta | Space::Entries | Space::Events | Space::Keyframes => 4,
    };
    options.set_level_zero_file_num_compaction_trigger(files);
    // As far beyond it as usual.
    options.set_level_zero_slowdown_writes_trigger(files + 16);
    options.set_level_zero_stop_writes_trigger(files + 32);

    let mut blocks = BlockBasedOptions::default();
    if space == Space::Events {
        // Read in long runs, from which nobody comes back: each read comes from the file, and its
        // checksum is looked at.
        blocks.disable_cache();
    } else {
        blocks.set_block_cache(cache);
        // Otherwise indexes and filters of open files lie outside of the cache, without a bound.
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    }
    blocks.set_format_version(6);
    match space {
        // What is compressed together: events are read in long runs.
        Space::Events => blocks.set_block_size(EVENTS_TOGETHER),
        Space::Meta | Space::Entries => {}
        // Indexes are in pieces: that of a large file is larger than what the cache takes, and would be read as a
        // whole for every record, and for every thousand of those that are read from one end to the other.
        Space::Rows
        | Space::Holds
        | Space::Closed
        | Space::Requests
        | Space::Views
        | Space::History
        | Space::Proofs
        | Space::Keyframes => {
            blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        }
    }
    if matches!(space, Space::Rows | Space::Holds | Space::Closed | Space::Requests | Space::Keyframes) {
        blocks.set_block_size(ROWS_TOGETHER);
    }
    if space == Space::Views {
        // They are asked for single records which may not be there.
        blocks.set_bloom_filter(10.0, false);
        blocks.set_partition_filters(true);
    }
    options.set_block_based_table_factory(&blocks);
    Ok(options)
}
