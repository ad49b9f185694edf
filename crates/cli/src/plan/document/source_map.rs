//! The line of every field that was read, at 8 bytes each.

use prost_reflect::MessageDescriptor;
use quorate_document::problem::Position;

/// A field or a list item, by its index in the order of reading.
pub(super) type Mark = usize;

/// Stands for the field number in the entry of a list item.
pub(super) const ITEM: u32 = 0;

#[derive(Debug, Clone, Copy)]
struct Entry {
    line: u32,
    field: u16,
    depth: u8,
}

/// The fields of documents in preorder.
#[derive(Debug, Default)]
pub(super) struct SourceMap {
    entries: Vec<Entry>,
    /// Each file's name, with its first mark.
    files: Vec<(Mark, String)>,
}

impl SourceMap {
    /// What is marked from now on is in this file.
    pub(super) fn enter_file(&mut self, name: &str) {
        if self.files.last().is_none_or(|(_, last)| last != name) {
            self.files.push((self.entries.len(), name.to_owned()));
        }
    }

    pub(super) fn mark(&mut self, field: u32, depth: u8, at: Position) -> Mark {
        self.entries.push(Entry { line: at.line, field: field.try_into().unwrap_or(u16::MAX), depth });
        self.entries.len() - 1
    }

    pub(super) fn next_mark(&self) -> Mark {
        self.entries.len()
    }

    pub(super) fn position(&self, mark: Mark) -> Position {
        Position::new(self.entries[mark].line, 0)
    }

    pub(super) fn file(&self, mark: Mark) -> &str {
        let after = self.files.partition_point(|(first, _)| *first <= mark);
        after.checked_sub(1).map_or("", |index| &self.files[index].1)
    }

    /// `FILE:LINE`.
    pub(super) fn place(&self, mark: Mark) -> String {
        match (self.file(mark), self.entries[mark].line) {
            ("", line) => format!("line {line}"),
            (file, line) => format!("{file}:{line}"),
        }
    }

    /// The fields or items directly within a mark, or at the top, with their field numbers.
    pub(super) fn children(&self, of: Option<Mark>) -> impl Iterator<Item = (Mark, u32)> {
        let (first, depth) = of.map_or((0, 0), |mark| (mark + 1, self.entries[mark].depth + 1));
        let within = (first..).zip(&self.entries[first..]).take_while(move |(_, entry)| entry.depth >= depth);
        within.filter(move |(_, entry)| entry.depth == depth).map(|(mark, entry)| (mark, entry.field.into()))
    }

    /// Where a field was said. Several documents can each say a top-level one.
    pub(super) fn field(&self, of: Option<Mark>, number: u32) -> impl Iterator<Item = Mark> {
        self.children(of).filter(move |(_, field)| *field == number).map(|(mark, _)| mark)
    }

    /// The items of a repeated field.
    pub(super) fn items(&self, of: Option<Mark>, number: u32) -> impl Iterator<Item = Mark> {
        self.field(of, number).flat_map(|list| self.children(Some(list)).map(|(mark, _)| mark))
    }

    /// Follows a path such as `quotas[0].policy.limit` within a message, as far as the document has it.
    pub(super) fn follow(&self, from: Option<Mark>, message: &MessageDescriptor, path: &str) -> Option<Mark> {
        let (name, index, rest) = first_step(path);
        let Some(field) = message.get_field_by_name(name) else { return from };
        let found = match index {
            Some(index) => self.items(from, field.number()).nth(index),
            None => self.field(from, field.number()).next(),
        };
        match field.kind().as_message() {
            Some(inner) if found.is_some() => self.follow(found, inner, rest),
            _ => found.or(from),
        }
    }
}

/// Splits `quotas[3].policy` into `quotas`, 3 and `policy`.
pub(super) fn first_step(path: &str) -> (&str, Option<usize>, &str) {
    let (step, rest) = path.split_once('.').unwrap_or((path, ""));
    let (name, index) = step.split_once('[').unwrap_or((step, ""));
    (name, index.trim_end_matches(']').parse().ok(), rest)
}
