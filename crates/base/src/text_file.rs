//! Text as editors, shells and spreadsheets save it: the one place that decodes files.
//!
//! A file is UTF-8, or UTF-16 with a byte order mark. No other encoding is guessed, since a wrong guess would change
//! names silently. Knows nothing of what the text says.

use std::io;
use std::io::{BufRead, BufReader, Read};

use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;

const OTHER_ENCODING: &str = "the text is in another encoding, such as Windows-1250 or Windows-1252: \
                              save the file as UTF-8 (in a spreadsheet, as CSV UTF-8)";

/// All of a file of at most `most_mib` as text, with `\n` as its line end.
pub fn read(source: impl Read, most_mib: u64) -> io::Result<String> {
    let invalid = |problem: String| io::Error::new(io::ErrorKind::InvalidData, problem);
    let (most, mut bytes) = (most_mib.saturating_mul(1 << 20), Vec::new());
    if source.take(most.saturating_add(1)).read_to_end(&mut bytes)? as u64 > most {
        return Err(invalid(format!("it is larger than the limit of {most_mib} MiB: split it")));
    }
    let (text, _, is_malformed) = UTF_8.decode(&bytes);
    let text = if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text };
    if is_malformed || text.contains('\0') {
        let cause = why_not_text(&bytes).unwrap_or(OTHER_ENCODING);
        return Err(invalid(match text.split('\n').position(|line| line.contains(['\0', '\u{fffd}'])) {
            Some(index @ 1..) => format!("line {}: {cause}", index + 1),
            _ => cause.to_owned(),
        }));
    }
    // Files that were concatenated have a byte order mark each.
    Ok(text.replace("\n\u{feff}", "\n"))
}

/// A file that may not fit in memory, as UTF-8 with its own line ends. Nothing is checked: when its reader finds
/// something malformed, [`why_not_text`] may name the cause.
pub fn stream(source: impl Read) -> impl BufRead {
    let text = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source);
    BufReader::with_capacity(64 << 10, text)
}

/// For a message: why bytes that could not be read are no text, and what to do. They may end within a character.
pub fn why_not_text(bytes: &[u8]) -> Option<&'static str> {
    Some(match bytes {
        [b'P', b'K', 3, 4, ..] | [0xD0, 0xCF, 0x11, 0xE0, ..] => {
            "it is a workbook or an archive, not text: save the sheet as CSV UTF-8"
        }
        [0x1F, 0x8B, ..] => "it is compressed with gzip: unpack it first",
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => "it is UTF-32: save the file as UTF-8",
        [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] => {
            "it begins as UTF-16 and does not go on so: save the file as UTF-8"
        }
        _ if bytes.contains(&0) => {
            "it has a NUL character, as UTF-16 without a byte order mark does: save the file as UTF-8"
        }
        _ => str::from_utf8(bytes).err()?.error_len().map(|_| OTHER_ENCODING)?,
    })
}

/// The name that a misspelled key of a file most likely means.
pub fn closest<'a>(written: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if written.len() > 64 {
        return None;
    }
    let written = written.trim().to_lowercase();
    let scored = names.into_iter().map(|name| (strsim::osa_distance(&written, name), name));
    let is_near = |(distance, name): &(usize, &str)| {
        // `soft_limit` means `soft`.
        *distance <= (name.len() / 3).clamp(1, 3)
            || written.strip_prefix(name).is_some_and(|rest| rest.starts_with('_'))
    };
    scored.filter(is_near).min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        let text = "a: Plzeň 🦀\n\nb: 1\n";
        for end in ["\n", "\r", "\r\n"] {
            let plain = text.replace('\n', end);
            let marked = format!("\u{feff}{plain}");
            for bytes in [
                plain.clone().into_bytes(),
                marked.clone().into_bytes(),
                utf16(&marked, u16::to_le_bytes),
                utf16(&marked, u16::to_be_bytes),
            ] {
                assert_eq!(read(&bytes[..], 1).unwrap(), text, "{bytes:?}");
                assert_eq!(read(&bytes.repeat(2)[..], 1).unwrap(), text.repeat(2), "{bytes:?} twice");
                assert_eq!(io::read_to_string(stream(&bytes[..])).unwrap(), plain, "{bytes:?} as a stream");
            }
        }
    }

    #[test]
    fn any_other_file_is_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"scope;limit\r\nBrno;1\r\nPlze\xF2;2\r\n"[..], "line 3: the text is in another encoding"),
            (b"Plze\xF2", "Windows-1250 or Windows-1252: save the file as UTF-8"),
            (b"\xEF\xBB\xBFa\nM\xFCller\n", "line 2: the text is in another encoding"),
            (&utf16("Plzeň\n", u16::to_le_bytes), "UTF-16 without a byte order mark"),
            (&utf16("Brno\n", u16::to_be_bytes), "UTF-16 without a byte order mark"),
            (b"\xFF\xFEa\0\0\xD8b\0", "begins as UTF-16"),
            (b"\xFF\xFEa\0b", "begins as UTF-16"),
            (b"\xFF\xFE\0\0a\0\0\0", "UTF-32"),
            (b"PK\x03\x04\x14\0", "workbook"),
            (b"\x1F\x8B\x08\0", "gzip"),
            (b"ab\n\0", "line 2: it has a NUL"),
        ] {
            let problem = read(bytes, 1).unwrap_err().to_string();
            assert!(problem.contains(cause), "{bytes:?}: {problem}");
        }
        assert!(read(io::repeat(b'a'), 1).unwrap_err().to_string().contains("limit of 1 MiB"));
        assert!(read(io::repeat(b'a').take(1 << 20), 1).is_ok());
    }
}
