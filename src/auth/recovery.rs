//! When the last administrator's key is lost: a file in a data directory makes that node accept one token for a while.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::token;
use crate::codec::access;
use crate::ledger::access::TokenHash;

pub(crate) const FILE: &str = "recovery-token";

pub(crate) const LIFETIME_MS: u64 = 15 * 60_000;

/// The file has the hash only, and the node may run as another user than whoever writes it.
pub(crate) fn write(data_dir: &Path, token: &str, now_ms: u64) -> io::Result<()> {
    std::fs::write(data_dir.join(FILE), format!("{} {}\n", token::hash_text(token), now_ms + LIFETIME_MS))?;
    std::fs::set_permissions(data_dir.join(FILE), std::fs::Permissions::from_mode(0o644))
}

/// Until when the token with this hash is accepted, if it is that of the file.
pub(crate) fn expiry(data_dir: &Path, hash: &TokenHash) -> Option<u64> {
    let text = std::fs::read_to_string(data_dir.join(FILE)).ok()?;
    let (known, until) = text.trim().split_once(' ')?;
    until.parse().ok().filter(|_| access::hash("", known).is_ok_and(|known| known == *hash))
}
