//! Text as editors, shells and spreadsheets save it: the one place that decodes files.
//!
//! UTF-8 and UTF-16, with or without a byte order mark and with any line ends, become UTF-8 with `\n`. Knows nothing
//! of what the text says.

use std::io;
use std::io::{BufRead, Read};

use encoding_rs::{DecoderResult, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// How much is decoded at a time.
const BLOCK_BYTES: usize = 64 << 10;

const SAVE_AS_UTF8: &str = "save the file as UTF-8";

fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

/// Decodes a stream. Bytes that are not UTF-16 pass through unchecked, so that the reader can name the line of a bad one.
pub struct Decoder<R> {
    source: io::Chain<io::Cursor<Vec<u8>>, R>,
    utf16: Option<encoding_rs::Decoder>,
    decoded: Vec<u8>,
    consumed: usize,
    /// The last block ended with `\r`, whose `\n` may begin the next.
    after_return: bool,
    is_malformed: bool,
    is_at_end: bool,
}

impl<R: BufRead> Decoder<R> {
    /// Detects the encoding. Without a byte order mark, UTF-16 shows by the zero byte of its first, ASCII, character.
    pub fn new(mut source: R) -> io::Result<Self> {
        let mut start = Vec::new();
        source.by_ref().take(4).read_to_end(&mut start)?;
        let (utf16, mark) = match start[..] {
            [0xFF, 0xFE, 0, 0] | [0, 0, 0xFE, 0xFF] => {
                return Err(invalid(format!("it is UTF-32: {SAVE_AS_UTF8}")));
            }
            [b'P', b'K', 3, 4] | [0xD0, 0xCF, 0x11, 0xE0] => {
                return Err(invalid("it is a workbook or an archive, not text: save the sheet as CSV UTF-8"));
            }
            [0x1F, 0x8B, ..] => return Err(invalid("it is compressed with gzip: unpack it first")),
            [0xEF, 0xBB, 0xBF, ..] => (None, 3),
            [0xFF, 0xFE, ..] => (Some(UTF_16LE), 2),
            [0xFE, 0xFF, ..] => (Some(UTF_16BE), 2),
            [1..=0x7F, 0, ..] => (Some(UTF_16LE), 0),
            [0, 1..=0x7F, ..] => (Some(UTF_16BE), 0),
            _ => (None, 0),
        };
        Ok(Self {
            source: io::Cursor::new(start.split_off(mark)).chain(source),
            utf16: utf16.map(encoding_rs::Encoding::new_decoder_without_bom_handling),
            decoded: Vec::new(),
            consumed: 0,
            after_return: false,
            is_malformed: false,
            is_at_end: false,
        })
    }

    fn decode_block(&mut self) -> io::Result<()> {
        let block = self.source.fill_buf()?;
        let block = &block[..block.len().min(BLOCK_BYTES)];
        self.is_at_end = block.is_empty();
        self.consumed = 0;
        self.decoded.clear();
        let mut read = block.len();
        if let Some(utf16) = &mut self.utf16 {
            self.decoded.resize(2 * block.len() + 8, 0);
            let (result, written);
            (result, read, written) =
                utf16.decode_to_utf8_without_replacement(block, &mut self.decoded, self.is_at_end);
            self.decoded.truncate(written);
            self.is_malformed = matches!(result, DecoderResult::Malformed(..));
        } else {
            self.decoded.extend_from_slice(block);
        }
        self.source.consume(read);
        self.normalize_line_ends();
        Ok(())
    }

    fn normalize_line_ends(&mut self) {
        if !self.after_return && !self.decoded.contains(&b'\r') {
            return;
        }
        self.decoded.retain_mut(|byte| {
            let is_second_half = self.after_return && *byte == b'\n';
            self.after_return = *byte == b'\r';
            if self.after_return {
                *byte = b'\n';
            }
            !is_second_half
        });
    }
}

impl<R: BufRead> BufRead for Decoder<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.decoded.len() {
            if self.is_malformed {
                return Err(invalid(format!("it begins as UTF-16 and does not go on so: {SAVE_AS_UTF8}")));
            }
            if self.is_at_end {
                break;
            }
            self.decode_block()?;
        }
        Ok(&self.decoded[self.consumed..])
    }

    fn consume(&mut self, amount: usize) {
        self.consumed += amount;
    }
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(into)?;
        self.consume(read);
        Ok(read)
    }
}

/// All of a stream as text, unless that takes more than `most_mib`.
pub fn read(source: impl BufRead, most_mib: usize) -> io::Result<String> {
    utf8(read_bytes(Decoder::new(source)?, most_mib)?)
}

