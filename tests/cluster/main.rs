//! The whole system: real processes, real disks, real connections on this machine.
//!
//! | file | subject |
//! |---|---|
//! | `harness` | starts, pauses, kills and reaps nodes; waits for what must come true |
//! | `history` | what clients sent and saw |
//! | `witness` | the replay that must explain all of it |
//! | `load` | clients that go on while something happens to the cluster |
//! | `behind` | how a node comes to need a snapshot |
//! | `forwarder` | a port-forward that can be narrow, or repointed like a DNS name |
//! | `released` | nodes of the last release, which make the data of older cluster versions |
//! | the others | one subject each |
//!
//! Nothing here sleeps to let something happen: a condition is polled until a deadline that only a
//! broken system reaches. No test measures how long anything takes.

mod addresses;
mod aged;
mod allocator;
mod automation;
mod backup;
mod bad_input;
mod behind;
mod breaker;
mod bulk;
mod channels;
mod clocks;
mod coalescing;
mod command_line;
mod compliance;
mod crowding;
mod deadlines;
mod dev;
mod discovery;
mod disks;
mod exports;
mod files;
mod forwarder;
mod imports;
// Shared with tests/chaos, which uses more of them.
#[allow(dead_code)]
mod harness;
#[allow(dead_code)]
mod history;
mod hostile;
mod http;
mod insight;
mod installs;
mod invoices;
mod keys;
mod kills;
mod leases;
mod load;
mod lost_tail;
mod man;
mod membership;
mod messages;
mod misuse;
mod names;
mod narrow_links;
mod notes;
mod over_time;
mod overflow;
mod overload;
mod past;
mod patches;
mod plans;
mod process;
mod proofs;
mod quarter;
mod race;
mod reads;
mod relay;
mod released;
mod rules;
mod scoped_holds;
mod security;
mod sharing;
mod snapshots;
mod stalls;
mod standard_clients;
mod tools;
mod upgrade;
mod usage_reports;
mod values;
#[path = "../../crates/store/tests/store/wal.rs"]
mod wal;
mod watches;
#[path = "../watching/mod.rs"]
mod watching;
mod what_if;
mod witness;
mod year;
