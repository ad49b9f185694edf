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
        pub use quorate_audit::export::Exported;
        pub use quorate_audit::export::Form;
        pub use quorate_audit::export::Parsed;
        pub use quorate_audit::export::beginning;
        pub use quorate_audit::export::read;
        pub use quorate_audit::export::write;
        pub use quorate_audit::export::write_event;
    }
    pub mod replay {
        pub use quorate_audit::replay::Decided;
        pub use quorate_audit::replay::Replay;
        pub use quorate_audit::replay::beside;
    }
    pub mod verify {
        pub use quorate_audit::verify::FORMAT;
        pub use quorate_audit::verify::Report;
        pub use quorate_audit::verify::verify;
    }
}

/// The load generator.
pub mod bench {
    pub use quorate_bench::BenchError;
    pub use quorate_bench::Figure;
    pub use quorate_bench::Interval;
    pub use quorate_bench::NodeUse;
    pub use quorate_bench::Observer;
    pub use quorate_bench::Outcomes;
    pub use quorate_bench::Place;
    pub use quorate_bench::Plan;
    pub use quorate_bench::Report;
    pub use quorate_bench::Shape;
    pub use quorate_bench::Skew;
    pub use quorate_bench::Target;
    pub use quorate_bench::Usage;
    pub use quorate_bench::Work;
    pub use quorate_bench::measure;
}

/// The wall clock, which a simulation replaces.
pub mod clock {
    pub use quorate_base::clock::Clock;
    pub use quorate_base::clock::SystemClock;
}

/// The settings of a node.
pub mod config {
    pub use quorate_config::AuthSettings;
    pub use quorate_config::BackupSettings;
    pub use quorate_config::ClientSettings;
    pub use quorate_config::Config;
    pub use quorate_config::ConfigError;
    pub use quorate_config::DevArgs;
    pub use quorate_config::DiskSettings;
    pub use quorate_config::EventSettings;
    pub use quorate_config::HttpSettings;
    pub use quorate_config::LogFormat;
    pub use quorate_config::LogSettings;
    pub use quorate_config::Member;
    pub use quorate_config::MetricsSettings;
    pub use quorate_config::OidcSettings;
    pub use quorate_config::PeerSettings;
    pub use quorate_config::Problem;
    pub use quorate_config::RaftSettings;
    pub use quorate_config::Security;
    pub use quorate_config::Settings;
    pub use quorate_config::StartArgs;
    pub use quorate_config::TlsMode;
    pub use quorate_config::TlsSettings;
    pub use quorate_config::UsageSettings;
    pub use quorate_config::load;
    pub use quorate_config::load_settings;
    pub use quorate_config::load_with_http;
}

/// Blocking sections for CPU-heavy work.
pub mod long_work {
    pub use quorate_base::long_work::Aside;
    pub use quorate_base::long_work::aside;
    pub use quorate_base::long_work::aside_if;
    pub use quorate_base::long_work::has_outlived_its_runtime;
    pub use quorate_base::long_work::wait_aside;
}

/// Sockets, which a simulation replaces.
pub mod net {
    pub use quorate_base::net::Connection;
    pub use quorate_base::net::Listener;
    pub use quorate_base::net::Net;
    pub use quorate_base::net::Origin;
    pub use quorate_base::net::Stream;
    pub use quorate_base::net::TcpNet;
}

/// The write, read and watch paths of one node.
pub mod node {
    pub use quorate_node::Error;
    pub use quorate_node::ErrorKind;
    pub use quorate_node::Node;
    pub use quorate_node::Parts;
    pub use quorate_node::Read;
    pub use quorate_node::View;
    pub use quorate_node::journal;

    #[doc(hidden)]
    pub mod cluster {}
    pub mod deadline {
        pub use quorate_node::deadline::Came;
        pub use quorate_node::deadline::deadline;
        pub use quorate_node::deadline::timeout;
    }
    #[doc(hidden)]
    pub mod newcomer {
        pub use quorate_node::membership::empty_disk_check::LostData;
        pub use quorate_node::membership::empty_disk_check::check;
    }
    pub mod proofs {
        pub use quorate_node::proofs::Claim;
        pub use quorate_node::proofs::Proof;
    }
    pub mod relay {
        pub use quorate_node::relay::RelayService;
    }
    #[doc(hidden)]
    pub mod retention {
        pub use quorate_node::background::retention::Retention;
    }
    pub mod watch {
        pub use quorate_node::watch::Item;
        pub use quorate_node::watch::Message;
        pub use quorate_node::watch::NoEvents;
        pub use quorate_node::watch::Start;
        pub use quorate_node::watch::Wanted;
        pub use quorate_node::watch::Watcher;
    }
}

