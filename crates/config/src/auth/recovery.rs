//! When the last administrator's key is lost: a file in a data directory makes that node accept one token for a while.

use std::io;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use quorate_codec::access;
use quorate_ledger::access::TokenHash;

use super::token;

pub(crate) const FILE: &str = "recovery-token";

pub const LIFETIME_MS: u64 = 15 * 60_000;

/// The file has the hash only, and the node may run as another user than whoever writes it.
pub fn write(data_dir: &Path, token: &str, now_ms: u64) -> io::Result<()> {
    let path = data_dir.join(FILE);
    // Root must not follow a symbolic link that the node's user has put there.
    std::fs::remove_file(&path)
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
    let mut file = std::fs::File::create_new(path)?;
    file.set_permissions(std::fs::Permissions::from_mode(0o644))?;
    file.write_all(format!("{} {}\n", token::hash_text(token), now_ms + LIFETIME_MS).as_bytes())
}

/// Until when the token with this hash is accepted, if it is that of the file.
pub fn expiry(data_dir: &Path, hash: &TokenHash) -> Option<u64> {
    let text = std::fs::read_to_string(data_dir.join(FILE)).ok()?;
    let (known, until) = text.trim().split_once(' ')?;
    until.parse().ok().filter(|_| access::hash("", known).is_ok_and(|known| known == *hash))
}
