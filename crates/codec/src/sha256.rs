//! SHA-256 from `ring`. Proof verification uses `sha2`, so that it shares no code with proof generation.

use ring::digest::{Context, SHA256};

/// A hash in the making.
pub struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Sha256 {
    /// Takes in what comes next.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The hash of all that was taken in.
    pub fn finish(self) -> [u8; 32] {
        self.0.finish().as_ref().try_into().expect("it has 32 bytes")
    }
}

/// Over all parts, one after the other.
pub fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut hasher = Sha256::default();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finish()
}
