//! From a tree to the protobuf encoding of a message, field by field as its descriptor says.
//!
//! A field that is unknown, said twice or left empty is refused: whoever wrote it meant something.

use std::collections::{HashMap, HashSet};

use prost::Message as _;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use quorate_base::text_file::closest;
use quorate_client::v1;
use quorate_codec::fields::Writer;
use quorate_document::limits;
use quorate_document::problem::{Problem, excerpt};
use quorate_document::tree::{Documents, Key, Node, Value};

use super::source_map::{ITEM, Mark, SourceMap};
use super::words;
use crate::args::values;

const NOTHING: &str = "has nothing behind it: write what it shall be, or leave it out";
const TWICE: &str = "is given twice";

/// An item of a top-level list. Its bytes are a whole message of the document's type, with that item alone.
#[derive(Debug, Clone, Copy)]
pub(super) struct Item {
    pub(super) mark: Mark,
    /// Where its bytes end.
    pub(super) end: usize,
    /// Which document it is of.
    pub(super) document: usize,
}

/// Encodes documents one after the other. Concatenation merges them, as protobuf defines it.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    pub(super) bytes: Vec<u8>,
    pub(super) items: Vec<Item>,
    pub(super) map: SourceMap,
    pub(super) documents: usize,
    /// The top-level fields that are no lists, on which documents must agree.
    singular: HashMap<u32, (Mark, Vec<u8>)>,
    /// Items of lists at any level.
    pub(super) listed: usize,
    /// Whether null and empty values leave a field unset: scripts write inventories so.
    pub(super) allows_empty: bool,
}

impl Encoder {
    /// Reads the entered document, from this key on.
    pub(super) fn document(
        &mut self,
        documents: &mut Documents<'_>,
        message: &MessageDescriptor,
        mut next: Option<Key>,
    ) -> Result<(), Problem> {
        self.documents += 1;
        let mut said = Vec::new();
        while let Some(key) = next {
            // A place for anchors, as in Compose and GitLab files.
            if key.name.starts_with("x-") || key.name.starts_with('.') {
                documents.value()?;
            } else {
                self.top_level(documents, message, &key, &mut said)
                    .map_err(|problem| problem.under(&key.name))?;
            }
            next = documents.next_key()?;
        }
        Ok(())
    }

    fn top_level(
        &mut self,
        documents: &mut Documents<'_>,
        message: &MessageDescriptor,
        key: &Key,
        said: &mut Vec<FieldDescriptor>,
    ) -> Result<(), Problem> {
        let (field, in_words) = field_of(message, key, said).map_err(|mut problem| {
            if documents.value().is_ok() && documents.has_anchor_from(key.at) {
                problem.text.push_str("; a key that only holds anchors must begin with x-");
            }
            problem
        })?;
        let mark = self.map.mark(field.number(), 0, key.at);
        if field.is_list() {
            let other = documents.each_item(|item| self.top_level_item(&field, item))?;
            return other
                .filter(|other| !self.is_unset(other))
                .map_or(Ok(()), |other| Err(expected("a list", &other)));
        }
        let mut bytes = Vec::new();
        self.field(&field, in_words, &documents.value()?, 1, &mut Writer(&mut bytes))?;
        self.bytes.extend_from_slice(&bytes);
        match self.singular.insert(field.number(), (mark, bytes.clone())) {
            Some((other, before)) if before != bytes => Err(key.at.problem(format!(
                "conflicts with {}: the documents of a file are merged into one {}",
                self.map.place(other),
                message.name()
            ))),
            _ => Ok(()),
        }
    }

    fn is_unset(&self, node: &Node) -> bool {
        self.allows_empty
            && match &node.value {
                Value::Null => true,
                Value::Text(text) => text.is_empty(),
                Value::List(items) => items.is_empty(),
                Value::Mapping(entries) => entries.is_empty(),
            }
    }

    /// Adds an item to a list of the current document.
    pub(super) fn top_level_item(&mut self, field: &FieldDescriptor, item: &Node) -> Result<(), Problem> {
        let (mark, mut bytes) = (self.map.next_mark(), std::mem::take(&mut self.bytes));
        self.item(field, item, 1, &mut Writer(&mut bytes))?;
        self.items.push(Item { mark, end: bytes.len(), document: self.documents });
        self.bytes = bytes;
        Ok(())
    }

