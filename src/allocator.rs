//! The program's allocator, jemalloc, and its settings. A module of the binary: a library must not choose the
//! allocator of its users.

use std::ffi::{CStr, c_char};
use std::sync::atomic::AtomicPtr;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The environment variable `MALLOC_CONF` overrides each of these.
///
/// - Two arenas were measured on two processors; more arenas retain more memory.
/// - Free memory returns to the system after 4 s. After 1 s a busy node would return pages that it needs again at
///   once, and spend a tenth of its time on page faults.
/// - Transparent huge pages would make an empty node resident with tens of megabytes that it does not use. Where
///   the system has none, jemalloc complains of the option at every start.
/// - The quick profile's prebuilt jemalloc lacks the default that the feature `background_threads` compiles in.
const SETTINGS: &CStr = if cfg!(target_os = "linux") {
    c"narenas:2,dirty_decay_ms:4000,muzzy_decay_ms:0,thp:never,background_thread:true"
} else {
    c"narenas:2,dirty_decay_ms:4000,muzzy_decay_ms:0"
};

/// Replaces jemalloc's weak `const char *malloc_conf`, which it reads before `main`. Unlike a setting in
/// `.cargo/config.toml`, this also holds for `cargo install --git`.
// SAFETY: the only other definition is the weak one. `AtomicPtr` has the layout of a pointer, and this one points
// to a static C string that jemalloc only reads.
#[allow(unsafe_code)]
// The targets on which tikv-jemalloc-sys always prefixes its symbols.
#[cfg_attr(
    any(target_vendor = "apple", target_os = "android", target_os = "dragonfly"),
    unsafe(export_name = "_rjem_malloc_conf")
)]
#[cfg_attr(
    not(any(target_vendor = "apple", target_os = "android", target_os = "dragonfly")),
    unsafe(export_name = "malloc_conf")
)]
#[used]
static MALLOC_CONF: AtomicPtr<c_char> = AtomicPtr::new(SETTINGS.as_ptr().cast_mut());
