//! Data that a release stored opens whole (`format-N/`, `killed-16/`, `compacted-16/`), and the documented interfaces of the last release still work
//! (`baseline/`, `client/`). `tests/cluster/upgrade.rs` runs that release's nodes beside ours.

mod compacted;
mod data;
mod dependencies;
#[path = "../cluster/free_port.rs"]
mod free_port;
mod killed;
mod nodes;
mod protos;
mod since;
mod stuck;
mod upgrade;

use std::path::{Path, PathBuf};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat").join(name)
}

/// The public protos of the baseline release.
const BASELINE_PROTOS: &[u8] = include_bytes!("baseline/descriptors.binpb");

/// A ledger that a release left.
struct Release {
    folder: &'static str,
    format: u32,
    /// The revision of its answers and its export.
    revision: u64,
    /// Shortly after its last event. No timer is due within four minutes of it.
    stopped_ms: u64,
    /// The key that signed its checkpoint.
    verifier_key: &'static str,
}

const FORMAT_12: Release = Release {
    folder: "format-12",
    format: 12,
    revision: 1_247,
    stopped_ms: 1_798_267_453_000,
    verifier_key: "quorate/released/1+08d98ad0+AYyC2H8BEcKNPBnf6Tvp/xsCAO8CNdLTp5xK61kxaMGn",
};

const FORMAT_13: Release = Release {
    folder: "format-13",
    format: 13,
    revision: 1_362,
    stopped_ms: 1_798_460_845_000,
    verifier_key: "quorate/released/1+d9966274+AZcgehHuh0Qnv0oAd+1MnjJGF0y/tn9dTuAWeynu1d3c",
};

const FORMAT_14: Release = Release {
    folder: "format-14",
    format: 14,
    revision: 1_379,
    stopped_ms: 1_798_729_910_000,
    verifier_key: "quorate/released/1+dafed47c+AXM7nLH8e+JMUpVwqGTWg/Lh26Io3NiUQ8iavUpB3vVB",
};

const FORMAT_15: Release = Release {
    folder: "format-15",
    format: 15,
    revision: 1_487,
    stopped_ms: 1_798_990_180_000,
    verifier_key: "quorate/released/1+83035249+AQtyFlyYnZZ+UdAAo8Lp/FcsmGSb0rPmpa3rqT7qJL8v",
};

const FORMAT_16: Release = Release {
    folder: "format-16",
    format: 16,
    revision: 1_447,
    stopped_ms: 1_799_413_400_000,
    verifier_key: "quorate/released/1+0b17afda+AZ8MISJtCv5nwbQx8Rjegu/fJXs+YtK5p32XDc0ShlbR",
};

const RELEASES: [Release; 5] = [FORMAT_12, FORMAT_13, FORMAT_14, FORMAT_15, FORMAT_16];

impl Release {
    fn file(&self, name: &str) -> PathBuf {
        fixture(self.folder).join(name)
    }
}