    /// The resources that the documents of a plan have declared so far.
    pub(super) fn planned_resources(&self) -> impl Iterator<Item = v1::Resource> {
        let starts = std::iter::once(0).chain(self.items.iter().map(|item| item.end));
        let parts =
            starts.zip(&self.items).map(|(start, item)| v1::Plan::decode(&self.bytes[start..item.end]));
        // Merging reports an item that cannot be decoded.
        parts.flatten().flat_map(|part| part.resources)
    }

    /// Writes the fields of a message.
    pub(super) fn message(
        &mut self,
        message: &MessageDescriptor,
        node: &Node,
        depth: u8,
        to: &mut Writer<'_>,
    ) -> Result<(), Problem> {
        let Value::Mapping(entries) = &node.value else {
            return Err(expected(&format!("the fields of {}", message.name()), node));
        };
        let mut said = Vec::new();
        for (key, value) in entries.iter() {
            let written = field_of(message, key, &mut said).and_then(|(field, in_words)| {
                self.map.mark(field.number(), depth, key.at);
                self.field(&field, in_words, value, depth + 1, to)
            });
            written.map_err(|problem| problem.under(&key.name))?;
        }
        Ok(())
    }

    fn field(
        &mut self,
        field: &FieldDescriptor,
        in_words: bool,
        node: &Node,
        depth: u8,
        to: &mut Writer<'_>,
    ) -> Result<(), Problem> {
        // A null `key_prefix` must not widen a repair.
        if self.is_unset(node) && field.name() != "key_prefix" {
            Ok(())
        } else if in_words {
            if let Some(ms) =
                words::span(field, text_of(node)?).map_err(|problem| node.at.problem(problem))?
            {
                write_number(to, field.number(), ms);
            }
            Ok(())
        } else if field.is_map() {
            pairs(field.number(), node, self.allows_empty, to)
        } else if field.is_list() {
            let Value::List(items) = &node.value else { return Err(expected("a list", node)) };
            let mut items = items.iter().enumerate();
            items.try_for_each(|(index, item)| {
                self.item(field, item, depth, to).map_err(|bad| bad.at_index(index))
            })
        } else {
            self.single(field, node, depth, to)
        }
    }

    fn item(
        &mut self,
        field: &FieldDescriptor,
        node: &Node,
        depth: u8,
        to: &mut Writer<'_>,
    ) -> Result<(), Problem> {
        self.listed += 1;
        if self.listed > limits::PLAN_ITEMS {
            return Err(limits::too_many_items(node.at));
        }
        self.map.mark(ITEM, depth, node.at);
        self.single(field, node, depth + 1, to)
    }

    fn single(
        &mut self,
        field: &FieldDescriptor,
        node: &Node,
        depth: u8,
        to: &mut Writer<'_>,
    ) -> Result<(), Problem> {
        let (kind, number) = (field.kind(), field.number());
        match (&kind, &node.value) {
            (Kind::Message(message), Value::Mapping(entries)) if words::is_labels(message) => {
                match &entries[..] {
                    [(_, Node { value: Value::Mapping(_), .. })] => {
                        to.message(number, |to| self.message(message, node, depth, to))
                    }
                    _ => to.message(number, |to| pairs(1, node, false, to)),
                }
            }
            (Kind::Message(message), Value::Text(_)) if words::is_autoscale(message) => {
                let (min, max) = values::range(text_of(node)?).map_err(|problem| node.at.problem(problem))?;
                let bytes = v1::Autoscale { min, max, ..Default::default() }.encode_to_vec();
                to.message(number, |to| to.0.extend_from_slice(&bytes));
                Ok(())
            }
            (Kind::Uint32, _) if field.name().ends_with("_percent") => {
                let percent = values::percent(text_of(node)?).map_err(|problem| node.at.problem(problem))?;
                write_number(to, number, percent.into());
                Ok(())
            }
            (Kind::Message(message), value)
                if matches!(value, Value::Mapping(_))
                    || !(words::is_limit(message) || words::is_field_mask(message)) =>
            {
                to.message(number, |to| self.message(message, node, depth, to))
            }
            _ => scalar(&kind, number, text_of(node)?, to).map_err(|problem| node.at.problem(problem)),
        }
    }
}

