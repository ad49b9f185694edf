//! The characters of names.
//!
//! The rule is a fixed list of code points: Unicode's tables differ between builds. NFC is the business of the edge.

/// Most bytes of a segment, a resource or template name, a job, a consumer, a label's key or value, and an actor.
pub const MAX_BYTES: usize = 255;

/// The class of a character that no name may have. Joiners are allowed: Persian and emoji need them.
pub fn unprintable_class(c: char) -> Option<&'static str> {
    match u32::from(c) {
        0..=0x1F | 0x7F..=0x9F => Some("control"),
        0x61C | 0x200E | 0x200F | 0x202A..=0x202E | 0x2066..=0x2069 => Some("bidirectional"),
        0x2028 | 0x2029 => Some("line-breaking"),
        0xAD | 0x200B | 0x2060..=0x2064 | 0x206A..=0x206F | 0xFEFF | 0xFFF9..=0xFFFB | 0xFFFE | 0xFFFF => {
            Some("invisible")
        }
        _ => None,
    }
}

/// Refuses the first unprintable character; the error reads after the name of a field.
pub fn check_printable(text: &str) -> Result<(), String> {
    // Without an early exit, this is vectorized.
    if text.bytes().fold(true, |all, byte| all & matches!(byte, b' '..=b'~')) {
        return Ok(());
    }
    match text.chars().find_map(|c| Some((c, unprintable_class(c)?))) {
        Some((c, class)) => {
            Err(format!("has the {class} character {c:?}; only printable characters are allowed"))
        }
        None => Ok(()),
    }
}

/// Refuses a text of more than [`MAX_BYTES`].
pub fn check_length(text: &str) -> Result<(), String> {
    match text.len() {
        0..=MAX_BYTES => Ok(()),
        bytes => Err(format!("is {bytes} bytes long; at most {MAX_BYTES} are allowed")),
    }
}

/// The printable white space.
pub(crate) fn is_space(c: char) -> bool {
    matches!(u32::from(c), 0x20 | 0xA0 | 0x1680 | 0x2000..=0x200A | 0x202F | 0x205F | 0x3000)
}
