//! The events of a stream of JSON values. serde_json gives neither positions nor the text of a number, so it only
//! unescapes strings here.

use std::io::BufRead;

use super::limits;
use super::problem::{Position, Problem, excerpt};
use super::syntax::Event;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// What may come next.
#[derive(Clone, Copy, PartialEq)]
enum Expected {
    Value,
    /// A value, or the end of the list.
    Item,
    /// A key, or the end of the object.
    Key,
    Colon,
    /// A comma, or the end of the list or object.
    Comma,
}

pub(super) struct JsonEvents<R> {
    source: R,
    at: Position,
    /// The closing bracket and the start of each open list and object.
    open: Vec<(u8, Position)>,
    expected: Expected,
}

impl<R: BufRead> JsonEvents<R> {
    pub(super) fn new(source: R) -> Self {
        Self { source, at: Position::new(1, 1), open: Vec::new(), expected: Expected::Value }
    }

    pub(super) fn next_event(&mut self) -> Result<Option<(Event, Position)>, Problem> {
        loop {
            let next = self.skip_space()?;
            let (at, open) = (self.at, self.open.last().copied());
            let Some(byte) = next else {
                return open.map_or(Ok(None), |(close, start)| {
                    Err(start.problem(format!("is not JSON: the closing {} is missing", char::from(close))))
                });
            };
            let close = open.map(|(close, _)| close);
            let event = match (self.expected, byte) {
                (Expected::Item | Expected::Key | Expected::Comma, _) if Some(byte) == close => {
                    self.open.pop();
                    self.advance(Expected::Comma);
                    Event::End
                }
                (Expected::Comma, _) if close.is_none() && byte != b',' => {
                    self.expected = Expected::Value;
                    continue;
                }
                (Expected::Comma, b',') => {
                    self.advance(if close == Some(b'}') { Expected::Key } else { Expected::Item });
                    continue;
                }
                (Expected::Colon, b':') => {
                    self.advance(Expected::Value);
                    continue;
                }
                (Expected::Key, b'"') => self.string(Expected::Colon)?,
                (Expected::Value | Expected::Item, b'"') => self.string(Expected::Comma)?,
                (Expected::Value | Expected::Item, b'{') => {
                    self.open.push((b'}', at));
                    self.advance(Expected::Key);
                    Event::MappingStart(0)
                }
                (Expected::Value | Expected::Item, b'[') => {
                    self.open.push((b']', at));
                    self.advance(Expected::Item);
                    Event::ListStart(0)
                }
                (Expected::Value | Expected::Item, _) => match self.word()? {
                    Some(event) => event,
                    None => continue,
                },
                (Expected::Key, _) => return Err(self.unexpected("a key in double quotes")),
                (Expected::Colon, _) => return Err(self.unexpected("a colon")),
                (Expected::Comma, _) => return Err(self.unexpected("a comma or a closing bracket")),
            };
            return Ok(Some((event, at)));
        }
    }

    fn unexpected(&self, wanted: &str) -> Problem {
        let start = self.open.last().map(|(_, start)| start.line).filter(|line| *line != self.at.line);
        let within = start.map(|line| format!(", within the bracket of line {line}")).unwrap_or_default();
        self.at.problem(format!("is not JSON: expected {wanted}{within}"))
    }

    fn advance(&mut self, expected: Expected) {
        self.source.consume(1);
        self.at.column = self.at.column.saturating_add(1);
        self.expected = expected;
    }

    /// Consumes bytes while `is_part` says so, and returns the one after them.
    fn scan(
        &mut self,
        mut is_part: impl FnMut(u8) -> bool,
        mut keep: Option<&mut Vec<u8>>,
    ) -> Result<Option<u8>, Problem> {
        let start = self.at;
        loop {
            let block = self.source.fill_buf().map_err(|error| start.problem(error.to_string()))?;
            let block = &block[..block.len().min(limits::ITEM_BYTES)];
            let mut length = 0;
            while length < block.len() && is_part(block[length]) {
                self.at = match block[length] {
                    b'\n' => Position { line: self.at.line.saturating_add(1), column: 1 },
                    // The rest of a character.
                    0x80..0xC0 => self.at,
                    _ => Position { column: self.at.column.saturating_add(1), ..self.at },
                };
                length += 1;
            }
            let next = block.get(length).copied();
            if let Some(kept) = &mut keep {
                if kept.len() + length > limits::ITEM_BYTES {
                    return Err(limits::item_too_large(start));
                }
                kept.extend_from_slice(&block[..length]);
            }
            self.source.consume(length);
            if next.is_some() || length == 0 {
                return Ok(next);
            }
        }
    }

    fn skip_space(&mut self) -> Result<Option<u8>, Problem> {
        self.scan(|byte| byte.is_ascii_whitespace(), None)
    }

    fn string(&mut self, then: Expected) -> Result<Event, Problem> {
        let at = self.at;
        self.advance(then);
        let (mut bytes, mut is_escaped) = (Vec::new(), false);
        let is_part = |byte| {
            let is_part = byte != b'\n' && (is_escaped || byte != b'"');
            is_escaped = !is_escaped && byte == b'\\';
            is_part
        };
        if self.scan(is_part, Some(&mut bytes))? != Some(b'"') {
            return Err(at.problem("is not JSON: the closing quote is missing"));
        }
        self.advance(then);
        let mut text = String::from_utf8(bytes)
            .map_err(|_| at.problem("is neither UTF-8 nor UTF-16: save the file as UTF-8"))?;
        if text.contains('\\') {
            text = serde_json::from_str(&format!("\"{text}\""))
                .map_err(|_| at.problem("is not JSON: the string has a bad escape; a backslash is \\\\"))?;
        }
        Ok(Event::Scalar { text, is_plain: false, anchor: 0 })
    }

    /// A number, `true`, `false` or `null`; none for the byte order mark of a concatenated file.
    fn word(&mut self) -> Result<Option<Event>, Problem> {
        let (at, mut bytes) = (self.at, Vec::new());
        self.scan(|byte| !byte.is_ascii_whitespace() && !b",:[]{}\"".contains(&byte), Some(&mut bytes))?;
        if bytes == BYTE_ORDER_MARK && self.open.is_empty() {
            return Ok(None);
        }
        let text = String::from_utf8_lossy(&bytes).to_ascii_lowercase();
        let is_number = text.trim_start_matches('-').starts_with(|c: char| c.is_ascii_digit())
            && text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.e_".contains(&byte));
        if !is_number && !["true", "false", "null"].contains(&text.as_str()) {
            let text = excerpt(&String::from_utf8_lossy(&bytes));
            return Err(at.problem(match text.as_str() {
                "" => "is not JSON: a value is missing".to_owned(),
                _ if text.starts_with(['/', '#']) => "is a comment, and JSON has none: remove it".to_owned(),
                _ => format!("is not JSON: {text} is no number, and text needs double quotes"),
            }));
        }
        self.expected = Expected::Comma;
        Ok(Some(Event::Scalar { text, is_plain: true, anchor: 0 }))
    }
}
