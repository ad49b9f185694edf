//! The encoding of a file.

use std::io;

use quorate_base::text_file;

use crate::problem::{Position, Problem, excerpt};

/// UTF-8, or for a table also Windows-1252, in which spreadsheets save it.
pub fn decode(bytes: Vec<u8>, is_table: bool, notes: &mut Vec<Problem>) -> io::Result<String> {
    match is_table.then(|| text_file::windows_1252(&bytes)).flatten() {
        Some(text) => {
            notes.extend(code_page_note(&text));
            Ok(text)
        }
        None => text_file::utf8(bytes),
    }
}

/// Shows the first word whose reading depends on the code page.
fn code_page_note(text: &str) -> Option<Problem> {
    let (index, line) = text.lines().enumerate().find(|(_, line)| !line.is_ascii())?;
    let word = line.split(|c: char| !c.is_alphabetic()).find(|word| !word.is_ascii())?;
    let word = excerpt(word);
    Some(Position::new(index + 1, 0).problem(format!(
        "it is not UTF-8 and was read as Windows-1252, as in \"{word}\"; if that is wrong, save it as CSV UTF-8"
    )))
}
