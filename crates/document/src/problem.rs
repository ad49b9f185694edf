//! What is wrong with a document, and where.

use std::fmt;

/// How much of the user's text a message repeats.
const MOST_QUOTED: usize = 80;

/// A text that begins with one of these words has its field as its subject.
const VERBS: [&str; 5] = ["is", "has", "names", "lists", "conflicts"];

/// A place in a text, from 1. Zero is unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Position {
    pub line: u32,
    pub column: u32,
}

impl Position {
    pub fn new(line: impl TryInto<u32>, column: impl TryInto<u32>) -> Self {
        Self { line: line.try_into().unwrap_or(u32::MAX), column: column.try_into().unwrap_or(u32::MAX) }
    }

    /// The position behind a text that begins here.
    pub(crate) fn after(self, text: &str) -> Self {
        text.chars().fold(self, |at, character| match character {
            '\n' => Self { line: at.line.saturating_add(1), column: 1 },
            _ => Self { column: at.column.saturating_add(1), ..at },
        })
    }

    pub fn problem(self, text: impl Into<String>) -> Problem {
        Problem { at: self, field: String::new(), text: text.into() }
    }
}

#[derive(Debug)]
pub struct Problem {
    pub at: Position,
    /// Such as `scopes[3].path`; empty for the syntax.
    pub field: String,
    pub text: String,
}

impl Problem {
    /// The same problem, seen from the mapping that has it under this key.
    pub fn under(self, key: &str) -> Self {
        self.prefixed(&excerpt(key))
    }

    /// The same problem, seen from the list that has it at this index.
    pub fn at_index(self, index: usize) -> Self {
        self.prefixed(&format!("[{index}]"))
    }

    fn prefixed(self, prefix: &str) -> Self {
        let dot = if self.field.is_empty() || self.field.starts_with('[') { "" } else { "." };
        Self { field: format!("{prefix}{dot}{}", self.field), ..self }
    }

    /// As `FILE:LINE:COLUMN: field: text`, which editors can jump to.
    pub fn located(&self, file: &str) -> String {
        let place = match self.at {
            Position { line: 0, .. } => String::new(),
            Position { line, column: 0 } => format!(":{line}"),
            Position { line, column } => format!(":{line}:{column}"),
        };
        format!("{file}{place}: {}", self.without_place())
    }

    fn without_place(&self) -> String {
        let is_predicate = self.text.split_once(' ').is_some_and(|(first, _)| VERBS.contains(&first));
        match (self.field.as_str(), is_predicate) {
            ("", false) => self.text.clone(),
            ("", true) => format!("this {}", self.text),
            (field, false) => format!("{field}: {}", self.text),
            (field, true) => format!("{field} {}", self.text),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            Position { line: 0, .. } => {}
            Position { line, column: 0 } => write!(f, "line {line}: ")?,
            Position { line, column } => write!(f, "line {line}, column {column}: ")?,
        }
        f.write_str(&self.without_place())
    }
}

/// The user's text for a message: cut short, and with invisible characters escaped.
pub fn excerpt(text: &str) -> String {
    let end = text.char_indices().nth(MOST_QUOTED).map_or(text.len(), |(end, _)| end);
    format!("{}{}", text[..end].escape_debug(), if end < text.len() { "…" } else { "" })
}

pub fn nothing_in_it() -> Problem {
    Position::default().problem("there is nothing in it")
}
