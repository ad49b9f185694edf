//! SHA-256 as everything here takes it, but for the checks of proofs: they take `sha2`, and so share nothing with
//! what makes proofs.
//!
//! Many messages are hashed side by side where that is faster: with the processor's SHA instructions, in about half
//! the time that `ring` takes for one after the other.

use std::sync::LazyLock;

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

/// Fewer messages are hashed sooner one by one.
const MANY: usize = 5;

/// The hash of each message behind a beginning that they have in common.
pub(crate) fn sha256_of_each(beginning: &[u8], messages: &[&[u8]]) -> Vec<[u8; 32]> {
    static FASTER: LazyLock<Option<HashMany>> = LazyLock::new(|| faster().filter(is_right));
    let mut hashes = vec![[0; 32]; messages.len()];
    let hash_many = FASTER.filter(|_| messages.len() >= MANY).unwrap_or(one_by_one);
    hash_many(beginning, messages, &mut hashes);
    hashes
}

/// Hashes each message behind a beginning.
type HashMany = fn(&[u8], &[&[u8]], &mut [[u8; 32]]);

fn one_by_one(beginning: &[u8], messages: &[&[u8]], hashes: &mut [[u8; 32]]) {
    for (message, hash) in messages.iter().zip(hashes) {
        *hash = sha256(&[beginning, message]);
    }
}

/// What is faster than one by one on this processor, if anything is.
fn faster() -> Option<HashMany> {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("sha") {
        // For these instructions some processors slow down everything else.
        let slows_down = tape_sha256::backend().starts_with("avx512");
        return (!slows_down).then_some(tape_sha256::hash_many_prefixed);
    }
    None
}

/// Whether hashes that are made together are those that are made one by one. What goes into the event tree stays
/// there, so this is looked at wherever it runs, before the first of them.
fn is_right(hash: &HashMany) -> bool {
    let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(600).collect();
    // Of any length, and then many of one length, which may be hashed in another way.
    let any = (0..256).map(|length| &bytes[length..2 * length]);
    let same = [0, 55, 64, 250].into_iter().flat_map(|length| (0..16).map(move |from| (from, length)));
    let messages: Vec<&[u8]> = any.chain(same.map(|(from, length)| &bytes[from..from + length])).collect();
    let mut made = [vec![[0; 32]; messages.len()], vec![[0; 32]; messages.len()]];
    hash(&bytes[..1], &messages, &mut made[0]);
    one_by_one(&bytes[..1], &messages, &mut made[1]);
    made[0] == made[1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_have_the_hashes_of_each() {
        for count in [0, 1, MANY - 1, MANY, 8, 9, 100] {
            let messages: Vec<Vec<u8>> = (0..count).map(|number| vec![7; number * 37 % 500]).collect();
            let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
            let each: Vec<_> = messages.iter().map(|message| sha256(&[b"of", message])).collect();
            assert_eq!(sha256_of_each(b"of", &messages), each);
        }
    }

    #[test]
    fn what_makes_a_wrong_hash_is_not_taken() {
        assert!(is_right(&(one_by_one as HashMany)));
        assert!(faster().is_none_or(|hash| is_right(&hash)));
        fn wrong<const AT: usize>(beginning: &[u8], messages: &[&[u8]], hashes: &mut [[u8; 32]]) {
            one_by_one(beginning, messages, hashes);
            hashes[AT][31] ^= 1;
        }
        for wrong in [wrong::<0>, wrong::<100>, wrong::<319>] {
            assert!(!is_right(&(wrong as HashMany)));
        }
    }
}
