//! YAML and JSON as one stream of events with positions. Scalars stay text, so numbers are read as written.

use granit_parser::{ErrorKind, Event as Yaml, Parser, ScanError, StrInput, Tag};
use serde::Deserialize as _;
use serde::de::IgnoredAny;
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::limits;
use super::problem::{Position, Problem, excerpt};

const COMMENT: &str = "is a comment, and JSON has none: remove it";

/// An anchor's number; 0 is none.
pub type Anchor = usize;

#[derive(Debug)]
pub enum Event {
    /// A plain scalar has no quotes, so it can be null or a merge key.
    Scalar {
        text: String,
        is_plain: bool,
        anchor: Anchor,
    },
    ListStart(Anchor),
    MappingStart(Anchor),
    End,
    Alias(Anchor),
}

pub type Events<'a> = Box<dyn Iterator<Item = Result<(Event, Position), Problem>> + 'a>;

/// The events of JSON values that follow each other.
///
/// serde_json checks the syntax and reads each scalar. It has no events with positions, so these are taken from the
/// checked text.
pub fn json(text: &str) -> Events<'_> {
    let mut values = Deserializer::from_str(text).into_iter::<IgnoredAny>();
    if let Some(error) = values.find_map(Result::err) {
        return Box::new(std::iter::once(Err(json_problem(&error, text, values.byte_offset()))));
    }
    let (mut rest, mut at) = (text, Position::new(1, 1));
    Box::new(std::iter::from_fn(move || {
        let token = rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        let start = at.after(&rest[..rest.len() - token.len()]);
        let (event, length) = match token.as_bytes().first()? {
            b'{' => (Ok(Event::MappingStart(0)), 1),
            b'[' => (Ok(Event::ListStart(0)), 1),
            b'}' | b']' => (Ok(Event::End), 1),
            _ => {
                let raw =
                    <&RawValue>::deserialize(&mut Deserializer::from_str(token)).expect("it was checked");
                (json_scalar(raw.get(), start), raw.get().len())
            }
        };
        (rest, at) = (&token[length..], start.after(&token[..length]));
        Some(event.map(|event| (event, start)))
    }))
}

fn json_scalar(raw: &str, at: Position) -> Result<Event, Problem> {
    if raw.len() > limits::ITEM_BYTES {
        return Err(limits::item_too_large(at));
    }
    let is_plain = !raw.starts_with('"');
    let text = if is_plain {
        raw.to_ascii_lowercase()
    } else {
        serde_json::from_str(raw)
            .map_err(|_| at.problem("is not JSON: the string has half of a surrogate pair"))?
    };
    Ok(Event::Scalar { text, is_plain, anchor: 0 })
}

/// `value_start` is the offset of the top-level value that has the error.
fn json_problem(error: &serde_json::Error, text: &str, value_start: usize) -> Problem {
    // serde_json counts columns in bytes.
    let line_start: usize =
        text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let (before, rest) =
        text.split_at(text.floor_char_boundary((line_start + error.column()).saturating_sub(1)));
    let [at, start] = [before, &text[..value_start]].map(|text| Position::new(1, 1).after(text));
    let message = error.to_string();
    let cause = match (before.trim_end().chars().last(), rest.chars().next()) {
        _ if error.is_eof() => "a closing bracket or quote is missing",
        (_, Some('/' | '#')) => return at.problem(COMMENT),
        (Some(','), Some('}' | ']')) => "remove the comma before the closing bracket",
        _ => message.split(" at line ").next().unwrap_or_default(),
    };
    let within = if start.line < at.line {
        format!(", in the value that begins on line {}", start.line)
    } else {
        String::new()
    };
    at.problem(format!("is not JSON: {cause}{within}"))
}

/// The events of a text: as JSON if it begins with a JSON object or array and no YAML follows, else as YAML.
pub fn any(text: &str) -> Events<'_> {
    if let Some(problem) = pasted(text) {
        return Box::new(std::iter::once(Err(problem)));
    }
    if is_json(text) { json(text) } else { yaml(text) }
}

fn is_json(text: &str) -> bool {
    let opens = |text: &str| text.trim_start().starts_with(['{', '[']);
    let mut values = Deserializer::from_str(text).into_iter::<IgnoredAny>();
    opens(text) && matches!(values.next(), Some(Ok(_))) && {
        let rest = &text[values.byte_offset()..];
        rest.trim_start().is_empty() || opens(rest)
    }
}

/// What a text that was copied from elsewhere begins with, and a parser would misname.
pub fn pasted(text: &str) -> Option<Problem> {
    let start = text.trim_start();
    let problem = match start.as_bytes() {
        [b'`', b'`', b'`', ..] => "is a Markdown code fence: remove the lines with ```",
        [b'/', b'/' | b'*', ..] => COMMENT,
        _ => return None,
    };
    Some(Position::new(text[..text.len() - start.len()].split('\n').count(), 0).problem(problem))
}

fn yaml(text: &str) -> Events<'_> {
    let options = granit_parser::options! { emit_comments: false };
    let parser: Parser<'_, StrInput<'_>> = Parser::new_from_str_with_options(text, options);
    Box::new(parser.filter_map(move |next| {
        let (event, span) = match next {
            Ok(next) => next,
            Err(error) => return Some(Err(scan_problem(&error, text))),
        };
        let at = Position::new(span.start.line(), span.start.col() + 1);
        if let Some(tag) = event.tag().filter(|tag| !tag.is_yaml_core_schema()) {
            let tag = excerpt(&tag.original());
            return Some(Err(at.problem(format!("the tag {tag} is not supported: write the value itself"))));
        }
        let is_null = |tag: &Tag| tag.is_yaml_core_schema_tag("null");
        let event = match event {
            Yaml::Scalar { value, .. } if value.len() > limits::ITEM_BYTES => {
                return Some(Err(limits::item_too_large(at)));
            }
            Yaml::Scalar { value, style, anchor_id, tag, .. } => Event::Scalar {
                text: if style.is_omitted() { String::new() } else { value.into_owned() },
                is_plain: style.is_plain() && tag.as_deref().is_none_or(is_null),
                anchor: anchor_id,
            },
            Yaml::SequenceStart { anchor_id, .. } => Event::ListStart(anchor_id),
            Yaml::MappingStart { anchor_id, .. } => Event::MappingStart(anchor_id),
            Yaml::SequenceEnd { .. } | Yaml::MappingEnd { .. } => Event::End,
            Yaml::Alias { anchor_id, .. } => Event::Alias(anchor_id),
            _ => return None,
        };
        Some(Ok((event, at)))
    }))
}

fn scan_problem(error: &ScanError, text: &str) -> Problem {
    let marker = error.marker();
    let at = Position::new(marker.line(), marker.col() + 1);
    if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) {
        return limits::too_deep(at);
    }
    // The parser notices these a line late, or under another name.
    let nearby = text.lines().zip(1_usize..).skip(marker.line().saturating_sub(2)).take(2);
    let hint = nearby.into_iter().find_map(|(line, number)| match line {
        _ if line.contains('\u{a0}') => Some(format!("; line {number} has a no-break space: type a space")),
        _ if line.trim_start_matches(' ').starts_with('\t') => {
            Some(format!("; line {number} is indented with a tab: use spaces"))
        }
        _ => None,
    });
    let cause: String = error.info().chars().filter(|c| !c.is_control()).collect();
    at.problem(format!("is neither YAML nor JSON: {cause}{}", hint.unwrap_or_default()))
}