/// Read models, built from the events.
pub mod projection {
    pub use quorate_engine::projection::About;
    pub use quorate_engine::projection::Folded;
    pub use quorate_engine::projection::Journal;
    pub use quorate_engine::projection::Projection;
    pub use quorate_engine::projection::ProjectionError;
    pub use quorate_engine::projection::Written;
    pub use quorate_engine::projection::all;

    pub mod costs {
        pub use quorate_engine::projection::costs::ABOUT;
        pub use quorate_engine::projection::costs::Costs;
        pub use quorate_engine::projection::costs::Group;
        pub use quorate_engine::projection::costs::Grouping;
        pub use quorate_engine::projection::costs::MINUTE;
        pub use quorate_engine::projection::costs::Report;
    }
    pub mod denials {
        pub use quorate_engine::projection::denials::ABOUT;
        pub use quorate_engine::projection::denials::Count;
        pub use quorate_engine::projection::denials::Denials;
        pub use quorate_engine::projection::denials::Kind;
        pub use quorate_engine::projection::denials::counts;
    }
    pub mod history {
        pub use quorate_engine::projection::history::ABOUT;
        pub use quorate_engine::projection::history::History;
        pub use quorate_engine::projection::history::Subject;
        pub use quorate_engine::projection::history::revisions;
    }
    pub mod holders {
        pub use quorate_engine::projection::holders::ABOUT;
        pub use quorate_engine::projection::holders::Amounts;
        pub use quorate_engine::projection::holders::Holder;
        pub use quorate_engine::projection::holders::Holders;
        pub use quorate_engine::projection::holders::largest;
    }
    pub mod proofs {
        pub use quorate_engine::projection::proofs::ABOUT;
        pub use quorate_engine::projection::proofs::Proofs;
        pub use quorate_engine::projection::proofs::Tree;
    }
    pub mod runner {
        pub use quorate_engine::projection::runner::Next;
        pub use quorate_engine::projection::runner::Progress;
        pub use quorate_engine::projection::runner::Runner;
    }
    pub mod usage {
        pub use quorate_engine::projection::usage::ABOUT;
        pub use quorate_engine::projection::usage::Bucket;
        pub use quorate_engine::projection::usage::Period;
        pub use quorate_engine::projection::usage::Usage;
        pub use quorate_engine::projection::usage::series;
    }
    pub mod views {
        pub use quorate_engine::projection::views::ViewBatch;
        pub use quorate_engine::projection::views::Views;
    }
}

/// Random numbers, which a simulation replaces.
pub mod rng {
    pub use quorate_base::rng::Rng;
    pub use quorate_base::rng::SystemRng;
}

/// Wires a node together and runs it.
pub mod server {
    pub use quorate_server::server::Parts;
    pub use quorate_server::server::ServerError;
    pub use quorate_server::server::run;
    pub use quorate_server::server::run_with;
}

/// Ordered bytes with atomic batches and snapshots.
pub mod store {
    pub use quorate_store::Batch;
    pub use quorate_store::Done;
    pub use quorate_store::Durability;
    pub use quorate_store::FORMAT;
    pub use quorate_store::Health;
    pub use quorate_store::LogStore;
    pub use quorate_store::Medium;
    pub use quorate_store::Op;
    pub use quorate_store::Opened;
    pub use quorate_store::Read;
    pub use quorate_store::Received;
    pub use quorate_store::Snapshot;
    pub use quorate_store::SnapshotFile;
    pub use quorate_store::SnapshotReceiver;
    pub use quorate_store::Space;
    pub use quorate_store::StateStore;
    pub use quorate_store::Store;
    pub use quorate_store::StoreError;
    pub use quorate_store::StoreFuture;
    pub use quorate_store::VisitAll;

    pub mod rocks {
        pub use quorate_store::rocks::RocksStore;
    }
    pub mod simulated {
        pub use quorate_store::simulated::Defect;
        pub use quorate_store::simulated::Disk;
        pub use quorate_store::simulated::Lost;
        pub use quorate_store::simulated::SimulatedStore;
    }
}

/// Logging.
pub mod telemetry {
    pub use quorate_config::telemetry::TelemetryError;
    pub use quorate_config::telemetry::init;
}
