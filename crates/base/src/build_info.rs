//! How this program was built. The binary sets its commit at run time, so that a new commit recompiles no library.

use std::sync::OnceLock;

/// Whether this is the quick profile, which is too slow for measurements.
pub const IS_QUICK: bool = cfg!(debug_assertions);

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// `None` in a build outside of git, and in another program that embeds a node.
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied().filter(|commit| !commit.is_empty())
}

/// Such as `0.1.1 (1a2b3c4d, quick build)`.
pub fn long_version() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| {
        let profile = if IS_QUICK { ", quick build" } else { "" };
        format!("{} ({}{profile})", env!("CARGO_PKG_VERSION"), commit().unwrap_or("unknown"))
    })
}
