//! The released paths of the items that live in the workspace's crates. The list is closed: a crate may make an item
//! public for its siblings, and it is still no part of this crate's API.

#![allow(missing_docs, reason = "the items bring their own documentation")]

pub mod codec;
pub mod ledger;
pub mod raft;
mod recovery;

/// The gRPC services of a node.
pub mod api {
    pub use quorate_server::api::Services;
}

/// Offline verification of an export.
pub mod audit {
    pub use quorate_audit::AuditError;

    pub mod export {
        pub use quorate_audit::export::{Exported, Form, Parsed, beginning, read, write, write_event};
    }
    pub mod replay {
        pub use quorate_audit::replay::{Decided, Replay, beside};
    }
    pub mod verify {
        pub use quorate_audit::verify::{FORMAT, Report, verify};
    }
}

/// The load generator.
pub mod bench {
    pub use quorate_bench::{
        BenchError, Figure, Interval, NodeUse, Observer, Outcomes, Place, Plan, Report, Shape, Skew, Target,
        Usage, Work, measure,
    };
}

/// The wall clock, which a simulation replaces.
pub mod clock {
    pub use quorate_base::clock::{Clock, SystemClock};
}

/// The settings of a node.
pub mod config {
    pub use quorate_config::{
        AuthSettings, BackupSettings, ClientSettings, Config, ConfigError, DevArgs, DiskSettings,
        EventSettings, HttpSettings, LogFormat, LogSettings, Member, MetricsSettings, OidcSettings,
        PeerSettings, Problem, RaftSettings, Security, Settings, StartArgs, TlsMode, TlsSettings,
        UsageSettings, load, load_settings, load_with_http,
    };
}

/// Blocking sections for CPU-heavy work.
pub mod long_work {
    pub use quorate_base::long_work::{Aside, aside, aside_if, has_outlived_its_runtime, wait_aside};
}

/// Sockets, which a simulation replaces.
pub mod net {
    pub use quorate_base::net::{Connection, Listener, Net, Origin, Stream, TcpNet};
}

/// The write, read and watch paths of one node.
pub mod node {
    pub use quorate_node::{Error, ErrorKind, Node, Parts, Read, View, journal};

    #[doc(hidden)]
    pub mod cluster {}
    pub mod deadline {
        pub use quorate_node::deadline::{Came, deadline, timeout};
    }
    #[doc(hidden)]
    pub mod newcomer {
        pub use quorate_node::membership::empty_disk_check::{LostData, check};
    }
    pub mod proofs {
        pub use quorate_node::proofs::{Claim, Proof};
    }
    pub mod relay {
        pub use quorate_node::relay::RelayService;
    }
    #[doc(hidden)]
    pub mod retention {
        pub use quorate_node::background::retention::Retention;
    }
    pub mod watch {
        pub use quorate_node::watch::{Item, Message, NoEvents, Start, Wanted, Watcher};
    }
}

/// Read models, built from the events.
pub mod projection {
    pub use quorate_engine::projection::{About, Folded, Journal, Projection, ProjectionError, Written, all};

    pub mod costs {
        pub use quorate_engine::projection::costs::{ABOUT, Costs, Group, Grouping, MINUTE, Report};
    }
    pub mod denials {
        pub use quorate_engine::projection::denials::{ABOUT, Count, Denials, Kind, counts};
    }
    pub mod history {
        pub use quorate_engine::projection::history::{ABOUT, History, Subject, revisions};
    }
    pub mod holders {
        pub use quorate_engine::projection::holders::{ABOUT, Amounts, Holder, Holders, largest};
    }
    pub mod proofs {
        pub use quorate_engine::projection::proofs::{ABOUT, Proofs, Tree};
    }
    pub mod runner {
        pub use quorate_engine::projection::runner::{Next, Progress, Runner};
    }
    pub mod usage {
        pub use quorate_engine::projection::usage::{ABOUT, Bucket, Period, Usage, series};
    }
    pub mod views {
        pub use quorate_engine::projection::views::{ViewBatch, Views};
    }
}

/// Random numbers, which a simulation replaces.
pub mod rng {
    pub use quorate_base::rng::{Rng, SystemRng};
}

/// Wires a node together and runs it.
pub mod server {
    pub use quorate_server::server::{Parts, ServerError, run, run_with};
}

/// Ordered bytes with atomic batches and snapshots.
pub mod store {
    pub use quorate_store::{
        Batch, Done, Durability, FORMAT, Health, LogStore, Medium, Op, Opened, Read, Received, Snapshot,
        SnapshotFile, SnapshotReceiver, Space, StateStore, Store, StoreError, StoreFuture, VisitAll,
    };

    pub mod rocks {
        pub use quorate_store::rocks::RocksStore;
    }
    pub mod simulated {
        pub use quorate_store::simulated::{Defect, Disk, Lost, SimulatedStore};
    }
}

/// Logging.
pub mod telemetry {
    pub use quorate_config::telemetry::{TelemetryError, init};
}
