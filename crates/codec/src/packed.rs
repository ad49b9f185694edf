//! Large log entries as they are stored, and the event blocks of earlier programs. An entry is compressed where it is
//! made: it is sent, synced and kept by every node.
//!
//! Small ones are stored as they are. They have too little in common with themselves.

use std::borrow::Cow;

use bytes::Bytes;
use zstd_safe::zstd_sys::ZSTD_ErrorCode;
use zstd_safe::{CCtx, CParameter, ErrorCode};

use super::Corrupt;

/// The first byte of what is compressed: of an event block it is the format, and no message begins with it. A frame of
/// Zstandard follows, which says how long the whole is. That nothing of it has changed is seen to by who stores it and
/// who sends it.
const PACKED: u8 = 2;

/// The whole is expected to be at most so many times as long as its frame. One that is longer takes another try: what
/// a damaged frame says of its length is no reason to take the room.
const USUAL: usize = 16;

/// The fastest that finds what requests have in common: the next takes half as long again for a few percent. What is
/// found nowhere else is stored as it is. That is mostly ids, of which nothing can be saved: it takes a quarter less for
/// a twenty-fifth more.
const SETTINGS: [CParameter; 2] = [CParameter::CompressionLevel(1), CParameter::TargetLength(1)];

/// Something as it is stored, however small it is.
pub fn pack(whole: &[u8]) -> Bytes {
    // One for each: to make it takes some microseconds, and one that is kept would keep its memory.
    let mut context = CCtx::create();
    for setting in SETTINGS {
        context.set_parameter(setting).expect("there is such a setting");
    }
    let mut room = Vec::with_capacity(zstd_safe::compress_bound(whole.len()));
    context.compress2(&mut room, whole).expect("there is room for the worst case");
    Bytes::from([&[PACKED], &room[..]].concat())
}

/// A plain frame, for other tools too.
pub fn compress(whole: &[u8]) -> Bytes {
    pack(whole).slice(1..)
}

pub fn decompress(what: &'static str, frame: &[u8], most: usize) -> Result<Vec<u8>, Corrupt> {
    if length_in(frame).is_none_or(|length| length > most) {
        return Err(Corrupt::new(what, "its header is not valid"));
    }
    unpack(what, &[&[PACKED], frame].concat()).map(Cow::into_owned)
}

/// What is in a frame, if something is packed.
fn frame_of(stored: &[u8]) -> Option<&[u8]> {
    stored.split_first().filter(|(first, _)| **first == PACKED).map(|(_, frame)| frame)
}

fn length_in(frame: &[u8]) -> Option<usize> {
    let length = zstd_safe::get_frame_content_size(frame).ok().flatten()?;
    usize::try_from(length).ok()
}

/// How long something is, from how it is stored. What is damaged may say anything.
pub fn length(stored: &[u8]) -> usize {
    frame_of(stored).and_then(length_in).unwrap_or(stored.len())
}

/// Something from how it is stored; `what` names it in the error.
pub fn unpack<'a>(what: &'static str, stored: &'a [u8]) -> Result<Cow<'a, [u8]>, Corrupt> {
    let Some(frame) = frame_of(stored) else {
        return Ok(Cow::Borrowed(stored));
    };
    let length = length_in(frame).ok_or_else(|| Corrupt::new(what, "it does not say how long it is"))?;
    let mut room = length.min(frame.len() * USUAL);
    loop {
        // Not zeroed: for that the allocator would have the system make the memory anew.
        let mut whole = Vec::with_capacity(room);
        match zstd_safe::decompress(&mut whole, frame) {
            Ok(read) if read == length => return Ok(Cow::Owned(whole)),
            Ok(read) => return Err(Corrupt::new(what, format!("it has {read} of {length} bytes"))),
            Err(code) if is_too_small(code) && room < length => room = length.min(room.saturating_mul(4)),
            Err(code) => return Err(Corrupt::new(what, zstd_safe::get_error_name(code))),
        }
    }
}

/// Whether there was too little room for what is in a frame.
fn is_too_small(error: ErrorCode) -> bool {
    error.wrapping_neg() == ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHAT: &str = "an event block";

    fn events(count: u32) -> Bytes {
        (0..count).flat_map(|at| format!("event {at} of a request that was granted; ").into_bytes()).collect()
    }

    #[test]
    fn a_block_comes_back_as_it_was() {
        for count in [1, 100, 50_000, 10_000] {
            let block = events(count);
            let stored = pack(&block);
            assert_eq!(unpack(WHAT, &stored).expect("what was packed"), &block[..]);
            let shrinks = stored.len() < block.len() / 3;
            assert_eq!(shrinks, count > 1, "{} of {} bytes", stored.len(), block.len());
        }
    }

    #[test]
    fn a_block_of_nothing_but_the_same_comes_back_too() {
        let block = Bytes::from(vec![7; 1 << 20]);
        let stored = pack(&block);
        assert!(stored.len() * USUAL * 16 < block.len());
        assert_eq!(unpack(WHAT, &stored).expect("what was packed"), &block[..]);
    }

    #[test]
    fn a_block_that_is_not_as_long_as_it_says_is_corrupt() {
        // A frame with a length of eight bytes and one block: a single 7.
        let mut stored = vec![PACKED, 0x28, 0xB5, 0x2F, 0xFD, 0xE0];
        stored.extend_from_slice(&(1_u64 << 62).to_le_bytes());
        stored.extend_from_slice(&[0x09, 0, 0, 7]);
        let problem = unpack(WHAT, &stored).expect_err("nothing is that long").to_string();
        assert!(problem.contains("event block"), "{problem}");
        stored[6..14].copy_from_slice(&1_u64.to_le_bytes());
        assert_eq!(unpack(WHAT, &stored).expect("its real length"), &[7][..]);
    }

    #[test]
    fn a_block_that_is_cut_or_not_compressed_is_corrupt() {
        let stored = pack(&events(10_000));
        for cut in [1, 2, 5, stored.len() / 2, stored.len() - 1] {
            assert!(unpack(WHAT, &stored[..cut]).is_err(), "cut at {cut}");
        }
        assert!(unpack(WHAT, &[PACKED, 7, 7, 7, 7, 7, 7, 7, 7, 7]).is_err());
        assert_eq!(unpack(WHAT, &[]).expect("left to whoever reads it"), &[0_u8; 0][..]);
    }
}