/// All of a decoded stream, not yet checked to be UTF-8.
pub fn read_bytes(mut decoded: impl BufRead, most_mib: usize) -> io::Result<Vec<u8>> {
    let most = most_mib << 20;
    let mut bytes = Vec::new();
    loop {
        let block = decoded.fill_buf()?;
        let length = block.len();
        if length == 0 {
            return Ok(bytes);
        }
        if bytes.len() + length > most {
            return Err(too_large(most_mib));
        }
        if bytes.len() > most / 8 {
            // Growing copies, which would double the peak. Untouched pages cost nothing.
            bytes.reserve_exact(most - bytes.len());
        }
        bytes.extend_from_slice(block);
        decoded.consume(length);
    }
}

fn too_large(most_mib: usize) -> io::Error {
    invalid(format!("it is larger than the limit of {most_mib} MiB: split it"))
}

/// Checks decoded bytes, and drops the byte order marks that concatenated files have at the start of a line.
pub fn utf8(bytes: Vec<u8>) -> io::Result<String> {
    let line = |before: &[u8]| before.split(|byte| *byte == b'\n').count();
    let text = String::from_utf8(bytes).map_err(|error| {
        let line = line(&error.as_bytes()[..error.utf8_error().valid_up_to()]);
        invalid(format!("line {line} is neither UTF-8 nor UTF-16: {SAVE_AS_UTF8}"))
    })?;
    if let Some(at) = text.find('\0') {
        let line = line(&text.as_bytes()[..at]);
        return Err(invalid(format!("line {line} has a NUL character: remove it, or {SAVE_AS_UTF8}")));
    }
    Ok(if text.contains('\u{feff}') { text.replace("\n\u{feff}", "\n") } else { text })
}

/// The text of bytes that are not UTF-8 and look like Windows-1252: a few accented letters within Latin words.
///
/// Other code pages can look the same, so the caller must show how it was read.
pub fn windows_1252(bytes: &[u8]) -> Option<String> {
    if std::str::from_utf8(bytes).is_ok() || bytes.contains(&0) {
        return None;
    }
    let is_latin = |word: &[u8]| {
        word.is_ascii()
            || word.iter().any(u8::is_ascii_alphabetic)
                && word.split(u8::is_ascii).all(|run| run.len() <= 2)
                && word.iter().all(|byte| matches!(byte, 0..0x80 | 0xC0..) && ![0xD7, 0xF7].contains(byte))
    };
    let mut words = bytes.split(|byte| byte.is_ascii() && !byte.is_ascii_alphabetic());
    words.all(is_latin).then(|| WINDOWS_1252.decode_without_bom_handling(bytes).0.into_owned())
}

/// The name that a misspelled key of a file most likely means.
pub fn closest<'a>(written: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if written.len() > 64 {
        return None;
    }
    let written = written.trim().to_lowercase();
    let scored = names.into_iter().map(|name| (strsim::osa_distance(&written, name), name));
    scored.filter(|(distance, name)| *distance <= (name.len() / 3).clamp(1, 3)).min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text_however_it_is_cut() {
        let text = "a: Müller 🦀\n\nb: 1\n";
        for (mark, end) in [("", "\n"), ("", "\r"), ("", "\r\n"), ("\u{feff}", "\r\n")] {
            let saved = format!("{mark}{}", text.replace('\n', end));
            let utf16 = |bytes: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
            for bytes in [saved.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                for block in [1, 2, 3, 1000] {
                    let source = io::BufReader::with_capacity(block, bytes.as_slice());
                    assert_eq!(read(source, 1).unwrap(), text, "{bytes:?} in blocks of {block}");
                }
            }
        }
    }

    #[test]
    fn what_is_no_text_is_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"a\nb\n\xFC"[..], "line 3 is neither UTF-8"),
            (b"\xFF\xFEa\0\0\xD8b\0", "begins as UTF-16"),
            (b"\xFF\xFEa\0b", "begins as UTF-16"),
            (b"\xFF\xFE\0\0a\0\0\0", "UTF-32"),
            (b"PK\x03\x04", "workbook"),
            (b"ab\n\0", "line 2 has a NUL"),
        ] {
            let problem = read(bytes, 1).unwrap_err().to_string();
            assert!(problem.contains(cause), "{bytes:?}: {problem}");
        }
        let endless = io::BufReader::new(io::repeat(b'a'));
        assert!(read(endless, 1).unwrap_err().to_string().contains("limit of 1 MiB"));
    }

    #[test]
    fn only_accents_within_latin_words_are_taken_for_windows_1252() {
        assert_eq!(windows_1252(b"org/M\xFCller,1").as_deref(), Some("org/Müller,1"));
        // UTF-8, Windows-1251, Mac Roman, and UTF-8 mixed with Windows-1252.
        for bytes in ["Müller".as_bytes(), b"org/\xCF\xEE\xED\xE8", b"M\x9Fller", b"M\xC3\xBCller M\xFCller"]
        {
            assert_eq!(windows_1252(bytes), None, "{bytes:?}");
        }
    }
}