/// The field that a key names, and whether its value is a duration in words.
fn field_of(
    message: &MessageDescriptor,
    key: &Key,
    said: &mut Vec<FieldDescriptor>,
) -> Result<(FieldDescriptor, bool), Problem> {
    let Some((field, in_words)) = words::field(message, &key.name) else {
        let names = words::names(message);
        let hint = match closest(&key.name, names.split(", ")) {
            Some(name) => format!("did you mean {name}?"),
            None => format!("{} has {names}", message.name()),
        };
        return Err(key.at.problem(format!("is an unknown field; {hint}")));
    };
    let oneof = field.containing_oneof();
    for other in said.iter() {
        if other.number() == field.number() {
            return Err(key.at.problem(TWICE));
        }
        if oneof.is_some() && other.containing_oneof() == oneof {
            return Err(key.at.problem(format!("is given together with {}: keep one", other.name())));
        }
    }
    said.push(field.clone());
    Ok((field, in_words))
}

pub(super) fn expected(wanted: &str, found: &Node) -> Problem {
    let kind = match &found.value {
        Value::Null => return found.at.problem(NOTHING),
        Value::Text(text) if text.contains(":\u{a0}") => {
            "text with a no-break space after its colon: type a space".to_owned()
        }
        Value::Text(text) => format!("the text \"{}\"", excerpt(text)),
        Value::List(_) => "a list".to_owned(),
        Value::Mapping(_) => "a mapping".to_owned(),
    };
    found.at.problem(format!("invalid type: expected {wanted}, found {kind}"))
}

pub(super) fn text_of(node: &Node) -> Result<&str, Problem> {
    node.text().ok_or_else(|| expected("text or a number", node))
}

/// A map from text to text, the only kind in the protocol.
fn pairs(field: u32, node: &Node, skips_null: bool, to: &mut Writer<'_>) -> Result<(), Problem> {
    let Value::Mapping(entries) = &node.value else { return Err(expected("names with a value each", node)) };
    let mut names = HashSet::new();
    for (key, value) in entries.iter().filter(|(_, node)| !(skips_null && matches!(node.value, Value::Null)))
    {
        if !names.insert(&key.name) {
            return Err(key.at.problem(TWICE).under(&key.name));
        }
        let value = text_of(value).map_err(|problem| problem.under(&key.name))?;
        to.message(field, |to| {
            to.text(1, &key.name);
            to.text(2, value);
        });
    }
    Ok(())
}

/// Defaults are written too: the field may have presence.
fn write_number(to: &mut Writer<'_>, field: u32, number: u64) {
    to.varint(u64::from(field) << 3);
    to.varint(number);
}

fn scalar(kind: &Kind, field: u32, text: &str, to: &mut Writer<'_>) -> Result<(), String> {
    let mut delimited = |bytes: &[u8]| {
        to.message(field, |to| to.0.extend_from_slice(bytes));
        Ok(())
    };
    let number = match kind {
        Kind::String => return delimited(text.as_bytes()),
        Kind::Message(message) if words::is_limit(message) => {
            return delimited(&values::limit(text)?.encode_to_vec());
        }
        Kind::Message(_) => return delimited(&words::field_mask(text).encode_to_vec()),
        Kind::Bool => words::boolean(text)?.into(),
        Kind::Uint64 => words::whole::<u64>(text)?,
        Kind::Uint32 => words::whole::<u32>(text)?.into(),
        Kind::Int64 => words::whole::<i64>(text)?.cast_unsigned(),
        Kind::Int32 => i64::from(words::whole::<i32>(text)?).cast_unsigned(),
        Kind::Enum(of) => i64::from(words::value(of, text)?).cast_unsigned(),
        other => return Err(format!("is text and should be {other:?}")),
    };
    write_number(to, field, number);
    Ok(())
}
