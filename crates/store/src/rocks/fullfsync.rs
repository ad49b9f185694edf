//! Warns when a sync does not reach the disk.
//!
//! On macOS `fsync` leaves data in the drive's cache. RocksDB uses `F_FULLFSYNC` only if it is compiled with
//! `HAVE_FULLFSYNC`, which its crate does not define and a dependent crate cannot define for it.

pub(super) fn warn_if_missing() {
    if is_missing(std::env::consts::OS, option_env!("CXXFLAGS").unwrap_or_default()) {
        tracing::warn!(
            "the log is not durable: RocksDB was built without F_FULLFSYNC, so a power failure can lose \
             acknowledged commands; for data that matters, build with CXXFLAGS=-DHAVE_FULLFSYNC"
        );
    }
}

/// Whether RocksDB needs `F_FULLFSYNC` on `os` and lacks it when compiled with `cxxflags`.
fn is_missing(os: &str, cxxflags: &str) -> bool {
    os == "macos" && !defines(cxxflags, "HAVE_FULLFSYNC")
}

/// As for the compiler, the last `-D` or `-U` of a macro wins.
fn defines(flags: &str, name: &str) -> bool {
    let mut is_defined = false;
    let mut words = flags.split_whitespace();
    while let Some(word) = words.next() {
        let Some((option @ ("-D" | "-U"), attached)) = word.split_at_checked(2) else { continue };
        let definition = if attached.is_empty() { words.next().unwrap_or_default() } else { attached };
        if definition.split('=').next() == Some(name) {
            is_defined = option == "-D";
        }
    }
    is_defined
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_macos_needs_it() {
        assert!(is_missing("macos", ""));
        assert!(!is_missing("linux", ""));
    }

    #[test]
    fn it_is_there_when_the_compiler_flags_define_it() {
        for flags in ["-DHAVE_FULLFSYNC", "-O2 -DHAVE_FULLFSYNC=1 -g", "-D HAVE_FULLFSYNC"] {
            assert!(!is_missing("macos", flags), "{flags}");
        }
        for flags in ["-O2", "-D", "-DHAVE_FULLFSYNC_NOT", "-DHAVE_FULLFSYNC -UHAVE_FULLFSYNC"] {
            assert!(is_missing("macos", flags), "{flags}");
        }
    }
}
