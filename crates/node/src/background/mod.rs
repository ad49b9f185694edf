//! Tasks that no caller waits for. Nothing else in the node depends on them.
//!
//! | file | subject |
//! |---|---|
//! | `tick` | an entry when something is due and nobody sends a command |
//! | `clock_check` | asks the voters for their clocks again while the time is in doubt |
//! | `retention` | compacts old events |
//! | `archiver` | writes the archive, and reads it back |
//! | `denial_counts` | records the denials that have no events |
//! | `scrub` | checks the stored events for damage |
//! | `tree_check` | detects diverged replicas |
//! | `disk_monitor` | checks free space, and moves leadership away from a full disk |
//! | `stall_monitor` | moves leadership away from a hung disk or `apply` |
//! | `election_delay` | delays the first election of a restarted node |
//! | `joint_consensus` | completes an abandoned change of voters |
//! | `member_keys` | records the keys of a restored cluster's members |
//! | `hold_index` | indexes new holds |

pub(super) mod archiver;
pub(super) mod clock_check;
pub(super) mod denial_counts;
pub(super) mod disk_monitor;
pub(super) mod election_delay;
pub(super) mod hold_index;
pub(super) mod joint_consensus;
pub(super) mod member_keys;
pub(super) mod proposer;
pub mod retention;
pub(super) mod scrub;
pub(super) mod stall_monitor;
pub(super) mod tick;
pub(super) mod tree_check;

use std::sync::Arc;

use self::denial_counts::DenialRecorder;
use self::disk_monitor::DiskMonitor;
use self::election_delay::ElectionDelay;
use self::joint_consensus::JointConsensus;
use self::member_keys::MemberKeys;
use self::retention::Compactor;
use self::scrub::Scrubber;
use self::stall_monitor::StallMonitor;
use self::tick::Ticker;
use self::tree_check::TreeCheck;

/// Owns the tasks' state. Each `run` holds a weak reference, so that it ends when the node is dropped.
pub(super) struct Background {
    pub tree_check: Arc<TreeCheck>,
    pub scrubber: Arc<Scrubber>,
    pub compactor: Arc<Compactor>,
    pub denial_recorder: Arc<DenialRecorder>,
    pub archiver: Option<Arc<archiver::Archiver>>,
    pub ticker: Arc<Ticker>,
    pub election_delay: Arc<ElectionDelay>,
    pub disk_monitor: Arc<DiskMonitor>,
    pub stall_monitor: Arc<StallMonitor>,
    pub joint_consensus: Arc<JointConsensus>,
    pub member_keys: Arc<MemberKeys>,
}
