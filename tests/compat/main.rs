//! Everything that the released commits 57ea054 (format 12), f3a006c (13), fb89f828 (14) and dcd926d6 (15) stored and
//! promised still holds. `client/` is a program written against the first, each `api_…` uses the whole Rust API of its
//! commit, and `tests/cluster/upgrade.rs` runs their nodes beside ours.

#[rustfmt::skip]
mod api_dcd926d6;
#[rustfmt::skip]
mod api_f3a006c;
#[rustfmt::skip]
mod api_fb89f828;
mod data;
mod dependencies;
#[path = "../cluster/free_port.rs"]
mod free_port;
mod nodes;
mod protos;
mod since;
mod stuck;

use std::path::{Path, PathBuf};

/// Commit 57ea054 derived these.
const _: fn(quorate::client::v1::NodeStatus) -> bool =
    |status| std::collections::HashSet::new().insert(status);

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat").join(name)
}

/// The ledger that a release left in `format-N/`.
struct Release {
    format: u32,
    /// The revision of its checkpoint and its backup.
    revision: u64,
    /// Shortly after its last event. No timer is due within four minutes of it.
    stopped_ms: u64,
    /// The key that signed its checkpoint.
    verifier_key: &'static str,
}

const FORMAT_12: Release = Release {
    format: 12,
    revision: 1_247,
    stopped_ms: 1_798_267_453_000,
    verifier_key: "quorate/released/1+08d98ad0+AYyC2H8BEcKNPBnf6Tvp/xsCAO8CNdLTp5xK61kxaMGn",
};

const FORMAT_13: Release = Release {
    format: 13,
    revision: 1_362,
    stopped_ms: 1_798_460_845_000,
    verifier_key: "quorate/released/1+d9966274+AZcgehHuh0Qnv0oAd+1MnjJGF0y/tn9dTuAWeynu1d3c",
};

const FORMAT_14: Release = Release {
    format: 14,
    revision: 1_379,
    stopped_ms: 1_798_729_910_000,
    verifier_key: "quorate/released/1+dafed47c+AXM7nLH8e+JMUpVwqGTWg/Lh26Io3NiUQ8iavUpB3vVB",
};

const FORMAT_15: Release = Release {
    format: 15,
    revision: 1_487,
    stopped_ms: 1_798_990_180_000,
    verifier_key: "quorate/released/1+83035249+AQtyFlyYnZZ+UdAAo8Lp/FcsmGSb0rPmpa3rqT7qJL8v",
};

const RELEASES: [Release; 4] = [FORMAT_12, FORMAT_13, FORMAT_14, FORMAT_15];

impl Release {
    fn descriptors(&self) -> Vec<u8> {
        std::fs::read(self.file("descriptors.binpb")).expect("the released descriptors")
    }

    fn file(&self, name: &str) -> PathBuf {
        fixture(&format!("format-{}/{name}", self.format))
    }
}
