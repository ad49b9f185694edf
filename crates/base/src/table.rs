//! The one bounded reader of CSV files and of their numbers and times, for plans, prices and series.

pub mod numbers;
pub mod times;

use std::io::Read as _;

/// The header, or the first data, is looked for in so many rows.
pub const TITLE_ROWS: usize = 50;

const ROW_BYTES: u64 = 1 << 20;
const MAX_ROWS: u64 = 5_000_000;
const MAX_CELLS: usize = 40_000_000;
const TOO_LONG: &str = "the row is longer than the limit of 1 MiB; is a closing quote missing?";
const TOO_LARGE: &str = "the table is larger than the limit of 5,000,000 rows or 40,000,000 cells: split it";

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct Unreadable {
    pub line: u64,
    pub problem: &'static str,
}

/// The rows that are not empty, with their lines and trimmed cells. Callers stop at the first error.
pub fn rows(text: &str, separator: u8) -> impl Iterator<Item = Result<(u64, Vec<String>), Unreadable>> {
    let mut builder = csv::ReaderBuilder::new();
    let input = text.as_bytes().take(0);
    let mut reader = builder.has_headers(false).flexible(true).delimiter(separator).from_reader(input);
    let (mut record, mut cell_count) = (csv::ByteRecord::new(), 0);
    let rows = std::iter::from_fn(move || {
        // Quoted line breaks could make one row of the whole file, so the parser gets only a little more than a row.
        reader.get_mut().set_limit(2 * ROW_BYTES);
        if !reader.read_byte_record(&mut record).expect("the text is in memory, and rows may have any length")
        {
            // Blank lines alone can use up the limit too.
            let is_cut =
                std::mem::take(reader.get_mut().get_mut()).iter().any(|byte| !byte.is_ascii_whitespace());
            return is_cut.then(|| Err(Unreadable { line: reader.position().line(), problem: TOO_LONG }));
        }
        let start = record.position().expect("a record that was read has a position");
        // That position is before the blank lines that the parser skipped.
        let rest = &text.as_bytes()[usize::try_from(start.byte()).expect("the text is in memory")..];
        let line = start.line() + rest.iter().take_while(|byte| **byte == b'\n').count() as u64;
        let unreadable = |problem| Some(Err(Unreadable { line, problem }));
        cell_count += record.len();
        if reader.position().byte() - start.byte() > ROW_BYTES + 1 {
            return unreadable(TOO_LONG);
        }
        if start.record() >= MAX_ROWS || cell_count > MAX_CELLS {
            return unreadable(TOO_LARGE);
        }
        let cells: Vec<_> = record.iter().map(|bytes| cell(&String::from_utf8_lossy(bytes))).collect();
        // The parser lets an open quote swallow the rest of the file.
        if cells.last().is_some_and(|cell| cell.contains('\n') && text.trim_end().ends_with(cell.as_str())) {
            return unreadable("the closing quote of a cell is missing");
        }
        Some(Ok((line, cells)))
    });
    rows.filter(|row| !row.as_ref().is_ok_and(|(_, cells)| cells.iter().all(String::is_empty)))
}

/// After padding, the parser takes quotes for text.
fn cell(raw: &str) -> String {
    let quoted = raw.trim().strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    quoted.filter(|_| raw.starts_with(' ')).unwrap_or(raw).trim().to_owned()
}

/// The separator of a first line `sep=;`.
pub fn declared_separator(text: &str) -> Option<u8> {
    match text.lines().next()?.trim_matches(['"', ' ']).as_bytes() {
        [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', separator, ..] if separator.is_ascii() => {
            Some(*separator)
        }
        _ => None,
    }
}

/// The form in which headings are compared.
pub fn heading(cell: &str) -> String {
    cell.trim().to_lowercase().replace([' ', '-'], "_")
}
