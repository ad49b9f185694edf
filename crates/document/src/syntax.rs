//! YAML and JSON as one stream of events with positions. Scalars stay text, so numbers are read as written.

use std::io::BufRead;

use granit_parser::{ErrorKind, Event as Yaml, Parser, ScanError, StrInput, Tag};
use serde::de::IgnoredAny;

use super::json_syntax::JsonEvents;
use super::limits;
use super::problem::{Position, Problem, excerpt};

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
pub fn json<'a>(source: impl BufRead + 'a) -> Events<'a> {
    let mut events = JsonEvents::new(source);
    Box::new(std::iter::from_fn(move || events.next_event().transpose()))
}

/// The events of a text: as JSON if it begins with a JSON object or array and no YAML follows, else as YAML.
pub fn any(text: &str) -> Events<'_> {
    if let Some(problem) = pasted(text) {
        return Box::new(std::iter::once(Err(problem)));
    }
    if is_json(text) { json(text.as_bytes()) } else { yaml(text) }
}

fn is_json(text: &str) -> bool {
    let opens = |text: &str| text.trim_start().starts_with(['{', '[']);
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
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
        [b'/', b'/' | b'*', ..] => "is a comment, and JSON has none: remove it",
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
